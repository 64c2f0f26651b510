/**
 * Converts an error of an SDK call into one sentence. Exit code 2: the user can fix it (credentials, Region,
 * permissions, endpoint). Exit code 1: AWS throttled or did not answer.
 */

import { UserError } from '@synkti/core/text/user-error';
import { failureOf, type Where } from './failure.ts';

/** A failure on the side of AWS. The CLI exits with code 1. */
export class AwsFailure extends Error {
  override readonly name = 'AwsFailure';
}

/** Returns errors that are not from an SDK call unchanged. */
export function explain(error: unknown, where: Where): Error {
  if (error instanceof UserError || error instanceof AwsFailure) return error;
  const failure = failureOf(error, where);
  if (failure === null) return error instanceof Error ? error : new Error(String(error));
  const { text, fixable: mine } = failure;
  return mine ? new UserError(text, { cause: error }) : new AwsFailure(text, { cause: error });
}
