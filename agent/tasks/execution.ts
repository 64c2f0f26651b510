/**
 * One execution of a task on this node. The host creates it when the worker has acquired the task's lease, and it
 * starts immediately:
 *
 *     preparing (folders, secrets, data, working folder, checkpoint) -> running -> ended
 *
 * It reports `task-ended` exactly once, even if the program never started. Its folders outlive the program, so that the
 * worker can still save the last checkpoint, the output, and the log. The worker finally drops the execution, which it
 * may also do in any earlier phase.
 */
import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { success } from '../../core/result.js';
import { type CheckpointRef, type TaskSpec, taskKey, type Workdir } from '../../core/tasks/queue/task.js';
import { violatedRule } from '../../core/tasks/rules.js';
import { messageOf } from '../../core/text/error-message.js';
import type { WallMs } from '../../core/time.js';
import { MINUTE_MS } from '../../core/units.js';
import { readOutput, readTail } from '../drivers/log-file.js';
import { withConsistentRegion } from '../region.js';
import { type Access, NO_ACCESS, type WorkloadAccess } from '../roles/access.js';
import { readSecrets } from '../secrets.js';
import { blocked, Checkpoints, type SaveResult } from './checkpoint.js';
import { fillWithData, listData } from './data.js';
import { isDiskFullError, readDiskSpace } from './disk-space.js';
import { Unavailable } from './download.js';
import {
  createFolders,
  type ExecutionFolders,
  executionFolders,
  rejectLinks,
  removeFolders,
  type TaskFolders,
} from './execution-folders.js';
import type { ExecutionOptions } from './execution-options.js';
import { CONTAINER_FOLDERS, startProgram } from './execution-program.js';
import { totalBytes } from './file-info.js';
import { cacheName, type Fill } from './folder-cache.js';
import { withDiskProblem } from './full-disk.js';
import { Monitor } from './monitor.js';
import { callHook } from './notify-hook.js';
import { type CheckpointOrigin, readOrigin } from './origin.js';
import { markProvidedFiles, saveOutput } from './output.js';
import type { Program, ProgramExit } from './program.js';
import { withDeadline } from './requests.js';
import { describeRestored, type RestoredFile, restoreFiles } from './restore.js';
import { type CommandWrapper, createMountWrapper, occupy, runningDir, vacate } from './stable-paths.js';
import { changeOwner } from './task-users.js';
import { appendSetupOutput, prepareWorkdir } from './workdir.js';

type Environment = Readonly<Record<string, string>>;

/** What the checkpoint folder contains when the program starts. */
interface InitialState {
  readonly origin: CheckpointOrigin | null;
  readonly restored: readonly RestoredFile[];
}

const LOG_UPLOAD_TIMEOUT_MS = MINUTE_MS;
const MAX_SKIPPED_TEXT = 300;

export class Execution {
  readonly #options: ExecutionOptions;
  readonly #task: string;
  readonly #folders: ExecutionFolders & TaskFolders;
  /** The same folders as the program sees them, which differs in a container or a mount namespace. */
  #visibleFolders: TaskFolders;
  /** Cancels the preparation, notifications by HTTP, and the upload of the output. */
  readonly #abortController = new AbortController();
  /** The names of the cached folders that this execution has acquired and must release. */
  readonly #cacheNames: string[] = [];
  /** Stays true as long as every folder that the task needs was already in the cache. */
  #isWarm = true;
  /** The ID of the user that is reserved for the program, or null if it runs as the agent's user or in a container. */
  #user: number | null = null;
  /** The running program. It is null before the program starts and after it ends. */
  #program: Program | null = null;
  #checkpoints: Checkpoints | null = null;
  #monitor: Monitor | null = null;
  /** The shortest timeout of all stop requests, or infinity if there has been none. */
  #stopTimeoutMs = Number.POSITIVE_INFINITY;
  #logUpload: Promise<void> | null = null;
  #outputUpload: Promise<void> | null = null;
  /** The files that the submitted folder has put into the output folder. */
  #providedFiles: ReadonlyMap<string, string> = new Map();
  /** If the preparation throws while this is true, the node is to blame and not the task. */
  #isNodeProblem = false;
  #dropped: Promise<void> | null = null;
  /** Resolves once `task-ended` has been reported. */
  readonly #finished: Promise<void>;

  constructor(options: ExecutionOptions) {
    const { spec, stateDir, users } = options;
    this.#options = options;
    this.#task = taskKey(spec);
    const hasOwnUser = this.#isProcess && users.isEnabled;
    this.#folders = this.#foldersWithHome(hasOwnUser ? join(runningDir(stateDir), spec.id) : undefined);
    this.#visibleFolders = this.#isProcess ? this.#folders : CONTAINER_FOLDERS;
    this.#finished = this.#runAndReportEnd();
  }

