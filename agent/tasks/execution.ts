import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Transfer } from '../../aws/transfer.js';
import type { TasksWorkload } from '../../core/spec/spec.js';
import { type CheckpointRef, type TaskSpec, taskKey } from '../../core/tasks/queue/task.js';
import { violatedRule } from '../../core/tasks/rules.js';
import { workdirName } from '../../core/tasks/worker/cached-data.js';
import type { WorkerEvent } from '../../core/tasks/worker/port.js';
import { messageOf } from '../../core/text/user-error.js';
import type { WallMs } from '../../core/time.js';
import type { RehearsalFolders } from '../config.js';
import type { DockerEngine } from '../drivers/docker-engine.js';
import { outputOf, tailOf } from '../drivers/log-file.js';
import type { Log } from '../log.js';
import { type ReadSecret, readSecrets } from '../secrets.js';
import { type CheckpointParts, Checkpoints, type Saved } from './checkpoint.js';
import { startContainer } from './container.js';
import { fillWithData } from './data.js';
import { createFolders, type ExecutionFolders, foldersOf, openToAll, removeFolders } from './execution-folders.js';
import { cacheName, type Fill, type FolderCache, isDiskFull } from './folder-cache.js';
import type { TaskImages } from './images.js';
import { Monitor } from './monitor.js';
import { callHook } from './notify-hook.js';
import { type Origin, readOrigin } from './origin.js';
import { saveOutput } from './output.js';
import { type Begun, type Program, type ProgramEnd, startProcess } from './program.js';
import { withDeadline } from './requests.js';
import { type Downloader, type RestoredFile, restoreFiles } from './restore.js';
import { changeOwner, type TaskUsers } from './task-users.js';
import type { Uploader } from './upload.js';
import { copyWorkdir, fillWithWorkdir, logSetup } from './workdir.js';

/** What all tasks of a node share. */
export interface TaskNode {
  readonly stateDir: string;
  /** Absent: the node is real. */
  readonly rehearsal?: RehearsalFolders;
  /** Environment variables that describe the node. */
  readonly environment: Readonly<Record<string, string>>;
  /** Settings for all tasks of the cluster. */
  readonly workload: Pick<
    TasksWorkload,
    'environment' | 'secrets' | 'processes' | 'useImageUser' | 'needsInstanceMetadata' | 'shmSizeMiB'
  >;
  readonly readSecret: ReadSecret;
  readonly users: TaskUsers;
  readonly engine: () => DockerEngine;
  readonly transfer: Transfer;
  readonly log: Log['write'];
}

export interface ExecutionParts extends TaskNode {
  readonly spec: TaskSpec;
  readonly fencingToken: number;
  readonly restore: CheckpointRef | null;
  readonly uploader: Uploader;
  readonly downloader: Downloader;
  readonly cache: FolderCache;
  readonly images: TaskImages;
  readonly nowMs: () => number;
  readonly onEvent: (event: WorkerEvent) => void;
}

const LOG_TIMEOUT_MS = 60_000;
/** Paths of the folders in a container. */
const IN_CONTAINER = {
  work: '/synkti/work',
  folder: '/synkti/checkpoint',
  output: '/synkti/output',
  marker: '/synkti/marker',
  markerPath: '/synkti/marker/consistent',
  data: '/synkti/data',
};
/** The image does not know the agent's user, and many programs need a home folder and a user name. */
const NAMELESS = { HOME: '/tmp', USER: 'synkti', LOGNAME: 'synkti' };

/**
 * One execution of a task on this node, which starts immediately:
 *
 *     preparing (data, checkpoint) -> running -> ended;  any -> dropped
 */
