/** `submit --continue` of one task. The truth is the plain run: edit the files in the old directory, and run it again. */

import { spawnSync } from 'node:child_process';
import { readFileSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { storeAsWholeFiles } from '@synkti/agent/test/tasks/world';
import { transferWith } from '@synkti/aws/transfer';
import { CHECKPOINTS } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { submissionOf } from '@synkti/jobs/submit';
import { checkpointOf, leaseOf } from '@synkti/jobs/test/tasks/fake-queue';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Files, filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
});
afterEach(() => lab.close());

const submit = (id: string, folder: string, ...flags: string[]) =>
  lab.synkti(
    'submit',
    '--id',
    id,
    '--workdir',
    'job',
    '--checkpoint',
    folder,
    '--output',
    'out',
    '--retries',
    '0',
    ...flags,
    '--',
    'sh',
    'run.sh',
  );
const stateOf = async (id: string) => (await lab.settle()).get(id)?.state;
const checkpointKeys = (id: string) =>
  lab.bucket.s3.objects().flatMap(({ key }) => (key.startsWith(`${CHECKPOINTS}${id}.`) ? key : []));

/** Copies each input that is newer than its result, like make, and then lists the folder. */
const WORKFLOW = `mkdir -p out work
for input in in/*; do
  result="work/\${input#in/}"
  if [ ! -e "$result" ] || [ "$input" -nt "$result" ]; then cp "$input" "$result"; echo "$input" >> out/ran; fi
done
if [ in -nt work/listed ] || [ ! -e work/listed ]; then ls in > work/listed; fi
[ ! -e first.sh ] || . ./first.sh
sleep 0.05; ${MARK}
[ ! -e broken ] || exit 3
find . -type f ! -path './out/*' ! -name run.sh | sort | while read -r file; do echo "$file $(cat "$file")"; done > out/all
`;
const START = { 'run.sh': WORKFLOW, 'in/a': 'a', 'in/b': 'b', 'in/c': 'c', broken: '' };

describe('with --checkpoint .', () => {
  it.each<[string, Files, ...Files[]]>([
    ['an edited, a new, and a deleted input', {}, { 'in/b': 'B', 'in/d': 'd', 'in/c': null, broken: null }],
    ['two fixes in a row', {}, { 'in/a': 'A' }, { 'in/c': 'C', broken: null }],
    ['a file that was only saved again', {}, { 'in/a': 'a', broken: null }],
    ['a file whose mode the task has changed', { 'first.sh': 'chmod 700 in/a' }, { 'in/a': 'A', broken: null }],
    [
      'a new file in a folder that the task has deleted',
      { 'old/x': 'x', 'first.sh': 'rm -r old' },
      { 'old/y': 'y', 'first.sh': null, broken: null },
    ],
  ])('equals the plain run after %s', async (_, start, ...fixes) => {
    lab.startNode();
    let last = '';
    for (const [round, files] of [{ ...START, ...start }, ...fixes].entries()) {
      // Saving the same content again is no edit.
      const old = round === 0 ? {} : filesIn(join(lab.directory, 'job'));
      lab.write(Object.fromEntries(Object.entries(files).filter(([path, text]) => old[path] !== text)), 'plain');
      lab.write(files);
      spawnSync('sh', ['run.sh'], { cwd: join(lab.directory, 'plain') });
      expect(await submit(`v${round}`, '.', ...(last === '' ? [] : ['--continue', last]))).toMatchObject({ code: 0 });
      last = `v${round}`;
      expect(await stateOf(last)).toBe(round === fixes.length ? 'done' : 'failed');
    }
    expect((await lab.get(last)).files).toEqual(filesIn(join(lab.directory, 'plain/out')));
  });

  it('keeps the times of the edits and the absolute path through an interruption', async () => {
    const script = `pwd >> "$LAB/paths"; [ ! -e broken ] || { sleep 0.05; cat a b > result; ${MARK}; exit 3; }
      if mkdir "$LAB/once"; then sleep 600; fi
      for input in a b; do [ ! $input -nt result ] || echo $input; done > out/newer; stat -c %Y a > out/time`;
    lab.write({ 'run.sh': `stat -c %Y a > "$LAB/time"; ${script}`, b: 'b', a: 'a', broken: '' });
    utimesSync(join(lab.directory, 'job/b'), 1_000, 1_000);
    const node = lab.startNode();
    await submit('old', '.');
    await lab.settle();
    const time = readFileSync(join(lab.directory, 'time'), 'utf8');
    lab.write({ b: 'B', broken: null });
    await submit('new', '.', '--continue', 'old', '--notify', 'none');
    await expect.poll(() => filesIn(lab.directory).paths?.split('\n').length).toBe(3);
    node.push({ type: 'leaving', cause: 'interruption', deadlineMs: wallMs(Date.now() + 113_000) });
    await lab.settle(({ state, lease }) => state === 'waiting' && lease !== null);
    await lab.stopNode();
    // The new task needs nothing of the old one.
    await lab.bucket.store.remove(checkpointKeys('old'));
    lab.startNode();
    expect(await stateOf('new')).toBe('done');
    expect((await lab.get('new')).files).toEqual({ newer: 'b\n', time });
    const paths = new Set(readFileSync(join(lab.directory, 'paths'), 'utf8').trim().split('\n'));
    // A machine without mount namespaces gives each execution its own path.
    if ([...paths].some((path) => path.includes('/running/'))) expect(paths.size).toBe(1);
  });

  it.each<[string, string, Files]>([
    ['in/a', 'echo task > in/a', { 'in/a': 'user' }],
    ['in/a', 'echo task > in/a', { 'in/a': null }],
    ['in/a', 'rm in/a', { 'in/a': 'user' }],
    ['work/a', 'true', { 'work/a': 'user' }],
    ['work', 'true', { work: 'user' }],
  ])('stops if both have changed %s, after `%s`', async (path, change, edit) => {
    lab.write({ ...START, 'first.sh': change });
    lab.startNode();
    await submit('old', '.');
    await lab.settle();
    lab.write({ ...edit, broken: null });
    const refused = await submit('new', '.', '--continue', 'old');
    expect(refused.code).toBe(2);
    expect(refused.said).toContain(`Both you and the task "old" have changed ${path}.`);
    expect(refused.advice.map(([verb]) => verb)).toEqual(['tasks', 'submit']);
    for (const command of refused.advice) expect(await lab.synkti(...command)).toMatchObject({ code: 0 });
    expect((await lab.settle()).get('new')?.spec?.continues).toBeUndefined();
  });

  it("takes the task's version of a file for no edit", async () => {
    lab.write({ ...START, 'first.sh': '[ -e out/once ] || { echo task > in/a; sleep 0.05; touch work/a out/once; }' });
    lab.startNode();
    await submit('old', '.');
    await lab.settle();
    lab.write({ 'in/a': 'task\n', broken: null });
    await submit('new', '.', '--continue', 'old');
    await lab.settle();
    expect((await lab.get('new')).files.ran).toBe('in/a\nin/b\nin/c\n');
  });
});

