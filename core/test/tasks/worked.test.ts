/** A setup and a pause are no work, for the next holder of a lease, for the lateness, and for the timeline. */

import type { TaskView } from '@synkti/aws/tasks/view';
import { lateMs } from '@synkti/jobs/reports';
import { timelineOf } from '@synkti/live-page/test/internals';
import { expect, it } from 'vitest';
import { awaitsService } from '../../tasks/queue/nodes/unserved.ts';
import { workedMs } from '../../tasks/queue/reports/worked.ts';
import type { Attempt } from '../../tasks/queue/task.ts';
import { isHolderLost } from '../../tasks/worker/queue/lost-holder.ts';
import { claimedLease } from '../../tasks/worker/running/next-lease.ts';
import { wallMs } from '../../time.ts';
import { MINUTE_MS as MIN } from '../../units.ts';
import { Bench, EPOCH, task } from './worker/bench.ts';
import { CHECKPOINT, LEASE } from './worker/samples.ts';

const attempt = (change: Partial<Attempt>): Attempt => ({
  ...(LEASE.attempts[0] as Attempt),
  startedMs: wallMs(EPOCH),
  ...change,
});

it.for([
  ['this release', { setupMs: 5 * MIN, pausedMs: 10 * MIN }, 45],
  ['0.9.0', { start: { totalMs: 5 * MIN } }, 55],
  ['an earlier release', {}, 60],
] as const)('the work in an hour on a node of %s', ([, extras, minutes]) => {
  expect(workedMs(attempt(extras), EPOCH + 60 * MIN)).toBe(minutes * MIN);
});

it('after a crash, only the work since the last checkpoint is lost', () => {
  const attempts = [attempt({ setupMs: 3 * MIN, pausedMs: 10 * MIN })];
  const lease = { ...LEASE, attempts, checkpoint: { ...CHECKPOINT, doneMs: 40 * MIN } };
  const next = claimedLease(new Bench().state, task('a', { resume: null }), lease, 54 * MIN);
  expect(next.attempts[0]).toMatchObject({ end: 'lost', redoneMs: MIN });
});

it('a task is known to be late during a setup that takes too long', () => {
  const deadline = { atMs: wallMs(EPOCH + 65 * MIN), policy: 'uniform-progress' } as const;
  const spec = task('a', { expectedMs: 60 * MIN, deadline, resume: null });
  const lease = { ...LEASE, checkpoint: null, attempts: [attempt({ setupMs: 10 * MIN })] };
  for (const minutes of [10, 30])
    expect(lateMs({ state: 'running', lease }, spec, EPOCH + minutes * MIN)).toBe(5 * MIN);
});

it('the timeline leaves the setup and the pauses out of the work', () => {
  const ended = { endedMs: wallMs(EPOCH + 30 * MIN), end: 'interrupted', redoneMs: 2 * MIN } as const;
  const lease = { ...LEASE, attempts: [attempt({ ...ended, setupMs: 2 * MIN, pausedMs: 8 * MIN })] };
  const view = { state: 'waiting', spec: task('a'), lease } as unknown as TaskView;
  expect(timelineOf(view, EPOCH + 40 * MIN)?.summary).toMatch(/lost 2m\w* of its 20m\w* of work/);
});

it.for([
  ['is a peer that stays', 'i-0a', false, false],
  ['is a peer that drains', 'i-0a', true, true],
  ['has left', 'i-other', false, true],
] as const)('the holder of an expired lease that %s', ([, id, leaving, isLost]) => {
  const bench = new Bench();
  const peer = { id, leaving, address: { host: 'h', port: 1 }, freeMemoryMiB: 0, freeGpuMemoryMiB: 0, cachedData: [] };
  bench.send({ type: 'peers', peers: [peer] });
  expect(isHolderLost(bench.state, LEASE)).toBe(isLost);
  expect(isHolderLost(bench.state, { ...LEASE, state: 'free' })).toBe(false);
});

it('a task waits for a service only after it has lost that much work since its last checkpoint', () => {
  const lease = { ...LEASE, checkpoint: null, attempts: [attempt({ end: 'interrupted', redoneMs: 10 * MIN })] };
  expect([10 * MIN, 10 * MIN + 1, undefined].map((ms) => awaitsService(lease, ms))).toEqual([true, false, false]);
  expect(awaitsService({ ...lease, checkpoint: CHECKPOINT }, MIN)).toBe(false);
  expect(awaitsService({ ...lease, attempts: [attempt({ end: 'failed', redoneMs: 10 * MIN })] }, MIN)).toBe(false);
});
