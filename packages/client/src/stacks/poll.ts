/** Waits for something in AWS that takes between a second and many minutes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { classify } from '@synkti/aws/errors';
import { callOf } from '@synkti/aws/failed-call';
import { deniedAction } from '@synkti/aws/failure';

/** An earlier read may still show the state before a request, for example no stack after its creation. */
const MIN_POLL_MS = 300;
const MAX_FAILED_CALLS = 20;

/** Returns the delay before the next read. It is a tenth of the elapsed time, so the result is never much too late. */
export const nextPollMs = (elapsedMs: number): number =>
  Math.min(5_000, Math.max(MIN_POLL_MS, Math.round(elapsedMs / 10)));

/**
 * Reads until there is a result, and rejects if the signal ends the wait. A failed call of AWS is repeated some times,
 * unless it needs other credentials or permissions.
 *
 * @param read returns null if there is no result yet
 */
export async function poll<T>(read: (elapsedMs: number) => Promise<T | null>, signal?: AbortSignal): Promise<T> {
  const startedMs = performance.now();
  for (let failed = 0; ;) {
    await sleep(nextPollMs(performance.now() - startedMs), undefined, { signal });
    try {
      const result = await read(performance.now() - startedMs);
      if (result !== null) return result;
      failed = 0;
    } catch (error) {
      const isDenied = classify(error).kind === 'configuration' && deniedAction(error) !== null;
      if (callOf(error) === null || isDenied || ++failed >= MAX_FAILED_CALLS) throw error;
    }
  }
}
