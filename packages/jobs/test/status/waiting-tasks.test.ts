import { opsNode, view } from '@synkti/client/test/scene';
import { arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import { serializeLease } from '@synkti/core/tasks/queue/leases';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it, vi } from 'vitest';
import { readWaiting, waitingIssues } from '../../src/status/waiting-tasks.ts';
import { FakeQueue, leaseOf, NOW_MS, specOf } from '../tasks/fake-queue.ts';
import { Cluster } from '../tasks/pipeline-cluster.ts';

const FULL = { kind: 'no-room', text: 'No room.', needsAction: false } as const;
const NEVER = { kind: 'cannot-run', text: 'Too large.', needsAction: true } as const;

async function issuesOf(queue: FakeQueue) {
  return waitingIssues(await readWaiting(queue, 60_000), ({ spec }) => (spec?.memoryMiB === 99_999 ? NEVER : FULL));
}

describe('the waiting tasks in the status', () => {
  it('are no issue while all tasks run', async () => {
    const queue = new FakeQueue();
    queue.submit(specOf('a'));
    queue.hold(leaseOf(specOf('a'), 'held'));
    expect(await issuesOf(queue)).toEqual([]);
  });

  it.each([30, 900])('need 20 reads for %i tasks, and include the old one that cannot start', async (count) => {
    const queue = new FakeQueue();
    for (let n = 0; n < count; n++) queue.submit(specOf(`t${n}`, { priority: 9 }));
    queue.submit(specOf('big', { memoryMiB: 99_999, priority: 0, submittedMs: wallMs(NOW_MS - 3_600_000) }));
    const get = vi.spyOn(queue, 'get');
    expect(await issuesOf(queue)).toMatchObject([
      { level: 'risk', reason: 'cannot-run', text: '1 task waits (big), submitted 1h ago. Too large.' },
      { level: 'waiting', reason: 'no-room', text: expect.stringMatching(`^${count} tasks wait`) },
    ]);
    expect(get).toHaveBeenCalledTimes(20);
  });

  it('include those that need a later release, with that reason', async () => {
    const queue = new FakeQueue();
    const later = { requires: ['teleport'] } as never;
    queue.submit(specOf('single', later));
    for (const [key, part] of arrayParts(specOf('a', later), [0, 1])) queue.put(key, JSON.stringify(part));
    const issues = await issuesOf(queue);
    for (const issue of issues) {
      expect(issue).toMatchObject({ level: 'risk', reason: 'cannot-run' });
      expect(issue.text).toMatch(/No node takes it\. .*teleport/);
    }
    for (const id of ['single', 'a-0', 'a-1']) expect(issues.map(({ text }) => text).join()).toContain(id);
  });

  it('leave out the tasks of an array that run or have ended', async () => {
    const queue = new FakeQueue();
    for (const [key, part] of arrayParts(specOf('a'), [0, 1, 2, 3])) {
      queue.put(key, JSON.stringify({ ...part, open: [1, 2, 3] }));
    }
    queue.hold(leaseOf(specOf('a-1'), 'held'));
    queue.put(leaseKey(specOf('a-2')), serializeLease(leaseOf(specOf('a-2'), 'free')));
    expect((await issuesOf(queue)).map(({ text }) => text)).toEqual([
      '2 tasks wait (a-2, a-3). The oldest was submitted 10m ago. No room.',
    ]);
  });
});

describe('an array with gaps in the status', () => {
  const everyOther = (length: number): number[] => Array.from({ length }, (_, n) => 2 * n);
  const countIn = async (queue: FakeQueue) => (await issuesOf(queue)).map(({ text }) => text.replace(/ \(.*/, ''));

  function queueWith(indexes: readonly number[]): FakeQueue {
    const queue = new FakeQueue();
    for (const [key, part] of arrayParts(specOf('a'), indexes)) queue.put(key, JSON.stringify(part));
    return queue;
  }

  it.each([3, 50, 700])('has %i tasks', async (count) => {
    expect(await countIn(queueWith(everyOther(count)))).toEqual([`${count} tasks wait`]);
  });

  it('has only its own tasks after a gate has released it', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'first' }, { id: 'a', array: '1,3,400,900', after: 'first' });
    await cluster.end('first', 'done');
    await cluster.sweep();
    expect(await countIn(cluster.store)).toEqual(['4 tasks wait']);
  });

  it('leaves out a task with a high index that has ended', async () => {
    const queue = queueWith(everyOther(300));
    queue.put(leaseKey(specOf('a-598')), serializeLease(leaseOf(specOf('a-598'), 'canceled')));
    queue.nowMs += 120_000;
    expect(await countIn(queue)).toEqual(['299 tasks wait']);
  });

  it('waits although all low indexes run, some of them from another submission', async () => {
    const queue = queueWith(everyOther(300));
    for (let index = 0; index < 500; index++) queue.hold(leaseOf(specOf(`a-${index}`), 'held'));
    expect(await countIn(queue)).toEqual(['50 tasks wait']);
  });
});

it('says when the spot quota is the cause of an on-demand node', () => {
  const nodes = [
    opsNode(0),
    opsNode(1, 1, { lifecycle: 'on-demand' }),
    opsNode(2, 1, { lifecycle: 'on-demand', zone: 'us-east-1b' }),
  ];
  const refusal = { generation: 1, kind: 'quota', code: 'MaxSpotInstanceCountExceeded' } as const;
  expect(view(nodes, { refusals: new Map([[1, { refusal, hasLaunched: true }]]) }).issues).toMatchObject([
    { kind: 'spot-quota', level: 'risk', slots: [1] },
    { kind: 'on-demand', slots: [2] },
  ]);
});
