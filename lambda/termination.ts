/**
 * The `termination` function. It receives the state changes of instances through SQS. It cleans up after a node that
 * has stopped or terminated (core/fallback/decisions.ts), and reports the node's replacement once that is running.
 */
import { handleStart, handleTermination } from '@synkti/core/fallback/functions';
import { type HandlerParts, lambdaHandler } from './host.ts';
import { createQueueHandler } from './queue.ts';

export const createTerminationHandler = (parts: HandlerParts) =>
  createQueueHandler(parts, ({ kind, atMs, isFinal }, instanceId, snapshot, options) => {
    if (kind === 'started') return handleStart(instanceId, snapshot);
    // Notices are the job of the `interruption` function.
    if (kind !== 'ended') return null;
    return handleTermination(instanceId, atMs, snapshot, { ...options, launchedBy: 'termination' }, isFinal);
  });

export const handler = lambdaHandler('termination', createTerminationHandler);
