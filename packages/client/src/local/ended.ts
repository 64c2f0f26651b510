/** The local cluster has an endpoint like a rehearsal, but the advice for a rehearsal does not help its user. */
import { AwsFailure, explain } from '@synkti/aws/explain';
import { failureOf, type Where } from '@synkti/aws/failure';

export class LocalClusterEnded extends Error {
  override readonly name = 'LocalClusterEnded';

  constructor(options?: ErrorOptions) {
    super('The local cluster has ended. To start it and see its tasks:\n  synkti tasks --local', options);
  }
}

/** Takes the place of `explain` for the local cluster. */
export function explainLocally(error: unknown, where: Where, isOpen: boolean): Error {
  const failure = explain(error, where);
  if (failureOf(error, where)?.isUnanswered !== true) return failure;
  const { cause } = failure;
  // A cluster that is ending refuses requests before it closes its socket, and a refusal is no AwsFailure.
  if (isOpen && failure instanceof AwsFailure) return new AwsFailure('The local cluster does not respond.', { cause });
  return new LocalClusterEnded({ cause });
}