export class Execution {
  readonly #parts: ExecutionParts;
  readonly #task: string;
  readonly #place: ExecutionFolders & { readonly folder: string; readonly output: string };
  readonly #canceler = new AbortController();
  /** Names of the shared folders in use. */
  readonly #acquired: string[] = [];
  #isWarm = true;
  /** User of the program. Null: the agent's own user, or the user of a container. */
  #user: number | null = null;
  /** Null before its start and after its end. */
  #program: Program | null = null;
  #checkpoints: Checkpoints | null = null;
  #monitor: Monitor | null = null;
  #stopTimeoutMs = Number.POSITIVE_INFINITY;
  #savingLog: Promise<void> | null = null;
  #savingOutput: Promise<void> | null = null;
  #isNodeProblem = false;
  readonly #life: Promise<void>;

  constructor(parts: ExecutionParts) {
    const { spec, stateDir, fencingToken } = parts;
    this.#parts = parts;
    this.#task = taskKey(spec);
    const folders = foldersOf(stateDir, `${this.#task}.${fencingToken}`);
    this.#place = {
      ...folders,
      folder: join(folders.work, spec.checkpoint?.folder ?? '.'),
      output: join(folders.work, spec.output ?? '.'),
    };
    this.#life = this.#live();
  }

  async notify(deadlineMs: WallMs): Promise<void> {
    const { spec, fencingToken, log, onEvent } = this.#parts;
    const notify = spec.checkpoint?.notify ?? { by: 'none' };
    const program = this.#program;
    const task = this.#task;
    const send = async (): Promise<string | null> => {
      if (program === null || notify.by === 'none') return 'the program has ended';
      if (notify.by === 'signal') return program.notify();
      await program.expectNotification();
      return callHook({ host: await program.host(), url: notify.url, task, deadlineMs, signal: this.#canceler.signal });
    };
    const why = await send().catch(messageOf);
    if (why === null) return;
    log('warn', 'task-not-notified', { task, fencingToken, by: notify.by, why });
    onEvent({ type: 'task-not-notified', task, fencingToken });
  }

  stop(timeoutMs: number): void {
    this.#stopTimeoutMs = Math.min(this.#stopTimeoutMs, timeoutMs);
    if (this.#program === null) this.#canceler.abort();
    else this.#program.stop(this.#stopTimeoutMs);
  }

  async save(seq: number, byMs: number): Promise<Saved> {
    if (this.#checkpoints !== null) return this.#checkpoints.save(seq, byMs);
    return { ok: false, why: 'the task has no checkpoint folder, or has not started' };
  }

  saveOutput(prefix: string): void {
    const { fencingToken, uploader, onEvent } = this.#parts;
    const { output: folder, work } = this.#place;
    this.#savingOutput = saveOutput({ folder, work, prefix, uploader, signal: this.#canceler.signal }).then((saved) =>
      onEvent({ ...saved, task: this.#task, fencingToken }),
    );
  }

  async prune(keep: readonly CheckpointRef[]): Promise<void> {
    await this.#checkpoints?.prune(keep).catch((error) => this.#warn('checkpoint-not-pruned', messageOf(error)));
  }

  /** Uploads the whole stored output. */
  saveLog(key: string): void {
    const options = { contentType: 'text/plain; charset=utf-8' };
    const save = async (signal: AbortSignal): Promise<void> =>
      this.#parts.transfer.put(key, await outputOf(this.#place.logPath), { ...options, signal });
    this.#savingLog = withDeadline(LOG_TIMEOUT_MS, null, save).catch((error) =>
      this.#warn('task-log-not-saved', messageOf(error)),
    );
  }

  /** Measures the size of the folder more often. */
  expectEnd(): void {
    this.#monitor?.expectEnd();
  }

  /** Ends all processes and deletes the folders. */
  async drop(): Promise<void> {
    const { users, engine } = this.#parts;
    this.#canceler.abort();
    this.stop(0);
    await this.#life;
    await this.#savingLog;
    await this.#savingOutput;
    await this.#checkpoints?.close();
    const problem = await removeFolders(this.#place, users, engine);
    if (problem !== null) this.#warn('task-folders-not-deleted', problem);
    if (this.#user !== null) users.release(this.#user);
  }

  #warn(code: string, why: string): void {
    this.#parts.log('warn', code, { task: this.#task, why });
  }

  async #live(): Promise<void> {
    const { fencingToken, cache, onEvent } = this.#parts;
    const end = await this.#run().catch(async (error): Promise<ProgramEnd> => {
      await logSetup(error, this.#place.logPath);
      const isNodeProblem = this.#isNodeProblem || isDiskFull(error);
      return { exitCode: null, signal: null, problem: messageOf(error), isNodeProblem };
    });
    this.#program = null;
    await this.#monitor?.close();
    const { tail, longLog } = await tailOf(this.#place.logPath);
    for (const name of this.#acquired) cache.release(name);
    onEvent({ type: 'task-ended', task: this.#task, fencingToken, ...end, tail, longLog });
  }

  async #run(): Promise<ProgramEnd> {
    const { spec, restore, workload, cache, users, engine, transfer, downloader } = this.#parts;
    const { signal } = this.#canceler;
    const place = this.#place;
    const isProcess = spec.work.kind === 'process';
    const violation = violatedRule(spec, workload);
    if (violation !== null) throw new Error(`the task ${violation}`);
    // Until here, the task has used nothing.
    this.#isNodeProblem = true;
    await removeFolders(place, users, engine);
    await createFolders(place);
    if (!(await cache.hasSpace())) throw new Error('the disk of the node is full');
    this.#isNodeProblem = false;
    const environment = {
      ...this.#parts.environment,
      ...workload.environment,
      ...(await this.#secrets(workload.secrets)),
    };
    let variables = { ...environment, ...spec.environment, ...(await this.#secrets(spec.secrets)) };
    const data: string[] = [];
    for (const url of spec.data) data.push(await this.#cached(url, fillWithData(url, transfer, downloader)));
    const { workdir } = spec;
    if (workdir !== undefined) {
      const fill = fillWithWorkdir({ workdir, downloader, users, environment });
      const folder = await this.#cached(workdirName(workdir), fill);
      variables = { ...variables, ...(await copyWorkdir(folder, place.work)) };
    }
    const origin = restore === null ? null : await readOrigin(downloader, this.#task, restore, signal);
    const restored = origin === null ? [] : await this.#restore(origin);
    await mkdir(place.folder, { recursive: true });
    await mkdir(place.output, { recursive: true });
    // Not earlier, because the setup of the working folder also needs a user.
    if (isProcess) this.#user = await users.acquire();
    if (signal.aborted) throw new Error('the task was stopped before its start');
    if (this.#user !== null) await changeOwner("the task's folders", [place.work, place.marker], this.#user);
    const preparedMs = Date.now();
    const begun = await this.#begin(data, variables);
    if (!begun.ok) {
      this.#isNodeProblem = begun.isNodeProblem === true;
      throw new Error(begun.problem);
    }
    return this.#watch(begun.program, { restored, origin, preparedMs });
  }

  async #restore({ manifest }: Origin): Promise<RestoredFile[]> {
    const { cache, downloader } = this.#parts;
    await cache.makeRoom(manifest.files.reduce((sum, { bytes }) => sum + bytes, 0));
    return restoreFiles(downloader, manifest, this.#place.folder, this.#canceler.signal);
  }

  #watch(
    program: Program,
    start: Required<Pick<CheckpointParts, 'restored' | 'origin' | 'preparedMs'>>,
  ): Promise<ProgramEnd> {
    const { spec, fencingToken, restore, log, onEvent } = this.#parts;
    const place = this.#place;
    this.#program = program;
    if (this.#stopTimeoutMs < Number.POSITIVE_INFINITY) program.stop(this.#stopTimeoutMs);
    if (spec.checkpoint !== null) {
      const onSkipped = (paths: readonly string[]) =>
        log('warn', 'checkpoint-skipped', { task: this.#task, files: paths.join(' ').slice(0, 300) });
      this.#checkpoints = new Checkpoints({ ...this.#parts, ...place, ...start, task: spec, onSkipped });
    }
    const fields = { task: this.#task, fencingToken, warm: this.#isWarm, restored: restore?.manifest ?? null };
    log('info', 'task-started', fields);
    const { origin } = start;
    const facts = { isConfirmed: origin?.isConfirmed ?? false, otherState: origin?.other?.checkpoint ?? null };
    onEvent({ type: 'task-started', task: this.#task, fencingToken, ...(origin === null ? {} : { origin: facts }) });
    this.#monitor = new Monitor({
      ...this.#parts,
      ...place,
      task: this.#task,
      program,
      checkpoints: this.#checkpoints,
    });
    return program.ended;
  }

  async #secrets(references: TaskSpec['secrets'] = {}): Promise<Readonly<Record<string, string>>> {
    const secrets = await readSecrets(references, this.#parts.readSecret);
    if (!secrets.ok) throw new Error(secrets.problem);
    return secrets.value;
  }

  async #cached(source: string, fill: Fill): Promise<string> {
    const name = cacheName(source);
    const { folder, warm } = await this.#parts.cache.acquire(name, fill, this.#canceler.signal);
    this.#acquired.push(name);
    this.#isWarm &&= warm;
    return folder;
  }

  async #begin(data: readonly string[], variables: Readonly<Record<string, string>>): Promise<Begun> {
    const { spec, fencingToken, workload, images } = this.#parts;
    const { work } = spec;
    const place = this.#place;
    const visible = work.kind === 'container' ? IN_CONTAINER : place;
    const environment = {
      ...variables,
      SYNKTI_TASK_ID: spec.id,
      SYNKTI_RUN: String(spec.run),
      SYNKTI_FENCING_TOKEN: String(fencingToken),
      ...(spec.checkpoint === null
        ? {}
        : {
            SYNKTI_CHECKPOINT_DIR: visible.folder,
            SYNKTI_CHECKPOINT_MARKER: visible.markerPath,
          }),
      ...(spec.output === undefined ? {} : { SYNKTI_OUTPUT_DIR: visible.output }),
      ...(data.length === 0 ? {} : { SYNKTI_DATA_DIR: visible.data }),
    };
    if (work.kind === 'process') {
      if (data.length > 0) await mkdir(place.data);
      for (const [index, folder] of data.entries()) await symlink(folder, join(place.data, String(index)));
      return startProcess({
        command: work.command,
        cwd: place.work,
        environment,
        user: this.#user,
        logPath: place.logPath,
        stateDir: place.root,
      });
    }
    const { useImageUser = false, needsInstanceMetadata = false } = workload;
    if (useImageUser) openToAll(place.work, place.folder, place.output, place.marker);
    const mount = (name: 'work' | 'folder' | 'output' | 'marker') => ({
      source: place[name],
      target: IN_CONTAINER[name],
      readOnly: false,
    });
    const { signal } = this.#canceler;
    const plan = {
      name: `synkti-task-${this.#task}.${fencingToken}`,
      task: this.#task,
      image: work.image,
      args: work.args,
      user: useImageUser ? null : `${process.geteuid?.()}:${process.getegid?.()}`,
      network: needsInstanceMetadata ? 'host' : 'bridge',
      gpus: work.gpus,
      memoryMiB: spec.memoryMiB,
      shmSizeMiB: workload.shmSizeMiB,
      environment: { ...(useImageUser ? {} : NAMELESS), ...environment },
      workingDirectory: spec.workdir === undefined ? null : IN_CONTAINER.work,
      mounts: [
        ...(spec.workdir === undefined ? [] : [mount('work')]),
        ...(spec.checkpoint === null ? [] : [mount('folder'), mount('marker')]),
        ...(spec.output === undefined ? [] : [mount('output')]),
        ...data.map((source, index) => ({ source, target: `${IN_CONTAINER.data}/${index}`, readOnly: true })),
      ],
      logPath: place.logPath,
      signal,
    } as const;
    return images.use(work.image, signal, (engine) => startContainer(engine, plan));
  }
}
