import { ENDED } from '@synkti/core/tasks/queue/keys';
import { UserError } from '@synkti/core/text/user-error';
import { expect, it, vi } from 'vitest';
import { planRetry } from '../../src/tasks/repeat/retry.ts';
import { checkpointOf, leaseOf, NOW_MS, specOf } from './fake-queue.ts';
import { Cluster } from './pipeline-cluster.ts';

/** A task whose lease is final, and whose node writes the record after `recordMs`. Time passes only in `sleep`. */
function justEnded(state: 'done' | 'failed' | 'canceled', recordMs: number) {
  const cluster = new Cluster();
  const spec = specOf('fit');
  const checkpoint = checkpointOf(spec);
  cluster.store.submit(spec);
  cluster.store.put(checkpoint.manifest, '{}');
  const archiving = cluster.store.archive(spec, leaseOf(spec, state, { checkpoint }));
  archiving.next();
  if (recordMs === 0) archiving.next();
  const clock = {
    elapsedMs: 0,
    now: () => NOW_MS + clock.elapsedMs,
    async sleep(ms: number) {
      clock.elapsedMs += ms;
      if (clock.elapsedMs >= recordMs) archiving.next();
    },
  };
  return { cluster, spec, checkpoint, clock };
}

it.each(['done', 'failed', 'canceled'] as const)('waits for the record of a task that ended as %s', async (state) => {
  const { cluster, spec, checkpoint, clock } = justEnded(state, 30_000);
  const fromStart = state === 'done';
  const onWait = vi.fn();
  const { runs } = await planRetry(cluster, ['fit'], { fromStart, onWait, clock });
  expect(runs).toEqual([{ ...spec, run: 2, submittedMs: NOW_MS + 30_000, resume: fromStart ? null : checkpoint }]);
  expect(onWait.mock.calls).toEqual([['fit']]);
});

it('does not retry the run that another retry has started during the wait', async () => {
  const { cluster, spec, clock } = justEnded('failed', 1_000);
  const next = { ...spec, run: 2 };
  const onWait = (): void => void [...cluster.store.archive(next, leaseOf(next, 'failed'))];
  await expect(planRetry(cluster, ['fit'], { fromStart: false, onWait, clock })).rejects.toThrow(
    'has just retried fit',
  );
});

it('does not wait if the record exists', async () => {
  const { cluster, clock } = justEnded('done', 0);
  const onWait = vi.fn();
  expect((await planRetry(cluster, ['fit'], { fromStart: true, onWait, clock })).runs).toHaveLength(1);
  expect([clock.elapsedMs, onWait.mock.calls]).toEqual([0, []]);
});

it('does not wait before it reports a mistake', async () => {
  const { cluster, clock } = justEnded('done', 30_000);
  await expect(planRetry(cluster, ['fit'], { fromStart: false, clock })).rejects.toThrow('add --from-start');
  expect(clock.elapsedMs).toBe(0);
});

it('gives up after two minutes if no node writes the record', async () => {
  const { cluster, clock } = justEnded('done', Number.POSITIVE_INFINITY);
  const error = await planRetry(cluster, ['fit'], { fromStart: true, clock }).catch((error) => error);
  expect(error).toBeInstanceOf(UserError);
  expect(error.message).toMatch(/^Task "fit" has ended, but no node has written its record yet.*synkti status$/s);
  expect(clock.elapsedMs).toBe(120_000);
});

it('reports an unreadable object once', async () => {
  const { cluster, clock } = justEnded('done', 5_000);
  cluster.store.put(`${ENDED}damaged`, '{');
  const onProblem = vi.fn();
  await planRetry(cluster, ['fit'], { fromStart: true, onProblem, clock });
  expect(onProblem.mock.calls).toEqual([[expect.stringContaining('damaged')]]);
});
