/** The programs of one machine and the work of their host, in virtual time: starts, checkpoints, uploads, and exits. */

import { chance, randomInt } from '@synkti/core/rng';
import { NOTHING_KEPT, writeKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { keptKey } from '@synkti/core/tasks/queue/keys';
import { type CheckpointRef, type TaskSpec, taskKey, type Usage } from '@synkti/core/tasks/queue/task';
import type { WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import type { MonoMs } from '@synkti/core/time';
import { Violation } from '../checks/violation.ts';
import { activityOf } from './activity.ts';
import { openBooks } from './bookkeeping.ts';
import type { Inputs } from './inputs.ts';
import { behaviorOf, neverSaves, type Program, type Reaction, restoredSteps, STEP_MS, uploadOf } from './program.ts';
import { ProgramClock } from './program-clock.ts';
import type { World } from './world.ts';

/** The machine that runs the programs. */
export interface Below {
  readonly id: string;
  readonly world: World;
  deliver(event: WorkerEvent): void;
  /** Runs the function, but not during a pause, and never after the agent restarted. */
  after(delayMs: number, run: () => void): void;
  readonly inputs: Inputs;
  nowMs(): number;
  isDraining(): boolean;
  /** The program crashes the machine. */
  deadly(): void;
}

/** The timeout of a deletion and of an upload. */
const GIVE_UP_MS = 2_000;
/** Attempts per save. */
const MAX_TRIES = 3;
/** When the agent first samples a program's usage, and first reports it: see agent/tasks/execution/monitor.ts. */
const FIRST_SAMPLE_MS = 200;
const FIRST_USAGE_MS = 10_000;

export class Programs {
  readonly #programs = new Map<string, Program>();
  readonly #host: Below;

  constructor(host: Below) {
    this.#host = host;
  }

  clear(): void {
    this.#programs.clear();
  }

  /** The programs that have started and not ended. */
  running(): Program[] {
    return [...this.#programs.values()].filter(
      ({ startedMs, endedSteps }) => startedMs !== null && endedSteps === null,
    );
  }

  /** The worker has begun or ended a wait for S3. */
  onWait(task: string, fencingToken: number, hasBegun: boolean): void {
    const program = this.#program(task, fencingToken);
    if (program === null) return;
    if (hasBegun) this.#host.world.checks.outages.waits++;
    else if (program.behavior.fragile === true) program.clock.after(1_000, () => this.#ended(program, 1, null, null));
  }

  /** The worker says that this program starts from an earlier save than the last. */
  onEarlierSave(task: string, fencingToken: number, text: string): void {
    if (fencingToken === 1) throw new Violation('No harm', `${task} runs for the first time, but: ${text}`);
    const program = this.#program(task, fencingToken);
    if (program !== null) program.isToldOfLoss = true;
  }

  drop(task: string, fencingToken: number): void {
    if (this.#program(task, fencingToken) !== null) this.#programs.delete(task);
  }

  tell(task: string, fencingToken: number): void {
    const program = this.#program(task, fencingToken);
    if (program === null) return;
    const { graceful, reaction } = program.behavior;
    if (reaction?.savesOn === 'notification') this.#react(program, reaction);
    else if (reaction === undefined && graceful) this.#host.after(100, () => this.#mark(program));
    else if (reaction?.ignores !== true) {
      this.#host.after(5, () => this.#host.deliver({ type: 'task-not-notified', task, fencingToken }));
    }
  }

  #react(program: Program, { saveMs, afterwards }: Reaction): void {
    program.savingSteps = this.#steps(program);
    program.clock.after(afterwards === 'dies' ? saveMs / 2 : saveMs, () => {
      if (afterwards !== 'dies') this.#mark(program);
      if (afterwards !== 'continues') this.#ended(program, afterwards === 'exits' ? 0 : 1, null, null);
    });
  }

  saveOutput(task: string, fencingToken: number, prefix: string): void {
    const { s3, setup } = this.#host.world;
    const upload = () =>
      this.#request(
        () => s3.put(`${this.#host.id} output`, `${prefix}model`, 'trained'),
        (answered) => {
          if (!answered) upload();
          else this.#host.deliver({ type: 'output-saved', task, fencingToken, files: 1, bytes: 7, note: null });
        },
      );
    this.#host.after(setup.uploadMs, upload);
  }

  /** Tries to upload the summary of the kept files until its deadline, which a later call can bring forward. */
  keepFiles({ task, fencingToken, byMs, reason, checkpoint }: Extract<WorkerEffect, { type: 'keep-files' }>): void {
    const program = this.#program(task, fencingToken);
    if (program === null) return;
    if (program.endedSteps === null) throw new Violation('Safety', `the files of ${task} are kept while it runs`);
    const hasStarted = program.keepByMs !== undefined;
    program.keepByMs = byMs;
    if (hasStarted) return;
    const { s3, setup, checks } = this.#host.world;
    const { lease } = this.#host.world.tasks.all.get(program.spec.id) ?? {};
    if ((reason === 'interruption' || reason === 'move') && lease?.holder === this.#host.id)
      throw new Violation('No harm', `${task} waits for the rescue of its files`);
    const summary = writeKeptFiles({ ...NOTHING_KEPT, ...(checkpoint && { checkpoint }) });
    const upload = (): void =>
      this.#request(
        () => s3.put(`${this.#host.id} keep`, keptKey(program.spec, fencingToken), summary),
        (answered) => {
          const hasTime = this.#host.nowMs() < (program.keepByMs ?? 0);
          const end = checks.leases.completed.get(task);
          if (hasTime && (end?.state === 'failed' || end?.state === 'done') && end.fencingToken === fencingToken) {
            throw new Violation('Safety', `${task} has ended before its files are in the bucket`);
          }
          if (!answered && hasTime) upload();
          else this.#host.deliver({ type: 'files-kept', task, fencingToken });
        },
      );
    this.#host.after(setup.uploadMs, upload);
  }

  prune({ task, fencingToken, keep }: Extract<WorkerEffect, { type: 'prune' }>): void {
    const program = this.#program(task, fencingToken);
    if (program === null) return;
    this.#inTurn(program, (done) => {
      const keys = program.books.findGarbage(keep);
      // A machine may be suspended between the decision and the request.
      this.#host.after(randomInt(this.#host.world.rng, 500), () =>
        this.#request(
          () => this.#host.world.s3.carryOut(`${this.#host.id} prune`, { op: 'delete', keys }),
          (answered) => {
            if (answered) program.books.recordDeletions(keys);
            done();
          },
        ),
      );
    });
  }

  /** S3 may carry out the request although its sender has given up, is suspended, or is gone by then. */
  #request(carryOut: () => void, then: (answered: boolean) => void): void {
    const { queue, rng, weather } = this.#host.world;
    const lost = this.#host.world.isCutOffFromS3(this.#host.id) || chance(rng, weather.lostUploads);
    const wayMs = randomInt(rng, 100) + (chance(rng, weather.slow) ? randomInt(rng, weather.slowMs) : 0);
    const answered = !lost && wayMs < GIVE_UP_MS && !chance(rng, weather.lostReplies);
    if (!lost) queue.after(wayMs, carryOut);
    this.#host.after(answered ? wayMs + 5 : GIVE_UP_MS, () => then(answered));
  }

  #program(task: string, fencingToken: number): Program | null {
    const program = this.#programs.get(task);
    return program !== undefined && program.fencingToken === fencingToken ? program : null;
  }

  run(spec: TaskSpec, fencingToken: number, restore: CheckpointRef | null): void {
    const { s3, setup, rng } = this.#host.world;
    const task = taskKey(spec);
    const behavior = behaviorOf(spec);
    const program: Program = {
      spec,
      fencingToken,
      behavior,
      clock: new ProgramClock(this.#host),
      firstStep: 0,
      startedMs: null,
      markedSteps: null,
      endedSteps: null,
      stopped: false,
      savingSteps: null,
      queue: [],
      books: openBooks(s3, spec, fencingToken, null),
    };
    this.#programs.set(task, program);
    const isWanted = (): boolean => this.#program(task, fencingToken) === program && !program.stopped;
    const restoreMs = restore === null ? 20 : 20 + setup.uploadMs + randomInt(rng, 500);
    const start = (): void => {
      if (!isWanted()) return;
      if (behavior.oversized === true) {
        const { failures = 0, state } = this.#host.world.tasks.all.get(spec.id)?.lease ?? {};
        if (failures > 0 && state !== 'failed')
          throw new Violation('Safety', `${task} is retried, although its data can never fit`);
        this.#ended(program, null, null, 'the data does not fit');
        return;
      }
      if (restore !== null) {
        const steps = restoredSteps(s3, restore);
        if (typeof steps === 'string') {
          this.#host.world.checks.leases.onTorn(this.#host.id, task, steps);
          this.#ended(program, null, null, `The checkpoint can't be restored: ${steps}.`);
          return;
        }
        program.firstStep = steps;
        program.books = openBooks(s3, spec, fencingToken, restore);
      }
      this.#begin(program);
    };
    this.#host.inputs.provide(spec, isWanted, () => this.#host.after(restoreMs, start));
  }

  #begin(program: Program): void {
    const { setup, queue, tasks } = this.#host.world;
    const { spec, fencingToken, behavior, clock } = program;
    const task = taskKey(spec);
    program.startedMs = clock.nowMs;
    program.run = { nodeId: this.#host.id, fromMs: queue.nowMs, toMs: null };
    const { saved } = tasks.all.get(spec.id)?.runs.at(-1) ?? {};
    tasks.all.get(spec.id)?.runs.push(program.run);
    const lostSteps = saved?.run === spec.run && spec.suspend !== true ? saved.steps - program.firstStep : 0;
    const time = tasks.countBeginning(task);
    this.#host.deliver({ type: 'task-started', task, fencingToken });
    if (behavior.deadly) {
      this.#host.after(300, () => this.#host.deadly());
      return;
    }
    const leftMs = behavior.workMs - program.firstStep * STEP_MS;
    if (time <= behavior.exit) clock.after(Math.min(1_000, leftMs / 2), () => this.#ended(program, 7, null, null));
    clock.after(leftMs, () => {
      if (program.savingSteps !== null || program.endedSteps !== null) return;
      if (lostSteps > 0 && program.isToldOfLoss !== true && this.#program(task, fencingToken) === program)
        throw new Violation('Safety', `${task} has started ${lostSteps} steps before its last save, without a note`);
      this.#host.world.checks.leases.onFinished(task, fencingToken);
      this.#ended(program, 0, null, null);
    });
    const every = (ms: () => number, act: () => void): void =>
      clock.after(ms(), () => {
        if (this.#program(task, fencingToken) !== program || program.endedSteps !== null) return;
        act();
        every(ms, act);
      });
    const sampleAt = activityOf(spec);
    const reportUsage = (): void => {
      const usage = this.#usage(program);
      if (usage === null) return;
      this.#host.deliver({ type: 'task-usage', task, fencingToken, usage });
      this.#host.deliver({ type: 'task-activity', task, fencingToken, sample: sampleAt(usage.cpuMs) });
    };
    // The agent reports more often, but the worker stores at most one report per lease time.
    every(() => (clock.nowMs === program.startedMs ? FIRST_USAGE_MS : setup.leaseMs), reportUsage);
    if (spec.checkpoint === null) return;
    if (!neverSaves(behavior))
      this.#host.after(1_000, () => this.#host.deliver({ type: 'task-can-save', task, fencingToken }));
    const mark = (): unknown => program.savingSteps === null && this.#mark(program);
    if (behavior.markerMs > 0) every(() => behavior.markerMs, mark);
    const reportSize = (): void =>
      this.#host.deliver({ type: 'task-size', task, fencingToken, changedBytes: 30, bytes: 40 });
    // These are the longest intervals that the worker's port allows.
    this.#host.after(1_000, () => program.endedSteps === null && reportSize());
    every(() => (this.#host.isDraining() ? 1_000 : 10_000), reportSize);
  }

  #usage({ startedMs, clock }: Program): Usage | null {
    const cpuMs = Math.round(clock.nowMs - (startedMs ?? Number.POSITIVE_INFINITY));
    return cpuMs < FIRST_SAMPLE_MS ? null : { peakMemoryMiB: 100, cpuMs };
  }

  #steps(program: Program): number {
    if (program.endedSteps !== null) return program.endedSteps;
    if (program.startedMs === null) return program.firstStep;
    if (program.savingSteps !== null) return program.savingSteps;
    const done = Math.floor((program.clock.nowMs - program.startedMs) / STEP_MS);
    return Math.min(program.behavior.workMs / STEP_MS, program.firstStep + done);
  }

  #mark(program: Program): void {
    if (program.endedSteps !== null || program.startedMs === null) return;
    program.markedSteps = this.#steps(program);
    if (program.run) program.run.saved = { steps: program.markedSteps, run: program.spec.run };
    const progress = Math.min(1, (program.markedSteps * STEP_MS) / program.behavior.workMs);
    this.#host.deliver({
      type: 'task-marked',
      task: taskKey(program.spec),
      fencingToken: program.fencingToken,
      progress,
      // Like a program that asks `synkti.checkpoint.due`, this one does not save again at SIGTERM.
      ...(program.behavior.reaction?.savesOn === 'notification' && { wasDue: true }),
    });
  }

  #ended(program: Program, exitCode: number | null, signal: string | null, problem: string | null): void {
    const task = taskKey(program.spec);
    if (this.#program(task, program.fencingToken) !== program || program.endedSteps !== null) return;
    // A program that is killed while it computes leaves its last checkpoint.
    const killed = (signal !== null && program.behavior.markerMs > 0) || program.behavior.reaction !== undefined;
    program.endedSteps = killed ? (program.markedSteps ?? program.firstStep) : this.#steps(program);
    if (program.run !== undefined) program.run.toMs = this.#host.world.queue.nowMs;
    const usage = this.#usage(program);
    this.#host.deliver({
      type: 'task-ended',
      task,
      fencingToken: program.fencingToken,
      exitCode,
      signal,
      problem,
      ...(program.behavior.oversized === true && problem !== null && { isPermanent: true }),
      ...(program.behavior.hasOtherFiles === true && { hasOtherFiles: true }),
      tail: `${exitCode}\n`,
      longLog: false,
      ...(usage && { usage }),
    });
  }

  stop(task: string, fencingToken: number, timeoutMs: number): void {
    const program = this.#program(task, fencingToken);
    if (program === null) return;
    const wasStopped = program.stopped;
    program.stopped = true;
    if (!wasStopped) this.#host.world.checks.outages.onStop(this.#host.id, program);
    if (program.startedMs === null) {
      this.#host.after(10, () => this.#ended(program, null, 'SIGTERM', null));
      return;
    }
    const { graceful, reaction, markerMs } = program.behavior;
    this.#host.after(timeoutMs, () => this.#ended(program, null, 'SIGKILL', null));
    if (wasStopped) return;
    if (reaction?.savesOn === 'termination') this.#react(program, reaction);
    else if (reaction?.ignores === false) this.#host.after(5, () => this.#ended(program, null, 'SIGTERM', null));
    if (reaction !== undefined || !graceful) return;
    this.#host.after(randomInt(this.#host.world.rng, 600), () => {
      if (markerMs > 0 || program.markedSteps !== null) this.#mark(program);
      this.#ended(program, 0, null, null);
    });
  }

  #inTurn(program: Program, act: (done: () => void) => void): void {
    program.queue.push(act);
    if (program.queue.length === 1) this.#next(program);
  }

  #next(program: Program): void {
    program.queue[0]?.(() => {
      program.queue.shift();
      this.#next(program);
    });
  }

  save(task: string, fencingToken: number, seq: number, byMs: MonoMs): void {
    const program = this.#program(task, fencingToken);
    if (program !== null) this.#inTurn(program, (done) => this.#upload(program, seq, byMs, 1, done));
  }

  #upload(program: Program, seq: number, byMs: MonoMs, tries: number, done: () => void): void {
    const { fencingToken, books } = program;
    const task = taskKey(program.spec);
    const { behavior, markedSteps } = program;
    const marks = behavior.markerMs > 0 || behavior.reaction !== undefined;
    const steps = marks ? (markedSteps ?? program.firstStep) : this.#steps(program);
    const { files, fresh, manifest, ref } = uploadOf(program.spec, books, seq, steps, behavior.workMs);
    const { s3, rng, setup } = this.#host.world;
    const failed = (): void => {
      const late = this.#host.nowMs() > byMs;
      if (!late && tries < MAX_TRIES) {
        this.#upload(program, seq, byMs, tries + 1, done);
        return;
      }
      this.#host.deliver({ type: 'save-failed', task, fencingToken, why: late ? 'too late' : 'no answer' });
      done();
    };
    const put = (key: string, body: string, then: () => void): void =>
      this.#host.after(randomInt(rng, 2 * setup.uploadMs), () => {
        if (this.#host.nowMs() > byMs) failed();
        else
          this.#request(
            () => s3.put(`${this.#host.id} save`, key, body),
            (answered) => (answered ? then() : failed()),
          );
      });
    const next = (i: number): void => {
      const file = fresh[i];
      if (file !== undefined) {
        put(file.key, file.body, () => {
          file.onUploaded();
          next(i + 1);
        });
        return;
      }
      books.retain(seq, files);
      put(ref.manifest, manifest, () => {
        // The agent knows that a folder which the program has never changed holds no work.
        this.#host.deliver({
          type: 'saved',
          task,
          fencingToken,
          checkpoint: ref,
          ...(steps === 0 && { stateDoneMs: 0 }),
        });
        done();
      });
    };
    next(0);
  }
}
