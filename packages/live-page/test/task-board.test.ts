import { queueReader } from '@synkti/aws/tasks/reader';
import { countsOf } from '@synkti/cli/test/internals';
import { journalKey, leaseKey, liveLogKey, logKey, notesKey } from '@synkti/core/tasks/queue/keys';
import { serializeLease } from '@synkti/core/tasks/queue/leases';
import { liveLogHeader } from '@synkti/core/tasks/queue/reports/live-log';
import type { Attempt, Lease } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { whyUnsupported } from '@synkti/jobs/reports';
import { attemptOf, checkpointOf, FakeQueue, leaseOf, NOW_MS, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RENEWALS_PER_LISTING } from '../src/tasks/cached-store.ts';
import { ago, archive, LEASE_MS, openBoard, putCurves, researchQueue, SECRET } from './task-scene.ts';

/** Puts a task in the given state into the bucket, like the agents. */
function place(queue: FakeQueue, id: string, state: string, journal: string[]): void {
  const spec = specOf(id);
  const lease = (...args: Parameters<typeof leaseOf>): void =>
    queue.put(leaseKey(spec), serializeLease(leaseOf(...args)));
  switch (state) {
    case 'waiting':
      queue.submit(spec);
      break;
    case 'held':
    case 'free':
      queue.submit(spec);
      lease(spec, state);
      break;
    case 'overdue':
      queue.submit(spec);
      queue.nowMs -= LEASE_MS + 1_000;
      lease(spec, 'held');
      queue.nowMs += LEASE_MS + 1_000;
      break;
    case 'forgotten':
      lease(spec, 'held');
      break;
    case 'lingering':
      // Its record exists, but its open object and its lease are not deleted yet.
      queue.submit(spec);
      lease(spec, 'done');
      journal.push(JSON.stringify({ spec, lease: leaseOf(spec, 'done') }));
      break;
    default:
      journal.push(JSON.stringify({ spec, lease: leaseOf(spec, state as 'done') }));
  }
}

const gets = (queue: FakeQueue): string[] => queue.calls.filter((call) => !call.startsWith('list'));

