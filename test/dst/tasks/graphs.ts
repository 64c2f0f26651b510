/**
 * A fault schedule of pipelines. It adds a user and the reconciler to the nodes of world.ts. Both use the real plans and
 * scripts of core/tasks/gates, and their requests are as late and unreliable as those of the nodes.
 */
import { chance, pick, randomInt } from '../../../core/rng.js';
import {
  advanceGates,
  joinGate,
  listGates,
  namesInGates,
  type StoreScript,
} from '../../../core/tasks/gates/advance.js';
import { type Ending, endingsIn, indexEndings } from '../../../core/tasks/gates/decide.js';
import { type Gate, gateKey } from '../../../core/tasks/gates/gate.js';
import { type KnownRun, planGates } from '../../../core/tasks/gates/plan.js';
import { ARRAY_INDEX_VARIABLE, arrayParts, recordLine } from '../../../core/tasks/queue/arrays.js';
import { BLOCKED, journalKey, leaseKey, openKey } from '../../../core/tasks/queue/keys.js';
import { unclaimedLease } from '../../../core/tasks/queue/leases.js';
import { parseLease } from '../../../core/tasks/queue/parse.js';
import { taskFrom } from '../../../core/tasks/queue/submission.js';
import { type TaskSpec, taskKey } from '../../../core/tasks/queue/task.js';
import type { StoreOutcome } from '../../../core/tasks/worker/port.js';
import { wallMs } from '../../../core/time.js';
import { GraphCheckers, idsOf } from './graph-checkers.js';
import { type GraphPlan, type GraphTask, graphPlanOf } from './graph-plan.js';
import { commandOf } from './program.js';
import { failure } from './s3.js';
import { type TaskReport, TaskWorld, type TaskWorldOptions } from './world.js';

const HEAL_MS = { local: 1_500_000, lan: 15_000_000 };

export class GraphWorld {
  readonly world: TaskWorld;
  readonly checkers: GraphCheckers;
  readonly plan: GraphPlan;
  /** The latest run of each ID whose submission is complete. */
  readonly #runs = new Map<string, TaskSpec>();
  /** The user runs one command at a time. */
  readonly #commands: (() => StoreScript<void>)[] = [];
  #journals = 0;

  constructor(seed: number, options: Omit<TaskWorldOptions, 'plan'> & { readonly plan?: GraphPlan } = {}) {
    this.plan = options.plan ?? graphPlanOf(seed);
    this.world = new TaskWorld(seed, {
      ...options,
      plan: this.plan.world,
      tamper: (machine, effect) => {
        const effects = options.tamper?.(machine, effect) ?? [effect];
        for (const one of effects) {
          if (one.type !== 'run-task') continue;
          this.checkers.starts(one.spec, machine.worker.tasks.get(taskKey(one.spec))?.incoming != null);
        }
        return effects;
      },
      onChange: (key, after) => this.checkers.changed(key, after),
    });
    this.checkers = new GraphCheckers(this.plan.tasks, () => this.world.queue.nowMs);
  }

  get trace(): readonly string[] {
    return this.world.trace;
  }

  run(): TaskReport {
    const { world, checkers } = this;
    this.begin();
    world.runUntil(world.plan.stormMs);
    const endMs = world.plan.stormMs + HEAL_MS[world.plan.preset];
    const isSettled = (): boolean =>
      checkers.unfinished.length === 0 && world.checkers.settled() && world.s3.under(BLOCKED).length === 0;
    while (world.queue.nowMs < endMs && !isSettled()) world.runUntil(world.queue.nowMs + 2_000);
    checkers.atEnd(world.s3.under(BLOCKED));
    world.checkers.atEnd();
    const report = world.report();
    return { ...report, counters: { ...report.counters, revivals: checkers.revivals } };
  }

