/**
 * Runs the fallback functions: the real handler of the reconciler, and the real scripts of the others. Their events come
 * from the model of EC2, and are delayed, repeated, and lost.
 */
import { runScript, type ScriptParts } from '@synkti/aws/fallback/run';
import type { ClusterEvent } from '@synkti/core/cloud/fallback-calls';
import type { Script } from '@synkti/core/cloud/script';
import type { ClusterSnapshot } from '@synkti/core/fallback/action';
import type { ActionOptions } from '@synkti/core/fallback/carry-out';
import { readCluster } from '@synkti/core/fallback/cluster-snapshot';
import {
  type FallbackResult,
  fillRequestedSlot,
  handleInterruption,
  handleStart,
  handleTermination,
} from '@synkti/core/fallback/functions';
import { publishEvents } from '@synkti/core/fallback/publish';
import { chance, randomBetween } from '@synkti/core/rng';
import { specParameterName } from '@synkti/core/spec/spec';
import { after } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';
import type { Transition } from '@synkti/emulator/test/internals';
import type { HandlerParts } from '@synkti/lambda/host';
import { createReconcilerHandler } from '@synkti/lambda/reconciler';
import type { Telemetry } from '@synkti/lambda/telemetry';
import { queueStoreOf } from './client.ts';
import { CLUSTER, REGION } from './setup.ts';
import type { World } from './world.ts';

const BUDGET_MS = MINUTE_MS;
const RECONCILER_TIMEOUT_MS = 2 * MINUTE_MS;
const REDELIVERY_MS = 160_000;
/** The queue of the function holds an event back, so that the agent acts first. */
const RISK_DELAY_MS = 30_000;
const LOCATION = { name: CLUSTER, parameter: specParameterName(CLUSTER) };

type Handle = (snapshot: ClusterSnapshot, options: ActionOptions) => Script<FallbackResult>;

export class Functions {
  /** The IDs of the published events, in order. */
  readonly published: string[] = [];
  /** The events of deployments and for operators, without repetitions. */
  readonly announced = new Map<string, ClusterEvent>();
  /** The last value of each metric that the reconciler has written. */
  readonly metrics = new Map<string, number>();
  /** How often each decision was made about an event, and each reason for which the reconciler ended a node. */
  readonly decisions = new Map<string, number>();
  /** The number of invocations in progress. */
  running = 0;
  /** The runs of the reconciler that a submission has started while the cluster had no node. */
  startsFromZero = 0;
  readonly #world: World;
  readonly #countedMs = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
    if (world.setup.functions === 'all') world.queue.every(world.setup.reconcileMs, () => this.#reconcile({}));
  }

  onPublished(event: ClusterEvent): void {
    this.published.push(event.id);
    if (/^(Deployment|Operator)/.test(event.name)) this.announced.set(event.id, event);
    this.#world.checks.events.onEvent(event);
  }

  /** True if the reconciler has written the metric within this time. */
  hasCounted(name: string, withinMs: number): boolean {
    return this.#world.queue.nowMs - (this.#countedMs.get(name) ?? Number.NEGATIVE_INFINITY) <= withinMs;
  }

  onTransition(transition: Transition): void {
    const { instanceId: id, wallMs } = transition;
    if (transition.type === 'interruption-notice' && transition.interruption.announce !== 'none') {
      // The event comes early, to race the agent, so the function also gets the time that it would have spent in the queue.
      const handle: Handle = (...args) => handleInterruption('interruption', id, wallMs, ...args);
      this.#emit(() => this.#handle(handle, BUDGET_MS + RISK_DELAY_MS));
    } else if (transition.type === 'rebalance-recommendation' || transition.type === 'maintenance') {
      const signal = transition.type === 'maintenance' ? 'maintenance' : 'rebalance';
      const invoke = (): void => this.#handle((...args) => handleInterruption(signal, id, wallMs, ...args));
      this.#world.queue.after(RISK_DELAY_MS, () => this.#emit(invoke));
    } else if (transition.type === 'state' && transition.to === 'running') {
      this.#emit(() => this.#handle((snapshot) => handleStart(id, snapshot)));
    } else if (transition.type === 'state' && transition.to !== 'pending') {
      const isOver = transition.to === 'terminated';
      this.#emit(() => this.#handle((snapshot, options) => handleTermination(id, wallMs, snapshot, options, isOver)));
    }
  }