describe('the table of tasks', () => {
  it('has the same counts as synkti tasks', async () => {
    const state = fc.constantFrom(
      ...['waiting', 'held', 'free', 'overdue', 'forgotten', 'lingering', 'done', 'failed', 'canceled'],
    );
    await fc.assert(
      fc.asyncProperty(fc.array(state, { maxLength: 25 }), async (states) => {
        const queue = new FakeQueue();
        const lines: string[] = [];
        for (const [i, one] of states.entries()) place(queue, `t-${i}`, one, lines);
        for (const [i, line] of lines.entries()) queue.put(journalKey(wallMs(NOW_MS + i), 'i-1', i), line);
        const { counts } = await (await openBoard(queue)).table();
        expect(counts).toEqual(countsOf((await queueReader(queue, LEASE_MS).read()).tasks));
      }),
      { numRuns: 40 },
    );
  });

  it('folds an array, and says why tasks wait or have failed', async () => {
    const { rows } = await (await openBoard(researchQueue())).table();
    expect(rows).toMatchObject([
      { kind: 'task', name: 'train', state: 'running', progress: '83%', interruptions: 2, cost: '$0.0264' },
      { kind: 'array', name: 'sweep', aside: '8 tasks', state: 'running', progress: '50%', values: 'LR, SEED' },
      { name: 'evaluate', state: 'waiting', reason: expect.stringContaining('No node has room: 2 tasks run') },
      { name: 'prepare', state: 'done', reason: '' },
    ]);
    expect(rows[1]).toHaveProperty(
      'reason',
      expect.stringMatching(/^1 failed, 1 running, 2 waiting. sweep-2: exit code 1/),
    );
  });

  it('unfolds an array with its failed tasks first, and filters by state and by value', async () => {
    const { table } = await openBoard(researchQueue());
    const unfolded = [{ id: 'sweep', rows: 2 }];
    expect((await table({ unfolded, rows: 2 })).rows.slice(2)).toMatchObject([
      { kind: 'member', name: 'sweep-2', values: 'LR=0.01 SEED=1', state: 'failed' },
      { kind: 'member', name: 'sweep-5', state: 'running' },
      { kind: 'more', name: 'sweep', hidden: 6 },
      { kind: 'more', name: '', hidden: 2 },
    ]);
    const names = async (query: Parameters<typeof table>[0]) => (await table(query)).rows.map(({ name }) => name);
    expect(await names({ unfolded, state: 'failed' })).toEqual(['sweep', 'sweep-2']);
    expect(await names({ unfolded, search: 'seed=2 LR=0.1' })).toEqual(['sweep', 'sweep-1']);
  });

  it('unfolds the arrays that match a filter, unless the user has folded them', async () => {
    const { table } = await openBoard(researchQueue());
    const names = async (query: Parameters<typeof table>[0]) => (await table(query)).rows.map(({ name }) => name);
    expect(await names({ state: 'failed' })).toEqual(['sweep', 'sweep-2']);
    expect(await names({ search: 'sweep-4' })).toEqual(['sweep', 'sweep-4']);
    expect(await names({ state: 'failed', unfolded: [{ id: 'sweep', rows: 0 }] })).toEqual(['sweep']);
  });

  it('fills the bar of an array only with the tasks that have ended', async () => {
    const { rows } = await (await openBoard(researchQueue())).table();
    expect(rows[1]).toHaveProperty('bar', Object.entries({ done: 0.5, failed: 0.125, canceled: 0 }));
  });

  it.each([
    ['RuntimeError: CUDA out of memory\nbye\n', 'RuntimeError: CUDA out of memory (last line: bye)'],
    ['[rank0]: torch.OutOfMemoryError: CUDA\nbye\n', '[rank0]: torch.OutOfMemoryError: CUDA (last line: bye)'],
    ['KeyError: 1\nValueError: 2\n\n', 'ValueError: 2'],
    ['Test Error: 0.3\nthe loss diverged\n', 'the loss diverged'],
  ])('finds the reason in the log %j', async (tail, reason) => {
    const [queue, spec] = [new FakeQueue(), specOf('a')];
    const attempts = [attemptOf(1, { end: 'failed', endedMs: ago(1), exitCode: 1 })];
    archive(queue, [{ spec, lease: leaseOf(spec, 'failed', { attempts, tail }) }]);
    expect((await (await openBoard(queue)).table()).rows).toMatchObject([{ reason: `exit code 1: ${reason}` }]);
  });

  it('suggests synkti run while there is no task', async () => {
    expect((await (await openBoard(new FakeQueue())).table()).note).toBe('To start a task, run: synkti run train.py');
  });

  it('shows a retried task once, in its array', async () => {
    const queue = researchQueue();
    queue.submit(specOf('sweep-2', { run: 2 }));
    const { counts, rows } = await (await openBoard(queue)).table({
      unfolded: [{ id: 'sweep', rows: 9 }],
      search: 'sweep-2',
    });
    expect(counts.failed).toBe(0);
    expect(rows[1]).toMatchObject({ kind: 'member', aside: 'run 2', state: 'waiting', values: 'LR=0.01 SEED=1' });
  });

  it('has the latest numbers of unfinished tasks, and names the fields that have no column', async () => {
    const queue = researchQueue();
    putCurves(queue, 'train', 2, [Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`f${at}`, at]))]);
    putCurves(queue, 'sweep-2', 1, [{ loss: 1 }, { loss: Number.NaN }]);
    const { fields, rows, note } = await (await openBoard(queue)).table({ unfolded: [{ id: 'sweep', rows: 25 }] });
    expect(fields).toEqual(expect.arrayContaining(['step', 'loss', 'eval.accuracy', 'f0']));
    expect(rows.find(({ name }) => name === 'sweep-2')).toHaveProperty(['results', fields.indexOf('loss')], 'NaN');
    expect(note).toMatch(/^Open a task to see its other fields: f9, f10/);
  });

  it('needs only four listings when nothing has changed', async () => {
    const queue = researchQueue();
    const { poll, table } = await openBoard(queue);
    await table();
    queue.calls.length = 0;
    await poll();
    await table();
    expect(queue.calls).toEqual(['blocked', 'open', 'lease', 'ended'].map((name) => `list tasks/${name}/`));
  });

  it('reads renewed leases in turn, and at once those that are released, abandoned, or watched', async () => {
    const queue = new FakeQueue();
    const specs = Array.from({ length: 3 * RENEWALS_PER_LISTING }, (_, i) => specOf(`t-${i}`));
    const write = (state: Lease['state'], progress: number, some = specs): void => {
      for (const spec of some) queue.put(leaseKey(spec), serializeLease(leaseOf(spec, state, { progress })));
    };
    for (const spec of specs) queue.submit(spec);
    write('held', 0.1);
    const { poll, table, details } = await openBoard(queue);
    for (let turn = 0; turn < 3; turn++) {
      write('held', 0.5);
      queue.calls.length = 0;
      await poll();
      expect(gets(queue)).toHaveLength(RENEWALS_PER_LISTING);
    }
    expect((await table({ rows: 100 })).rows).toMatchObject(specs.map(() => ({ progress: '50%' })));

    await details('t-72');
    write('done', 1, specs.slice(74));
    queue.nowMs += LEASE_MS + 1_000;
    write('held', 0.9, specs.slice(0, 73));
    write('free', 0.9, specs.slice(73, 74));
    await poll();
    expect((await table()).counts).toMatchObject({ running: 73, waiting: 1, done: 1 });
    expect((await details('t-72')).row.progress).toBe('90%');
  });
});

