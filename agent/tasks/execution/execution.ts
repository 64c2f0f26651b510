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

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { brokenFilesText, changedInputsText, overLimitText } from '@synkti/core/tasks/queue/checkpoints/ways-on';
import { homeOf, sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { hasAutomaticCheckpoints } from '@synkti/core/tasks/queue/files/task-folders';
import { type CheckpointRef, taskKey } from '@synkti/core/tasks/queue/task';
import { violatedRule } from '@synkti/core/tasks/rules';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { messageOf } from '@synkti/core/text/error-message';
import { SecretMask } from '@synkti/core/text/secret-mask';
import type { WallMs } from '@synkti/core/time';
import { readQuotableTail } from '../../drivers/log-file.ts';
import { Unavailable } from '../bucket/download.ts';
import { Checkpoints } from '../checkpoint/checkpoint.ts';
import { readMarker } from '../checkpoint/marker.ts';
import { SaveRequests } from '../checkpoint/save-requests.ts';
import { blocked, NEEDLESS, type SaveResult } from '../checkpoint/save-result.ts';
import { SaveReview } from '../checkpoint/save-review.ts';
import type { Saver } from '../checkpoint/saver.ts';
import { readDiskSpace } from '../files/disk-space.ts';
import { appendSetupOutput } from '../inputs/workdir.ts';
import { SharedModels } from '../models/shared-models.ts';
import { LiveCurves } from '../output/live-curves.ts';
import { Notes } from '../output/notes.ts';
import { outputEvent } from '../output/output-event.ts';
import type { Program, ProgramExit } from '../program/program.ts';
import { type CommandWrapper, createMountWrapper, occupy, runningDir, vacate } from '../program/stable-paths.ts';
import { VISIBLE_HOME } from '../suspend/sandbox.ts';
import { PinsUnavailable } from '../versions/pin-store.ts';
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
import { withMissedInputs } from './missed-inputs.ts';
import { Monitor } from './monitor.ts';
import { notifyProgram } from './notify-hook.ts';
import { StartFailed } from './pending-container.ts';
import { describeOrigin } from './restore-state.ts';
import { type ExitWithResult, withResultFile } from './result-file.ts';
import { startSuspendable } from './suspendable.ts';
import { type InitialState, type KeepRequest, WorkFolder } from './work-folder.ts';

type TaskStarted = Extract<WorkerEvent, { readonly type: 'task-started' }>;

const MAX_SKIPPED_TEXT = 300;
const VERSION_CHECK_MS = 30_000;
const MAX_PROBLEM_TEXT = 1_000;
const SKIPPED_SAVE = 'the node skipped it, because more snapshots would have slowed the program down';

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
  readonly #streams: ExecutionStreams;
  /** The ID of the user that is reserved for the program, or null if it runs as the agent's user or in a container. */
  #user: number | null = null;
  /** The running program. It is null before the program starts and after it ends. */
  #program: Program | null = null;
  #containerRemoval: Program['removed'];
  /** True once the program's exit is being judged, after which the checkpoints can no longer stop it. */
  #hasExited = false;
  /** Why the agent has stopped the program, or null if it has not. */
  #problem: string | null = null;
  /** Saves the started program: its checkpoints, or its image if it can be suspended. */
  #saver: Saver | null = null;
  #checkpoints: Checkpoints | null = null;
  #review: SaveReview | undefined;
  /** They are urged before the program is told to save or to stop, so that its next save is not skipped. */
  #saveRequests: SaveRequests | undefined;
  #versionTimer: NodeJS.Timeout | undefined;
  #monitor: Monitor | null = null;
  #curves: LiveCurves | undefined;
  readonly #createdMs = Date.now();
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
    this.#streams = new ExecutionStreams(this.#options, this.#folders, signal);
    this.#finished = this.#runAndReportEnd();
  }

  /** Asks the program to write a checkpoint before the deadline, and tells the worker if it cannot be reached. */
  async notify(deadlineMs: WallMs): Promise<void> {
    const { spec, fencingToken, log, onEvent } = this.#options;
    const [task, program] = [this.#task, this.#program];
    const method = spec.checkpoint?.notify ?? ({ by: 'none' } as const);
    this.#isNotified = true;
    this.#saveRequests?.urge();
    void program?.commands?.onTaskStopping();
    // A program can end as soon as it has saved, and is then no longer a listener.
    const isHeard = this.#saveRequests?.due.hasListener === true;
    const request = { task, deadlineMs, signal: this.#abortController.signal };
    const unanswered = await notifyProgram(program, method, request).catch((error) => ({
      reason: messageOf(error),
      mayHaveArrived: false,
    }));
    const names = program?.notifiedNames() ?? [];
    if (unanswered === null && names.length > 0) onEvent({ type: 'task-signaled', task, fencingToken, names });
    if (unanswered === null || isHeard) return;
    const { reason, mayHaveArrived } = unanswered;
    if (!mayHaveArrived) this.#isNotified = false;
    log('warn', 'task-not-notified', { task, fencingToken, by: method.by, why: reason });
    onEvent({ type: 'task-not-notified', task, fencingToken, ...(mayHaveArrived && { mayHaveArrived }) });
  }

  /** Stops the program and kills it after the timeout. If no program is running, it cancels the preparation. */
  stop(timeoutMs: number, suspends = false): void {
    const [program, due, startMs] = [this.#program, this.#saveRequests?.due, performance.now()];
    const isFirstWord = !this.#wasStopped;
    this.#stopTimeoutMs = Math.min(this.#stopTimeoutMs, timeoutMs);
    this.#saveRequests?.urge();
    void program?.commands?.onTaskStopping();
    if (program === null) this.#abortController.abort();
    // SIGTERM would end a program that has no handler before it has asked whether a save is due.
    else if (isFirstWord && due?.isAwaited)
      void due
        .awaitSave(timeoutMs)
        .then(() => this.#program?.stop(Math.max(0, timeoutMs - (performance.now() - startMs))));
    else program.stop(this.#stopTimeoutMs, suspends);
  }

  async save(seq: number, deadlineMs: number): Promise<SaveResult> {
    if (this.#options.spec.checkpoint?.isUnsaved) return NEEDLESS;
    if (this.#saver === null) return blocked('the task has no checkpoint folder, or has not started');
    const saving = this.#saver.save(seq, deadlineMs);
    return (await Promise.all([saving, this.#monitor?.saves?.beforeCommit(), this.#curves?.flush()]))[0];
  }

  /** Starts to upload the output folder, and reports the outcome as an event. */
  saveOutput(prefix: string): void {
    const { fencingToken, onEvent } = this.#options;
    this.#saver?.onProgramSucceeded?.(false);
    this.#outputUpload = this.#workFolder.saveOutput(prefix, this.#visibleFolders).then(async (result) => {
      await this.#streams.saveStdout();
      await this.#notes.flush();
      if (result.ok) this.#saver?.onProgramSucceeded?.(true);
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
    await this.#saver?.prune(keep).catch((error) => this.#warn('checkpoint-not-pruned', messageOf(error)));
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
    await Promise.all([this.#streams.close(), this.#curves?.close()]);
    await this.#workFolder.close();
    this.#models.release();
    await this.#stopCheckpointWatch();
    await this.#saver?.close();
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
    const curvesStored = this.#curves?.close();
    await this.#monitor?.close(wasStopped);
    const noted = this.#workFolder.noteAfterEnd(this.#monitor !== null, exit.exitCode === 0 && !wasStopped);
    await this.#streams.finish(exit.exitCode, wasStopped);
    if (!wasStopped) {
      await Promise.all([noted, curvesStored]);
      // A client reads the notes for the last time when it sees the end. A drain has no time to wait for them.
      await this.#notes.flush();
    }
    const output = await readQuotableTail(this.#folders.logPath, this.#mask);
    await this.#models.finish();
    this.#inputs.release();
    const usage = this.#monitor?.usage;
    const hasOtherFiles = this.#monitor !== null && (await this.#workFolder.mayHaveOtherFiles(wasStopped));
    const skipped = this.#saveRequests?.hasSkippedLast === true && { skippedSave: SKIPPED_SAVE };
    const isInLog = exit.cause === 'missing input' && output.tail.includes(exit.problem ?? '');
    const more = {
      ...(isInLog && { problem: null }),
      ...(usage && { usage }),
      ...(hasOtherFiles && { hasOtherFiles }),
      ...skipped,
    };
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
    const ended = await withMissedInputs(await this.#finishCheckpoints(await program.ended), use);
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
    // This must precede the handover of the folders to the task.
    if (spec.checkpoint !== null && !spec.checkpoint.isUnsaved)
      this.#saveRequests = new SaveRequests(folders.markerFolder, spec);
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
    this.#startCheckpoints(program, initial);
    this.#onProgramStarted(program, this.#checkpoints, describeOrigin(initial.origin ?? null));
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

  /** Connects the checkpoints to the started program, if the task has any, and fails a task that they cannot protect. */
  #startCheckpoints(program: Program, initial: InitialState): void {
    const [options, folders, requests] = [this.#options, this.#folders, this.#saveRequests];
    if (requests === undefined) return;
    const { spec, fencingToken, log, onEvent } = options;
    const [task, visibleFolders] = [this.#task, this.#visibleFolders];
    const own = { checkpointFolder: folders.checkpointFolder, visibleFolder: visibleFolders.checkpointFolder };
    const whole = { checkpointFolder: folders.workFolder, visibleFolder: visibleFolders.workFolder };
    const { extras } = this.#workFolder;
    const isStopping = (): boolean => this.#problem !== null || this.#stopTimeoutMs < Number.POSITIVE_INFINITY;
    const review = new SaveReview({
      ...options,
      ...folders,
      ...initial,
      extras,
      isStopping,
      fail: (text) => this.#fail(text),
    });
    const checkpoints = new Checkpoints({
      ...options,
      ...folders,
      ...initial,
      ...(hasAutomaticCheckpoints(spec) ? { ...whole, unconfirmed: own } : own),
      task: spec,
      requests,
      review: (snapshot, request) => review.review(snapshot, request),
      checkVersions: () => this.#checkVersions(),
      resumePattern: spec.checkpoint?.resume?.pattern,
      writers: program.writers,
      mayPause: spec.checkpoint?.pause === true,
      onNoReflinks: () => this.#warn('checkpoint-no-reflinks', 'the file system has no reflinks'),
      onOverLimit: (reason) => {
        if (spec.requires?.includes('exactSaves')) this.#fail(overLimitText(reason, spec));
      },
      onNote: this.addToLog,
      onSkipped: (paths) =>
        log('warn', 'checkpoint-skipped', { task, files: paths.join(' ').slice(0, MAX_SKIPPED_TEXT) }),
    });
    [this.#program, this.#checkpoints, this.#review] = [program, checkpoints, review];
    const change = this.#inputs.versions.expect(initial.origin?.manifest.details.versions);
    if (change !== null) this.#fail(changedInputsText(change, spec), 0);
    // A model shows only once the program has loaded it.
    this.#versionTimer = setInterval(() => void this.#checkVersions(), VERSION_CHECK_MS).unref();
    requests.serve(async (request, isAwaited) => {
      const taken = await checkpoints.takeAwaited(request, isAwaited);
      if (taken !== null)
        void requests.due
          .afterSnapshot()
          .then((wasDue) =>
            onEvent({ type: 'task-marked', task, fencingToken, progress: null, ...(wasDue && { wasDue }) }),
          );
      return taken?.ok === true;
    });
  }

  /** Stops the program, and fails the task without a retry. */
  #fail(problem: string, timeoutMs = this.#options.spec.stopTimeoutMs): void {
    if (this.#program === null || this.#hasExited) return;
    this.#problem ??= problem;
    this.#program.stop(timeoutMs);
  }

  /** Returns the exit of the ended program, which is a failure if the task must not count as done. */
  async #finishCheckpoints(exit: ProgramExit): Promise<ProgramExit> {
    const wasStopped = this.#wasStopped;
    if (this.#checkpoints !== null) await this.#checkVersions();
    this.#hasExited = true;
    if (exit.exitCode !== 0) this.#checkpoints?.onProgramKilled();
    await this.#stopCheckpointWatch();
    if (this.#options.spec.checkpoint?.isUnsaved) await this.#reportCheckpointUse();
    const refusal = this.#saveRequests?.readProblem()?.slice(0, MAX_PROBLEM_TEXT) ?? null;
    const problem = this.#problem ?? refusal;
    if (problem !== null) return { ...failed(problem), ...(problem === refusal && { cause: 'unsafe load' }) };
    if (wasStopped || this.#checkpoints === null) return exit;
    if (exit.exitCode !== 0) return (await this.#checkpoints.hasNewMatch()) ? { ...exit, hasState: true } : exit;
    const loss = this.#review?.findLossAtEnd() ?? null;
    if (loss !== null) return failed(loss);
    const broken = await this.#checkpoints.findBroken();
    return broken.length === 0 ? exit : { ...failed(brokenFilesText(broken, this.#options.spec)), hasState: true };
  }

  async #stopCheckpointWatch(): Promise<void> {
    clearInterval(this.#versionTimer);
    await this.#saveRequests?.close();
  }

  /** Returns the versions that the task has used. If they are not those of its checkpoint, it fails the task, and returns null. */
  async #checkVersions(): Promise<Versions | null> {
    const { versions, change } = await this.#inputs.versions.check();
    if (change !== null) this.#fail(changedInputsText(change, this.#options.spec), 0);
    return change === null ? versions : null;
  }

  /** Lets a rehearsal learn from its plain run whether the program saves at all. */
  async #reportCheckpointUse(): Promise<void> {
    const { fencingToken, onEvent } = this.#options;
    const names = await readdir(this.#folders.checkpointFolder).catch(() => []);
    const marker = await readMarker(this.#folders.markerPath).catch(() => null);
    if (names.length > 0 || marker !== null) onEvent({ type: 'task-can-save', task: this.#task, fencingToken });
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

  #onProgramStarted(program: Program, saver: Saver | null, start: Pick<TaskStarted, 'origin' | 'restart'>): void {
    const { spec, subject, fencingToken, restore, log, onEvent } = this.#options;
    const task = this.#task;
    this.#program = program;
    this.#saver = saver;
    // A stop request may have arrived while the program was starting.
    if (this.#stopTimeoutMs < Number.POSITIVE_INFINITY) this.stop(this.#stopTimeoutMs);
    subject?.onStarted({ spec, program, notes: this.#notes, folders: this.#folders, visible: this.#visibleFolders });
    const restored = (start.restart === undefined ? restore : start.restart.from)?.manifest ?? null;
    log('info', 'task-started', { task, fencingToken, warm: this.#inputs.isWarm, restored });
    onEvent({ type: 'task-started', task, fencingToken, ...start, start: this.#inputs.timer.finish() });
    const { listWritten } = this.#workFolder;
    this.#monitor = new Monitor({ ...this.#options, ...this.#folders, task, program, checkpoints: saver, listWritten });
    const isRestored = restored !== null || start.origin !== undefined;
    const resume = { createdMs: this.#createdMs, isRestored, savedMs: this.#workFolder.extras.savedMs };
    this.#curves = new LiveCurves({ ...this.#options, ...this.#folders, ...resume });
  }

  #foldersWithHome(home: string | undefined): ExecutionFolders & TaskFolders {
    const { spec, stateDir, fencingToken } = this.#options;
    return withTaskFolders(executionFolders(stateDir, executionName(spec, fencingToken), home), spec);
  }

  #warn(code: string, reason: string): void {
    this.#options.log('warn', code, { task: this.#task, why: reason });
  }
}

/**
 * Returns options that add each secret of an execution to its mask, and apply that to the execution's events. Their
 * texts can name what the program has chosen, such as a file, and reach the lease and EventBridge.
 */
function withMask(options: ExecutionOptions, mask: SecretMask): ExecutionOptions {
  const { readSecret, access, onEvent } = options;
  return {
    ...options,
    async readSecret(reference) {
      const secret = await readSecret(reference);
      if (secret.ok) mask.add(secret.value);
      return secret;
    },
    ...(access && {
      async access(...request) {
        const granted = await access(...request);
        if (granted.ok) mask.add(granted.value.environment.AWS_CONTAINER_AUTHORIZATION_TOKEN ?? '');
        return granted;
      },
    }),
    onEvent: (event) => onEvent(mask.hideInFields(event)),
  };
}

const failed = (problem: string): ProgramExit => ({ exitCode: null, signal: null, problem, isPermanent: true });
