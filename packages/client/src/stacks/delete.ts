/** Deletes a stack, and watches its deletion. This needs no CDK, because CloudFormation keeps the role of the last deployment. */
import { type CloudFormationClient, DeleteStackCommand, type Stack } from '@aws-sdk/client-cloudformation';
import { AwsFailure } from '@synkti/aws/explain';
import { several } from '@synkti/core/text/format';
import { poll } from './poll.ts';
import { existingResources, failureText, findStack, lastOperation, nameOf, stackEvents, stageOf } from './read.ts';

/** For this long, a read may still show the state before the deletion. */
const STALE_MS = 2_000;

/** @param retained the logical IDs of resources to skip, which an earlier deletion has failed to delete. */
export const startDeletion = (
  cloudformation: CloudFormationClient,
  id: string,
  retained: string[] = [],
): Promise<unknown> =>
  cloudformation.send(
    new DeleteStackCommand({ StackName: id, ...(retained.length > 0 && { RetainResources: retained }) }),
  );

export class DeletionFailure extends AwsFailure {}

/**
 * Waits until the stack is gone.
 * @throws DeletionFailure with the cause and the remaining resources, also if the signal ends the wait
 */
export async function awaitDeletion(
  cloudformation: CloudFormationClient,
  id: string,
  signal: AbortSignal,
): Promise<void> {
  const left = await poll(async (elapsedMs): Promise<Stack | 'gone' | null> => {
    const stack = await findStack(cloudformation, id);
    const stage = stageOf(stack?.StackStatus);
    if (stack === null || stage === 'deleted') return 'gone';
    // A stack returns to its former state if another one imports its outputs.
    const isCanceled = !stack.StackStatus?.endsWith('_IN_PROGRESS') && elapsedMs > STALE_MS;
    return stage === 'stuck' || isCanceled ? stack : null;
  }, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
  if (left === 'gone') return;
  const events = await stackEvents(cloudformation, id).catch(() => []);
  const failed = lastOperation(events).filter(({ ResourceStatus }) => ResourceStatus === 'DELETE_FAILED');
  const why = failureText(failed) ?? left?.StackStatusReason?.replace(/\.$/, '');
  const remaining = [...existingResources(events)].map(([name, { ResourceType }]) => `${name} (${ResourceType})`);
  throw new DeletionFailure(
    `The stack ${nameOf(id)} in ${await cloudformation.config.region()} ${left ? 'could not be deleted' : 'still exists'}${why ? `: ${why}` : ''}. Remaining resources: ${several(remaining, 10) || 'the stack itself'}.`,
  );
}
