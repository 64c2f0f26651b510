/**
 * Runs the fallback functions in the fault schedules: agents and functions share one model of AWS in virtual time. The
 * functions run their real scripts. The events that start them come from the model of EC2, and are delayed, repeated,
 * and lost.
 */
import type { CloudCall, CloudErrorKind } from '../../core/cloud.js';
import type { ClusterSnapshot } from '../../core/fallback/action.js';
import type { ActionOptions } from '../../core/fallback/carry-out.js';
import { readCluster } from '../../core/fallback/cluster-snapshot.js';
import {
  type FallbackResult,
  fillRequestedSlot,
  handleInterruption,
  handleStart,
  handleTermination,
  reconcile,
} from '../../core/fallback/functions.js';
import type { AnyCall, AnyOutcome, ClusterEvent } from '../../core/fallback/port.js';
import { publishEvents } from '../../core/fallback/publish.js';
import type { Script, ScriptRequest } from '../../core/fallback/script.js';
import { startFromZero } from '../../core/fallback/start.js';
import { chance, forkRng, randomBetween, seededRng } from '../../core/rng.js';
import { TAG } from '../../core/slots/tags.js';
import { type Spec, specParameterName } from '../../core/spec/spec.js';
import { after, type Context, type Rng, type WallMs, wallMs } from '../../core/time.js';
import { describe, describeStatus } from '../../tools/emulator/ec2/model/describe.js';
import type { InstanceRecord } from '../../tools/emulator/ec2/model/types.js';
import { nodeViewOf } from '../dst/core-view.js';
import { contextAt } from '../dst/machine.js';
import type { World } from '../dst/world.js';

interface RaceOptions {
  /** The minimum and maximum time from an event to its function, in ms: the queue's delay and additional ones. */
  readonly delayMs: readonly [number, number];
  readonly lost: number;
  readonly doubled: number;
  readonly reconcileEveryMs: number;
  /** Responds to calls that read the task queue, and returns null for others. With it, the cluster can start from zero. */
  readonly readTasks?: (call: AnyCall) => AnyOutcome | null;
}

type FallbackWorld = Pick<World, 'seed' | 'queue' | 'cloud' | 'epochMs' | 'machines'>;

export const RACE: RaceOptions = { delayMs: [0, 20_000], lost: 0.1, doubled: 0.2, reconcileEveryMs: 30_000 };

/** Only handles the requests of nodes to which EC2 denies launches. */
export const REQUESTS_ONLY: RaceOptions = { ...RACE, lost: 1, reconcileEveryMs: Number.POSITIVE_INFINITY };

const BUDGET_MS = 60_000;
/** From the request of a node to the first call of the function. */
const START_MS = [100, 1_500] as const;
const REDELIVERY_MS = 160_000;
const NO_ANSWER: AnyOutcome = { ok: false, error: { kind: 'unknown', code: 'TimeoutError', message: 'No answer.' } };

const refused = (kind: CloudErrorKind): AnyOutcome => ({ ok: false, error: { kind, code: kind, message: kind } });

/** The functions of one world. They must exist before the world runs. */
export class Fallback {
  readonly results = new Map<string, number>();
  acted = 0;
  launched = 0;
  /** The IDs of the published events, in order. */
  readonly published: string[] = [];
  readonly #markers = new Map<string, WallMs>();
  readonly #world: FallbackWorld;
  readonly #options: RaceOptions;
  readonly #rng: Rng;
  readonly #warned = new Set<string>();
  readonly #states = new Map<string, string>();
  #wanted = { text: '', changedMs: wallMs(0), version: 0 };