it('refuses an image of suspend', async () => {
  const spec = submissionOf([{ id: 'old', command: ['true'], suspend: true }]).tasks[0] as TaskSpec;
  await lab.bucket.archive(spec, leaseOf(spec, 'failed', { checkpoint: checkpointOf(spec) }));
  const { code, said, advice } = await lab.synkti('submit', '--continue', 'old', '--', 'true');
  expect([code, advice.map(([verb]) => verb)]).toEqual([2, ['tasks', 'submit']]);
  expect(said).toContain('"old" was saved with "suspend".');
});

describe('with a checkpoint folder', () => {
  const COUNTER = `n=$(cat ckpt/n || echo 0); echo $((n + 1)) > ckpt/n; sleep 0.05; ${MARK}; [ ! -e broken ] || exit 3; cp -r ckpt/. out`;

  async function fail(files: Files = {}): Promise<void> {
    lab.write({ 'run.sh': COUNTER, broken: '', ...files });
    lab.startNode();
    await submit('old', 'ckpt');
    expect(await stateOf('old')).toBe('failed');
    lab.write({ broken: null });
  }

  it('follows the advice of a repeated command, applies edits in the folder, and leaves the old task as it is', async () => {
    await fail({ 'ckpt/same': '1', 'ckpt/edited': '1', 'ckpt/gone': '1' });
    const before = checkpointKeys('old');
    lab.write({ 'ckpt/edited': '2', 'ckpt/gone': null, 'ckpt/sub/new': '3' });
    const [advised = []] = (await submit('old', 'ckpt')).advice;
    expect((await lab.synkti(...advised)).said).toContain('old-v2 continues from the last checkpoint of old.');
    expect(await stateOf('old-v2')).toBe('done');
    expect((await lab.get('old-v2')).files).toEqual({ n: '2\n', same: '1', edited: '2', 'sub/new': '3' });
    expect((await lab.synkti('tasks', 'show', 'old-v2')).said).toContain('Continues from the last checkpoint of old');
    await expect.poll(() => checkpointKeys('old-v2')).toEqual([]);
    expect(checkpointKeys('old')).toEqual(before);
    expect((await lab.get('old', '--checkpoint')).files).toMatchObject({ n: '1\n', edited: '1' });
  });

  it('keeps the source from tasks clean until it is copied, also behind a task that was canceled first', async () => {
    await fail();
    await lab.stopNode();
    await submit('second', 'ckpt', '--continue', 'old');
    await lab.synkti('tasks', 'cancel', 'second');
    expect((await submit('third', 'ckpt', '--continue', 'second')).said).toContain('from the last checkpoint of old');
    await sleep(1_100);
    expect((await lab.synkti('tasks', 'clean', '--older-than', '0s')).out).toBe('No checkpoints to delete.\n');
    lab.startNode();
    await lab.settle();
    expect((await lab.get('third')).files).toEqual({ n: '2\n' });
    await sleep(1_100);
    await lab.synkti('tasks', 'clean', '--older-than', '0s');
    expect(checkpointKeys('old')).toEqual([]);
    expect((await submit('fourth', 'ckpt', '--continue', 'old')).said).toContain(
      'The last checkpoint of "old" was deleted.',
    );
  });

  async function storeOldAsWholeFiles(): Promise<void> {
    const { manifest = '' } = (await lab.settle()).get('old')?.lease?.checkpoint ?? {};
    await storeAsWholeFiles(transferWith(lab.bucket.client, lab.bucket.store.bucket), { manifest });
  }

  it('adds an edited file to a checkpoint of whole files', async () => {
    await fail();
    await storeOldAsWholeFiles();
    lab.write({ 'run.sh': 'cp ckpt/n ckpt/added out', 'ckpt/added': 'mine' });
    await submit('new', 'ckpt', '--continue', 'old');
    await lab.settle();
    expect((await lab.get('new')).files).toEqual({ n: '1\n', added: 'mine' });
  });

  it.each(['/packs/', '/files/', '.json'])(
    'fails instead of starting empty if the source loses its %s',
    async (part) => {
      await fail();
      await lab.stopNode();
      if (part === '/files/') await storeOldAsWholeFiles();
      await submit('new', 'ckpt', '--continue', 'old');
      await lab.bucket.store.remove(checkpointKeys('old').filter((key) => key.includes(part)));
      lab.startNode();
      const { state, lease } = (await lab.settle()).get('new') ?? {};
      expect(state).toBe('failed');
      expect(lease?.tail).toMatch(/^cannot copy the checkpoint of old: .*: synkti tasks retry new --from-start\n$/);
      await lab.synkti('tasks', 'retry', 'new', '--from-start');
      await lab.settle();
      expect((await lab.get('new')).files).toEqual({ n: '1\n' });
    },
  );

  it('names the results that the old task has left outside its checkpoint', async () => {
    await fail({ 'run.sh': `[ -e ckpt/n ] || echo 1 > out/part; ${COUNTER}` });
    const { said } = await submit('new', 'ckpt', '--continue', 'old');
    expect(said).toContain('ckpt is restored, but not the files that were written to out.');
    await lab.settle();
    const log = await lab.synkti('tasks', 'logs', 'new');
    expect(log.said).toContain('which this task does not get, because they are not in the checkpoint: out/part.');
    expect(await lab.synkti(...(log.advice[0] ?? []))).toMatchObject({ code: 0 });
    expect(filesIn(join(lab.directory, 'old'))['out/part']).toBe('1\n');
  });

  it('refuses what it cannot do, with a way out that works', async () => {
    await fail();
    const other = await submit('new', 'state', '--continue', 'old');
    expect(other.said).toContain('The checkpoint of "old" is the folder ckpt, but the new task has state.');
    await lab.synkti(...(other.advice[0] ?? []));
    await lab.settle();
    expect((await lab.get('new')).files).toEqual({ n: '2\n' });
    expect((await submit('x', 'ckpt', '--continue', 'new')).said).toContain(
      '"new" is done, and only a failed or canceled',
    );
    expect((await submit('x', 'ckpt', '--continue', 'olf')).said).toContain('has no task "olf"');
    expect((await submit('x', 'ckpt', '--continue', 'old', '--array', '0-1')).said).toContain('"old" is a single task');
    expect((await submit('x', 'ckpt', '--from-start')).said).toContain('requires --continue');

    await lab.stopNode();
    await submit('open', 'ckpt');
    const open = await submit('x', 'ckpt', '--continue', 'open');
    expect([open.code, open.advice[1]?.slice(0, 3)]).toEqual([2, ['tasks', 'cancel', 'open']]);
    await lab.synkti(...(open.advice[1] ?? []));
    expect((await submit('x', 'ckpt', '--continue', 'open')).said).toContain(
      'x starts from the beginning, because open has saved no checkpoint.',
    );
  });
});
