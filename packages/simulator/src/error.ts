import { messageOf } from '@synkti/core/text/error-message';

/** Invalid input of the user. The command exits with code 2. */
export class SimInputError extends Error {
  override readonly name = 'SimInputError';
}

/** First line of an error from the user's code. */
export function firstLine(error: unknown): string {
  const text = messageOf(error);
  return (text.split('\n')[0] ?? '').slice(0, 200);
}

type Fields = Readonly<Record<string, unknown>>;

/**
 * Asks a policy, which can be the user's, and validates its decision.
 *
 * @param isValid checks the decision. It also receives its fields, or none if it is not an object
 * @throws SimInputError
 */
export function decisionOf<T>(
  policy: { readonly name: string },
  decide: () => unknown,
  isValid: (fields: Fields, decision: unknown) => boolean,
  expected: () => string,
): T {
  let decision: unknown;
  try {
    decision = decide();
  } catch (error) {
    throw new SimInputError(`policy ${policy.name} threw an error: ${firstLine(error)}`);
  }
  if (isValid(typeof decision === 'object' && decision !== null ? (decision as Fields) : {}, decision)) {
    return decision as T;
  }
  throw new SimInputError(`policy ${policy.name} returned ${shown(decision)}; expected ${expected()}`);
}

function shown(value: unknown): string {
  try {
    return (JSON.stringify(value) ?? String(value)).slice(0, 100);
  } catch {
    return typeof value;
  }
}
