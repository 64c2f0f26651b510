import { outputFinder } from '@synkti/agent/tasks/inputs/producers';
import { sampleBatches } from '@synkti/aws/tasks/blocked';
import { readSpec, specOf } from '@synkti/aws/tasks/end';
import { follow, listText, notDoneText, showText } from '@synkti/cli/test/internals';
import { whyBlocked } from '@synkti/client/view';
import { BLOCKED, ENDED, leaseKey, OPEN } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { HOUR_MS } from '@synkti/core/units';
import { describe, expect, it } from 'vitest';
import { blockedIssues } from '../../src/status/waiting-tasks.ts';
import { cancelNamed } from '../../src/tasks/named-tasks.ts';
import { planTasks } from '../../src/tasks/submit/after.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { checkpointOf, leaseOf, specOf as plainSpec } from './fake-queue.ts';

import { Cluster } from './pipeline-cluster.ts';

const { signal } = new AbortController();

describe('a submission with "after"', () => {
  it.each([
    [[{ id: 'b', after: 'x' }], 'b waits for "x", but no task or array has this ID'],
    [
      [
        { id: 'a', count: 2 },
        { id: 'b', after: 'a-2' },
      ],
      'b waits for "a-2", but no task',
    ],
    [[{ id: 'a', after: 'a' }], 'a would never start, because of a cycle: a after a.'],
    [[{ id: 'a', count: 3, after: 'a-1' }], 'cycle: a after a.'],
    [
      [
        { id: 'a', after: 'c' },
        { id: 'b', count: 2, after: 'a' },
        { id: 'c', after: 'b' },
      ],
      'a after c after b after a.',
    ],
    [[{ id: 'a' }, { id: 'b', data: 'task:a' }], 'b reads task:a, but that has no output folder'],
    [[{ after: ['A'] }], '"after[0]" must be at most 63 lowercase'],
    [[{ array: '0-9%0' }], 'a limit from 1 to 1000 after the %'],
    [[{ array: '0-9%' }], 'a limit from 1 to 1000 after the %'],
  ])('refuses %j', async (lines, message) => {
    const cluster = new Cluster();
    await expect(cluster.submit(...lines)).rejects.toThrow(message);
    expect(cluster.store.keys()).toEqual([]);
  });

  it('refuses the output of an earlier task that has none', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' });
    await expect(cluster.submit({ id: 'b', data: 'task:a' })).rejects.toThrow('has no output folder');
  });

  it('refuses a cycle through the ID of a task that has expired', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' }, { id: 'b', after: 'a' });
    await cluster.store.remove(cluster.store.keys(OPEN));
    cluster.store.nowMs += HOUR_MS;
    expect((await cluster.view('b')).blocked?.obstacle).toEqual({ id: 'a', state: 'unknown' });
    await expect(cluster.submit({ id: 'a', after: 'b' })).rejects.toThrow('cycle: a after b after a.');
  });

  it('accepts a chain of 20,000 tasks in reverse order', async () => {
    const lines = Array.from({ length: 20_000 }, (_, i) => ({
      id: `t${i}`,
      command: ['true'],
      after: i === 19_999 ? [] : `t${i + 1}`,
    }));
    const { tasks, arrays } = submissionOf(lines);
    const plan = await planTasks(new Cluster(), tasks, { arrays, subjectOf: String });
    expect([plan.open.length, plan.gates.length]).toEqual([1, 19_999]);
  });

  it('needs no gate if all that it waits for is done', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' });
    await cluster.end('a', 'done');
    await cluster.submit({ id: 'b', after: 'a' });
    expect([cluster.open, cluster.store.calls.filter((call) => call.startsWith(`create ${BLOCKED}b.`))]).toEqual([
      ['b.1'],
      [],
    ]);
  });

  it('releases the task if its predecessor ends just before the gate is written', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' });
    cluster.store.before = (op, key) => {
      if (op === 'create' && key.startsWith(`${BLOCKED}b.`))
        cluster.store.hold(leaseOf({ id: 'a', run: 1 } as never, 'done'));
    };
    await cluster.submit({ id: 'b', after: 'a' });
    expect(cluster.open).toEqual(['a.1', 'b.1']);
  });

  it('withdraws its gates if a write fails', async () => {
    const cluster = new Cluster();
    cluster.store.before = (op, key) => {
      if (op === 'create' && key.startsWith(OPEN)) throw Object.assign(new Error('no'), { name: 'AccessDenied' });
    };
    const end = await cluster.submit({ id: 'a' }, { id: 'b', after: 'a', count: 3 }, { id: 'c', array: '0-4%2' });
    expect(end).toMatchObject({ type: 'not-put', standing: [] });
    expect(cluster.store.keys(BLOCKED)).toEqual([]);
  });

  it('notices another submission of the same ID', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' }, { id: 'b', after: 'a' });
    expect(await cluster.submit({ id: 'b' })).toMatchObject({ why: 'overtaken', duplicates: ['b'] });
  });
});

