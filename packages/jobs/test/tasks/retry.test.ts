import { noteText } from '@synkti/cli/test/internals';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import { cancelNamed, findTasks } from '../../src/tasks/named-tasks.ts';
import { predecessorNotes } from '../../src/tasks/repeat/outdated.ts';
import { earlyFollowers, selectRetries } from '../../src/tasks/repeat/retry.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { attemptOf, NOW_MS } from './fake-queue.ts';
import { Cluster } from './pipeline-cluster.ts';

class Lab extends Cluster {
  #nowMs = NOW_MS;

  /** Runs the tasks one after another. Those with an exclamation mark fail. */
  async run(names: string): Promise<void> {
    for (const name of names.split(' ')) {
      await this.sweep();
      const attempts = [attemptOf(1, { startedMs: wallMs(++this.#nowMs) })];
      await this.end(name.replace('!', ''), name.endsWith('!') ? 'failed' : 'done', { attempts });
    }
  }

  async select(command: string) {
    const names = command.split(' ').filter((word) => word !== '--from-start');
    const fromStart = command.includes('--from-start');
    const { picked, outdated } = await selectRetries(this, names, await findTasks(this, names), fromStart);
    return { picked: picked.map(({ id }) => id).join(' '), outdated: outdated.map(({ id }) => id).join(' ') };
  }
}

/** A task, an array after it, and a task after the array. */
async function pipeline(runs = 'a b-0 b-1 c'): Promise<Lab> {
  const lab = new Lab();
  await lab.submit({ id: 'a' }, { id: 'b', count: 2, after: 'a' }, { id: 'c', after: 'b' });
  await lab.run(runs);
  return lab;
}

describe('a retry of a finished pipeline', () => {
  it.each([
    ['a b c', 'a b-0 b-1 c'],
    ['a b', 'a b-0 b-1'],
    ['b c', 'b-0 b-1 c'],
    ['a', 'a'],
    ['b-1 c', 'b-1 c'],
    ['c', 'c'],
    ['b', ''],
  ])('--from-start %s runs "%s"', async (names, picked) => {
    expect(await (await pipeline()).select(`--from-start ${names}`)).toEqual({ picked, outdated: '' });
  });

  it.each([
    ['a c', 'b-0 b-1'],
    ['a b-0 c', 'b-1'],
  ])('--from-start %s runs only these tasks, and names the old step between them', async (names, outdated) => {
    const lab = await pipeline();
    expect(await lab.select(`--from-start ${names}`)).toEqual({ picked: names, outdated });
    expect((await lab.select(`--from-start ${names} b`)).outdated).toBe('');
  });

  it.each(['waits', 'is done'])('names the old step while an earlier retry of the first step %s', async (state) => {
    const lab = await pipeline();
    await lab.retry('a');
    if (state === 'is done') await lab.run('a');
    expect(await lab.select('--from-start c')).toEqual({ picked: 'c', outdated: 'b-0 b-1' });
    expect(await lab.select('--from-start b c')).toEqual({ picked: 'b-0 b-1 c', outdated: '' });
  });

  it('makes a new task after an old step get a note', async () => {
    const lab = await pipeline();
    const note = async (after: string) =>
      (await predecessorNotes(lab, submissionOf([{ id: 'd', command: ['true'], after }]).tasks)).map(noteText).join('');
    expect(await note('b')).toBe('');
    await lab.retry('a');
    await lab.run('a');
    expect(await note('b')).toMatch(/^Note: b ran before the last run of a,.*retry --from-start b d\n$/s);
    expect(await note('a')).toBe('');
  });

  it('finds nothing outdated after the whole pipeline has run again', async () => {
    const lab = await pipeline();
    await lab.retry('a', 'b', 'c');
    await lab.run('a b-0 b-1 c');
    expect(await lab.select('--from-start c')).toEqual({ picked: 'c', outdated: '' });
  });

  it('finds the old steps of a long chain', async () => {
    const lab = new Lab();
    const ids = Array.from({ length: 12 }, (_, n) => `s${n}`);
    await lab.submit(...ids.map((id, n) => ({ id, after: ids[n - 1] })));
    await lab.run(ids.join(' '));
    expect((await lab.select('--from-start s0 s11')).outdated).toBe(ids.slice(1, -1).join(' '));
  });
});

describe('a retry after a failure', () => {
  it('is what a new task after the failed array waits for', async () => {
    const { tasks } = submissionOf([{ id: 'd', command: ['true'], after: 'b' }]);
    expect((await predecessorNotes(await pipeline('a b-0 b-1!'), tasks))[0]?.text).toContain(
      'until a retry of b-1 is done',
    );
  });

  it('repeats no task that is done, even from the start', async () => {
    expect((await (await pipeline('a b-0 b-1!')).select('--from-start b')).picked).toBe('b-1');
    expect((await (await pipeline('a b-0 b-1 c!')).select('--from-start b c')).picked).toBe('c');
  });

  it('does not take a step that ran after a retried one for outdated', async () => {
    const lab = await pipeline('a!');
    await lab.retry('a');
    await lab.run('a b-0 b-1 c!');
    expect(await lab.select('c')).toEqual({ picked: 'c', outdated: '' });
  });

  it('names the tasks of the same array that have read an older input', async () => {
    const lab = await pipeline('a b-0 b-1!');
    await lab.retry('a');
    await lab.run('a');
    expect(await lab.select('b')).toEqual({ picked: 'b-1', outdated: 'b-0' });
  });

  it('names a waiting task that has already counted a retried task as done, until it is retried too', async () => {
    const lab = await pipeline('a b-0 b-1!');
    const early = async (...ids: string[]) => earlyFollowers(lab.store, (await findTasks(lab, ids)).tasks);
    expect(await early('b-1')).toEqual([]);
    expect(await early('a', 'b')).toEqual(['c']);
    await lab.retry('a', 'b');
    await cancelNamed(lab, ['c']);
    await lab.retry('c');
    await lab.run('a b-1');
    await lab.sweep();
    expect((await lab.view('c')).blocked).toMatchObject({ count: 1 });
  });

  it('ignores the tasks that an array got later', async () => {
    const lab = await pipeline();
    await lab.submit({ id: 'd', after: 'c' });
    await lab.run('d!');
    const { submittedMs } = await lab.view('d');
    await expect.poll(Date.now, { interval: 1 }).toBeGreaterThan(submittedMs);
    await lab.submit({ id: 'b', array: '2' });
    await lab.run('b-2!');
    expect(await lab.select('b d')).toEqual({ picked: 'b-2 d', outdated: '' });
  });
});
