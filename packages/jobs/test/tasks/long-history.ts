/** Fills a cluster with tasks that ended yesterday, and counts the S3 requests of commands. */
import { inParallel } from '@synkti/aws/parallel';
import { ARRAY_INDEX_VARIABLE, recordLine } from '@synkti/core/tasks/queue/arrays/arrays';
import { journalKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { DAY_MS, MINUTE_MS } from '@synkti/core/units';
import type { TestBucket } from './bucket.ts';
import { leaseOf, specOf } from './fake-queue.ts';

const TEMPLATE = specOf('template');

/**
 * Adds the tasks with the numbers `from` to `to - 1`. Even ones are named `job-N`, and odd ones belong to the array
 * `sweep`. Each has a journal of its own, as when tasks end one at a time.
 */
export async function addHistory(bucket: TestBucket, from: number, to: number): Promise<void> {
  // The index need not wait for objects of this age. The client would take a greater one for a wrong clock.
  bucket.hooks.ageMs = MINUTE_MS;
  const endedMs = wallMs(Date.now() - DAY_MS);
  const numbers = Array.from({ length: to - from }, (_, n) => from + n);
  await inParallel(numbers, async (n) => {
    const own =
      n % 2 === 0 ? { id: `job-${n}` } : { id: `sweep-${n}`, environment: { [ARRAY_INDEX_VARIABLE]: `${n}` } };
    const spec = { ...TEMPLATE, ...own };
    const lease = leaseOf(spec, 'done', { tail: `result ${n}\n` });
    await bucket.store.create(journalKey(endedMs, 'i-1', n), `${recordLine({ spec, lease })}\n`);
  });
  bucket.hooks.ageMs = 0;
}

export async function countRequests<T>(bucket: TestBucket, work: () => Promise<T>): Promise<T & { requests: number }> {
  let requests = 0;
  bucket.hooks.intercept = (_, answer) => {
    requests++;
    return answer();
  };
  const result = await work();
  bucket.hooks.intercept = null;
  return { ...result, requests };
}

/** Commands with IDs, each with its exit code. They need a history of at least 100 tasks. */
export const lookups = (newId: string): readonly (readonly [command: string, code: number])[] => [
  ['tasks show job-42', 0],
  ['tasks show sweep-43', 0],
  ['tasks show nothing', 2],
  ['tasks logs job-42', 0],
  ['tasks follow job-42', 0],
  ['submit --id job-42 -- true', 2],
  [`submit --id ${newId} -- true`, 0],
  [`tasks cancel ${newId}`, 0],
];
