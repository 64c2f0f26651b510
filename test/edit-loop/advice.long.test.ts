/** Follows the advice that test/advice/run.ts can't provoke on the local cluster, and counts the lines of a run. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { MemoryWatch } from '@synkti/agent/tasks/program/out-of-memory';
import { environmentOf } from '@synkti/jobs/test/tasks/idle-cluster';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { submitTasks } from '../../lib/temporary/submit.ts';
import { type Lab, MARK, openLab, type Ran } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.write({ 'run.sh': `printf + >> ckpt/steps; sleep 0.05; ${MARK}; [ -e "$LAB/fixed" ] && cp ckpt/steps out` });
  lab.startNode();
});
afterEach(() => lab.close());

const synkti = (line: string, ...more: string[]) => lab.synkti(...line.split(' '), ...more);
async function settled(line: string, ...more: string[]): Promise<Ran> {
  const ran = await synkti(line, ...more);
  await lab.settle();
  return ran;
}
const submit = (flags: string) =>
  settled(`submit ${flags} --workdir job --checkpoint ckpt --output out --retries 0 -- sh run.sh`);
const fix = () => lab.write({ fixed: '' }, '.');

/** Pastes the commands of the notes one after the other, and returns the end of the last one. */
async function paste({ err }: Ran, advice: Ran['advice']): Promise<Ran> {
  let last: Ran | undefined;
  for (const words of advice.filter((one) => err.includes(one.slice(0, 2).join(' '))))
    last = await lab.synkti(...words);
  await lab.settle();
  expect(last, err).toMatchObject({ code: 0 });
  return last as Ran;
}
const follow = (ran: Ran) => paste(ran, ran.advice);

it('passes the time zone of this machine', async () => {
  const options = Intl.DateTimeFormat().resolvedOptions();
  const spy = vi
    .spyOn(Intl.DateTimeFormat.prototype, 'resolvedOptions')
    .mockReturnValue({ ...options, timeZone: 'Asia/Tokyo' });
  vi.stubEnv('TZ', undefined);
  onTestFinished(() => void [spy.mockRestore(), vi.unstubAllEnvs()]);
  lab.write({ 'a.py': 'import time; print(time.localtime(0)[:4])' });
  const plain = execFileSync('env', ['TZ=Asia/Tokyo', 'python3', 'a.py'], { cwd: join(lab.directory, 'job') });
  expect((await follow(await synkti('run --dry-run --workdir job python3 a.py'))).out).toBe(String(plain));
});

it('doubles the memory, and keeps the checkpoint', async () => {
  // No test may exhaust this machine, so the node takes any SIGKILL for that of the kernel.
  const { close } = MemoryWatch.prototype;
  const spy = vi.spyOn(MemoryWatch.prototype, 'close').mockImplementation(function (this: MemoryWatch, exit) {
    return close.call(this, exit.exitCode === 137 ? { ...exit, problem: 'no memory', cause: 'out of memory' } : exit);
  });
  onTestFinished(() => spy.mockRestore());
  lab.write({
    'a.sh': `[ -e ckpt/half ] || { echo 21 > ckpt/half; sleep 0.05; ${MARK}; exit 137; }; echo $((2 * $(cat ckpt/half)))`,
  });
  const failed = await settled('run --workdir job --memory 1GiB --checkpoint ckpt a.sh');
  expect(await follow(failed)).toMatchObject({ out: '42\n', said: expect.stringContaining('2 GiB of memory') });
});

it('shows the newer work', async () => {
  await submit('--id first');
  fix();
  await submit('--id second --continue first');
  expect((await follow(await submit('--id again --continue first'))).out).toMatch(/second\b.*done/s);
});

it('continues the newer work', async () => {
  await submit('--id first');
  await submit('--id second --continue first');
  fix();
  await follow(await submit('--id again --continue first'));
  expect((await lab.get('again-v2')).files).toEqual({ steps: '+++' });
});

it('cancels the tasks that wait for an old ID', async () => {
  await submit('--id first');
  await settled('submit --id next --after first -- true');
  await follow(await submit('--id second --continue first'));
  expect((await lab.settle()).get('next')?.state).toBe('canceled');
});

