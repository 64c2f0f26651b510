import { expect, it } from 'vitest';
import { copiedLease } from '../../../tasks/continuation/carried.ts';
import { carriedSpec } from '../../../tasks/queue/continuation/continuation.ts';
import { unclaimedLease } from '../../../tasks/queue/leases.ts';
import type { Attempt, Lease } from '../../../tasks/queue/task.ts';
import { noteRunTime } from '../../../tasks/worker/queue/oversized.ts';
import { Bench, task } from '../worker/bench.ts';

const spec = task('fit-0', { array: 'tasks/open/4-000000001-fit.1+0-1' });
const carried = carriedSpec(spec, { id: 'old', sources: [[0, 1, 'old-0.1']] }, []);
const attempts = [
  { startedMs: 100, endedMs: 300 },
  { startedMs: 500, endedMs: 900 },
] as Attempt[];
const output = { fencingToken: 2, files: 150, bytes: 1, unchanged: { files: 150, paths: ['a'] } };
const lease: Lease = { ...unclaimedLease(spec), state: 'done', fencingToken: 2, failures: 1, attempts, output };

it('keeps the counts and the real run through several copies', () => {
  const first = copiedLease({ spec, lease }, true, 1);
  const realRun = { task: 'fit-0.1', startedMs: 500, endedMs: 900, durationMs: 600, executions: 2 };
  expect(first).toMatchObject({ failures: 1, output: { ...output, fencingToken: 1 }, realRun });
  expect(copiedLease({ spec: carried, lease: { ...unclaimedLease(carried), ...first } }, true, 1)).toEqual(first);
  expect(copiedLease({ spec, lease }, false, 1)).not.toHaveProperty('output');
});

it('learns the run time of an array only from members that ran', () => {
  const { state } = new Bench();
  noteRunTime(state, { spec: carried, lease });
  expect([...state.survey.arrayRunMs]).toEqual([]);
  noteRunTime(state, { spec, lease });
  expect([...state.survey.arrayRunMs]).toEqual([['fit', 400]]);
});
