/**
 * The code of a reconciler whose time passes only in its pauses, which it skips. The real one repeats a failed launch for
 * more than a minute. This one makes the same calls at once, however slow the machine is.
 */
import { monoMs } from '@synkti/core/time';
import { lambdaHandler } from '@synkti/lambda/host';
import { createReconcilerHandler } from '@synkti/lambda/reconciler';

export const handler = lambdaHandler('reconciler', (parts) => (event, context) => {
  const timeoutMs = context.getRemainingTimeInMillis();
  let nowMs = 0;
  const reconcile = createReconcilerHandler({
    ...parts,
    clock: () => ({ ...parts.clock(), nowMs: monoMs(nowMs) }),
    pause: async (ms) => {
      nowMs += Math.ceil(ms);
    },
  });
  return reconcile(event, { getRemainingTimeInMillis: () => timeoutMs - nowMs });
});
