/** Connects the checkpoints of an execution to its program, its folders, and its logs, and fails a task that they cannot protect. */

import { readdir } from 'node:fs/promises';
import { brokenFilesText, changedInputsText, overLimitText } from '@synkti/core/tasks/queue/checkpoints/ways-on';
import { hasAutomaticCheckpoints } from '@synkti/core/tasks/queue/files/task-folders';
import { taskKey } from '@synkti/core/tasks/queue/task';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import { Checkpoints } from '../checkpoint/checkpoint.ts';
import { readMarker } from '../checkpoint/marker.ts';
import { SaveRequests } from '../checkpoint/save-requests.ts';
import type { Program, ProgramExit } from '../program/program.ts';
import type { ExecutionVersions } from '../versions/execution-versions.ts';
import type { ExecutionFolders, TaskFolders } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';
import type { InitialState } from './work-folder.ts';

interface StartedExecution {
  readonly visibleFolders: TaskFolders;
  readonly program: Program;
  readonly initial: InitialState;
  readonly addToLog: (text: string) => void;
}

const MAX_SKIPPED_TEXT = 300;
const CHECK_MS = 30_000;
const MAX_PROBLEM_TEXT = 1_000;

const failed = (problem: string): ProgramExit => ({ exitCode: null, signal: null, problem, isPermanent: true });

export class ExecutionCheckpoints {
  readonly #options: ExecutionContext;
  readonly #folders: ExecutionFolders & TaskFolders;
  readonly #versions: ExecutionVersions;
  #requests: SaveRequests | undefined;
  /** The running program. It is null before its start and after its end. */
  #program: Program | null = null;
  #checkpoints: Checkpoints | null = null;
  #timer: NodeJS.Timeout | undefined;
  /** Why the agent has stopped the program, or null if it has not. */
  #problem: string | null = null;

  constructor(options: ExecutionContext, folders: ExecutionFolders & TaskFolders, versions: ExecutionVersions) {
    this.#versions = versions;
    this.#options = options;
    this.#folders = folders;
  }

  /** Call this before the folders are handed over to the task. */
  prepare(): void {
    const { checkpoint } = this.#options.spec;
    if (checkpoint !== null && !checkpoint.isUnsaved) this.#requests = new SaveRequests(this.#folders.markerFolder);
  }

  /** Returns the object that saves the checkpoints of the started program, or null if the task has none. */
  start({ visibleFolders, program, initial, addToLog }: StartedExecution): Checkpoints | null {
    const [options, folders, requests] = [this.#options, this.#folders, this.#requests];
    if (requests === undefined) return null;
    const { spec, fencingToken, log, onEvent } = options;
    const task = taskKey(spec);
    const own = { checkpointFolder: folders.checkpointFolder, visibleFolder: visibleFolders.checkpointFolder };
    const whole = { checkpointFolder: folders.workFolder, visibleFolder: visibleFolders.workFolder };
    const checkpoints = new Checkpoints({
      ...options,
      ...folders,
      ...initial,
      ...(hasAutomaticCheckpoints(spec) ? { ...whole, unconfirmed: own } : own),
      task: spec,
      requests,
      checkVersions: () => this.#checkVersions(),
      resumePattern: spec.checkpoint?.resume?.pattern,
      writers: program.writers,
      mayPause: spec.checkpoint?.pause === true,
      onNoReflinks: () => log('warn', 'checkpoint-no-reflinks', { task, why: 'the file system has no reflinks' }),
      onOverLimit: (reason) => {
        if (spec.requires?.includes('exactSaves')) this.#fail(overLimitText(reason, spec));
      },
      onNote: addToLog,
      onSkipped: (paths) =>
        log('warn', 'checkpoint-skipped', { task, files: paths.join(' ').slice(0, MAX_SKIPPED_TEXT) }),
    });
    [this.#program, this.#checkpoints] = [program, checkpoints];
    const change = this.#versions.expect(initial.origin?.manifest.details.versions);
    if (change !== null) this.#fail(changedInputsText(change, spec), 0);
    // A model shows only once the program has loaded it.
    this.#timer = setInterval(() => void this.#checkVersions(), CHECK_MS).unref();
    requests.serve(async (request, isAwaited) => {
      if (await checkpoints.takeAwaited(request, isAwaited))
        onEvent({ type: 'task-marked', task, fencingToken, progress: null });
    });
    return checkpoints;
  }

  /** Call this before the program is told to save or to stop, so that its next save is not skipped. */
  urge(): void {
    this.#requests?.urge();
  }

  /** Stops the program, and fails the task without a retry. */
  #fail(problem: string, timeoutMs = this.#options.spec.stopTimeoutMs): void {
    if (this.#program === null) return;
    this.#problem ??= problem;
    this.#program.stop(timeoutMs);
  }

  /** Returns the exit of the ended program, which is a failure if the task must not count as done. */
  async finish(exit: ProgramExit, wasStopped: boolean): Promise<ProgramExit> {
    if (this.#checkpoints !== null) await this.#checkVersions();
    this.#program = null;
    await this.close();
    if (this.#options.spec.checkpoint?.isUnsaved) await this.#reportUse();
    const refusal = this.#requests?.readProblem()?.slice(0, MAX_PROBLEM_TEXT) ?? null;
    // The program's own traceback has the refusal.
    if (this.#problem === null && refusal !== null && exit.exitCode !== 0)
      return { ...exit, cause: 'unsafe load', isPermanent: true };
    const problem = this.#problem ?? refusal;
    if (problem !== null) return { ...failed(problem), ...(problem === refusal && { cause: 'unsafe load' }) };
    if (wasStopped || this.#checkpoints === null) return exit;
    if (exit.exitCode !== 0) return (await this.#checkpoints.hasNewMatch()) ? { ...exit, hasState: true } : exit;
    const broken = await this.#checkpoints.findBroken();
    return broken.length === 0 ? exit : { ...failed(brokenFilesText(broken, this.#options.spec)), hasState: true };
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    await this.#requests?.close();
  }

  /** Returns the versions that the task has used. If they are not those of its checkpoint, it fails the task, and returns null. */
  async #checkVersions(): Promise<Versions | null> {
    const { versions, change } = await this.#versions.check();
    if (change !== null) this.#fail(changedInputsText(change, this.#options.spec), 0);
    return change === null ? versions : null;
  }

  /** Lets a rehearsal learn from its plain run whether the program saves at all. */
  async #reportUse(): Promise<void> {
    const { spec, fencingToken, onEvent } = this.#options;
    const names = await readdir(this.#folders.checkpointFolder).catch(() => []);
    const marker = await readMarker(this.#folders.markerPath).catch(() => null);
    if (names.length > 0 || marker !== null) onEvent({ type: 'task-can-save', task: taskKey(spec), fencingToken });
  }
}
