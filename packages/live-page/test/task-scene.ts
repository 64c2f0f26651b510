/** Queues for the tests and benchmarks of the page's tasks. */

import { opsNode, view } from '@synkti/client/test/scene';
import { poolName } from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import { arrayMemberSpec, arrayParts, recordLine } from '@synkti/core/tasks/queue/arrays/arrays';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { curvesKey, journalKey } from '@synkti/core/tasks/queue/keys';
import { History, writeCurves } from '@synkti/core/tasks/queue/reports/curves';
import type { Attempt, TaskRecord, TaskSpec } from '@synkti/core/tasks/queue/task';
import { type WallMs, wallMs } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';
import { attemptOf, FakeQueue, leaseOf, NOW_MS, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import type { TableQuery } from '../src/task-cards.ts';
import { type BoardSource, TaskBoard } from '../src/tasks/board.ts';
import { CachedStore } from '../src/tasks/cached-store.ts';

export const LEASE_MS = 60_000;
/** It is in the environment of each task, and in the ARN of its secret. */
export const SECRET = 'hunter2';

export const ago = (minutes: number): WallMs => wallMs(NOW_MS - minutes * MINUTE_MS);

const workloads = [
  { kind: 'tasks', name: 'tasks', leaseMs: LEASE_MS, targetGroupArns: [] },
] as unknown as Spec['workloads'];
export const BATCH_CLUSTER = view([opsNode(0), opsNode(1)], { groups: [] }, { desired: 2, workloads });

export async function openBoard(queue: FakeQueue, source: Partial<BoardSource> = {}) {
  const spot = new Map([[poolName('m7g.large', 'us-east-1a'), [{ fromMs: 0, usdPerHour: 0.0299 }]]]);
  const board = new TaskBoard({
    store: new CachedStore(queue.bucket, LEASE_MS, async () => queue),
    leaseMs: LEASE_MS,
    prices: async () => ({ spot, onDemand: new Map() }),
    room: async () => null,
    ...source,
  });
  const poll = async () => {
    await board.poll();
    return board.partsFor(BATCH_CLUSTER);
  };
  return {
    board,
    parts: await poll(),
    poll,
    table: (query: Partial<TableQuery> = {}) =>
      board.table({ sort: null, state: null, search: '', rows: 25, unfolded: [], ...query }, String),
    details: (id: string, execution: number | null = null) => board.details({ id, execution }, String),
  };
}

export function archive(queue: FakeQueue, records: readonly TaskRecord[]): void {
  const key = journalKey(wallMs(queue.nowMs), 'i-1', queue.objects.size);
  queue.put(key, records.map((record) => `${recordLine(record)}\n`).join(''));
}

/** Stores the curves of an execution, with one report for each step. */
export function putCurves(queue: FakeQueue, id: string, token: number, reports: Record<string, number>[]): void {
  const history = new History();
  for (const [step, fields] of reports.entries()) history.add(step, new Map(Object.entries({ step, ...fields })));
  queue.put(curvesKey({ id, run: 1 }, token), writeCurves(history.curves));
}

export const pythonTask = (id: string, change: Partial<TaskSpec> = {}): TaskSpec =>
  specOf(id, {
    work: { kind: 'process', command: ['python', 'train.py'] },
    environment: { TOKEN: SECRET },
    secrets: { KEY: `arn:aws:secretsmanager:us-east-1:123456789012:secret:${SECRET}-AbCdEf` },
    output: 'model',
    submittedMs: ago(112),
    ...change,
  });

const saves = (progress: number, ...minutes: number[]): Pick<Attempt, 'checkpoints'> => ({
  checkpoints: { count: minutes.length, atMs: minutes.map(ago), progress },
});

const TRACEBACK =
  'step 3, loss nan\nTraceback (most recent call last):\n  File "train.py", line 9\nValueError: loss is NaN\n';

const LOSSES = new Map([
  [0, 10.5],
  [1, 9.25],
  [3, 2e-7],
  [4, 0.31234567],
]);

/** A task that was interrupted twice, a sweep with one failure, a task that waits, and one that is done. */
export function researchQueue(): FakeQueue {
  const queue = new FakeQueue();
  const train = pythonTask('train');
  const attempts = [
    attemptOf(1, { startedMs: ago(110), endedMs: ago(68), end: 'handed-off', ...saves(0.35, 100, 90, 80, 70, 68) }),
    attemptOf(2, { startedMs: ago(67), endedMs: ago(31), end: 'lost', redoneMs: 360_000, ...saves(0.6, 57, 47, 37) }),
    attemptOf(3, { startedMs: ago(28), ...saves(0.77, 18, 8) }),
  ];
  queue.submit(train);
  queue.hold(leaseOf(train, 'held', { fencingToken: 3, progress: 0.83, attempts }));
  queue.submit(pythonTask('evaluate', { submittedMs: ago(2) }));
  const prepare = pythonTask('prepare');
  archive(queue, [{ spec: prepare, lease: leaseOf(prepare, 'done') }]);

  const each = { LR: ['0.1', '0.01', '0.001', '0.0001'], SEED: ['1', '2'] };
  const task = pythonTask('sweep', { each, submittedMs: ago(20) });
  const member = (index: number): TaskSpec => arrayMemberSpec({ task }, memberId('sweep', index), '');
  for (const [key, part] of arrayParts(task, [5, 6, 7])) queue.put(key, JSON.stringify(part));
  queue.hold(leaseOf(member(5), 'held', { progress: 0.4 }));
  archive(
    queue,
    [...LOSSES].map(([index, loss]) => {
      const attempts = [attemptOf(1, { startedMs: ago(19), endedMs: ago(15 - index), end: 'done' })];
      const tail = `step 100\n${JSON.stringify({ loss, eval: { accuracy: 0.9 + index / 100 } })}\n`;
      return { spec: member(index), lease: leaseOf(member(index), 'done', { attempts, tail }) };
    }),
  );
  const failure = { attempts: [attemptOf(1, { end: 'failed', endedMs: ago(4), exitCode: 1 })], tail: TRACEBACK };
  archive(queue, [{ spec: member(2), lease: leaseOf(member(2), 'failed', failure) }]);
  return queue;
}
