import { SecretMask } from '@synkti/core/text/secret-mask';

/**
 * Has each secret that this agent has given to a program, including values that were rotated since. It applies to the
 * agent's log, to its crashes, and to the output of services. A task has a mask of its own, or its author could test
 * guesses of a service's secrets by printing them.
 */
export const nodeMask = new SecretMask();
