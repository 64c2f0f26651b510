/** The local cluster has an endpoint like a rehearsal, but the advice for a rehearsal does not help its user. */
import { AwsFailure } from '../../../aws/explain.js';

export class LocalClusterEnded extends Error {
  override readonly name = 'LocalClusterEnded';
}

/** @param failure the result of `explain` */
export function explainLocally(failure: Error, isOpen: boolean): Error {
  const { cause, message } = failure;
  if (!message.endsWith('synkti rehearse --keep')) return failure;
  // A cluster that is ending refuses requests before it closes its socket, and a refusal is no AwsFailure.
  if (isOpen && failure instanceof AwsFailure) return new AwsFailure('The local cluster does not respond.', { cause });
  return new LocalClusterEnded('The local cluster has ended. To start it and see its tasks:\n  synkti tasks --local', {
    cause,
  });
}
