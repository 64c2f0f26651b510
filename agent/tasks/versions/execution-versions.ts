/**
 * Gives one execution the versions of its submission where a node can do that, and otherwise notes each change. A node can
 * pin images and the packages of `synkti run`. It can only observe a user's own setup, a setup inside a task with `suspend`,
 * and models.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { metadataOf } from '@synkti/core/tasks/queue/metadata';
import type { Pins } from '@synkti/core/tasks/versions/pins';
import { changedVersionsText, type Versions } from '@synkti/core/tasks/versions/versions';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../../base/serial-queue.ts';
import type { TaskImages } from '../inputs/images.ts';
import type { StartResult } from '../program/program.ts';
import { listInstalled } from './installed.ts';
import { listModels } from './models.ts';
import { PinStore, type PinTarget, shortDigest } from './pin-store.ts';
import { type PinnedImageOptions, startFromPinnedImage } from './pinned-image.ts';
import { providePinnedSetup, type SetupFolders } from './pinned-setup.ts';
import { type DownloadOptions, repeatDownload } from './repeated-download.ts';

export interface VersionsOptions extends DownloadOptions {
  readonly images: TaskImages;
}

const CHANGE_CAUSES = {
  pinned: 'The earlier ones are no longer available for this node.',
  ownSetup: 'Synkti cannot keep the versions that your own setup installs. To keep them, pin them there.',
  suspended: 'With --suspend, each task installs its own packages. To give all the same ones, use a lock file.',
  image: 'The earlier image can no longer be pulled.',
};

const REUSED_OWN_SETUP =
  'The node has reused the result of your own setup, so no package was updated. To run the setup again, change its command.';
const BASE_PACKAGES = ['python', 'pip', 'setuptools'];

const WATCH_INTERVAL_MS = 10 * SECOND_MS;
/** How long the end of a task waits for the last uploads. */
const FINISH_TIMEOUT_MS = 5 * SECOND_MS;

export class ExecutionVersions {
  readonly #options: VersionsOptions;
  /** Cancels the preparation. */
  readonly #signal: AbortSignal;
  readonly #store: PinStore;
  /** Runs the observations and uploads, for which the program does not wait. */
  readonly #enqueue = serialQueue();
  /** Cancels the observations and uploads. */
  readonly #background = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  /** The versions of the restored checkpoint, and those that this execution has seen. */
  #saved: Versions = {};
  #seen: Versions = {};
  #listModels: (() => Promise<Versions>) | null = null;
  #checkModels: (() => Promise<void>) | null = null;

  constructor(options: VersionsOptions, signal: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
    this.#store = new PinStore(options);
  }

