/**
 * Starts a service's container from the image and the model that have passed the trial of its version, and finds out
 * what it runs. core/release/pins.ts has the rules.
 *
 * The choice is kept in a label, outside the hash of the configuration. A restarted agent would otherwise replace the
 * container of the trial, which was created before there were pins.
 */
import { pinKey } from '@synkti/core/release/pins';
import { failure, type Result, success } from '@synkti/core/result';
import { parseImageName } from '@synkti/core/spec/images';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { SECOND_MS } from '@synkti/core/units';
import type { ContainerConfig } from './container-config.ts';
import { pullImageIfMissing } from './container-lifecycle.ts';
import type { DockerEngine } from './docker-engine.ts';
import { IMAGE_IS_GONE } from './docker-images.ts';
import type { DriverContext } from './driver.ts';

const PIN_LABEL = { image: 'synkti.image', model: 'synkti.model' } as const;

/** What huggingface_hub, transformers, and vLLM print for a commit that does not exist. */
const COMMIT_IS_GONE = /RevisionNotFound|not a valid git identifier|Invalid repository ID/;
const COMMIT = /^([\da-f]{40}|[\da-f]{64})$/;
/** @see https://huggingface.co/docs/huggingface_hub/guides/manage-cache */
const PRINT_REF =
  // biome-ignore lint/suspicious/noTemplateCurlyInString: shell
  'cat "${HF_HUB_CACHE:-${HUGGINGFACE_HUB_CACHE:-${HF_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/huggingface}/hub}}/$0"';
const EXEC_TIMEOUT_MS = 10 * SECOND_MS;

type Labels = Readonly<Record<string, string>>;

export function createPinning(engine: DockerEngine, workload: ContainerWorkload, context: DriverContext) {
  const { name, image, hubModel } = workload;
  const { pins, log } = context;
  const recorded = (subject: 'image' | 'model'): string | undefined => pins?.recorded()[pinKey(subject, name)];
  /** True if the current container was told which commit to load. */
  let hasCommit = false;
  /** True if the next container loads the branch, because the recorded commit seems to be gone. */
  let skipsCommit = false;

  /** Pulls the recorded image, or else the tag, and returns the name by which the node has it. */
  async function provideImage(signal: AbortSignal): Promise<Result<string>> {
    const pinned = recorded('image');
    if (pinned !== undefined) {
      const pulled = await pullImageIfMissing(
        engine,
        { ...workload, image: pinned },
        context,
        signal,
        loginFor(pinned),
      );
      if (pulled.ok) return success(pinned);
      if (!IMAGE_IS_GONE.test(pulled.error)) return pulled;
      log('warn', 'pinned-image-gone', { workload: name, image: pinned });
    }
    const pulled = await pullImageIfMissing(engine, workload, context, signal);
    return pulled.ok ? success(image) : pulled;
  }

  /** The boot script has logged in to ECR only for itself, and has pulled only the tag. */
  function loginFor(reference: string) {
    const { ecr } = parseImageName(reference);
    const { readEcrLogin } = context;
    return ecr === null || readEcrLogin === undefined ? undefined : () => readEcrLogin(ecr.region);
  }

  return {
    /** Provides the image, and returns the configuration for a new container. */
    async configure(config: ContainerConfig, signal: AbortSignal): Promise<Result<ContainerConfig>> {
      const provided = await provideImage(signal);
      if (!provided.ok) return provided;
      if (pins === undefined) return success(config);
      // An image that the app names by its digest needs no pin, and one that was built on this machine has none.
      const found = image.includes('@') ? null : await engine.identifyImage(provided.value);
      if (found?.ok === false) return failure(found.error.message);
      const reference = found?.value.reference;
      const commit = hubModel === undefined || skipsCommit ? undefined : recorded('model');
      return success({
        ...config,
        Image: provided.value,
        ...(commit && { Cmd: [...(config.Cmd ?? []), `--revision=${commit}`] }),
        Labels: {
          ...config.Labels,
          ...(reference && { [PIN_LABEL.image]: reference }),
          ...(commit && { [PIN_LABEL.model]: commit }),
        },
      });
    },

    /** Reports what a new or an adopted container was created from. */
    onContainer(labels: Labels): void {
      hasCommit = PIN_LABEL.model in labels;
      for (const subject of ['image', 'model'] as const) {
        const value = labels[PIN_LABEL[subject]];
        if (value !== undefined) pins?.report(pinKey(subject, name), value);
      }
    },

    /** Reports the commit that a healthy container has loaded for its branch, as its cache shows. */
    async onHealthy(id: string): Promise<void> {
      if (pins === undefined || hubModel === undefined || hasCommit) return;
      const path = `models--${hubModel.id.replaceAll('/', '--')}/refs/${hubModel.branch}`;
      const result = await engine.exec(id, ['sh', '-c', PRINT_REF, path], { timeoutMs: EXEC_TIMEOUT_MS });
      const commit = result.ok ? result.value.output.trim() : '';
      if (COMMIT.test(commit)) pins.report(pinKey('model', name), commit);
      else log('warn', 'model-not-pinned', { workload: name, model: hubModel.id });
    },

    /** An outage of Hugging Face can look like a missing commit. So the runs alternate until one of them works. */
    async onExit(id: string, output = ''): Promise<void> {
      const wasSkipping = skipsCommit;
      skipsCommit = hasCommit && COMMIT_IS_GONE.test(output);
      if (skipsCommit !== wasSkipping) await engine.remove(id);
    },
  };
}

export type Pinning = ReturnType<typeof createPinning>;