describe('a blocked task', () => {
  it('names the failed task behind it, and starts after the retry', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a', count: 2 }, { id: 'b', after: 'a' }, { id: 'c', after: 'b' });
    await cluster.end('a-0', 'done');
    await cluster.end('a-1', 'failed');
    expect(await cluster.sweep()).toEqual([]);
    const { state, blocked } = await cluster.view('c');
    expect([state, blocked && whyBlocked(blocked)]).toEqual([
      'waiting',
      {
        kind: 'after',
        needsAction: true,
        text: 'It starts after b. Task a-1 has failed. To continue, run: synkti tasks retry a',
      },
    ]);
    expect(await blockedIssues(cluster.store, 60_000, await sampleBatches(cluster.store))).toMatchObject([
      { text: expect.stringMatching(/^2 tasks wait .* Task a-1 has failed/) },
    ]);
    const options = {
      cluster: 'training',
      ids: ['c'],
      intervalMs: 1,
      signal,
      write: () => {},
      explain: (error: unknown) => error as Error,
    };
    const followed = await follow(cluster.reader, options);
    expect(followed && notDoneText(followed)).toContain('c (waiting)\nTask a-1 has failed.');

    await cluster.retry('a-1');
    expect((await cluster.view('c')).blocked?.obstacle).toBeNull();
    await cluster.end('a-1', 'done');
    expect(await cluster.sweep()).toEqual(['b.1']);
  });

  it('learns of the progress of an array before its records expire, and of its end at once', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a', count: 4 }, { id: 'b', after: 'a' });
    const gate = (): string | undefined => cluster.store.objects.get(cluster.store.keys(BLOCKED)[0] ?? '')?.body;
    await cluster.end('a-0', 'done');
    await cluster.sweep();
    expect(gate()).toContain('"indexes":[[0,3]]');
    expect((await cluster.view('b')).blocked?.count).toBe(3);
    cluster.store.nowMs += 7 * HOUR_MS;
    await cluster.sweep();
    expect(gate()).toContain('"indexes":[[1,3]]');
    cluster.store.nowMs -= 7 * HOUR_MS;
    for (const id of ['a-1', 'a-2', 'a-3']) await cluster.end(id, 'done');
    expect(await cluster.sweep()).toEqual(['b.1']);
  });

  describe('at the end of a chain', () => {
    async function chain(length: number): Promise<Cluster> {
      const cluster = new Cluster();
      const links = Array.from({ length }, (_, n) => ({ id: `step-${n + 1}`, after: ['setup', `step-${n}`] }));
      await cluster.submit({ id: 'setup' }, { id: 'step-0' }, ...links);
      await cluster.end('setup', 'done');
      return cluster;
    }

    it.each([null, { id: 'step-0', state: 'failed' }])(
      'needs the same reads for any length to find %j',
      async (obstacle) => {
        const reads = async (length: number): Promise<number> => {
          const cluster = await chain(length);
          if (obstacle !== null) await cluster.end('step-0', 'failed');
          cluster.store.calls.length = 0;
          expect((await cluster.view(`step-${length}`)).blocked?.obstacle).toEqual(obstacle);
          return cluster.store.calls.length;
        };
        expect(await reads(50)).toBe(await reads(5));
      },
    );

    it('is not held up by a later run of a task that the chain has passed', async () => {
      const cluster = await chain(3);
      await cluster.sweep();
      await cluster.retry('setup');
      await cluster.end('setup', 'failed');
      expect((await cluster.view('step-3')).blocked?.obstacle).toBeNull();
    });
  });

  it('remembers a task that is done after its record has expired', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' }, { id: 'b' }, { id: 'c', after: ['a', 'b'] });
    await cluster.end('a', 'done');
    await cluster.sweep();
    await cluster.store.remove(cluster.store.keys(ENDED));
    await cluster.end('b', 'done');
    expect(await cluster.sweep()).toEqual(['c.1']);
  });

  it('waits for the latest run, although an earlier one is done', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' });
    await cluster.end('a', 'done');
    await cluster.retry('a');
    await cluster.submit({ id: 'b', after: 'a' });
    expect(await cluster.sweep()).toEqual(['a.2']);
  });

  it('can be canceled, and waits again after a retry', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a' }, { id: 'b', after: 'a', count: 3 }, { id: 'c', after: 'b' });
    const { ends } = await cancelNamed(cluster, ['b']);
    expect(ends.map(({ end }) => end.type)).toEqual(['canceled', 'canceled', 'canceled']);
    expect(cluster.store.keys(BLOCKED)).toHaveLength(1);
    expect((await cluster.view('c')).blocked?.obstacle).toEqual({ id: 'b-0', state: 'canceled', array: 'b' });
    await cluster.retry('b');
    expect(await cluster.sweep()).toEqual(['a.1']);
    await cluster.end('a', 'done');
    expect(await cluster.sweep()).toEqual(['b.2+0-2']);
  });
});