  constructor(world: FallbackWorld, options: RaceOptions = RACE) {
    this.#world = world;
    this.#options = options;
    this.#rng = forkRng(seededRng(world.seed), 'fallback');
    world.queue.at(1, () => this.#watch());
    world.cloud.onNodeRequested = (slot) =>
      world.queue.after(randomBetween(this.#rng, ...START_MS), () =>
        this.#handle((snapshot, options) => fillRequestedSlot(slot, snapshot, options)),
      );
    world.queue.at(options.reconcileEveryMs, () => this.#reconcile());
  }

  get #ctx(): Context {
    return contextAt(this.#world.queue, this.#world.epochMs, 0, this.#rng);
  }

  /** Creates events from the changes of instances. */
  #watch(): void {
    for (const { record } of this.#world.cloud.ec2.instances.values()) {
      const id = record.instanceId;
      if (record.interruption !== null && record.interruption.announce !== 'none' && !this.#warned.has(id)) {
        this.#warned.add(id);
        const { wallMs: atMs } = this.#ctx;
        this.#emit(() =>
          this.#handle((snapshot, options) => handleInterruption('interruption', id, atMs, snapshot, options)),
        );
      }
      const before = this.#states.get(id);
      this.#states.set(id, record.state);
      if (before === record.state || record.state === 'pending') continue;
      if (record.state === 'running') {
        this.#emit(() => this.#handle((snapshot) => handleStart(id, snapshot)));
        continue;
      }
      const { wallMs: atMs } = this.#ctx;
      const over = record.state === 'terminated';
      this.#emit(() => this.#handle((snapshot, options) => handleTermination(id, atMs, snapshot, options, over)));
    }
    this.#world.queue.after(500, () => this.#watch());
  }

  #emit(start: () => void): void {
    const replicas = chance(this.#rng, this.#options.lost) ? 0 : chance(this.#rng, this.#options.doubled) ? 2 : 1;
    const [least, most] = this.#options.delayMs;
    for (let i = 0; i < replicas; i++) this.#world.queue.after(randomBetween(this.#rng, least, most), start);
  }

  #handle(handle: (snapshot: ClusterSnapshot, options: ActionOptions) => Script<FallbackResult>): void {
    this.#withSnapshot((snapshot, options) => {
      this.#play(handle(snapshot, options), ({ decision, results, events = [] }) => {
        this.#publish(events, snapshot.spec);
        this.results.set(decision.reason, (this.results.get(decision.reason) ?? 0) + 1);
        if (decision.needed) this.acted++;
        this.launched += results.filled.filter(({ instanceId }) => instanceId !== null).length;
      });
    });
  }

  onSubmission(): void {
    this.#emit(() => this.#runReconciler(true));
  }

  #reconcile(): void {
    this.#runReconciler(false);
    this.#world.queue.after(this.#options.reconcileEveryMs, () => this.#reconcile());
  }

  *#startAndReconcile(snapshot: ClusterSnapshot, options: ActionOptions, isSubmission: boolean) {
    const hasQueue = this.#options.readTasks !== undefined;
    const { spec } = hasQueue ? yield* startFromZero(snapshot.spec, isSubmission) : snapshot;
    return yield* reconcile({ ...snapshot, spec }, options);
  }

  #runReconciler(isSubmission: boolean): void {
    this.#withSnapshot((snapshot, options) => {
      this.#play(this.#startAndReconcile(snapshot, options, isSubmission), ({ actions, results, events }) => {
        this.#publish(events, snapshot.spec);
        for (const action of actions) {
          const label =
            action.type === 'end'
              ? `end-${action.reason}`
              : action.type === 'fill'
                ? `fill-${action.kind}`
                : action.type;
          this.results.set(`reconcile ${label}`, (this.results.get(`reconcile ${label}`) ?? 0) + 1);
        }
        this.launched += results.filled.filter(({ instanceId }) => instanceId !== null).length;
      });
    });
  }

  /** Repeats failed calls, as SQS does. */
  #publish(events: readonly ClusterEvent[], spec: Spec): void {
    this.#play(publishEvents(events, spec), (error) => {
      if (error !== null) this.#world.queue.after(REDELIVERY_MS, () => this.#publish(events, spec));
    });
  }

  #withSnapshot(then: (snapshot: ClusterSnapshot, options: ActionOptions) => void): void {
    const parameter = specParameterName('dst');
    const options: ActionOptions = {
      untilMs: after(this.#ctx.nowMs, BUDGET_MS),
      configRetryMs: 0,
      drainDocument: 'drain',
    };
    this.#play(readCluster({ name: 'dst', parameter }), (snapshot) => {
      if (snapshot.ok) then(snapshot.value, options);
    });
  }

  #play<T>(script: Script<T>, done: (result: T) => void): void {
    const go = (step: IteratorResult<ScriptRequest, T>): void => {
      if (step.done) {
        done(step.value);
        return;
      }
      const resume = (outcomes: readonly AnyOutcome[]): void => go(script.next({ outcomes, ctx: this.#ctx }));
      if (step.value.type === 'wait') this.#world.queue.at(step.value.untilMs, () => resume([]));
      else if (step.value.type === 'calls') this.#callAws(step.value.calls, resume);
      else resume([]);
    };
    go(script.next());
  }

  #callAws(calls: readonly AnyCall[], done: (outcomes: readonly AnyOutcome[]) => void): void {
    const outcomes: AnyOutcome[] = calls.map(() => NO_ANSWER);
    let waiting = calls.length;
    calls.forEach((call, i) => {
      const { arrives, answers } = this.#world.cloud.drawDelivery(this.#ctx);
      this.#world.queue.after(randomBetween(this.#rng, 5, 60), () => {
        const outcome = arrives ? (this.#options.readTasks?.(call) ?? this.#carryOut(call)) : NO_ANSWER;
        if (arrives && answers) outcomes[i] = outcome;
        const launchMs = call.op === 'launch' ? randomBetween(this.#rng, 500, 2_500) : randomBetween(this.#rng, 5, 100);
        this.#world.queue.after(arrives && answers ? launchMs : 5_000, () => {
          waiting--;
          if (waiting === 0) done(outcomes);
        });
      });
    });
    if (calls.length === 0) done([]);
  }

  #carryOut(call: AnyCall): AnyOutcome {
    const { cloud, machines } = this.#world;
    switch (call.op) {
      case 'readSpecParameter':
        if (this.#wanted.text !== cloud.spec) {
          this.#wanted = { text: cloud.spec, changedMs: this.#ctx.wallMs, version: this.#wanted.version + 1 };
        }
        return { ok: true, value: this.#wanted };
      case 'findNodes': {
        const Filters = [{ Name: `tag:${TAG.cluster}`, Values: [call.cluster] }];
        if (call.slot !== null) Filters.push({ Name: `tag:${TAG.slot}`, Values: [String(call.slot)] });
        const { items } = describe(cloud.ec2, { Filters }, this.#ctx);
        return { ok: true, value: items.map((record: InstanceRecord) => nodeViewOf(record, this.#ctx.wallMs)) };
      }
      case 'findImpaired': {
        const { items } = describeStatus(cloud.ec2, {}, this.#ctx);
        const failing = items.filter(
          ({ status, instanceId }) => status === 'impaired' && call.instanceIds.includes(instanceId),
        );
        return { ok: true, value: failing.map(({ instanceId }) => ({ instanceId, sinceMs: null })) };
      }
      case 'findTargets':
        return {
          ok: true,
          value: [...cloud.registered].map((instanceId) => ({
            instanceId,
            port: 8080,
            healthy: machines.get(instanceId)?.working ?? false,
          })),
        };
      case 'findOrphans':
        return { ok: true, value: [] };
      case 'readReport':
        return { ok: true, value: null };
      case 'findSpotPrices':
        return { ok: true, value: [] };
      case 'findReport':
        return { ok: true, value: true };
      case 'createMarker':
        if (this.#markers.has(call.key)) return refused('conflict');
        this.#markers.set(call.key, this.#ctx.wallMs);
        return { ok: true, value: null };
      case 'readMarker': {
        const value = this.#markers.get(call.key);
        return value === undefined ? refused('not-found') : { ok: true, value };
      }
      case 'publish':
        this.published.push(...call.events.map(({ id }) => id));
        return { ok: true, value: null };
      case 'sendDrain':
        machines.get(call.instanceId)?.deliver({ type: 'stop', reason: 'signal' });
        return { ok: true, value: call.instanceId };
      case 'findDrain':
        return { ok: true, value: machines.get(call.instanceId)?.running ? 'done' : 'pending' };
      case 'findVersions':
        return { ok: true, value: [] };
      case 'writeSpecParameter':
      case 'deleteOrphan':
      case 'deleteVersions':
        return { ok: true, value: null };
      default:
        // The other calls are calls of agents, too.
        return cloud.carryOut(call as CloudCall, 'function', this.#ctx);
    }
  }
}
