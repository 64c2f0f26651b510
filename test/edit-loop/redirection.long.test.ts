/** The standard streams of `synkti run`, as a shell redirects them: see docs/process.md. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { createEngine } from '@synkti/agent/drivers/docker-engine';
import { buildImage } from '@synkti/agent/test/drivers/engine';
import { PROGRAM } from '@synkti/cli/test/spawn';
import { environmentOf } from '@synkti/jobs/test/tasks/idle-cluster';
import { BUSYBOX, ON_LINUX } from '@synkti/testing/programs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.startNode();
  lab.write({ n: '1\n2\n' });
});
afterEach(() => lab.close());

/** Runs a script in the project. Its input is a socket that stays open and empty, as under many CI systems. */
async function shell(script: string) {
  const child = spawn('bash', ['-o', 'pipefail', '-c', `run() { "$NODE" "$CLI" run "$@"; }\n${script}`], {
    cwd: join(lab.directory, 'job'),
    env: { ...process.env, ...lab.shell, ...environmentOf(lab.bucket), NODE: process.execPath, CLI: PROGRAM },
  });
  const [out, err, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  return { code, out, err, said: err.replace(/\s+/g, ' ') };
}

/** Returns what a command has appended to a file. */
const intoFile = (command: string) => shell(`echo old > ../f; ${command} >> ../f; code=$?; cat ../f; exit $code`);

const MIXED = `sh -c 'echo first; echo oops > /dev/stderr; printf "synkti: last"'`;
const FAIL_ONCE = '[ $SYNKTI_FENCING_TOKEN = 2 ]';

it('gives a file to each execution, and leaves it to the caller too', async () => {
  const { code, out, err } = await shell(
    `{ run --retries 1 sh -c 'cat; echo $SYNKTI_FENCING_TOKEN; ${FAIL_ONCE}' && cat; } < n`,
  );
  expect([code, out], err).toEqual([0, '1\n2\n1\n1\n2\n2\n1\n2\n']);
});

it('stops at a pipe with data, and at a continuation without its input', async () => {
  const piped = await shell('cat n | { read first; run cat; code=$?; cat; exit $code; }');
  expect(piped).toMatchObject({ code: 2, out: '2\n', said: expect.stringMatching(/< FILE.*<\/dev\/null/) });
  expect((await lab.bucket.store.list('tasks/')).entries).toEqual([]);
  await shell('run --id a false < n');
  expect(await shell('run --continue a cat')).toMatchObject({ code: 2, said: expect.stringContaining('add: < n') });
  expect(await shell('run --continue a cat < n')).toMatchObject({ code: 0, out: '1\n2\n' });
});

it('takes another input for other work', async () => {
  await shell('run --id a --each N=1 cat < n');
  const { code, said } = await shell('echo 3 > ../m; run --id a --each N=1,2 cat < ../m');
  expect([code, said]).toEqual([2, expect.stringContaining('stdin')]);
});

it('keeps stderr out of stdout, and both in the log', async () => {
  const { code, out, err } = await shell(`run --id a ${MIXED}`);
  expect([code, out, err]).toEqual([0, 'first\nsynkti: last', expect.stringContaining('oops\n')]);
  expect((await lab.synkti('tasks', 'logs', 'a')).out.replace('oops\n', '!')).toMatch(/^!?first\n!?synkti: last!?$/);
  expect((await lab.synkti('tasks', 'logs', 'a')).out).toContain('oops\n');
  expect((await shell(`run sh -c 'echo 1; echo 2 > /dev/stderr; echo 3' 2>&1`)).out).toContain('\n1\n2\n3\n');
});

it('takes the result from stdout, even if a warning follows it', async () => {
  await shell(`run --id a sh -c 'echo [7]; sleep 0.2; echo warning >&2'`);
  const { tasks } = JSON.parse((await lab.synkti('run', '--json', '--attach', 'a')).out);
  expect(tasks).toMatchObject([{ result: [7] }]);
});

it('writes only the last execution into a file, and tells a pipeline of the repetition', async () => {
  const command = `run --retries 1 sh -c 'echo row; echo oops >&2; ${FAIL_ONCE}'`;
  const { code, out, said } = await intoFile(command);
  expect([code, out, said]).toEqual([0, 'old\nrow\n', expect.stringMatching(/row.*restarts.*oops.*no files/)]);
  const piped = await shell(`${command} 2> ../err | cat; code=$?; cat ../err >&2; exit $code`);
  expect(piped).toMatchObject({ code: 1, said: expect.stringMatching(/itself succeeded.*repeated/) });
});

const ROWS = `import os, synkti
print("header")
for fold in KEYS:
    for row in range(synkti.checkpoint.load(0, key=fold), 3):
        print(fold, row)
        if (fold, row, os.environ["SYNKTI_FENCING_TOKEN"]) == (KEYS[-1], 1, "1"):
            raise SystemExit(3)
        synkti.checkpoint.save(row + 1, key=fold)
    print("end of", fold)`;

it.each([[['None']], [['0', '1']]])('goes on exactly from a save with the keys %j', ON_LINUX, async (keys) => {
  lab.write({ 'rows.py': `KEYS = [${keys}]\n${ROWS}` });
  const rows = keys.map((key) => `${key} 0\n${key} 1\n${key} 2\nend of ${key}\n`).join('');
  const { code, out, err } = await intoFile('run --retries 1 rows.py');
  expect([code, out], err).toEqual([0, `old\nheader\n${rows}`]);
  // The program has not started over.
  expect(err.split('\n').filter((line) => line === `${keys[0]} 0`)).toHaveLength(1);
});

it('exits with 1 after a resume that it cannot check, and downloads the results', async () => {
  lab.write({
    'a.sh': `[ -f ckpt/a ] || { echo early; echo > ckpt/a; sleep 0.05; ${MARK}; exit 3; }; echo late | tee b`,
  });
  const { code, said } = await intoFile('run --retries 1 --checkpoint ckpt a.sh');
  expect([code, said]).toEqual([1, expect.stringMatching(/Results: .*itself succeeded.*resumed from a checkpoint/)]);
});

it('exits with 1 if a pipeline gets a log whose streams are merged', async () => {
  await shell(`run --id a ${MIXED} 2>&1`);
  const { code, said } = await shell('run --attach a 2> ../err | cat; code=$?; cat ../err >&2; exit $code');
  expect([code, said]).toEqual([1, expect.stringMatching(/itself succeeded.*printed to stderr/)]);
});

it('has no size limit for a file, unless it has to take the output from the log', async () => {
  const program = 'head -c 40000000 /dev/zero';
  const count = (command: string) => shell(`${command} > ../f; code=$?; wc -c < ../f; exit $code`);
  const whole = await count(`run ${program}`);
  expect([whole.code, Number(whole.out)]).toEqual([0, 40_000_000]);
  await shell(`run --detach --id big ${program}; run --detach --id small ${MIXED}`);
  expect(await count('run --attach big')).toMatchObject({ code: 1, said: expect.stringMatching(/succeeded.*lacks/) });
  expect(await intoFile('run --attach small')).toMatchObject({ code: 0, out: 'old\nfirst\nsynkti: last' });
});

it.skipIf(BUSYBOX === null)('passes the bytes of a container as they are', { tags: 'docker' }, async () => {
  const image = 'synkti-test/redirection:1';
  buildImage(image);
  const engine = createEngine();
  await lab.stopNode();
  lab.startNode(undefined, { engine: () => engine });
  const command = `run --image ${image} /bin/sh -c 'cat; echo oops >&2' < ../in`;
  const script = `head -c 300000 /dev/urandom > ../in; ${command} > ../f && cmp ../f ../in && ${command} | cmp - ../in`;
  const { code, err } = await shell(script);
  expect([code, err.includes('oops\n')], err.slice(-2_000)).toEqual([0, true]);
});
