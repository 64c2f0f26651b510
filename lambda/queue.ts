/**
 * The SQS handling that the `interruption` and `termination` functions share. Each message is an EventBridge event
 * about instances. For every instance that belongs to the cluster, this file runs the function's script, logs the
 * result, and publishes the cluster events. If a message fails, SQS delivers only that message again.
 */
import { BatchProcessor, EventType, processPartialResponse } from '@aws-lambda-powertools/batch';
import { runScript } from '@synkti/aws/fallback/run';
import type { CloudError, CloudResult } from '@synkti/core/cloud/calls';
import { call, type Script } from '@synkti/core/cloud/script';
import type { ClusterSnapshot } from '@synkti/core/fallback/action';
import type { ActionOptions } from '@synkti/core/fallback/carry-out';
import { type InstanceEvent, readEvent } from '@synkti/core/fallback/event';
import type { FallbackResult } from '@synkti/core/fallback/functions';
import { assess } from '@synkti/core/fallback/outcome';
import { publishEvents } from '@synkti/core/fallback/publish';
import { after, type MonoMs } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { callDeadline, type HandlerParts, type LambdaContext, readCluster } from './host.ts';
import { countActionResults, countTermination } from './telemetry.ts';

/** The part of an SQS event that the handlers use. */
export interface QueueEvent {
  readonly Records: readonly QueueRecord[];
}

export type QueueRecord = {
  readonly messageId: string;
  readonly body: string;
  readonly receiptHandle?: string;
  readonly eventSourceARN?: string;
  readonly attributes?: { readonly ApproximateReceiveCount?: string };
};

/** Lists the messages that SQS must deliver again (`ReportBatchItemFailures`). */
interface BatchResponse {
  readonly batchItemFailures: readonly { readonly itemIdentifier: string }[];
}

/** Returns the script that handles an event for one instance, or null if the event is meant for another function. */
type InstanceEventHandler = (
  event: InstanceEvent,
  instanceId: string,
  snapshot: ClusterSnapshot,
  options: ActionOptions,
) => Script<FallbackResult> | null;

/** What the messages in one batch share. */
interface Batch {
  /** Reads the cluster on first use, so a batch about known foreign instances makes no calls. */
  readonly readClusterOnce: () => Promise<CloudResult<ClusterSnapshot>>;
  /** The IDs of all instances that have an interruption notice in this batch. */
  readonly interrupted: ReadonlySet<string>;
  readonly options: ActionOptions;
}

/** The size of the cache. Events for the account's other instances arrive in bursts. */
const MAX_FOREIGN_INSTANCES = 2_000;
/**
 * How long an instance counts as foreign. EC2 can take up to 180 s to list a new node by its tags, so an early event
 * can put one of our own nodes in the cache. The function then ignores that node's interruption notice until the entry
 * expires. A lower value shortens that window, but causes more lookups.
 */
const FOREIGN_TTL_MS = MINUTE_MS;

/** Fails a message so that SQS delivers it again. After repeated failures, it goes to the dead-letter queue. */
class TryAgain extends Error {
  override readonly name = 'TryAgain';

  constructor({ code, message }: CloudError) {
    super(`${code}: ${message}`);
  }
}

/** Returns a message to its queue for a while. Waiting here instead would block one of the few concurrent invocations. */
class Recheck extends Error {
  override readonly name = 'Recheck';
  readonly afterSeconds: number;

  constructor(afterMs: number) {
    super('The event needs another look.');
    this.afterSeconds = Math.ceil(afterMs / SECOND_MS);
  }
}

/** How long to retry reading the cluster. The rest of the invocation is kept for the actions. */
const READ_RETRY_MS = 45 * SECOND_MS;

/** Creates a Lambda handler that processes the messages in each batch concurrently. */
export function createQueueHandler(parts: HandlerParts, scriptFor: InstanceEventHandler) {
  const { telemetry, clock } = parts;
  const foreignInstances = new ForeignInstances();

  async function handleMessage({ messageId, body }: QueueRecord, batch: Batch): Promise<void> {
    const event = readEvent(body);
    if ('why' in event) {
      const { kind, why } = event;
      if (kind === 'irrelevant') return telemetry.log('debug', 'irrelevant', { messageId, why });
      // An invalid message is dropped, because delivering it again would not make it valid.
      telemetry.count({ InvalidMessages: 1 });
      return telemetry.log('error', 'invalid-message', { messageId, why, body: body.slice(0, 1_000) });
    }
    const instanceIds = event.instanceIds.filter((id) => !foreignInstances.has(id, clock().nowMs));
    if (instanceIds.length === 0) return;
    const cluster = await batch.readClusterOnce();
    if (!cluster.ok) {
      // A cluster without a spec is being deleted, and the deletion takes care of its nodes.
      if (cluster.error.kind === 'not-found') return telemetry.log('info', 'no-spec', { messageId });
      throw new TryAgain(cluster.error);
    }
    const snapshot = { ...cluster.value, interrupted: batch.interrupted };
    for (const instanceId of instanceIds) {
      if (!snapshot.nodes.some((node) => node.instanceId === instanceId)) {
        foreignInstances.add(instanceId, clock().nowMs);
        continue;
      }
      const script = scriptFor(event, instanceId, snapshot, batch.options);
      if (script !== null) await reportResult(parts, event, instanceId, snapshot, await runScript(script, parts));
    }
  }

  return async ({ Records }: QueueEvent, context: LambdaContext): Promise<BatchResponse> => {
    const batch = startBatch(parts, Records, context);
    const handleRecord = async (record: QueueRecord): Promise<void> => {
      try {
        await handleMessage(record, batch);
      } catch (error) {
        await scheduleRedelivery(parts, record, error instanceof Recheck ? error.afterSeconds : backoffSeconds(record));
        throw error;
      }
    };
    return processPartialResponse({ Records: [...Records] }, handleRecord, new BatchProcessor(EventType.SQS), {
      throwOnFullBatchFailure: false,
    });
  };
}

