/** What the commands say and keep once a task has been continued, or its predecessor has run again. */

import { sampleBatches } from '@synkti/aws/tasks/blocked';
import { ENDED, LEASES, WORKDIRS } from '@synkti/core/tasks/queue/keys';
import { blockedIssues } from '@synkti/jobs/test/internals';
import { BoardAdvice } from '@synkti/live-page/test/internals';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.write({
    'run.sh': `printf + >> ckpt/steps; sleep 0.05; ${MARK}; [ "$X" = good -o -e "$LAB/fixed" ] && cp ckpt/steps out`,
  });
  lab.startNode();
});
afterEach(() => lab.close());

async function run(line: string) {
  const ran = await lab.synkti(...line.split(' '));
  return { ...ran, tasks: await lab.settle() };
}
const submit = (flags: string) =>
  run(`submit ${flags} --workdir job --checkpoint ckpt --output out --retries 0 -- sh run.sh`);
const fix = () => lab.write({ fixed: '' }, '.');
const keysIn = async (prefix: string) => (await lab.bucket.store.list(prefix)).entries.map(({ key }) => key);

it('leads from a task to the end of its chain, whatever the IDs are', async () => {
  await submit('--id first');
  expect((await run('tasks show first')).said).toContain('with a new ID and --continue first');
  await submit('--id second --continue first');
  await submit('--id third --continue second');
  const newer = 'third has already continued first through second, and has failed.';
  expect((await run('tasks show first')).said).toMatch(new RegExp(`${newer}.*--continue third`));
  expect((await submit('--id first --env A=1')).said).toContain('--continue third');
  fix();
  const { said, advice } = await submit('--id again --continue first');
  expect(said).toContain(newer);
  await run(advice.find(([verb]) => verb === 'submit')?.join(' ') ?? '');
  expect((await lab.get('again-v2')).files).toEqual({ steps: '++++' });
});

it('finds the advised ID without a hint, and believes neither a name nor a hint alone', async () => {
  await submit('--id a');
  await submit('--id a-v2');
  await submit('--id a-v3 --continue a');
  const [hint = ''] = await keysIn(`${WORKDIRS}sources/`);
  await lab.bucket.store.remove([hint]);
  await lab.bucket.store.create(hint.replace('a-v3', 'withdrawn'), '{}');
  expect(JSON.parse((await run('tasks show a --json')).out).continuedBy).toEqual(['a-v3']);
});

it('tells the successors of a sweep and of its members which ID to wait for', async () => {
  await submit('--id fit --each X=good,bad');
  await run('submit --id all --data task:fit -- true');
  await run('submit --id one --after fit-1 -- true');
  fix();
  const { said, tasks } = await submit('--id refit --continue fit --each X=bad,good');
  expect(said).toMatch(/all still waits for fit\. .* --data task:refit or/);
  expect(said).toContain('refit-0 has continued fit-1, but one still waits');
  for (const command of [
    'tasks show all',
    'tasks follow all',
    'tasks logs all --follow',
    'submit --after fit --array 0-1 --wait -- true',
  ]) {
    const { said } = await run(command);
    expect(said, command).toContain('--data task:refit or');
    expect(said, command).not.toContain('synkti tasks retry');
  }
  expect(JSON.stringify(await blockedIssues(lab.bucket.store, 0, await sampleBatches(lab.bucket.store)))).toContain(
    'refit has continued fit',
  );
  const page = new BoardAdvice(lab.bucket.store, 0);
  const [failed, blocked] = [tasks.get('fit-1'), tasks.get('one')?.blocked];
  expect(String(failed && (await page.nextStep(failed, null, 0)))).toContain('synkti tasks show refit-0');
  expect(blocked && (await page.explain(blocked, { tasks, nowMs: 0 })).obstacle?.continuedBy).toBe('refit-0');
});

it('keeps the checkpoint of a retried member for a continuation that waits', async () => {
  await submit('--id input');
  await submit('--id old --each X=good,bad');
  await submit('--id new --continue old --each X=good,bad --after input');
  fix();
  expect((await run('tasks retry old')).said).toContain('new has already continued old, and has not ended.');
  await expect.poll(() => keysIn(`${LEASES}old-1.2`)).toEqual([]);
  await run('tasks retry input');
  expect((await lab.get('new-1')).files).toEqual({ steps: '++' });
  await expect.poll(() => keysIn('tasks/checkpoints/input.1/')).toEqual([]);
});

it.each(['with', 'without'])(
  'finds a member outdated that was carried twice, %s its real run in the record',
  async (form) => {
    const sweep = '--each X=good,bad --data task:input';
    await submit('--id input --env X=good');
    await submit(`--id a ${sweep}`);
    await run('tasks retry input --from-start');
    expect((await submit(`--id b --continue a ${sweep}`)).said).toContain('Predecessors: input run 2 (was: run 1)');
    const { store } = lab.bucket;
    // Nodes of 0.6.0 do not write the field.
    for (const key of form === 'with' ? [] : await keysIn(ENDED)) {
      const { body = '', etag = '' } = (await store.get(key)) ?? {};
      await store.replace(key, body.replace(/,"realRun":\{.*?\}/g, ''), etag);
    }
    fix();
    const { said, advice } = await submit(`--id c --continue b ${sweep}`);
    expect(said).toContain('outdated, because their programs ran before the last run of input: c-0.');
    const { tasks } = await run(advice.find((words) => words.includes('retry'))?.join(' ') ?? '');
    expect([tasks.get('c-0')?.run, tasks.get('c-1')?.run]).toEqual([2, 1]);
  },
);

it('says that a retry from the start still has the local checkpoint', async () => {
  lab.write({ 'ckpt/.gitkeep': '' });
  expect((await submit('--id empty')).said).not.toContain('resume');
  lab.write({ 'ckpt/steps': 'local' });
  expect((await submit('--id a')).said).toContain('which are sent: ckpt/steps. Each task will resume');
  expect((await run('tasks retry a --from-start')).said).toContain('will resume from them: ckpt/steps.');
  expect((await submit('--id b --continue a --from-start')).said).toContain('b starts from your local checkpoint.');
});

it('never advises a part of a sweep in place of the whole', async () => {
  await submit('--id p --each X=good,bad');
  await run('submit --id sum --data task:p -- true');
  const part = await submit('--id p-v2 --continue p --each X=bad');
  expect(part.said).toContain('A task that depends on p-v2 would not get p-0.');
  const shown = await run('tasks show p');
  expect(shown.said).toContain('p-v2 has already continued p, but without p-0.');
  expect((await submit('--id p --each X=bad --env A=1')).said).toContain('--continue p-v2');
  for (const { said } of [
    part,
    shown,
    await run('tasks show sum'),
    await run('submit --id late --data task:p -- true'),
    await run('submit --id sum --data task:p -- false'),
    await submit('--id p --each X=good,bad --env A=1'),
    await submit('--id whole --continue p --each X=good,bad'),
  ])
    expect(said).not.toMatch(/(task:|--continue |name )p-v2/);
  expect((await run('tasks show sum')).said).toContain('--data task:whole');
});

it('does not let a continuation that never ran hide the newer work', async () => {
  await submit('--id a');
  await submit('--id worked --continue a');
  await submit('--id idle --continue a --after a');
  await run('tasks cancel idle');
  expect((await run('tasks show a')).said).toMatch(/worked has already continued a.*--continue worked/);
});

it('says that a carried member still had a dropped variable', async () => {
  await submit('--id a --each X=good,bad --env OK=1');
  expect((await submit('--id b --continue a --each X=good,bad')).said).toContain('the removal of the variable OK.');
});
