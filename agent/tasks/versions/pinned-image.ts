/** Starts a container from the image that its tag meant when the submission's first execution started. */
import { failure, type Result, success } from '@synkti/core/result';
import type { Pins } from '@synkti/core/tasks/versions/pins';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import { IMAGE_IS_GONE } from '../../drivers/docker-images.ts';
import type { TaskImages } from '../inputs/images.ts';
import { startFailure } from '../program/container.ts';
import type { StartResult } from '../program/program.ts';
import type { PinStore, PinTarget } from './pin-store.ts';

export interface PinnedImageOptions {
  /** The image as the task names it. */
  readonly image: string;
  readonly images: TaskImages;
  readonly store: PinStore;
  /** If this is true, the first execution pulls the tag again. */
  readonly isContinued: boolean;
  readonly signal: AbortSignal;
  readonly note: (text: string) => void;
  /** Starts the container from this reference. */
  readonly start: (engine: DockerEngine, reference: string) => Promise<StartResult>;
  readonly onChosen: (target: PinTarget, pins: Pins, versions: Versions) => void;
}

/**
 * Starts a container from the image that the submission has pinned. If there is no pin yet, it resolves the tag and
 * stores the result as the pin. If the pinned image is gone, it uses the tag.
 */
export async function startFromPinnedImage(options: PinnedImageOptions): Promise<StartResult> {
  const { image, images, store, isContinued, signal, start, onChosen } = options;
  const target = { subject: 'image', source: image } as const;

  /** Starts the container from the pinned image. Returns null if that image is gone. */
  async function startPinned(pins: Pins): Promise<StartResult | null> {
    // An image that was built on this machine has only an ID, and a node can have the same image under another name.
    const hasId = pins.replay !== undefined && (await images.has(pins.replay));
    const { image: pinned = image } = pins.versions;
    const reference = hasId && !(await images.has(pinned)) ? (pins.replay ?? pinned) : pinned;
    if (!hasId && !pinned.includes('@')) return null;
    let hasStarted = false;
    const result = await images.use(reference, signal, (engine) => {
      hasStarted = true;
      onChosen(target, pins, pins.versions);
      return start(engine, reference);
    });
    return !hasStarted && !result.ok && IMAGE_IS_GONE.test(result.error.reason) ? null : result;
  }

  const stored = await store.read(target, signal);
  const pinned = stored && (await startPinned(stored));
  if (pinned !== null) return pinned;

  const startFromTag = async (engine: DockerEngine): Promise<StartResult> => {
    const own = await resolveTag(engine, image);
    if (!own.ok) return own.error;
    const pins = stored ?? (await store.create(target, own.value, signal));
    // Another node may have resolved the tag at the same time.
    const other = stored === null && pins.replay !== own.value.replay ? await startPinned(pins) : null;
    if (other !== null) return other;
    onChosen(target, pins, pins.replay === own.value.replay ? pins.versions : own.value.versions);
    return start(engine, own.value.versions.image ?? image);
  };
  const onNotRefreshed = (problem: string): void =>
    options.note(`The task runs the image that the node already had, which may be outdated: ${problem}`);
  return images.use(image, signal, startFromTag, isContinued && stored === null ? onNotRefreshed : undefined);
}

async function resolveTag(engine: DockerEngine, image: string): Promise<Result<Pins, StartResult>> {
  const found = await engine.identifyImage(image);
  if (!found.ok) return failure(startFailure(found.error));
  const { id, reference = id } = found.value;
  return success({ versions: { image: reference }, replay: id, resolvedMs: Date.now() });
}