  /** Only a cluster that can start from zero listens to submissions. */
  onSubmission(): void {
    if (this.#world.setup.scale !== 'tasks') return;
    this.#emit(() => {
      if (this.#world.live.length === 0) this.startsFromZero++;
      this.#reconcile({ source: 'aws.s3' });
    });
  }

  requestNode(slot: number): void {
    const { queue, rng } = this.#world;
    queue.after(randomBetween(rng, 100, 1_500), () => this.#handle((...args) => fillRequestedSlot(slot, ...args)));
  }

  /** What a caller needs to run a script. */
  partsOf(by: string): ScriptParts {
    const world = this.#world;
    return {
      callAws: (call, timeoutMs) => world.queue.promise((resolve) => world.cloud.send(call, by, timeoutMs, resolve)),
      clock: () => world.context(),
      pause: (ms) => world.queue.sleep(Math.ceil(ms)),
    };
  }

  handlerPartsOf(by: string): HandlerParts {
    const settings = { cluster: CLUSTER, specParameter: LOCATION.parameter, drainDocument: null, region: REGION };
    const telemetry: Telemetry = { log: (_, code, fields) => this.#world.log(by, code, fields), count: () => {} };
    const dashboard = this.#world.setup.hasDashboard && { hasDashboard: true as const };
    return { ...this.partsOf(by), telemetry, settings: { ...settings, lease: null, ...dashboard } };
  }

  #emit(invoke: () => void): void {
    const { queue, rng, setup } = this.#world;
    if (setup.functions !== 'all' || chance(rng, setup.lostEvents)) return;
    const copies = chance(rng, setup.doubledEvents) ? 2 : 1;
    for (let i = 0; i < copies; i++) queue.after(randomBetween(rng, 0, setup.eventDelayMs), invoke);
  }

  #invoke(run: () => Promise<void>): void {
    this.running++;
    this.#world.queue.spawn(run().finally(() => this.running--));
  }

  #count(decision: string): void {
    this.decisions.set(decision, (this.decisions.get(decision) ?? 0) + 1);
  }

  #handle(handle: Handle, budgetMs = BUDGET_MS): void {
    const parts = this.partsOf('function');
    const options = { untilMs: after(parts.clock().nowMs, budgetMs), configRetryMs: 0, drainDocument: 'drain' };
    this.#invoke(async () => {
      const snapshot = await runScript(readCluster(LOCATION), parts);
      if (!snapshot.ok) return;
      const { decision, events = [] } = await runScript(handle(snapshot.value, options), parts);
      this.#count(decision.reason);
      if (decision.needed) this.#world.log('function', decision.reason, {});
      // SQS delivers an event again if its function has failed.
      while ((await runScript(publishEvents(events, snapshot.value.spec), parts)) !== null) {
        await parts.pause(REDELIVERY_MS);
      }
      if (decision.recheckInMs !== undefined) this.#world.queue.after(decision.recheckInMs, () => this.#handle(handle));
    });
  }

  #reconcile(event: object): void {
    const world = this.#world;
    const telemetry: Telemetry = {
      log: (level, code, fields) => {
        if (level !== 'info' || code === 'resized') world.log('reconciler', code, fields);
        for (const { why } of (fields.ended ?? []) as { why: string }[]) this.#count(`end-${why}`);
      },
      count: (values) => {
        for (const [name, value] of Object.entries(values)) {
          if (typeof value !== 'number') continue;
          this.metrics.set(name, value);
          this.#countedMs.set(name, world.queue.nowMs);
        }
      },
    };
    const handler = createReconcilerHandler({
      ...this.handlerPartsOf('reconciler'),
      telemetry,
      openQueue: () => queueStoreOf(world, 'reconciler', { givesUp: true }),
    });
    const endMs = world.queue.nowMs + RECONCILER_TIMEOUT_MS;
    this.#invoke(() =>
      handler(event, { getRemainingTimeInMillis: () => endMs - world.queue.nowMs }).catch((error: unknown) => {
        // The handler reports a refusal of AWS by failing, with the error code in its message.
        if (!(error instanceof Error && /^(Cannot read the cluster|[A-Z][\w.]+): /.test(error.message))) throw error;
        world.log('reconciler', 'failed', { error: error.message });
      }),
    );
  }
}
