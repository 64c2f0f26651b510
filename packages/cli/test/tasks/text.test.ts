import { AwsFailure } from '@synkti/aws/explain';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { TaskView } from '@synkti/aws/tasks/view';
import { logKey } from '@synkti/core/tasks/queue/keys';
import { showBytes, showMiB, showSpan } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { attemptOf, checkpointOf, FakeQueue, leaseOf, NOW_MS, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { attempt } from '@synkti/rehearsal/test/tasks/facts';
import { createColors } from 'picocolors';
import { describe, expect, it } from 'vitest';
import { change, follow } from '../../src/tasks/follow.ts';
import { inOrder, listText, readStates } from '../../src/tasks/list.ts';
import { writeLog } from '../../src/tasks/logs.ts';
import { showText } from '../../src/tasks/show.ts';

const plain = createColors(false);
const reader = (queue: FakeQueue) => queueReader(queue, 60_000);

async function viewOf(queue: FakeQueue, id: string): Promise<TaskView> {
  const found = (await reader(queue).read()).tasks.findLast((task) => task.id === id);
  if (found === undefined) throw new Error(`no ${id}`);
  return found;
}

function someTasks(): FakeQueue {
  const queue = new FakeQueue();
  queue.submit(specOf('late', { submittedMs: wallMs(NOW_MS - 1_000) }));
  queue.submit(specOf('early'));
  queue.submit(specOf('urgent', { priority: 9, submittedMs: wallMs(NOW_MS - 1_000) }));
  const running = specOf('running');
  queue.submit(running);
  queue.hold(leaseOf(running, 'held', { progress: 0.456, attempts: [attemptOf(1, { end: 'lost' }), attemptOf(2)] }));
  for (const _ of queue.archive(specOf('good'), leaseOf(specOf('good'), 'done')));
  return queue;
}

describe('task list', () => {
  it('shows running tasks first, then waiting ones in order, then ended ones', async () => {
    const snapshot = await reader(someTasks()).read();
    const shown = inOrder(snapshot.tasks);
    expect(listText('c', snapshot, shown, false, plain)).toBe(
      [
        '5 tasks: 3 waiting, 1 running, 1 done',
        '',
        'TASK     STATE    PROGRESS  EXECUTIONS  AGE  NODE',
        'running  running  45%       2           10m  i-2',
        'urgent   waiting  -         -           1s   -',
        'early    waiting  -         -           10m  -',
        'late     waiting  -         -           1s   -',
        'good     done     100%      1           10m  i-1',
        '',
      ].join('\n'),
    );
  });

  it('truncates long lists', async () => {
    const queue = new FakeQueue();
    for (let i = 0; i < 60; i++) queue.submit(specOf(`t-${i}`));
    const snapshot = await reader(queue).read();
    const text = listText('c', snapshot, inOrder(snapshot.tasks), false, plain);
    expect(text.split('\n')).toHaveLength(55);
    expect(text).toContain('... and 10 more (show with --all)');
  });

  it('reads states', () => {
    expect(readStates(undefined)).toBe(null);
    expect(readStates('waiting, done')).toEqual(new Set(['waiting', 'done']));
    expect(() => readStates('dnoe')).toThrow('Use waiting, running, done, failed, canceled');
  });
});

it('shows a task with its attempts, redone work, cost, and last log lines', async () => {
  const queue = new FakeQueue();
  const spec = specOf('a');
  const attempts = [
    attemptOf(1, { endedMs: wallMs(NOW_MS - 100_000), end: 'interrupted', redoneMs: 20_000 }),
    attemptOf(2, { startedMs: wallMs(NOW_MS - 90_000), endedMs: wallMs(NOW_MS), end: 'failed', exitCode: 3 }),
  ];
  const lease = leaseOf(spec, 'failed', {
    attempts,
    failures: 1,
    checkpoint: checkpointOf(spec),
    tail: 'boom \u001b[2J\n',
  });
  for (const _ of queue.archive(spec, lease));
  const text = showText(
    { task: await viewOf(queue, 'a'), spec, cost: { usd: 0.0123, without: null }, nowMs: NOW_MS, bucket: queue.bucket },
    plain,
  );
  expect(text).toBe(
    [
      'a',
      'State       failed (exit code 3) after 1 failure',
      'Submitted   2026-11-24 09:50:00 UTC, 10m ago',
      'Ended       2026-11-24 10:00:00 UTC, 10m after',
      'Runs        true',
      'Needs       512 MiB of memory',
      'Priority    5; 2 retries',
      'Saves       ckpt, every 10m and after an interruption notice',
      'Progress    60%',
      'Checkpoint  4.8 MiB at 60%, 4m of computation',
      'Redone      20s of computation',
      'Cost        $0.0123',
      '',
      'EXECUTION  NODE  POOL                       FOR     REDONE  END',
      '1          i-1   m7g.large spot us-east-1a  3m 20s  20s     interrupted',
      '2          i-2   m7g.large spot us-east-1a  1m 30s  -       failed, exit code 3',
      '',
      'Last lines of the log',
      'boom ?[2J',
      '',
    ].join('\n'),
  );
});

describe('tasks follow', () => {
  const OPTIONS = {
    cluster: 'c',
    ids: [],
    intervalMs: 1,
    signal: new AbortController().signal,
    write: () => {},
    explain: (error: unknown) => error as Error,
  };
  const spec = specOf('a');
  const at = async (state: 'none' | 'held' | 'free' | 'done' | 'failed', more: object = {}) => {
    const queue = new FakeQueue();
    queue.submit(spec);
    if (state !== 'none') queue.hold(leaseOf(spec, state, more));
    return await viewOf(queue, 'a');
  };

  it('reports each start, move, and end, and progress in steps of 10%', async () => {
    const waiting = await at('none');
    const running = await at('held');
    const checkpoint = checkpointOf(spec);
    const moved = await at('held', {
      fencingToken: 2,
      checkpoint,
      progress: 0.6,
      attempts: [attemptOf(1), attemptOf(2)],
    });
    expect(change(waiting, waiting, NOW_MS)).toBe(null);
    expect(change(waiting, running, NOW_MS)).toBe('a runs on i-1');
    expect(change(running, await at('held', { progress: 0.09 }), NOW_MS)).toBe(null);
    expect(change(running, await at('held', { progress: 0.31 }), NOW_MS)).toBe('a is at 31%');
    expect(change(running, moved, NOW_MS)).toBe('a runs on i-2 from 60%, execution 2');
    const restarted = (bytes: number) =>
      at('held', { fencingToken: 2, node: 'i-2', checkpoint: { ...checkpoint, progress: null, bytes } });
    expect(change(running, await restarted(1), NOW_MS)).toContain('from its checkpoint');
    expect(change(running, await restarted(0), NOW_MS)).not.toContain('from');
    expect(change(running, await at('free', { attempts: [attemptOf(1, { end: 'interrupted' })] }), NOW_MS)).toBe(
      'a waits again: its node released it (interrupted)',
    );
    expect(change(running, await at('free', { attempts: [attemptOf(1, { end: 'failed' })] }), NOW_MS)).toBe(
      'a waits again: its execution failed',
    );
    expect(change(running, { ...running, state: 'waiting', overdue: true }, NOW_MS)).toBe(
      'a waits again: its node has failed, or cannot reach S3',
    );
    expect(change(moved, await at('done'), NOW_MS)).toBe('a is done, 10m after it was submitted');
    const failed = { attempts: [attemptOf(1), attemptOf(2, { end: 'failed', exitCode: 9 })] };
    expect(change(moved, await at('failed', failed), NOW_MS)).toBe(
      'a has failed with exit code 9 in 2 executions, 10m after it was submitted',
    );
  });

  it('ends when all tasks have ended or were withdrawn', async () => {
    const queue = new FakeQueue();
    const [a, b] = [specOf('a'), specOf('b')];
    queue.submit(a);
    queue.submit(b);
    queue.hold(leaseOf(a, 'held'));
    let looks = 0;
    const steps = queue.archive(a, leaseOf(a, 'done', { fencingToken: 2 }));
    queue.before = (op, key) => {
      if (op !== 'list' || key !== 'tasks/open/') return;
      looks += 1;
      if (looks > 1) steps.next();
      if (looks === 3) for (const open of queue.keys('tasks/open/')) if (open.endsWith('b.1')) queue.delete(open);
    };
    const lines: string[] = [];
    const end = await follow(reader(queue), { ...OPTIONS, write: (text) => lines.push(text.trim()) });
    expect(end?.tasks.map(({ key, state }) => [key, state])).toEqual([['a.1', 'done']]);
    expect(end?.deleted).toEqual(['b']);
    expect(lines).toEqual([
      'Following 2 tasks of cluster c: 1 waiting, 1 running',
      '10:00:00  a is done, 10m after it was submitted',
      '10:00:00  b.1 was deleted',
    ]);
  });

  it('continues after a temporary error of AWS, but not with expired credentials', async () => {
    const queue = new FakeQueue();
    queue.submit(specOf('a'));
    const { read } = reader(queue);
    const lines: string[] = [];
    const run = (failure: Error) => {
      let reads = 0;
      const flaky = {
        ...reader(queue),
        async read() {
          reads += 1;
          if (reads === 2) throw failure;
          if (reads === 3) queue.hold(leaseOf(specOf('a'), 'done'));
          return await read();
        },
      };
      return follow(flaky, { ...OPTIONS, ids: ['a'], write: (text) => lines.push(text) });
    };
    await expect(run(new UserError('Expired.'))).rejects.toThrow('Expired.');
    expect((await run(new AwsFailure('AWS throttled the call.')))?.tasks).toMatchObject([{ id: 'a', state: 'done' }]);
    expect(lines.join('')).toContain('AWS throttled the call. Next update in');
  });

  it('prints why a task waits', async () => {
    const queue = new FakeQueue();
    queue.submit(specOf('a'));
    const lines: string[] = [];
    const whyWaiting = async (tasks: readonly { readonly id: string }[]): Promise<string> => {
      queue.hold(leaseOf(specOf('a'), 'done'));
      return `${tasks[0]?.id} is waiting. No quota.`;
    };
    await follow(reader(queue), { ...OPTIONS, whyWaiting, write: (text) => lines.push(text) });
    expect(lines[1]).toBe('10:00:00  a is waiting. No quota.\n');
  });

  it('fails when there are no unfinished tasks', async () => {
    await expect(follow(reader(new FakeQueue()), OPTIONS)).rejects.toThrow('Cluster "c" has no unfinished tasks.');
  });
});

describe('task log', () => {
  const logOf = async (queue: FakeQueue, fencingToken: number | null = null) => {
    let out = '';
    let said = '';
    await writeLog(queue, await viewOf(queue, 'a'), {
      fencingToken,
      terminal: true,
      write: async (chunk) => {
        out += typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString();
      },
      say: (text) => {
        said += text;
      },
    });
    return { out, said };
  };
  const queueWith = (tail: string, whole: boolean): FakeQueue => {
    const queue = new FakeQueue();
    const spec = specOf('a');
    queue.submit(spec);
    queue.hold(
      leaseOf(spec, 'free', { fencingToken: 2, tail, attempts: [attemptOf(1, { end: 'failed' }), attemptOf(2)] }),
    );
    if (whole) queue.put(logKey(spec, 1), 'all of \u0007it\n');
    return queue;
  };

  it('shows the complete log of an execution, or its last lines', async () => {
    expect(await logOf(queueWith('end', true), 1)).toEqual({ out: 'all of ?it\n', said: '' });
    expect(await logOf(queueWith('end', true))).toEqual({ out: 'end\n', said: '' });
    expect((await logOf(queueWith('', false))).said).toContain('runs on i-2, which has sent no output yet');
  });

  it('reports a missing log', async () => {
    await expect(logOf(queueWith('x', true), 3)).rejects.toThrow('has no execution 3. Use one of 1, 2.');
    const queue = new FakeQueue();
    queue.submit(specOf('a'));
    await expect(logOf(queue)).rejects.toThrow('Task "a" has no log because it has not run yet.');
  });
});

it('formats amounts briefly', () => {
  expect([512, 1_536, 13 * 1_024].map(showMiB)).toEqual(['512 MiB', '1.5 GiB', '13 GiB']);
  expect([0, 1_023, 3_355_443, 2 ** 41].map(showBytes)).toEqual(['0 B', '1023 B', '3.2 MiB', '2 TiB']);
  expect([0, 59_400, 60_000, 200_000, 7_500_000, 90_000_000].map(showSpan)).toEqual([
    ...['0s', '59s', '1m', '3m 20s', '2h 5m', '1d 1h'],
  ]);
  expect(printable('a\u001b[0m\tb\nü\u009b')).toBe('a?[0m\tb\nü?');
});

it('shows why checkpoints fail while a task runs', async () => {
  for (const [state, says] of [
    ['held', true],
    ['done', false],
  ] as const) {
    const queue = new FakeQueue();
    const spec = specOf('a');
    const lease = leaseOf(spec, state, { saveProblem: "ck/a\nb can't be a file's name" });
    if (state === 'done') for (const _ of queue.archive(spec, lease));
    else {
      queue.submit(spec);
      queue.hold(lease);
    }
    const text = showText(
      { task: await viewOf(queue, 'a'), spec, cost: { usd: 0, without: null }, nowMs: NOW_MS, bucket: queue.bucket },
      plain,
    );
    expect(/^Not saved +ck\/a b can't be a file's name$/m.test(text), state).toBe(says);
  }
});

it('names --disk if the log of a failed task ends with a full disk', async () => {
  const queue = new FakeQueue();
  const spec = specOf('a');
  const tail = 'OSError: [Errno 28] No space left on device\n';
  for (const _ of queue.archive(spec, leaseOf(spec, 'failed', { tail })));
  const text = showText(
    { task: await viewOf(queue, 'a'), spec, cost: { usd: 0, without: null }, nowMs: NOW_MS, bucket: queue.bucket },
    plain,
  );
  expect(text).toMatch(/Fix +Submit it again with --disk/);
});

it.each([
  ['without a save', true, {}, {}],
  ['at its start', false, {}, { redoneMs: 900 }],
  ['after a save has failed', false, {}, { saveProblem: 'no response' }],
  ['without a checkpoint folder', false, { checkpoint: null }, {}],
])('names the marker for a program that has failed %s: %s', async (_, says, fields, change) => {
  const queue = new FakeQueue();
  const spec = specOf('a', fields);
  const attempts = [{ ...attempt(1, 'i-a', 'failed'), redoneMs: 35_000, ...change }];
  for (const _ of queue.archive(spec, leaseOf(spec, 'failed', { attempts })));
  const text = showText(
    { task: await viewOf(queue, 'a'), spec, cost: { usd: 0, without: null }, nowMs: NOW_MS, bucket: queue.bucket },
    plain,
  );
  expect(text.includes('SYNKTI_CHECKPOINT_MARKER')).toBe(says);
});

it('names the programs that got SIGUSR1', async () => {
  const queue = new FakeQueue();
  const spec = specOf('a');
  const attempts = [{ ...attempt(1, 'i-a', 'interrupted'), signaled: 'python3,\nR' }, attempt(2, 'i-b', 'done')];
  for (const _ of queue.archive(spec, leaseOf(spec, 'done', { attempts })));
  const text = showText(
    { task: await viewOf(queue, 'a'), spec, cost: { usd: 0, without: null }, nowMs: NOW_MS, bucket: queue.bucket },
    plain,
  );
  expect(text).toMatch(/\nSIGUSR1 +sent to python3, R in execution 1\nCost/);
});

it('shows why a task that is done had to repeat work', async () => {
  const queue = new FakeQueue();
  const spec = specOf('a');
  const attempts = [{ ...attempt(1, 'i-a', 'interrupted'), redoneMs: 22_000, saveProblem: 'no response' }];
  for (const _ of queue.archive(spec, leaseOf(spec, 'done', { attempts })));
  const text = showText(
    { task: await viewOf(queue, 'a'), spec, cost: { usd: 0, without: null }, nowMs: NOW_MS, bucket: queue.bucket },
    plain,
  );
  expect(text).toMatch(/Redone +22s of computation\n +Execution 1 could not save its checkpoint: no response\n/);
});
