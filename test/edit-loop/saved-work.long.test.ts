/** What becomes of the files that a task of `synkti run` writes, through notices, crashes, and cancellations. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { TasksHost } from '@synkti/agent/tasks/host';
import { wallMs } from '@synkti/core/time';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
let node: TasksHost;
beforeEach(async () => {
  for (const name of ['VIRTUAL_ENV', 'CONDA_PREFIX', 'PYTHONPATH']) vi.stubEnv(name, undefined);
  lab = await openLab({ inspection: true });
  node = lab.startNode();
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await lab.close();
});

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const resultsOf = (name: string) => filesIn(join(lab.directory, 'synkti-results', name));

/** The first execution writes its files, saves, and waits. The next one only uses them. */
const TRAIN = `cd_=$SYNKTI_CHECKPOINT_DIR
if [ ! -e "$cd_/step" ]; then
  mkdir -p out; echo new > best; echo 1 >> out/metrics; echo token > .netrc; ln -s .netrc login
  echo 1 > "$cd_/step"; ${MARK}; : > "$LAB/saved"; exec sleep 600
fi
echo 2 > late; cat best`;

const untilSaved = () => expect.poll(() => existsSync(join(lab.directory, 'saved'))).toBe(true);

async function interrupt() {
  await untilSaved();
  node.push({ type: 'leaving', deadlineMs: wallMs(Date.now() + 120_000), cause: 'interruption' });
  await expect.poll(() => node.inFlight).toBe(0);
  await lab.stopNode();
}

async function interrupted(...words: string[]) {
  lab.write({ 'train.sh': TRAIN, best: 'old\n' });
  const running = run('fit', ...words, 'sh', 'train.sh');
  await interrupt();
  lab.startNode();
  return running;
}

it('rescues the files outside the checkpoint apart from the results, and each command says so', async () => {
  const { code, out, said } = await interrupted('--checkpoint', '.synkti-checkpoint');
  expect([code, out]).toEqual([0, 'old\n']);
  expect(said).toMatch(/at risk.*"best".*your old version of "best"/);
  expect(said).toContain('Left out, because they can hold credentials: ".netrc", "login"');
  const rescued = {
    'execution-1/best': 'new\n',
    'execution-1/out/metrics': '1\n',
    '.synktiignore': expect.any(String),
  };
  expect(resultsOf('fit_rescued')).toEqual(rescued);
  expect(Object.keys(resultsOf('fit'))).not.toContain('best');
  const warning = /left files behind in an interruption.*"best", "out\/metrics"/;
  expect(said).toMatch(warning);
  for (const command of ['show', 'list', 'follow', 'logs', 'get']) {
    expect(await lab.synkti('tasks', command, 'fit'), command).toMatchObject({
      code: 0,
      said: expect.stringMatching(warning),
    });
  }
  expect(filesIn(join(lab.directory, 'fit_rescued'))).toEqual(rescued);
  expect(JSON.parse((await lab.synkti('tasks', 'list', '--json')).out).tasks[0].leftBehind.files).toBe(3);
});

it('rescues only what would have been results', async () => {
  await interrupted('--output', 'out', '--checkpoint', 'out/state');
  expect(Object.keys(resultsOf('fit_rescued'))).toEqual(['.synktiignore', 'execution-1/out/metrics']);
});

it('loses nothing with --checkpoint ., and names the sent file that the task has overwritten', async () => {
  const { out, said } = await interrupted('--checkpoint', '.');
  expect(out).toBe('new\n');
  expect(said).toContain('changed files that you sent: "best".');
  expect(said).not.toMatch(/at risk|behind|escued|saved nothing/);
});

it('fails a task whose data in S3 has changed when it resumes, and lets --continue accept that', async () => {
  for (const name of ['b', 'c']) await lab.bucket.put(`shards/${name}`, name);
  lab.write({ 'train.sh': TRAIN });
  const running = run('fit', '--checkpoint', '.', '--data', `s3://${lab.bucket.store.bucket}/shards`, 'sh', 'train.sh');
  await Promise.race([interrupt(), running]);
  for (const name of ['a', 'c']) await lab.bucket.put(`shards/${name}`, 'other');
  lab.startNode();
  const change = ': "a" (new); "c" (changed).';
  expect(await running).toMatchObject({ code: 1, said: expect.stringContaining(`since its checkpoint${change}`) });
  expect(await run('more', '--continue', 'fit')).toMatchObject({
    code: 0,
    said: expect.stringContaining(`resumed${change}`),
  });
});

it('continues from the last marked save after the cancel that --continue suggests', async () => {
  lab.write({ 'train.sh': TRAIN });
  const submit = (...words: string[]) =>
    lab.synkti('submit', '--workdir', 'job', '--checkpoint', '.', ...words, '--', 'sh', 'train.sh');
  await submit('--id', 'a');
  await untilSaved();
  const [, cancel = []] = (await submit('--id', 'b', '--continue', 'a')).advice;
  expect(cancel).toEqual(['tasks', 'cancel', 'a']);
  expect((await lab.synkti(...cancel)).code).toBe(0);
  // The leases of the lab are long, so the node would learn of the cancellation only in minutes.
  await interrupt();
  lab.startNode();
  expect((await lab.get('a', '--checkpoint')).files).toMatchObject({ step: '1\n' });
  expect(await submit('--id', 'b', '--continue', 'a', '--wait')).toMatchObject({ code: 0, out: 'new\n' });
});

it('keeps what a task writes into ../ and its home, without hidden caches, and says how to get it', async () => {
  lab.write({ a: '' });
  const { said, advice } = await run(
    'a',
    'sh',
    '-c',
    'mkdir ../models ~/synkti-runs ~/.synkti-tool; touch ../models/a ~/synkti-runs/b ~/.synkti-tool/c',
  );
  expect(said).toContain('a wrote "../models/a", "~/synkti-runs/b".');
  expect(advice.at(-1)).toEqual(['tasks', 'get', 'a', '--kept']);
  expect((await lab.get('a', '--kept')).files).toEqual({
    'synkti-parent/models/a': '',
    'synkti-home/synkti-runs/b': '',
  });
});

it('shows the differences and the dropped arguments of a continuation in a dry run', async () => {
  lab.write({ 'a.sh': 'exit 1' });
  await run('a', 'sh', 'a.sh', '--lr', '0.3');
  lab.write(Object.fromEntries([...'12345678'].map((name) => [name, ''])));
  const { said } = await run('b', '--dry-run', '--continue', 'a', 'sh', 'a.sh', '--resume');
  expect(said).toContain('drops arguments that a had: --lr 0.3 ');
  expect(said).toMatch(/Files: 1, 2, 3, 4, 5, 6, 7,.* 8 \(new\)/);
});

it.each([
  ['ckpt/', 'mkdir ckpt'],
  ['*.pt', 'true'],
])(
  'starts without an old checkpoint that Git ignores as %s, after the advice of the refusal',
  async (rule, prepare) => {
    lab.write({ '.gitignore': rule, 'ckpt/last.pt': 'old\n', 'a.sh': `${prepare}; echo new >> ckpt/last.pt` });
    const refused = await run('a', '--checkpoint', '.', 'sh', '-e', 'a.sh');
    expect(refused.code).toBe(2);
    await lab.synkti(...(refused.advice.find((words) => words.includes('--without')) ?? []));
    expect(resultsOf('a')).toEqual({ 'ckpt/last.pt': 'new\n' });
  },
);