/** Each step copies the output of the one before, and the first one copies a file that the test changes. */
const step = (id: string, from?: string, flags = '') =>
  [
    `submit --id ${id} --output out ${from ? `--data task:${from} ` : ''}${flags}-- sh -ec`,
    `mkdir -p out; cp ${from ? '"$SYNKTI_DATA_DIR"/0/n' : '"$LAB/n"'} out`,
  ] as const;

async function changeFirstStep(): Promise<Ran> {
  lab.write({ n: 'new' }, '.');
  return synkti('tasks retry --from-start a');
}

it('repeats an outdated step', async () => {
  lab.write({ n: 'old' }, '.');
  for (const [id, from] of [['a'], ['b', 'a']]) await settled(...step(id ?? '', from));
  await changeFirstStep();
  await lab.settle();
  await follow(await settled(...step('c', 'b')));
  expect((await lab.get('c')).files).toEqual({ n: 'new' });
});

it('repeats outdated members that were carried over', async () => {
  lab.write({ n: 'old' }, '.');
  await settled(...step('a'));
  await settled(...step('b', 'a', '--array 0 '));
  await changeFirstStep();
  await lab.settle();
  await follow(await settled(...step('c', 'a', '--array 0-1 --continue b ')));
  expect((await lab.get('c')).files).toEqual({ '0/n': 'new', '1/n': 'new' });
});

it('restarts a task that would not wait for a retry', async () => {
  lab.write({ n: 'old' }, '.');
  await settled(...step('a'));
  await submit('--id other');
  await settled(...step('b', 'a', '--after other '));
  await follow(await changeFirstStep());
  fix();
  await settled('tasks retry other');
  expect((await lab.get('b')).files).toEqual({ n: 'new' });
});

it('gives a retry and a program of TypeScript the notes of submit', async () => {
  const note = /the command empties log at each resume/;
  expect((await settled('submit --id a --checkpoint ckpt --retries 0 -- sh -c', 'false > log')).err).toMatch(note);
  expect((await settled('tasks retry a')).err).toMatch(note);
  for (const [name, value] of Object.entries(environmentOf(lab.bucket))) vi.stubEnv(name, value);
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void [write.mockRestore(), vi.unstubAllEnvs()]);
  await submitTasks([{ command: ['sh', '-c', 'true > log'], checkpoint: 'ckpt' }]);
  expect(write.mock.calls.join()).toMatch(note);
});

it('leaves two of its twelve lines to the launch of a node', async () => {
  lab.write({ 'run.sh': 'seq 100; echo 1 > "$SYNKTI_CHECKPOINT_DIR/n"; : > "$SYNKTI_CHECKPOINT_MARKER"' });
  const { code, err } = await synkti('run --workdir job --setup', 'seq 100', 'run.sh');
  // The lab lacks the service through which a slow run reads its log.
  const lines = err.match(/^(?!ssm:SendCommand).+/gm) ?? [];
  expect(code).toBe(0);
  expect(lines.length, err).toBeLessThanOrEqual(10);
});

it('advises no command that has just failed, until a file changes', async () => {
  vi.stubEnv('XDG_STATE_HOME', join(lab.directory, 'state'));
  onTestFinished(() => void vi.unstubAllEnvs());
  lab.write({ '.gitignore': 'big/', 'big/n': '', 'a.sh': 'set -e; cat $(echo gib | rev)/n; exit 3' });
  expect((await synkti('run --workdir job --data job/big a.sh')).code).toBe(3);
  const again = await synkti('run --workdir job a.sh');
  expect([again.advice, again.said]).toEqual([[], expect.stringContaining('have failed before')]);
  lab.write({ 'a.sh': 'cat $(echo gib | rev)/n' });
  await follow(await synkti('run --workdir job a.sh'));
});

it('refuses a credential in --env of submit, unless the user insists', async () => {
  const refused = await synkti('submit --env API_TOKEN=open-sesame -- true');
  expect([refused.code, refused.said]).toEqual([2, expect.stringMatching(/--secret API_TOKEN .*--without secret:/)]);
  expect(refused.said).not.toContain('sesame');
  expect((await synkti('submit --env API_TOKEN=open-sesame --without secret:API_TOKEN -- true')).code).toBe(0);
});

it('shows how the first failed task of a sweep has ended', async () => {
  lab.write({ 'a.sh': '[ "$N" = 1 ] || { echo "no way for $N" >&2; exit 1; }' });
  expect((await synkti('run --workdir job --each N=1,2 a.sh')).err).toMatch(/ends with:\n\| no way for 2\n/);
});