function startBatch(parts: HandlerParts, records: readonly QueueRecord[], context: LambdaContext): Batch {
  const { clock, settings } = parts;
  let cluster: Promise<CloudResult<ClusterSnapshot>> | null = null;
  return {
    readClusterOnce: () => {
      cluster ??= readCluster(parts, after(clock().nowMs, READ_RETRY_MS));
      return cluster;
    },
    options: { untilMs: callDeadline(context, clock()), configRetryMs: 0, drainDocument: settings.drainDocument },
    interrupted: new Set(records.flatMap(interruptedInstances)),
  };
}

function interruptedInstances({ body }: QueueRecord): readonly string[] {
  const event = readEvent(body);
  return event.kind === 'interruption' ? event.instanceIds : [];
}

/**
 * Logs and counts what a script did for one instance, and publishes its cluster events.
 * @throws TryAgain if an action must be retried or the events could not be published
 * @throws Recheck if the decision is not final. The last delivery then counts and logs it.
 */
async function reportResult(
  parts: HandlerParts,
  event: InstanceEvent,
  instanceId: string,
  snapshot: ClusterSnapshot,
  { decision, results, metrics = null, events = [] }: FallbackResult,
): Promise<void> {
  const { telemetry } = parts;
  if (decision.recheckInMs !== undefined) {
    // If this fails, the next delivery publishes them.
    await runScript(publishEvents(events, snapshot.spec), parts);
    throw new Recheck(decision.recheckInMs);
  }
  const assessment = assess(results);
  const { acted, launched, unfilled, retryError } = assessment;
  telemetry.count({ [decision.needed ? 'FallbackActions' : 'FallbackNotNeeded']: 1 });
  countActionResults(telemetry, assessment);
  const slotLaunch = snapshot.nodes.find((node) => node.instanceId === instanceId)?.slotLaunch ?? null;
  telemetry.log(decision.needed ? 'warn' : 'info', decision.needed ? 'acted' : 'not-needed', {
    event: event.kind,
    instanceId,
    ...(slotLaunch === null ? {} : { slot: slotLaunch.slot, generation: slotLaunch.generation }),
    why: decision.reason,
    actions: decision.actions.map(({ type }) => type),
    ...(decision.needed ? { acted, launched, unfilled, filled: results.filled, failures: results.failures } : {}),
  });
  const error = retryError ?? (await runScript(publishEvents(events, snapshot.spec), parts));
  if (error !== null) throw new TryAgain(error);
  // These metrics come last, so that a message that is delivered again does not count twice.
  if (event.kind === 'interruption') telemetry.count({ InterruptionNotices: 1 });
  if (metrics === null) return;
  countTermination(telemetry, metrics);
  telemetry.log('info', 'incident', { instanceId, ...metrics });
}

/** The delay before a failed message is delivered again. It triples with each attempt, up to the maximum. */
const FIRST_REDELIVERY_SECONDS = 5;
const MAX_REDELIVERY_SECONDS = 600;

function backoffSeconds({ attributes }: QueueRecord): number {
  const attempts = Number(attributes?.ApproximateReceiveCount ?? 1);
  return Math.min(FIRST_REDELIVERY_SECONDS * 3 ** (attempts - 1), MAX_REDELIVERY_SECONDS);
}

/**
 * Asks SQS to deliver a message again soon. Otherwise the message would wait for the queue's visibility timeout,
 * and EC2 would reclaim an interrupted node before that. If this call fails, the visibility timeout still applies.
 */
async function scheduleRedelivery(
  parts: HandlerParts,
  { receiptHandle, eventSourceARN }: QueueRecord,
  afterSeconds: number,
): Promise<void> {
  const queue = eventSourceARN?.split(':').at(-1);
  if (receiptHandle === undefined || queue === undefined) return;
  const outcome = await runScript(call({ op: 'returnMessage', queue, receipt: receiptHandle, afterSeconds }), parts);
  if (!outcome.ok) parts.telemetry.log('warn', 'message-not-returned', { error: outcome.error });
}

/**
 * A cache of instances that do not belong to the cluster. EC2's events carry no tags, so the functions receive them for
 * all instances in the account. The cache saves reading the cluster again for each event about the same instance.
 */
export class ForeignInstances {
  /** When each entry expires, by instance ID. A Map keeps its insertion order, so the oldest entry comes first. */
  readonly #expiryMs = new Map<string, MonoMs>();

  has(instanceId: string, nowMs: MonoMs): boolean {
    const expiryMs = this.#expiryMs.get(instanceId);
    return expiryMs !== undefined && expiryMs > nowMs;
  }

  add(instanceId: string, nowMs: MonoMs): void {
    // Deleting first moves an existing entry to the end.
    this.#expiryMs.delete(instanceId);
    this.#expiryMs.set(instanceId, after(nowMs, FOREIGN_TTL_MS));
    for (const oldest of this.#expiryMs.keys()) {
      if (this.#expiryMs.size <= MAX_FOREIGN_INSTANCES) break;
      this.#expiryMs.delete(oldest);
    }
  }

  get size(): number {
    return this.#expiryMs.size;
  }
}