  begin(): void {
    const { plan } = this;
    const { queue } = this.world;
    this.world.begin();
    for (const atMs of new Set(plan.tasks.map((task) => task.atMs))) {
      queue.at(atMs, () => this.#command(() => this.#submit(plan.tasks.filter((task) => task.atMs === atMs))));
    }
    for (const atMs of plan.cancelsMs) queue.at(atMs, () => this.#command(() => this.#cancel()));
    const every = (intervalMs: number | null, run: () => void): void => {
      if (intervalMs === null) return;
      queue.after(intervalMs, () => {
        run();
        every(intervalMs, run);
      });
    };
    every(plan.retryMs, () => this.#command(() => this.#retry()));
    every(plan.sweepMs, () => this.#drive('reconciler', this.#sweep(), [], () => {}));
  }

  #command(command: () => StoreScript<void>): void {
    const next = (): void => {
      const [first] = this.#commands;
      if (first === undefined) return;
      this.#drive('cli', first(), [], () => {
        this.#commands.shift();
        next();
      });
    };
    if (this.#commands.push(command) === 1) next();
  }

  #drive(by: string, script: StoreScript<void>, previous: readonly StoreOutcome[], onEnd: () => void): void {
    const { queue, rng, weather, s3, plan } = this.world;
    const step = script.next(previous);
    if (step.done) {
      onEnd();
      return;
    }
    const outcomes: StoreOutcome[] = [];
    let pending = step.value.length;
    for (const [i, call] of step.value.entries()) {
      queue.after(5 + randomInt(rng, 60) + (chance(rng, weather.slow) ? randomInt(rng, plan.slowMs) : 0), () => {
        const outcome = chance(rng, weather.lostCall) ? null : s3.carryOut(by, call);
        outcomes[i] = outcome === null || chance(rng, weather.lostReply) ? failure('unknown', 'Timeout') : outcome;
        if (--pending === 0) this.#drive(by, script, outcomes, onEnd);
      });
    }
  }

  /** Stands for the reader of the queue, which sees a task's end as soon as its lease is final. */
  #outcomes(name: string): KnownRun[] {
    const task = this.plan.tasks.find(({ id }) => id === name);
    return (task === undefined ? [name] : idsOf(task)).flatMap((id) => {
      const spec = this.#runs.get(id);
      if (spec === undefined) return [];
      return { id, run: spec.run, state: this.world.checkers.completed.get(taskKey(spec))?.state ?? 'waiting' };
    });
  }

