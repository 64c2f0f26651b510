/** Fetches what the program of one execution needs from outside: its variables, credentials, data, working folder, and image. */

import { dirname, join } from 'node:path';
import { success } from '@synkti/core/result';
import { secretsOfTask } from '@synkti/core/tasks/cluster-secrets';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import type { DataVersion } from '@synkti/core/tasks/queue/data/data-versions';
import { setupLogKey } from '@synkti/core/tasks/queue/keys';
import { liveLogDelayMs, setupLogDelayMs } from '@synkti/core/tasks/queue/reports/live-log';
import { MAX_CHANGED_FILE } from '@synkti/core/tasks/queue/reports/tail-facts';
import { type TaskSpec, taskKey, type Workdir } from '@synkti/core/tasks/queue/task';
import { withConsistentRegion } from '../../base/region.ts';
import { readSecrets } from '../../base/secrets.ts';
import { together } from '../../base/together.ts';
import { type Access, NO_ACCESS, type WorkloadAccess } from '../../roles/access.ts';
import { totalBytes } from '../files/file-info.ts';
import { quote } from '../files/scan.ts';
import { compileInBackground } from '../inputs/bytecode.ts';
import { fillWithData, listData } from '../inputs/data.ts';
import { cacheName, type Fill, listVariants, markIncomplete } from '../inputs/folder-cache.ts';
import { readsOutputs, writeInputsFile } from '../inputs/inputs-file.ts';
import { fillWithLocalData, localDataBytes } from '../inputs/local-data.ts';
import type { OutputFolder } from '../inputs/producers.ts';
import {
  type CachedContents,
  type PreparedWorkdir,
  prepareWorkdir,
  SETUP_LOG,
  type SetupFill,
} from '../inputs/workdir.ts';
import { LiveLog } from '../output/live-log.ts';
import { watchSetup } from '../program/activity.ts';
import type { ProgramExit } from '../program/program.ts';
import { ExecutionVersions } from '../versions/execution-versions.ts';
import type { SetupFolders } from '../versions/pinned-setup.ts';
import { asAtCheckpoint, describeData, noteDataChanges } from './data-changes.ts';
import { stampData } from './data-links.ts';
import type { TaskFolders } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';
import { refuseOversizedData } from './full-disk.ts';
import { PendingContainer } from './pending-container.ts';
import { StartTimer } from './start-timer.ts';

export type Environment = Readonly<Record<string, string>>;

/** One URL of a task's data, before its download. */
interface DataSource {
  readonly url: string;
  readonly bytes: number;
  readonly version: string;
  readonly fill: Fill;
  /** The name of local data. It is absent for other data. */
  readonly localName?: string;
  readonly outputs?: readonly OutputFolder[];
  /** The version of a prefix in S3. It is absent for other data. */
  readonly listed?: DataVersion;
}

interface CachedData {
  readonly folder: string;
  readonly version: string;
}

export interface FetchedInputs {
  /** The cached folder for each of the task's data URLs. */
  readonly cachedData: readonly string[];
  /** The copy of the user's folder, or null if the task has no workdir. */
  readonly copy: PreparedWorkdir | null;
  /** The container whose image has been pulled, or null for a process. */
  readonly container: PendingContainer | null;
}

export class ExecutionInputs {
  /** The size of all data of the task, once it has been listed. */
  dataBytes = 0;
  /** Stays true as long as every folder that the task needs was already in the cache. */
  isWarm = true;
  readonly versions: ExecutionVersions;
  readonly timer: StartTimer;
  readonly #options: ExecutionContext;
  /** Cancels the other fetches after one has failed. */
  readonly #failed = new AbortController();
  readonly #signal: AbortSignal;
  readonly #dataFolders: string[] = [];
  readonly #workdirFolders: string[] = [];
  #container: PendingContainer | null = null;
  /** The names of the cached folders that this execution has acquired and must release. */
  readonly #cacheNames: string[] = [];
  /** The local data that the program could change, because it runs as the agent's user, as in a rehearsal. */
  readonly #writableData: { folder: string; name: string; stamps: ReadonlyMap<string, string> }[] = [];