  /**
   * Runs the task's setup unless the node has its result, and reports its versions. Returns the path of its cached
   * folder.
   */
  async provideSetup(folders: SetupFolders): Promise<string> {
    const { spec } = this.#options;
    if (metadataOf(spec).pins?.hasInstaller === true) {
      const { target, pins, path, versions } = await providePinnedSetup(
        spec,
        folders,
        this.#store,
        this.#signal,
        (install) => repeatDownload(install, this.#options, this.#signal),
      );
      this.#report(target, pins, versions, CHANGE_CAUSES.pinned);
      return path;
    }
    const path = await folders.acquire('', folders.run, true);
    const versions = await listInstalled(join(path, 'python')).catch(() => ({}));
    this.#observePackages(folders.source, versions, CHANGE_CAUSES.ownSetup);
    const hasPackages = Object.keys(versions).some((name) => !BASE_PACKAGES.includes(name));
    if (spec.continues !== undefined && hasPackages && (await stat(path)).mtimeMs < spec.submittedMs)
      this.#options.note(REUSED_OWN_SETUP);
    return path;
  }

  /** Takes the versions of the restored checkpoint. Returns how those of this execution differ so far, or null. */
  expect(saved: Versions = {}): string | null {
    this.#saved = saved;
    return changedVersionsText(saved, this.#seen);
  }

  /** Returns the versions to store with a checkpoint, and how they differ from those of the restored one, if they do. */
  async check(): Promise<{ readonly versions: Versions; readonly change: string | null }> {
    const models = Object.entries((await this.#listModels?.()) ?? {});
    const now = { ...this.#seen, ...Object.fromEntries(models) };
    return { versions: { ...now, ...this.#saved }, change: changedVersionsText(this.#saved, now) };
  }

  /** Calls `start` with the image that the submission has pinned for this tag, and reports that version. */
  startContainer(image: string, start: PinnedImageOptions['start']): Promise<StartResult> {
    const { spec, images, note } = this.#options;
    return startFromPinnedImage({
      image,
      images,
      start,
      note,
      store: this.#store,
      isContinued: spec.continues !== undefined,
      signal: this.#signal,
      onChosen: (...chosen) => this.#report(...chosen, CHANGE_CAUSES.image),
    });
  }

  /**
   * Starts to watch the Hugging Face cache of a process that is about to start. The cache can be shared or restored, so a
   * model counts as used only once its commit differs from the one that the cache has now.
   */
  async watchModels(cache: string, user: number | null): Promise<void> {
    const { spec, restore } = this.#options;
    const seen = new Map(Object.entries(await listModels(cache, user)));
    // A shared cache also has the models of other tasks.
    const atStart = new Map(seen);
    this.#listModels = async () =>
      Object.fromEntries(
        Object.entries(await listModels(cache, user)).filter(
          ([name, commit]) => name in this.#saved || atStart.get(name) !== commit,
        ),
      );
    const isResumed = restore !== null || sourceOf(spec) !== null;
    this.#checkModels = async () => {
      for (const [name, commit] of Object.entries(await listModels(cache, user))) {
        if (seen.get(name) === commit) continue;
        // The saved work was done with the commit that the cache had before.
        const first = (isResumed ? seen.get(name) : undefined) ?? commit;
        const target = { subject: `model-${shortDigest(name)}`, source: name } as const;
        const pins = await this.#readOrCreate(target, { [name]: first });
        const cause = `To keep the earlier one, load it with revision="${pins.versions[name]}".`;
        await this.#store.report(target, pins, { [name]: commit }, cause, this.#background.signal);
        seen.set(name, commit);
      }
    };
    this.#startTimer();
  }

  /** Looks for new models, and resolves when all that is known has been reported. It never rejects. */
  flush(): Promise<void> {
    return this.#inBackground(async () => {
      await this.#checkModels?.();
      await this.#store.renew(this.#background.signal);
    });
  }

  /**
   * Makes the last observations after the program has ended, and waits a few seconds for the uploads. It never rejects.
   * @param ownEnvironment the virtual environment of a task with `suspend`, if its setup is known to be complete
   */
  async finish(ownEnvironment: string | null): Promise<void> {
    const { workdir } = this.#options.spec;
    clearInterval(this.#timer);
    if (ownEnvironment !== null && workdir?.setup !== undefined) {
      const versions = await listInstalled(ownEnvironment).catch(() => ({}));
      this.#observePackages(`suspended ${workdir.sha256} ${workdir.setup}`, versions, CHANGE_CAUSES.suspended);
    }
    const timeout = sleep(FINISH_TIMEOUT_MS, null, { signal: this.#background.signal }).catch(() => {});
    await Promise.race([this.flush(), timeout]);
    this.#background.abort();
  }

  #observePackages(source: string, versions: Versions, cause: string): void {
    if (Object.keys(versions).length === 0) return;
    this.#seen = { ...this.#seen, ...versions };
    const target = { subject: 'packages', source } as const;
    void this.#inBackground(async () => {
      await this.#store.report(
        target,
        await this.#readOrCreate(target, versions),
        versions,
        cause,
        this.#background.signal,
      );
    });
    this.#startTimer();
  }

  async #readOrCreate(target: PinTarget, versions: Versions): Promise<Pins> {
    const { signal } = this.#background;
    const stored = await this.#store.read(target, signal);
    return stored ?? this.#store.create(target, { versions, resolvedMs: Date.now() }, signal);
  }

  #report(target: PinTarget, pins: Pins, versions: Versions, cause: string): void {
    this.#seen = { ...this.#seen, ...versions };
    void this.#inBackground(() => this.#store.report(target, pins, versions, cause, this.#background.signal));
    this.#startTimer();
  }

  #startTimer(): void {
    let isBusy = false;
    const tick = async (): Promise<void> => {
      if (isBusy) return;
      isBusy = true;
      await this.flush();
      isBusy = false;
    };
    this.#timer ??= setInterval(() => void tick(), WATCH_INTERVAL_MS).unref();
  }

  #inBackground(work: () => Promise<void>): Promise<void> {
    return this.#enqueue(work).catch((error) => {
      if (this.#background.signal.aborted) return;
      this.#options.note(`The node cannot tell whether the versions change between executions: ${messageOf(error)}.`);
    });
  }
}