  #spec(task: GraphTask, run: number): TaskSpec {
    const { id, after, count, maxRunning, workMs, fails, memoryMiB = 500 } = task;
    const exit = fails === true && run === 1 ? 1 : 0;
    const line = {
      id,
      after,
      command: commandOf({ workMs, markerMs: 0, exit, deadly: false, graceful: true }),
      memory: memoryMiB,
      retries: 0,
      checkpoint: { folder: 'state', interval: '3s' },
      ...(count !== undefined && { array: `0-${count - 1}${maxRunning === undefined ? '' : `%${maxRunning}`}` }),
    };
    const wall = wallMs(this.world.epochMs + this.world.queue.nowMs);
    const spec = taskFrom(line, id, { wallMs: wall, newId: () => id, variable: () => '', pack: () => null as never });
    if (!spec.ok) throw new Error(spec.error);
    return { ...spec.value, run };
  }

  #member(task: GraphTask, id: string, run: number): TaskSpec {
    const environment = task.count === undefined ? {} : { [ARRAY_INDEX_VARIABLE]: id.slice(task.id.length + 1) };
    return { ...this.#spec(task, run), id, environment };
  }

  *#submit(tasks: readonly GraphTask[]): StoreScript<void> {
    const arrays = new Map(
      tasks.flatMap(({ id, count }) => (count === undefined ? [] : [[id, [...Array(count).keys()]] as const])),
    );
    const members = tasks.flatMap((task) => idsOf(task).map((id) => this.#member(task, id, 1)));
    yield* this.#put(
      tasks.map((task) => this.#spec(task, 1)),
      arrays,
      members,
    );
  }

  /** Retries some of the tasks that have failed or were canceled, also single members of arrays that still run. */
  *#retry(): StoreScript<void> {
    const specs = this.plan.tasks.flatMap((task) =>
      this.#outcomes(task.id)
        .filter(({ state }) => (state === 'failed' || state === 'canceled') && chance(this.world.rng, 0.6))
        .map(({ id, run }) => this.#member(task, id, run + 1)),
    );
    yield* this.#put(specs, new Map(), specs);
  }

  /** Does the same as `putTasks`. */
  *#put(
    specs: readonly TaskSpec[],
    arrays: ReadonlyMap<string, readonly number[]>,
    members: readonly TaskSpec[],
  ): StoreScript<void> {
    const known = new Map(
      specs.flatMap(({ after = [] }) => after.map((name) => [name, this.#outcomes(name)] as const)),
    );
    const plan = planGates(specs, { arrays, known });
    if (!plan.ok) throw new Error(plan.error.problem);
    const keys: string[] = [];
    for (const gate of plan.value.gates) keys.push(yield* this.#putGate(gate));
    for (const spec of plan.value.open) {
      const indexes = arrays.get(spec.id);
      const objects = indexes === undefined ? [[openKey(spec), spec] as const] : arrayParts(spec, indexes);
      for (const [key, value] of objects) yield* this.#create(key, value);
    }
    for (const spec of members) {
      this.#runs.set(spec.id, spec);
      this.world.checkers.submitted.add(taskKey(spec));
    }
    if (!chance(this.world.rng, this.plan.clientDies)) yield* this.#catchUp(keys);
  }

  /** The write happens once, after a delay. What a repeated creation can do to a submission is not the subject here. */
  *#create(key: string, value: object): StoreScript<void> {
    yield [{ op: 'get', key }];
    this.world.s3.put('cli', key, JSON.stringify(value));
  }

  *#putGate(gate: Gate): StoreScript<string> {
    const [first] = gate.batches;
    if (first === undefined) throw new Error('A new gate has tasks.');
    while (first.task.maxRunning !== undefined) {
      const joined = yield* joinGate(first.task.id, gate.batches);
      if (joined === 'none') break;
      if (typeof joined === 'object') return joined.key;
    }
    yield* this.#create(gateKey(first), gate);
    return gateKey(first);
  }

  *#catchUp(keys: readonly string[]): StoreScript<void> {
    const names = yield* namesInGates(keys);
    yield* this.#tell(keys, endingsIn(names.flatMap((name) => this.#outcomes(name))));
  }

  *#tell(keys: readonly string[], endings: readonly Ending[]): StoreScript<void> {
    for (let left = keys; left.length > 0; ) left = (yield* advanceGates(left, indexEndings(endings), true)).unfinished;
  }

  *#sweep(): StoreScript<void> {
    yield* this.#catchUp((yield* listGates())?.map(({ key }) => key) ?? []);
  }

  /** Does the same as `synkti tasks cancel`, but leaves the open object to the nodes. */
  *#cancel(): StoreScript<void> {
    const { s3, rng, checkers, epochMs, queue } = this.world;
    const spec = pick(
      rng,
      [...this.#runs.values()].filter((run) => !checkers.completed.has(taskKey(run))),
    );
    if (spec === undefined) return;
    const stored = parseLease(s3.objects.get(leaseKey(spec))?.body ?? '');
    const before = stored.ok ? stored.value : unclaimedLease(spec);
    const fencingToken = before.fencingToken + 1;
    const lease = { ...before, state: 'canceled', holder: null, fencingToken, nonce: 'cli' } as const;
    s3.put('cli', leaseKey(spec), JSON.stringify(lease));
    s3.put('cli', journalKey(wallMs(epochMs + queue.nowMs), 'cli', ++this.#journals), recordLine({ spec, lease }));
    const keys = (yield* listGates())?.map(({ key }) => key) ?? [];
    yield* this.#tell(keys, [{ id: spec.id, run: spec.run, isDone: false }]);
  }
}