  constructor(options: ExecutionContext, signal: AbortSignal) {
    this.#options = options;
    this.timer = new StartTimer(options);
    this.#signal = AbortSignal.any([signal, this.#failed.signal]);
    this.versions = new ExecutionVersions(options, this.#signal);
  }

  /** The paths of the cached folders that the task sees: first the data, then the workdir and its setup. */
  get cachedFolders(): readonly string[] {
    return [...this.#dataFolders, ...this.#workdirFolders];
  }

  /** Fetches the data, the working folder with its packages, and the image at the same time. */
  async fetchAll(
    sharedVariables: Environment,
    { inputsPath, workFolder }: Pick<TaskFolders, 'inputsPath' | 'workFolder'>,
  ): Promise<FetchedInputs> {
    const { work, workdir } = this.#options.spec;
    if (work.kind === 'container')
      this.#container = new PendingContainer((start) => this.versions.startContainer(work.image, start));
    const copying = workdir && this.copyWorkdir(workdir, sharedVariables, workFolder);
    const [data, copy] = await together(
      [
        this.fetchData(inputsPath),
        this.timer.measure('packagesMs', workdir?.setup !== undefined, copying ?? Promise.resolve(null)),
        this.timer.measure('imageMs', this.#container !== null, this.#container?.pulled ?? Promise.resolve()),
      ],
      () => this.#failed.abort(),
    );
    return { cachedData: data.map(({ folder }) => folder), copy, container: this.#container };
  }

  /**
   * Returns the variables that do not come from the task's own spec. A setup receives only these, because other tasks
   * share its result.
   */
  async sharedVariables(): Promise<Environment> {
    const { spec, environment, workload, processPath } = this.#options;
    return {
      // Python buffers its output unless that goes to a terminal, so the log would stay empty for hours.
      // But unbuffered Python can lose piped output when it is paused: see core/tasks/suspend/pipe-writes.ts.
      ...(spec.suspend === true || spec.checkpoint?.pause === true ? {} : { PYTHONUNBUFFERED: '1' }),
      ...environment,
      ...withConsistentRegion(workload.environment),
      ...(spec.work.kind === 'process' && processPath !== undefined ? { PATH: processPath } : {}),
      ...(await this.#readSecrets(workload.secrets)),
    };
  }

  /**
   * Returns the variables of the task's own spec, with the values of its secrets. It throws if a secret is unreadable.
   */
  async taskVariables(): Promise<Environment> {
    const { spec } = this.#options;
    return { ...withConsistentRegion(spec.environment), ...(await this.#readSecrets(secretsOfTask(spec))) };
  }

  /** Downloads the task's input data unless it is cached, and returns one folder for each URL. It also writes `inputsPath`. */
  fetchData(inputsPath: string): Promise<CachedData[]> {
    return this.timer.measure('dataMs', this.#options.spec.data.length > 0, this.#fetchData(inputsPath));
  }

  async #fetchData(inputsPath: string): Promise<CachedData[]> {
    const { spec, users } = this.#options;
    const sources: DataSource[] = [];
    for (const url of spec.data) sources.push(await this.#findData(url));
    // A URL that the task names twice has only one folder.
    this.dataBytes = totalBytes([...new Map(sources.map((source) => [source.url, source])).values()]);
    await refuseOversizedData(this.dataBytes, this.#options);
    const data = [];
    for (const { url, fill, version, localName } of sources) {
      // The URL of local data contains its version already.
      const { folder } = await this.#acquireCachedFolder(url, fill, localName === undefined ? version : '');
      this.#dataFolders.push(folder);
      data.push({ folder, version });
      if (localName !== undefined && spec.work.kind === 'process' && !users.isEnabled) {
        this.#writableData.push({ folder, name: localName, stamps: await stampData(folder) });
      }
    }
    if (readsOutputs(spec))
      await writeInputsFile(
        inputsPath,
        sources.map(({ outputs = [] }) => outputs),
      );
    await noteDataChanges(
      this.#options,
      sources.flatMap(({ listed }) => listed ?? []),
      this.#signal,
    );
    return data;
  }

  async #findData(url: string): Promise<DataSource> {
    const { spec, transfer, downloader, findOutputs, note } = this.#options;
    const local = localDataOf(url);
    if (local !== null) {
      const bytes = await localDataBytes(local, downloader, this.#signal);
      return { url, bytes, version: local.listing, fill: fillWithLocalData(local, downloader), localName: local.name };
    }
    const findInputs = findOutputs && ((name: string) => findOutputs(name, spec, note));
    const current = await listData(url, transfer, this.#signal, findInputs);
    const listing = current.outputs ? current : await asAtCheckpoint(this.#options, url, current, this.#signal);
    if (listing.note !== undefined) note(`${url}: ${listing.note}`);
    const { version, objects, outputs = [] } = listing;
    const inS3 = listing.outputs === undefined && { listed: describeData(url, objects) };
    return { url, bytes: totalBytes(objects), version, fill: fillWithData(listing, downloader), outputs, ...inS3 };
  }

  /**
   * Copies the user's working folder to `target`. Unless the node has cached them, it first downloads the folder and
   * runs its setup.
   */
  async copyWorkdir(workdir: Workdir, sharedVariables: Environment, target: string): Promise<PreparedWorkdir> {
    const { downloader, users, processPath, rehearsal } = this.#options;
    const access = await this.requestAccess('host', sharedVariables);
    // Packages can depend on what their installer has put into HOME, which must then last as long as they do.
    const home = rehearsal?.cache !== undefined && { HOME: dirname(rehearsal.cache) };
    const environment: Environment = { ...home, ...sharedVariables, ...access.environment };
    const acquire = async (source: string, fill: SetupFill, contents: CachedContents): Promise<string> => {
      const folder =
        contents === 'setup'
          ? await this.versions.provideSetup(this.#setupFolders(source, fill))
          : (await this.#acquireCachedFolder(source, fill)).folder;
      if (contents === 'setup')
        compileInBackground(folder, { ...this.#options, searchPath: processPath ?? environment.PATH });
      if (contents !== 'archive') this.#workdirFolders.push(folder);
      return folder;
    };
    return prepareWorkdir({ workdir, downloader, users, environment }, acquire, target, processPath);
  }

  /**
   * Returns what a program needs to reach the credentials of the tasks' IAM role. It throws if the node cannot provide
   * that.
   */
  async requestAccess(...request: Parameters<WorkloadAccess>): Promise<Access> {
    const access = (await this.#options.access?.(...request)) ?? success(NO_ACCESS);
    if (!access.ok) throw new Error(access.error);
    return access.value;
  }

  /** Fails an execution that has changed its local data, as a real node would, and keeps that copy from later tasks. */
  async withDataProblem(exit: ProgramExit): Promise<ProgramExit> {
    let found: Pick<ProgramExit, 'problem' | 'cause' | 'changedFile'> | null = null;
    for (const { folder, name, stamps } of this.#writableData) {
      const now = await stampData(folder);
      const path = [...stamps.keys(), ...now.keys()].find((one) => stamps.get(one) !== now.get(one));
      if (path === undefined) continue;
      await markIncomplete(folder);
      const problem = `${quote(path)} of the data ./${name} was changed, but data is read-only where tasks share it. Write to a copy`;
      found ??= { problem, cause: 'changed its data', changedFile: path.slice(0, MAX_CHANGED_FILE) };
    }
    return found === null ? exit : { ...exit, exitCode: exit.exitCode === 0 ? null : exit.exitCode, ...found };
  }

  /** Lets the cache evict the folders and the image again. */
  release(): void {
    this.#container?.abandon();
    for (const name of this.#cacheNames.splice(0)) this.#options.cache.release(name);
  }

  async #readSecrets(references: TaskSpec['secrets'] = {}): Promise<Environment> {
    const secrets = await readSecrets(references, this.#options.readSecret);
    if (!secrets.ok) throw new Error(secrets.error);
    return secrets.value;
  }

  #setupFolders(source: string, run: SetupFill): SetupFolders {
    const { cache } = this.#options;
    return {
      source,
      run,
      list: () => listVariants(cache.root, source),
      pathOf: (variant) => join(cache.root, cacheName(source, variant)),
      acquire: async (variant, fill, isShown) =>
        isShown
          ? this.#acquireSetup(source, fill, variant)
          : (await this.#acquireCachedFolder(source, fill, variant)).folder,
    };
  }

  /**
   * Acquires the cached folder of a setup, and copies the setup's output to the bucket, also if it runs for another
   * task.
   */
  async #acquireSetup(source: string, fill: Fill, variant: string): Promise<string> {
    const { spec, fencingToken, cache, onEvent } = this.#options;
    const options = { ...this.#options, logPath: join(cache.root, cacheName(source, variant), SETUP_LOG) };
    // Each copy costs a request, and an array can have 100,000 members.
    const isSingle = spec.array === undefined;
    const delayMs = isSingle ? setupLogDelayMs : liveLogDelayMs;
    const live = new LiveLog(options, { key: setupLogKey(spec, fencingToken), delayMs });
    const stopWatching = watchSetup(options.logPath, (sample) =>
      onEvent({ type: 'task-activity', task: taskKey(spec), fencingToken, sample }),
    );
    try {
      const { folder, warm } = await this.#acquireCachedFolder(source, fill, variant);
      if (warm) live.close();
      if (warm && isSingle)
        await new LiveLog(options, { key: setupLogKey(spec, fencingToken, true), delayMs }).finish();
      return folder;
    } finally {
      stopWatching();
      // A drain has no time for the upload.
      if (this.#signal.aborted) live.close();
      await live.finish();
    }
  }

  async #acquireCachedFolder(source: string, fill: Fill, version = ''): Promise<{ folder: string; warm: boolean }> {
    const name = cacheName(source, version);
    const { folder, warm } = await this.#options.cache.acquire(name, fill, this.#signal);
    this.#cacheNames.push(name);
    this.isWarm &&= warm;
    return { folder, warm };
  }
}