describe('the view of a task', () => {
  async function timelineOf(state: Lease['state'], attempts: Attempt[], change: Partial<Lease> = {}, ageMs = 0) {
    const [queue, spec] = [new FakeQueue(), specOf('a')];
    queue.submit(spec);
    queue.hold(leaseOf(spec, state, { attempts, ...change }));
    queue.nowMs += ageMs;
    return (await (await openBoard(queue)).details('a')).timeline;
  }

  it('shows its executions with their checkpoints, interruptions, and lost work', async () => {
    const { timeline } = await (await openBoard(researchQueue())).details('train');
    expect(timeline).toMatchObject({
      summary: 'Running after 2 interruptions. It lost 6m of its 1h 46m of work.',
      lengthMs: 110 * 60_000,
      notes: [],
      executions: [
        {
          startMs: 0,
          lostMs: 0,
          end: 'interrupted',
          endText: 'Interrupted after 42m',
          savedText: '5 checkpoints to 35%',
        },
        { startMs: 43 * 60_000, lostMs: 360_000, end: 'lost', savedText: '3 checkpoints to 60%, 6m lost' },
        { endMs: 110 * 60_000, end: 'running', checkpointsMs: [92 * 60_000, 102 * 60_000] },
      ],
    });
  });

  it('takes the times of checkpoints from the usage report', async () => {
    const [queue, spec] = [new FakeQueue(), specOf('a')];
    archive(queue, [{ spec, lease: leaseOf(spec, 'done') }]);
    const checkpoints = { count: 40, atMs: [ago(4), ago(1)] };
    const executions = [{ id: 'a', run: 1, fencingToken: 1, checkpoints }];
    queue.put('tasks/logs/usage/a/i-1-1.json', JSON.stringify({ format: 1, executions }));
    expect((await (await openBoard(queue)).details('a')).timeline).toMatchObject({
      executions: [{ checkpointsMs: [60_000, 240_000], savedText: '40 checkpoints' }],
      notes: [expect.stringContaining('a sample')],
    });
  });

  it('counts no work before the last checkpoint of a failed node as lost, unless its image was given up', async () => {
    const checkpoints = { count: 1, atMs: [ago(2)] };
    const lost = attemptOf(1, { end: 'lost', endedMs: ago(1), redoneMs: 100_000, checkpoints });
    const restarted = attemptOf(2, { restartReason: 'The CPU differs.' });
    expect((await timelineOf('held', [lost, attemptOf(2)]))?.executions[0]?.lostMs).toBe(60_000);
    expect((await timelineOf('held', [lost, restarted]))?.executions[0]?.lostMs).toBe(100_000);
  });

  it('does not count the preparation of an execution without checkpoints as work', async () => {
    const cut = attemptOf(1, { end: 'interrupted', startedMs: ago(5), endedMs: ago(2), redoneMs: 60_000 });
    expect(await timelineOf('free', [cut])).toMatchObject({
      summary: 'Waiting after 1 interruption. It lost 1m of its 1m of work.',
      executions: [{ preparingMs: 120_000, lostMs: 60_000 }],
    });
    const checkpoint = checkpointOf(specOf('a'));
    expect((await timelineOf('free', [cut], { checkpoint }))?.executions[0]?.preparingMs).toBe(0);
  });

  it('invents no checkpoint time for an older node, and no end for a silent one', async () => {
    const checkpoint = checkpointOf(specOf('a'));
    expect(await timelineOf('done', [attemptOf(1, { end: 'done', endedMs: ago(0) })], { checkpoint })).toMatchObject({
      executions: [{ checkpointsMs: [], savedText: 'checkpoint at an unknown time' }],
      notes: [expect.stringContaining('with a delay')],
    });
    expect(await timelineOf('held', [attemptOf(1)], {}, 2 * LEASE_MS)).toMatchObject({
      summary:
        'Its node does not respond, so another node will run it. If no node can reach S3, the task is only paused.',
      executions: [{ startMs: 0, endMs: 0, endText: 'Node does not respond' }],
    });
  });

  it('shows the notes of an execution beside its log', async () => {
    const [queue, spec] = [new FakeQueue(), specOf('a')];
    queue.submit(spec);
    queue.hold(leaseOf(spec, 'done', { tail: '42\n' }));
    queue.put(notesKey(spec, 1), 'One note.\nAnother.\n');
    const { log } = await (await openBoard(queue)).details('a');
    expect(log).toEqual({ execution: 1, text: '42', note: '', notes: ['One note.', 'Another.'] });
  });

  it('shows the log of each execution, and only the end of a long one', async () => {
    const [queue, spec] = [new FakeQueue(), specOf('a')];
    const attempts = [attemptOf(1, { end: 'failed', endedMs: ago(1) }), attemptOf(2)];
    queue.submit(spec);
    queue.hold(leaseOf(spec, 'held', { fencingToken: 2, attempts, tail: 'the end of the first' }));
    queue.put(logKey(spec, 1), `${'an early line\n'.repeat(50_000)}10%\r\u001b[1m100%\u001b[0m\u0007\n`);
    const { poll, details } = await openBoard(queue);
    const { log } = await details('a', 1);
    expect(log).toMatchObject({ execution: 1, note: 'These are the last 256 KiB.' });
    expect([log?.text.slice(0, 14), log?.text.slice(-6)]).toEqual(['an early line\n', '\n100%?']);
    expect(log?.text.length).toBeLessThan(256 * 1_024);
    expect((await details('a')).log).toEqual({
      execution: 2,
      text: '',
      note: 'The node has sent no output yet.',
      notes: [],
    });
    queue.put(liveLogKey(spec, 2), `${liveLogHeader({ part: 0, endByte: 7 })}second\n`);
    for (const reads of [1, 0]) {
      queue.nowMs += 10_000;
      queue.calls.length = 0;
      await poll();
      expect((await details('a')).log?.text).toBe('second');
      expect(gets(queue)).toHaveLength(reads);
    }
  });

  it('needs no further request for a task that ended some minutes ago', async () => {
    const queue = researchQueue();
    const { poll, details } = await openBoard(queue);
    const first = await details('sweep-2');
    expect(first.log?.text).toContain('Traceback');
    queue.nowMs += 10_000;
    await poll();
    queue.calls.length = 0;
    expect(await details('sweep-2')).toEqual(first);
    expect(queue.calls).toEqual([]);
  });

  it('contains neither variables nor secrets', async () => {
    const queue = researchQueue();
    expect(JSON.stringify([...queue.objects.values()])).toContain(SECRET);
    const { table, details } = await openBoard(queue);
    const views = await Promise.all(['train', 'evaluate', 'prepare', 'sweep-2', 'sweep-7'].map((id) => details(id)));
    expect(views[0]?.facts).toContainEqual(['runs', 'python train.py']);
    expect(JSON.stringify([views, await table({ unfolded: [{ id: 'sweep', rows: 9 }] })])).not.toContain(SECRET);
    expect((await table({ search: SECRET })).rows).toEqual([]);
  });
});

describe('the reason for a wait', () => {
  it('names a feature that the cluster lacks', async () => {
    const queue = new FakeQueue();
    for (const id of ['a', 'b']) queue.submit(specOf(id, { requires: ['chunks'] }));
    const older = { client: async () => ({ send: async () => ({}) }) } as never;
    const { table } = await openBoard(queue, { unsupported: ({ spec }, task) => whyUnsupported(older, spec, task) });
    const text = JSON.stringify(await table());
    expect(text).toContain('needs Synkti 0.6.0 for its feature');
  });

  it('says that a task needs a node of its own after crashes', async () => {
    const queue = new FakeQueue();
    const spec = specOf('a');
    const attempts = [1, 2].map((token) => attemptOf(token, { end: 'lost', endedMs: ago(1), lossCause: 'crash' }));
    queue.submit(spec);
    queue.hold(leaseOf(spec, 'free', { fencingToken: 2, attempts }));
    expect(JSON.stringify(await (await openBoard(queue)).table())).toContain('a node that runs no other task');
  });
});