describe('a throttled array', () => {
  it('counts retried and added tasks toward its limit, and resumes them', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a', array: '0-3%2' });
    expect(cluster.open).toEqual(['a.1+0-0', 'a.1+1-1']);
    const checkpoint = checkpointOf({ id: 'a-1', run: 1 } as never);
    cluster.store.put(checkpoint.manifest, '{}');
    await cluster.end('a-1', 'failed', { checkpoint });
    await cluster.retry('a-1');
    await cluster.submit({ id: 'a', array: '7-8%2' });
    expect(await cluster.sweep()).toEqual(['a.1+0-0', 'a.1+2-2']);
    await cluster.end('a-2', 'done');
    await cluster.sweep();
    await cluster.end('a-3', 'done');
    expect(await cluster.sweep()).toEqual(['a.1+0-0', 'a.2+1-1']);
    expect(await readSpec(cluster.store, (await cluster.view('a-1')).openKey ?? '', 'a-1')).toMatchObject({
      resume: checkpoint,
    });
    expect((await cluster.view('a-7')).blocked).toEqual({ after: [], count: 0, maxRunning: 2, obstacle: null });
  });

  it('passes on the turn of a canceled task at once, unless its program still runs', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a', array: '0-3%2' });
    cluster.store.hold(leaseOf({ id: 'a-0', run: 1 } as never, 'held'));
    await cancelNamed(cluster, ['a-0', 'a-1']);
    expect(cluster.open).toEqual(['a.1+0-0', 'a.1+2-2']);
    expect(cluster.store.objects.get(leaseKey({ id: 'a-0', run: 1 }))?.body).toContain('"canceled"');
  });

  it('of 100,000 tasks needs one small gate', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a', array: '0-99999%3' });
    expect(
      cluster.store.keys(BLOCKED).map((key) => (cluster.store.objects.get(key)?.body.length ?? 0) < 1_000),
    ).toEqual([true]);
    expect(cluster.open).toHaveLength(3);
  });
});

