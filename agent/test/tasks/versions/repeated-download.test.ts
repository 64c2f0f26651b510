import { leaseKey } from '@synkti/core/tasks/queue/keys';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { LEASE } from '@synkti/core/test/tasks/worker/samples';
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import { expect, it } from 'vitest';
import { DownloadFailed } from '../../../tasks/inputs/workdir.ts';
import { openDesk, task } from './desk.ts';

const ATTEMPT = LEASE.attempts[0] as Attempt;
const RAN = { start: { totalMs: 1 } };
const waited = (minutes: number) => ({ endedMs: ATTEMPT.startedMs + minutes * MINUTE_MS });

/** Installs the task on one node, and then on another one whose index is down until `backMs`. */
async function move(
  earlier: readonly object[],
  backMs: number,
  failure: Error = new DownloadFailed('down', Buffer.of()),
) {
  const { bucket, index, prepare } = await openDesk();
  await prepare('old', task('a'));
  const attempts = [...earlier, {}].map(
    (more, at) => ({ ...ATTEMPT, exitCode: null, ...more, fencingToken: at + 1 }) as Attempt,
  );
  const lease = { ...LEASE, id: 'a', attempts, fencingToken: attempts.length };
  await bucket.transfer.put(leaseKey(task('a')), Buffer.from(JSON.stringify(lease)), {
    signal: new AbortController().signal,
  });
  const pauses: number[] = [];
  const nowMs = (): number => pauses.reduce((sum, ms) => sum + ms, 0);
  index.afterInstalling = () => (nowMs() < backMs ? Promise.reject(failure) : Promise.resolve());
  const downloadClock = { nowMs, sleep: async (ms: number) => void pauses.push(ms) };
  const more = { fencingToken: attempts.length, downloadClock };
  const notes = await prepare('new', task('a'), 'setup', more).then(
    ({ notes }) => notes,
    () => null,
  );
  return { notes, pauses, waitedMs: nowMs() };
}

it('repeats a download with growing pauses until the index is back', async () => {
  const { notes, pauses } = await move([RAN], 20 * MINUTE_MS);
  expect(notes).toEqual([expect.stringContaining('keeps trying for 1h'), expect.stringContaining('after all')]);
  expect(pauses[0]).toBeLessThanOrEqual(5_000);
  expect(pauses.at(-1)).toBeGreaterThanOrEqual(1.5 * MINUTE_MS);
});

it.each([
  ['for an hour after a move', [RAN], HOUR_MS],
  ['for the rest of the hour after further moves', [RAN, waited(20), waited(15)], 25 * MINUTE_MS],
  ['for a new hour once the program has run again', [RAN, waited(50), RAN], HOUR_MS],
  ['no longer in a retry', [RAN, waited(61)], 0],
  ['not at all if only other members have run', [], 0],
  ['not at all if the first start has failed', [waited(1)], 0],
])('keeps trying %s', async (_, earlier, waitedMs) => {
  expect(await move(earlier, Number.POSITIVE_INFINITY)).toMatchObject({ notes: null, waitedMs });
});

it('does not repeat any other failure', async () => {
  expect(await move([RAN], HOUR_MS, new Error('no compiler'))).toMatchObject({ notes: null, waitedMs: 0 });
});