  /** Asks the program to write a checkpoint before the deadline, and tells the worker if it cannot be reached. */
  async notify(deadlineMs: WallMs): Promise<void> {
    const { fencingToken, log, onEvent } = this.#options;
    const method = this.#options.spec.checkpoint?.notify ?? { by: 'none' };
    const program = this.#program;
    const task = this.#task;
    const send = async (): Promise<string | null> => {
      if (program === null || method.by === 'none') return 'the program has ended';
      if (method.by === 'signal') return program.notify();
      await program.expectNotification();
      const host = await program.host();
      return callHook({ host, url: method.url, task, deadlineMs, signal: this.#abortController.signal });
    };
    const reason = await send().catch(messageOf);
    if (reason === null) return;
    log('warn', 'task-not-notified', { task, fencingToken, by: method.by, why: reason });
    onEvent({ type: 'task-not-notified', task, fencingToken });
  }

  /** Stops the program and kills it after the timeout. If no program is running, it cancels the preparation. */
  stop(timeoutMs: number): void {
    this.#stopTimeoutMs = Math.min(this.#stopTimeoutMs, timeoutMs);
    if (this.#program === null) this.#abortController.abort();
    else this.#program.stop(this.#stopTimeoutMs);
  }

  async save(seq: number, deadlineMs: number): Promise<SaveResult> {
    if (this.#checkpoints === null) return blocked('the task has no checkpoint folder, or has not started');
    return this.#checkpoints.save(seq, deadlineMs);
  }

  /** Adds a line of the agent to the program's log. */
  note(text: string): void {
    appendFile(this.#folders.logPath, `synkti: ${text}\n`).catch(() => {});
  }

  /** Starts to upload the output folder, and reports the outcome as an event. */
  saveOutput(prefix: string): void {
    const { fencingToken, uploader, onEvent } = this.#options;
    this.#checkpoints?.onProgramSucceeded();
    const [folders, visible] = [this.#folders, this.#visibleFolders];
    const mountOf = (name: keyof TaskFolders) => ({ folder: folders[name], visibleFolder: visible[name] });
    const mounts = [mountOf('checkpointFolder'), mountOf('workFolder')];
    const { signal } = this.#abortController;
    const id = { task: this.#task, fencingToken };
    const place = { ...folders, visibleFolder: visible.outputFolder, mounts, providedFiles: this.#providedFiles };
    this.#outputUpload = saveOutput({ ...place, prefix, uploader, signal }).then((result) => {
      if (result.ok) {
        const { fileCount: files, bytes, omittedCount: omitted, notes } = result.value;
        onEvent({ type: 'output-saved', files, bytes, omitted, note: notes.join('\n') || null, ...id });
      } else {
        onEvent({ type: 'output-failed', why: result.error.reason, isNodeProblem: result.error.isNodeProblem, ...id });
      }
    });
  }

  async prune(keep: readonly CheckpointRef[]): Promise<void> {
    await this.#checkpoints?.prune(keep).catch((error) => this.#warn('checkpoint-not-pruned', messageOf(error)));
  }

  /** Starts to upload all of the program's log that is still on disk. */
  saveLog(key: string): void {
    const contentType = 'text/plain; charset=utf-8';
    const upload = async (signal: AbortSignal): Promise<void> =>
      this.#options.transfer.put(key, await readOutput(this.#folders.logPath), { contentType, signal });
    this.#logUpload = withDeadline(LOG_UPLOAD_TIMEOUT_MS, null, upload).catch((error) =>
      this.#warn('task-log-not-saved', messageOf(error)),
    );
  }

  onNodeDraining(): void {
    this.#monitor?.onNodeDraining();
  }

  /** Kills all processes and deletes the folders. Repeated calls return the same promise. */
  drop(): Promise<void> {
    this.#dropped ??= this.#cleanUp().finally(() => vacate(this.#folders.home, this));
    return this.#dropped;
  }

  get #isProcess(): boolean {
    return this.#options.spec.work.kind === 'process';
  }

  async #cleanUp(): Promise<void> {
    const { users, engine } = this.#options;
    this.#abortController.abort();
    this.stop(0);
    await this.#finished;
    await this.#logUpload;
    await this.#outputUpload;
    await this.#checkpoints?.close();
    const problem = await removeFolders(this.#folders, users, engine);
    if (problem !== null) this.#warn('task-folders-not-deleted', problem);
    if (this.#user !== null) users.release(this.#user);
  }

  async #runAndReportEnd(): Promise<void> {
    const { fencingToken, cache, onEvent } = this.#options;
    const exit = await this.#prepareAndRun().catch(async (error): Promise<ProgramExit> => {
      await appendSetupOutput(error, this.#folders.logPath);
      const isNodeProblem = this.#isNodeProblem || isDiskFullError(error);
      return { exitCode: null, signal: null, problem: messageOf(error), isNodeProblem };
    });
    this.#program = null;
    await this.#monitor?.close();
    const { tail, longLog } = await readTail(this.#folders.logPath);
    for (const name of this.#cacheNames) cache.release(name);
    const usage = this.#monitor?.usage;
    onEvent({ type: 'task-ended', task: this.#task, fencingToken, ...exit, tail, longLog, ...(usage && { usage }) });
  }

  /** Resolves when the program has ended, and rejects if it could not be started. */
  async #prepareAndRun(): Promise<ProgramExit> {
    const { spec, workload, bucket, users } = this.#options;
    const { signal } = this.#abortController;
    const folders = this.#folders;
    await occupy(folders.home, this);
    const violation = violatedRule(spec, workload, bucket);
    if (violation !== null) throw new Error(`the task ${violation}`);
    await this.#createEmptyFolders();

    const sharedVariables = await this.#buildSharedEnvironment();
    const taskVariables = { ...withConsistentRegion(spec.environment), ...(await this.#readSecrets(spec.secrets)) };
    const cachedData = await this.#fetchData();
    const workdirVariables =
      spec.workdir === undefined ? {} : await this.#prepareWorkdir(spec.workdir, sharedVariables);
    const variables = { ...sharedVariables, ...taskVariables, ...workdirVariables };
    if (spec.output !== undefined)
      this.#providedFiles = await markProvidedFiles(folders.outputFolder, folders.workFolder);
    const origin = await this.#prepareCheckpointFolder().catch((error) => {
      this.#isNodeProblem = error instanceof Unavailable;
      throw error;
    });
    if (spec.output !== undefined) await rejectLinks(folders.workFolder, spec.output);
    await mkdir(folders.outputFolder, { recursive: true });

    const network = this.#isProcess || workload.needsInstanceMetadata ? 'host' : 'bridge';
    const access = await this.#requestAccess(network, variables);
    // The user is acquired this late because a setup needs one too, and might otherwise wait for it forever.
    if (this.#isProcess) this.#user = await users.acquire();
    const user = this.#user;
    const mount = await this.#prepareMount();
    if (signal.aborted) throw new Error('the task was stopped before its start');
    if (user !== null) await changeOwner("the task's folders", [folders.workFolder, folders.markerFolder], user);

    const restored = origin === null ? [] : await describeRestored(origin.manifest, folders.checkpointFolder);
    const { freeBytes: freeBytesAtStart } = await readDiskSpace(folders.root);
    const preparedMs = Date.now();
    const prepared = { folders, visibleFolders: this.#visibleFolders, cachedData, variables, access, user, mount };
    const started = await startProgram(this.#options, prepared, signal);
    if (!started.ok) {
      this.#isNodeProblem = started.error.isNodeProblem;
      throw new Error(started.error.reason);
    }
    this.#onProgramStarted(started.value, { origin, restored }, preparedMs);
    return withDiskProblem(await started.value.ended, { ...this.#options, folders, user, freeBytesAtStart });
  }

  async #createEmptyFolders(): Promise<void> {
    const { cache, users, engine } = this.#options;
    // The task has not used anything yet, so it cannot be the cause of a failure here.
    this.#isNodeProblem = true;
    await removeFolders(this.#folders, users, engine);
    await createFolders(this.#folders);
    if (!(await cache.hasSpace())) throw new Error('the disk of the node is full');
    this.#isNodeProblem = false;
  }

  /** Returns the variables that do not come from the task's own spec. A setup receives only these. */
  async #buildSharedEnvironment(): Promise<Environment> {
    const { environment, workload, processPath } = this.#options;
    return {
      // Python buffers its output unless that goes to a terminal, so the log would stay empty for hours.
      PYTHONUNBUFFERED: '1',
      ...environment,
      ...withConsistentRegion(workload.environment),
      ...(this.#isProcess && processPath !== undefined ? { PATH: processPath } : {}),
      ...(await this.#readSecrets(workload.secrets)),
    };
  }

  /** Downloads the task's input data unless it is cached, and returns one folder for each URL. */
  async #fetchData(): Promise<string[]> {
    const { spec, transfer, downloader, findOutputs } = this.#options;
    const findInputs = findOutputs && ((name: string) => findOutputs(name, spec));
    const folders: string[] = [];
    for (const url of spec.data) {
      const listing = await listData(url, transfer, this.#abortController.signal, findInputs);
      folders.push(await this.#acquireCachedFolder(url, fillWithData(listing, downloader), listing.version));
    }
    return folders;
  }

  /** Gives the task its own copy of the user's working folder, and returns the variables that the copy needs. */
  async #prepareWorkdir(workdir: Workdir, sharedVariables: Environment): Promise<Environment> {
    const { downloader, users, processPath } = this.#options;
    const access = await this.#requestAccess('host', sharedVariables);
    const environment = { ...sharedVariables, ...access.environment };
    const acquire = this.#acquireCachedFolder.bind(this);
    return prepareWorkdir({ workdir, downloader, users, environment }, acquire, this.#folders.workFolder, processPath);
  }

  /** Creates the checkpoint folder, and restores the task's checkpoint into it if there is one. */
  async #prepareCheckpointFolder(): Promise<CheckpointOrigin | null> {
    const { spec, restore, cache, downloader } = this.#options;
    const { workFolder, checkpointFolder } = this.#folders;
    const { signal } = this.#abortController;
    if (spec.checkpoint !== null) await rejectLinks(workFolder, spec.checkpoint.folder);
    const origin = restore === null ? null : await readOrigin(downloader, this.#task, restore, signal);
    if (origin !== null) {
      await cache.freeUpSpace(totalBytes(origin.manifest.files));
      await restoreFiles(downloader, origin.manifest, checkpointFolder, signal);
    }
    await mkdir(checkpointFolder, { recursive: true });
    return origin;
  }

  /** Lets a process that runs as the agent's user see the same paths in every execution (see stable-paths.ts). */
  async #prepareMount(): Promise<CommandWrapper | null> {
    const { spec, stateDir, rehearsal, users } = this.#options;
    if (!this.#isProcess || users.isEnabled) return null;
    const stableHome = join(rehearsal?.mountPoints ?? runningDir(stateDir), spec.id);
    const mount = await createMountWrapper(this.#folders.home, stableHome);
    if (mount !== null) this.#visibleFolders = this.#foldersWithHome(stableHome);
    else if (spec.checkpoint !== null) this.#warn('task-path-differs', 'this machine allows no mount namespace');
    return mount;
  }

  #onProgramStarted(program: Program, { origin, restored }: InitialState, preparedMs: number): void {
    const { spec, fencingToken, restore, log, onEvent } = this.#options;
    const task = this.#task;
    this.#program = program;
    // A stop request may have arrived while the program was starting.
    if (this.#stopTimeoutMs < Number.POSITIVE_INFINITY) program.stop(this.#stopTimeoutMs);
    if (spec.checkpoint !== null) {
      this.#checkpoints = new Checkpoints({
        ...this.#options,
        ...this.#folders,
        task: spec,
        origin,
        restored,
        preparedMs,
        writers: program.writers,
        onNote: (text) => this.note(text),
        visibleFolder: this.#visibleFolders.checkpointFolder,
        onSkipped: (paths) =>
          log('warn', 'checkpoint-skipped', { task, files: paths.join(' ').slice(0, MAX_SKIPPED_TEXT) }),
      });
    }
    log('info', 'task-started', { task, fencingToken, warm: this.#isWarm, restored: restore?.manifest ?? null });
    if (origin === null) onEvent({ type: 'task-started', task, fencingToken });
    else {
      const otherState = origin.otherState?.checkpoint ?? null;
      onEvent({ type: 'task-started', task, fencingToken, origin: { isConfirmed: origin.isConfirmed, otherState } });
    }
    this.#monitor = new Monitor({ ...this.#options, ...this.#folders, task, program, checkpoints: this.#checkpoints });
  }

  #foldersWithHome(home: string | undefined): ExecutionFolders & TaskFolders {
    const { spec, stateDir, fencingToken } = this.#options;
    const folders = executionFolders(stateDir, `${this.#task}.${fencingToken}`, home);
    return {
      ...folders,
      checkpointFolder: join(folders.workFolder, spec.checkpoint?.folder ?? '.'),
      outputFolder: join(folders.workFolder, spec.output ?? '.'),
    };
  }

  async #readSecrets(references: TaskSpec['secrets'] = {}): Promise<Environment> {
    const secrets = await readSecrets(references, this.#options.readSecret);
    if (!secrets.ok) throw new Error(secrets.error);
    return secrets.value;
  }

  async #requestAccess(...request: Parameters<WorkloadAccess>): Promise<Access> {
    const access = (await this.#options.access?.(...request)) ?? success(NO_ACCESS);
    if (!access.ok) throw new Error(access.error);
    return access.value;
  }

  async #acquireCachedFolder(source: string, fill: Fill, version = ''): Promise<string> {
    const name = cacheName(source, version);
    const { folder, warm } = await this.#options.cache.acquire(name, fill, this.#abortController.signal);
    this.#cacheNames.push(name);
    this.#isWarm &&= warm;
    return folder;
  }

  #warn(code: string, reason: string): void {
    this.#options.log('warn', code, { task: this.#task, why: reason });
  }
}
