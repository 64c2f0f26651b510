/**
 * The `interruption` function. It receives interruption notices, rebalance recommendations, and scheduled maintenance
 * through SQS, and acts if the node's agent has not (core/fallback/decisions.ts).
 *
 * Nodes also invoke this function directly when EC2 denies them a launch, so that it launches the node for them.
 */
import { runScript } from '@synkti/aws/fallback/run';
import { fillRequestedSlot, handleInterruption, requestedSlot } from '@synkti/core/fallback/functions';
import { assess } from '@synkti/core/fallback/outcome';
import { callDeadline, type HandlerParts, type LambdaContext, lambdaHandler, readCluster } from './host.ts';
import { createQueueHandler, type QueueEvent } from './queue.ts';
import { countActionResults } from './telemetry.ts';

export function createInterruptionHandler(parts: HandlerParts) {
  const handleBatch = createQueueHandler(parts, (event, instanceId, snapshot, options) => {
    // State changes are the job of the `termination` function.
    if (event.kind === 'ended' || event.kind === 'started') return null;
    return handleInterruption(event.kind, instanceId, event.atMs, snapshot, { ...options, launchedBy: 'interruption' });
  });
  return (event: QueueEvent, context: LambdaContext) => {
    const slot = requestedSlot(event);
    return slot === null ? handleBatch(event, context) : handleSlotRequest(parts, slot, context);
  };
}

/** A failure is only logged, because the node repeats its request for as long as EC2 denies its launch. */
async function handleSlotRequest(parts: HandlerParts, slot: number, context: LambdaContext): Promise<null> {
  const { telemetry, clock } = parts;
  const untilMs = callDeadline(context, clock());
  const snapshot = await readCluster(parts, untilMs);
  if (!snapshot.ok) {
    telemetry.log('warn', 'cluster-unreadable', { slot, error: snapshot.error });
    return null;
  }
  const options = { untilMs, configRetryMs: 0, drainDocument: null, launchedBy: 'interruption' } as const;
  const { decision, results } = await runScript(fillRequestedSlot(slot, snapshot.value, options), parts);
  telemetry.count({ [decision.needed ? 'FallbackActions' : 'FallbackNotNeeded']: 1 });
  countActionResults(telemetry, assess(results));
  const { filled, failures } = results;
  telemetry.log(decision.needed ? 'warn' : 'info', 'node-requested', { slot, why: decision.reason, filled, failures });
  return null;
}

export const handler = lambdaHandler('interruption', createInterruptionHandler);