describe('the data "task:ID"', () => {
  it('is the output of the run that is done, with a folder for each index of an array', async () => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'a', count: 2, output: 'out' }, { id: 'plain' });
    const output = (fencingToken: number) => ({ fencingToken, output: { fencingToken, files: 1, bytes: 1 } });
    await cluster.end('a-0', 'done', output(3));
    await cluster.end('a-1', 'failed');
    await cluster.retry('a-1');
    await cluster.end('a-1', 'done', output(1));
    await cluster.end('plain', 'done');
    const finder = outputFinder(cluster.reader, 'b');
    const find = (name: string) => finder(name, { inputArrays: [{ id: 'a', indexes: [[0, 1]] }] });
    expect(await Promise.all([find('a'), find('a-1')])).toMatchObject([
      [
        { prefix: 'tasks/outputs/a-0.1/3/', path: '0/' },
        { prefix: 'tasks/outputs/a-1.2/1/', path: '1/' },
      ],
      [{ prefix: 'tasks/outputs/a-1.2/1/', path: '' }],
    ]);
    await expect(find('plain')).rejects.toThrow('has kept no output folder');
    await expect(find('gone')).rejects.toThrow('have expired');
  });

  it.each(['done', 'failed'] as const)(
    'is refused if an old command line has reused the ID of a %s task',
    async (state) => {
      const cluster = new Cluster();
      const done = { fencingToken: 1, output: { fencingToken: 1, files: 1, bytes: 1 } };
      await cluster.submit({ id: 'a', cpus: 1, output: 'out' }, { id: 'b', cpus: 1, output: 'out' });
      await cluster.end('a', state, done);
      await cluster.end('b', 'done', done);
      const spec = plainSpec('a', { submittedMs: wallMs((await cluster.view('a')).submittedMs + 1) });
      const find = outputFinder(cluster.reader, 'b');
      cluster.store.submit(spec);
      await expect(find('a', {})).rejects.toThrow('has submitted another task with the ID a');
      Array.from(cluster.store.archive(spec, leaseOf(spec, 'done', done)));
      await expect(find('a', {})).rejects.toThrow('has submitted another task with the ID a');
      expect(await find('b', {})).toHaveLength(1);

      const plain = { bold: String, dim: String } as never;
      const shown = async (id: string) =>
        showText(
          { task: await cluster.view(id), spec: null, cost: { usd: 0, without: null }, nowMs: 0, bucket: 'b' },
          plain,
        );
      expect(await shown('a')).toMatch(/^Conflict +a command line before 0.4.0/m);
      expect(await shown('b')).not.toContain('Conflict');
    },
  );

  it('is exactly the members that an array had at the submission', async () => {
    const cluster = new Cluster();
    const done = { fencingToken: 1, output: { fencingToken: 1, files: 1, bytes: 1 } };
    for (const array of ['0-0', '2-2']) await cluster.submit({ id: 'a', array, output: 'out' });
    await cluster.end('a-0', 'done', done);
    await cluster.submit({ id: 'sum', data: 'task:a' });
    await cluster.submit({ id: 'a', array: '3-3', output: 'out' });
    await cluster.end('a-3', 'done', done);
    await cluster.end('a-2', 'done', done);
    const [view] = (await cluster.reader.read(['sum'])).tasks;
    const sum = await specOf(cluster.store, view as never);
    const find = outputFinder(cluster.reader, 'b');
    expect((await find('a', sum ?? {})).map(({ path }) => path)).toEqual(['0/', '2/']);
    await expect(find('a', { inputArrays: [{ id: 'a', indexes: [[0, 2]] }] })).rejects.toThrow('a-1 have expired');
  });
});

it('lists an array with the latest run of each of its tasks', async () => {
  const cluster = new Cluster();
  await cluster.submit({ id: 'a', count: 2 });
  await cluster.end('a-0', 'done');
  await cluster.end('a-1', 'failed');
  await cluster.retry('a-1');
  await cluster.end('a-1', 'done');
  const snapshot = await cluster.reader.read();
  const plain = { bold: String, red: String, green: String } as never;
  expect(listText('lab', snapshot, snapshot.tasks, false, plain)).toMatch(/^a \(2 tasks\) +done +100%/m);
  const failed = snapshot.tasks.filter(({ state }) => state === 'failed');
  expect(listText('lab', snapshot, failed, false, plain)).toBe('2 tasks: 2 done\nNo task is in the selected states.\n');
  expect(listText('lab', snapshot, failed, true, plain)).toMatch(/^3 tasks: 2 done, 1 failed\n.*\na-1 +failed/s);
});
