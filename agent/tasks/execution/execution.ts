/**
 * One execution of a task on this node. The host creates it when the worker has acquired the task's lease, and it
 * starts immediately:
 *
 *     preparing (folders, secrets, inputs, checkpoint) -> running -> ended
 *
 * It reports `task-ended` exactly once, even if the program never started. Its folders outlive the program, so that the
 * worker can still save the last checkpoint, the output, and the log. The worker finally drops the execution, which it
 * may also do in any earlier phase.
 */

import { join } from 'node:path';
import { homeOf, sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { type CheckpointRef, taskKey } from '@synkti/core/tasks/queue/task';
import { violatedRule } from '@synkti/core/tasks/rules';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { messageOf } from '@synkti/core/text/error-message';
import { SecretMask } from '@synkti/core/text/secret-mask';
import type { WallMs } from '@synkti/core/time';
import { readQuotableTail } from '../../drivers/log-file.ts';
import { Unavailable } from '../bucket/download.ts';
import { blocked, NEEDLESS, type SaveResult } from '../checkpoint/save-result.ts';
import type { Saver } from '../checkpoint/saver.ts';
import { readDiskSpace } from '../files/disk-space.ts';
import { appendSetupOutput } from '../inputs/workdir.ts';
import { SharedModels } from '../models/shared-models.ts';
import { Notes } from '../output/notes.ts';
import { outputEvent } from '../output/output-event.ts';
import type { Program, ProgramExit } from '../program/program.ts';
import { type CommandWrapper, createMountWrapper, occupy, runningDir, vacate } from '../program/stable-paths.ts';
import { VISIBLE_HOME } from '../suspend/sandbox.ts';
import { PinsUnavailable } from '../versions/pin-store.ts';
import { ExecutionCheckpoints } from './execution-checkpoints.ts';
import {
  createFolders,
  createOutputFolder,
  type ExecutionFolders,
  executionFolders,
  executionName,
  removeFolders,
  type TaskFolders,
  withTaskFolders,
} from './execution-folders.ts';
import { ExecutionInputs } from './execution-inputs.ts';
import type { ExecutionContext, ExecutionOptions } from './execution-options.ts';
import {
  buildEnvironment,
  containerFolders,
  privateHubCache,
  startProgram,
  withArguments,
} from './execution-program.ts';
import { ExecutionStreams } from './execution-streams.ts';
import { failedStart, withDiskProblem } from './full-disk.ts';
import { withMask } from './masked-options.ts';
import { Monitor } from './monitor.ts';
import { notifyProgram } from './notify-hook.ts';
import { StartFailed } from './pending-container.ts';
import { describeOrigin } from './restore-state.ts';
import { type ExitWithResult, withResultFile } from './result-file.ts';
import { startSuspendable } from './suspendable.ts';
import { type KeepRequest, WorkFolder } from './work-folder.ts';

type TaskStarted = Extract<WorkerEvent, { readonly type: 'task-started' }>;

export class Execution {
  readonly addNote = (text: string): void => this.#notes.add(text);
  readonly addToLog = (text: string): void => this.#streams.addLine(text);
  readonly #options: ExecutionContext;
  /** Has the secrets that this execution has got. */
  readonly #mask = new SecretMask();
  readonly #notes: Notes;
  readonly #task: string;
  readonly #folders: ExecutionFolders & TaskFolders;
  /** The same folders as the program sees them, which differs in a container or a mount namespace. */
  #visibleFolders: TaskFolders;
  /** Cancels the preparation, notifications by HTTP, and the upload of the output. */
  readonly #abortController = new AbortController();
  readonly #inputs: ExecutionInputs;
  readonly #workFolder: WorkFolder;
  readonly #models: SharedModels;
  readonly #saves: ExecutionCheckpoints;
  readonly #streams: ExecutionStreams;
  /** The ID of the user that is reserved for the program, or null if it runs as the agent's user or in a container. */
  #user: number | null = null;
  /** The running program. It is null before the program starts and after it ends. */
  #program: Program | null = null;
  #containerRemoval: Program['removed'];
  #checkpoints: Saver | null = null;
  #monitor: Monitor | null = null;
  /** The shortest timeout of all stop requests, or infinity if there has been none. */
  #stopTimeoutMs = Number.POSITIVE_INFINITY;
  #freeBytesAtStart = 0;
  /** True once the home folder is claimed. Before that, it may be another task's, so the cleanup must not delete it. */
  #hasHome = false;
  #outputUpload: Promise<void> | null = null;
  /** True once the program has been told of a drain, after which exit code 0 does not mean that it is done. */
  #isNotified = false;
  /** If the preparation throws while this is true, the node is to blame and not the task. */
  #isNodeProblem = false;
  #dropped: Promise<void> | null = null;
  /** Resolves once `task-ended` has been reported. */
  readonly #finished: Promise<void>;

  constructor(options: ExecutionOptions) {
    const { spec, stateDir, users } = options;
    this.#notes = new Notes(options, this.#mask);
    this.#options = { ...withMask(options, this.#mask), note: this.#notes.add };
    this.#task = taskKey(spec);
    const { signal } = this.#abortController;
    this.#inputs = new ExecutionInputs(this.#options, signal);
    this.#models = new SharedModels(options);
    const hasOwnUser = this.#isProcess && users.isEnabled;
    this.#folders = this.#foldersWithHome(hasOwnUser ? join(runningDir(stateDir), homeOf(spec)) : undefined);
    this.#visibleFolders = this.#isProcess ? this.#folders : containerFolders(spec);
    this.#workFolder = new WorkFolder(this.#options, this.#folders, this.#inputs, signal);
    this.#saves = new ExecutionCheckpoints(this.#options, this.#folders, this.#inputs.versions);
    this.#streams = new ExecutionStreams(this.#options, this.#folders, signal);
    this.#finished = this.#runAndReportEnd();
  }

  /** Asks the program to write a checkpoint before the deadline, and tells the worker if it cannot be reached. */
  async notify(deadlineMs: WallMs): Promise<void> {
    this.#isNotified = true;
    this.#saves.urge();
    await notifyProgram(this.#program, { ...this.#options, deadlineMs, signal: this.#abortController.signal }, () => {
      this.#isNotified = false;
    });
  }

  /** Stops the program and kills it after the timeout. If no program is running, it cancels the preparation. */
  stop(timeoutMs: number, suspends = false): void {
    this.#stopTimeoutMs = Math.min(this.#stopTimeoutMs, timeoutMs);
    this.#saves.urge();
    void this.#program?.commands?.onTaskStopping();
    if (this.#program === null) this.#abortController.abort();
    else this.#program.stop(this.#stopTimeoutMs, suspends);
  }

  async save(seq: number, deadlineMs: number): Promise<SaveResult> {
    if (this.#options.spec.checkpoint?.isUnsaved) return NEEDLESS;
    if (this.#checkpoints === null) return blocked('the task has no checkpoint folder, or has not started');
    return (await Promise.all([this.#checkpoints.save(seq, deadlineMs), this.#monitor?.saves?.beforeCommit()]))[0];
  }

  /** Starts to upload the output folder, and reports the outcome as an event. */
  saveOutput(prefix: string): void {
    const { fencingToken, onEvent } = this.#options;
    this.#checkpoints?.onProgramSucceeded?.(false);
    this.#outputUpload = this.#workFolder.saveOutput(prefix, this.#visibleFolders).then(async (result) => {
      await this.#streams.saveStdout();
      await this.#notes.flush();
      if (result.ok) this.#checkpoints?.onProgramSucceeded?.(true);
      onEvent(outputEvent(result, { task: this.#task, fencingToken }));
    });
  }

  /** Starts to upload the files that the program has left, and reports the end as an event. */
  keepFiles(request: KeepRequest): void {
    const { fencingToken, onEvent } = this.#options;
    void this.#workFolder
      .keep(request, this.#monitor && this.#visibleFolders)
      .then(() => this.#notes.flush())
      .then(() => onEvent({ type: 'files-kept', task: this.#task, fencingToken }));
  }

  async prune(keep: readonly CheckpointRef[]): Promise<void> {
    await this.#checkpoints?.prune(keep).catch((error) => this.#warn('checkpoint-not-pruned', messageOf(error)));
  }

  /** Starts to upload all of the program's log that is still on disk. */
  saveLog(key: string): void {
    this.#streams.saveLog(key);
  }

  onNodeDraining(): void {
    this.#monitor?.onNodeDraining();
    this.#models.onNodeDraining();
  }

  /** Kills all processes and deletes the folders. Repeated calls return the same promise. */
  drop(): Promise<void> {
    this.#dropped ??= this.#cleanUp().finally(() => vacate(this.#folders.home, this));
    return this.#dropped;
  }

  get taskId(): string {
    return this.#options.spec.id;
  }

  get #wasStopped(): boolean {
    return this.#isNotified || this.#stopTimeoutMs < Number.POSITIVE_INFINITY;
  }

  get #isProcess(): boolean {
    return this.#options.spec.work.kind === 'process';
  }

  async #cleanUp(): Promise<void> {
    const { users, engine } = this.#options;
    this.#abortController.abort();
    this.stop(0);
    await this.#finished;
    await this.#options.subject?.close();
    await this.#outputUpload;
    await this.#streams.close();
    await this.#workFolder.close();
    this.#models.release();
    await this.#saves.close();
    await this.#checkpoints?.close();
    await this.#notes.flush();
    await this.#containerRemoval;
    const problem = this.#hasHome ? await removeFolders(this.#folders, users, engine) : null;
    if (problem !== null) this.#warn('task-folders-not-deleted', problem);
    // The user is released last, or the next task with that user could read and change the files of this one.
    if (this.#user !== null) users.release(this.#user);
  }

  async #runAndReportEnd(): Promise<void> {
    const { fencingToken, onEvent } = this.#options;
    const exit = await this.#prepareAndRun().catch(async (error): Promise<ProgramExit> => {
      await appendSetupOutput(error, this.#folders.logPath);
      const isOfNode = error instanceof PinsUnavailable || (error instanceof StartFailed && error.isNodeProblem);
      return failedStart(error, this.#isNodeProblem || isOfNode);
    });
    this.#program = null;
    const wasStopped = this.#wasStopped;
    await this.#monitor?.close(wasStopped);
    const noted = this.#workFolder.noteAfterEnd(this.#monitor !== null, exit.exitCode === 0 && !wasStopped);
    await this.#streams.finish(exit.exitCode, wasStopped);
    if (!wasStopped) {
      await noted;
      // A client reads the notes for the last time when it sees the end. A drain has no time to wait for them.
      await this.#notes.flush();
    }
    const output = await readQuotableTail(this.#folders.logPath, this.#mask);
    await this.#models.finish();
    this.#inputs.release();
    const usage = this.#monitor?.usage;
    const hasOtherFiles = this.#monitor !== null && (await this.#workFolder.mayHaveOtherFiles(wasStopped));
    const more = { ...(usage && { usage }), ...(hasOtherFiles && { hasOtherFiles }) };
    onEvent({ type: 'task-ended', task: this.#task, fencingToken, ...exit, ...output, ...more });
  }

  /** Resolves when the program has ended, and rejects if it could not be started. */
  async #prepareAndRun(): Promise<ExitWithResult> {
    const { spec, workload, bucket } = this.#options;
    const folders = this.#folders;
    const onClaimed = (): void => {
      this.#hasHome = true;
    };
    await occupy(folders.home, this, { ...this.#options, signal: this.#abortController.signal, onClaimed });
    const violation = violatedRule(spec, workload, bucket);
    if (violation !== null) throw new Error(`the task ${violation}`);
    await this.#createEmptyFolders();
    const program = await (spec.suspend === true ? this.#startSuspendable() : this.#startOrdinary());
    const { dataBytes } = this.#inputs;
    const use = { ...this.#options, folders, user: this.#user, dataBytes, freeBytesAtStart: this.#freeBytesAtStart };
    this.#containerRemoval = program.removed;
    const ended = await this.#saves.finish(await program.ended, this.#wasStopped);
    const exit = await withDiskProblem(await this.#inputs.withDataProblem(ended), use, program.removed);
    return withResultFile(exit, { ...use, streams: this.#streams }, this.#abortController.signal);
  }

  async #startOrdinary(): Promise<Program> {
    const { spec, workload, users } = this.#options;
    const { signal } = this.#abortController;
    const [folders, inputs] = [this.#folders, this.#inputs];
    const sharedVariables = await inputs.sharedVariables();
    const taskVariables = await inputs.taskVariables();
    const { copy, ...fetched } = await inputs.fetchAll(sharedVariables, folders);
    await this.#workFolder.complete(copy);
    const variables = { ...sharedVariables, ...taskVariables, ...copy?.variables };
    const mount = await this.#prepareMount();
    const isResumed = this.#options.restore !== null || sourceOf(spec) !== null;
    await inputs.timer
      .measure('restoreMs', isResumed, this.#workFolder.restore(this.#visibleFolders))
      .catch((error) => {
        this.#isNodeProblem = error instanceof Unavailable;
        throw error;
      });
    await createOutputFolder(folders, spec);
    await this.#streams.prepare(this.#workFolder.hasRestoredFiles);

    const network = this.#isProcess || workload.needsInstanceMetadata ? 'host' : 'bridge';
    const access = await inputs.requestAccess(network, variables);
    // The user is acquired this late because a setup needs one too, and might otherwise wait for it forever.
    if (this.#isProcess) this.#user = await users.acquire();
    const user = this.#user;
    const prepared = { folders, visibleFolders: this.#visibleFolders, ...fetched, variables, access, user, mount };
    const hubCache = privateHubCache(this.#options, prepared);
    if (user !== null && hubCache !== null) await this.#models.start({ hubCache, user, home: folders.home });
    if (signal.aborted) throw new Error('the task was stopped before its start');
    this.#saves.prepare();
    const initial = await this.#workFolder.handOver(user);
    this.#freeBytesAtStart = (await readDiskSpace(folders.root)).freeBytes;
    const started = await startProgram(
      withArguments(this.#options, this.#workFolder.addedArguments),
      { ...prepared, streams: await this.#streams.connect(user) },
      inputs.versions,
      signal,
    );
    if (!started.ok) throw new StartFailed(started.error);
    const program = started.value;
    const saver = this.#saves.start({ ...prepared, program, initial, addToLog: this.addToLog });
    this.#onProgramStarted(program, saver, describeOrigin(initial.origin ?? null));
    return program;
  }

  async #startSuspendable(): Promise<Program> {
    const options = this.#options;
    const { spec, users, suspension, restore } = options;
    const [folders, inputs] = [this.#folders, this.#inputs];
    const variables = { ...(await inputs.sharedVariables()), ...(await inputs.taskVariables()) };
    const data = await inputs.fetchData(folders.inputsPath);
    const access = await inputs.requestAccess('host', variables);
    const visibleFolders = this.#foldersWithHome(VISIBLE_HOME);
    const cachedData = data.map(({ folder }) => folder);
    // The setup is left out here. The program runs it itself, so that its image has the libraries that it installs.
    const workdir = spec.workdir && { sha256: spec.workdir.sha256, bytes: spec.workdir.bytes };
    const fillWorkFolder = async (): Promise<void> => {
      this.#isNodeProblem = false;
      await this.#workFolder.complete(workdir ? await inputs.copyWorkdir(workdir, {}, folders.workFolder) : null);
      await createOutputFolder(folders, spec);
      await this.#streams.prepare(false);
      this.#isNodeProblem = true;
    };
    // An image does not tell which files of the output folder were submitted.
    if (restore !== null && folders.outputFolder !== folders.workFolder) await fillWorkFolder();
    this.#visibleFolders = visibleFolders;
    this.#freeBytesAtStart = (await readDiskSpace(folders.root)).freeBytes;
    // Apart from `fillWorkFolder`, no further step of the start can fail because of the task.
    this.#isNodeProblem = true;
    if (suspension === undefined) throw new Error('this node cannot suspend tasks');
    this.#user = users.reserve(spec.id);
    const starting = startSuspendable(options, suspension, {
      folders,
      data,
      access,
      fillWorkFolder,
      user: this.#user,
      signal: this.#abortController.signal,
      environmentWith: (relayed) =>
        buildEnvironment(options, { visibleFolders, cachedData, variables, access: relayed }),
      addToLog: this.addToLog,
    });
    const { program, saver, restart, listUntouched } = await inputs.timer.measure('restoreMs', !!restore, starting);
    this.#isNodeProblem = false;
    this.#workFolder.listUntouched = listUntouched;
    await this.#streams.copyStdout(this.#user, (restart === undefined ? restore : restart.from) === null);
    this.#onProgramStarted(program, saver, restart === undefined ? {} : { restart });
    return program;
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

  /** Lets a process that runs as the agent's user see the same paths in every execution (see stable-paths.ts). */
  async #prepareMount(): Promise<CommandWrapper | null> {
    const { spec, stateDir, rehearsal, users } = this.#options;
    if (!this.#isProcess || users.isEnabled) return null;
    const stableHome = join(rehearsal?.mountPoints ?? runningDir(stateDir), homeOf(spec));
    const mount = await createMountWrapper(this.#folders.home, stableHome);
    if (mount !== null) this.#visibleFolders = this.#foldersWithHome(stableHome);
    else if (spec.checkpoint !== null) this.#warn('task-path-differs', 'this machine allows no mount namespace');
    return mount;
  }

  #onProgramStarted(program: Program, checkpoints: Saver | null, start: Pick<TaskStarted, 'origin' | 'restart'>): void {
    const { spec, subject, fencingToken, restore, log, onEvent } = this.#options;
    const task = this.#task;
    this.#program = program;
    this.#checkpoints = checkpoints;
    // A stop request may have arrived while the program was starting.
    if (this.#stopTimeoutMs < Number.POSITIVE_INFINITY) this.stop(this.#stopTimeoutMs);
    subject?.onStarted({ spec, program, notes: this.#notes, folders: this.#folders, visible: this.#visibleFolders });
    const restored = (start.restart === undefined ? restore : start.restart.from)?.manifest ?? null;
    log('info', 'task-started', { task, fencingToken, warm: this.#inputs.isWarm, restored });
    onEvent({ type: 'task-started', task, fencingToken, ...start, start: this.#inputs.timer.finish() });
    const { listWritten } = this.#workFolder;
    this.#monitor = new Monitor({ ...this.#options, ...this.#folders, task, program, checkpoints, listWritten });
  }

  #foldersWithHome(home: string | undefined): ExecutionFolders & TaskFolders {
    const { spec, stateDir, fencingToken } = this.#options;
    return withTaskFolders(executionFolders(stateDir, executionName(spec, fencingToken), home), spec);
  }

  #warn(code: string, reason: string): void {
    this.#options.log('warn', code, { task: this.#task, why: reason });
  }
}
