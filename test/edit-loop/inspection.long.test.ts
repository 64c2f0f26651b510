/** What the commands that look into a task print, and their exit codes. */

import { execFileSync } from 'node:child_process';
import { closeSync, openSync, rmSync, writeSync } from 'node:fs';
import { newRoot } from '@synkti/agent/test/tasks/world';
import { hasInput } from '@synkti/cli/test/internals';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openLab } from './lab.ts';

const WAIT = 'echo 1 > out/a; echo ready; until [ -e go ]; do sleep 0.3; done';

it('a user looks into a member of an array', async () => {
  const lab = await openLab({ inspection: true });
  onTestFinished(lab.close);
  const exec = (...words: string[]) => lab.synkti('tasks', 'exec', 'a-0', ...words);
  await lab.synkti('submit', '--id', 'a', '--array', '0-1', '--output', 'out', '--', 'sh', '-c', WAIT);
  expect(await exec('--', 'true')).toMatchObject({ code: 2, advice: [['tasks', 'show', 'a-0']] });
  lab.startNode();
  await lab.settle(({ state }) => state === 'running');
  expect((await lab.synkti('tasks', 'exec', 'a', '--', 'true')).said).toContain(
    'is an array. Specify one of its tasks, such as a-0',
  );
  await expect
    .poll(() => exec('--', 'cat out/a; echo e >&2; exit 9'))
    .toMatchObject({ code: 9, out: '1\n', err: 'e\n' });
  expect(await exec('--', 'nothing', '-x')).toMatchObject({ code: 127, err: 'nothing: command not found\n' });
  const json = JSON.parse((await exec('--json', '--', 'echo', '$A  b', '--json')).out);
  expect(json).toMatchObject({ id: 'a-0', execution: 1, exitCode: 0, stdout: '$A  b --json\n', stderr: '' });
  expect(await exec('--timeout', '1s', '--', 'sleep', '600')).toMatchObject({
    code: 124,
    said: expect.stringContaining('limit of 1s. To allow more'),
  });
  expect((await lab.synkti('tasks', 'show', 'a-0')).said).toContain('"sleep 600"');

  expect(await lab.get('a-0', '--live', 'out')).toMatchObject({
    code: 0,
    files: { 'out/a': '1\n' },
  });
  await lab.synkti('tasks', 'exec', 'a-1', '--', 'until [ -s out/a ]; do sleep 1; done; echo 2 > out/a');
  const get = (id: string) => lab.synkti('tasks', 'get', id, 'both', '--live', 'out/a');
  expect(await get('a-0')).toMatchObject({
    out: 'Copied out/a of a-0 into both: 1 file, 2 B; 2 B transferred.\n',
    err: 'Copying out/a into the new folder both.\nNew tasks will not receive the folder both unless you pass it to --data or --workdir.\n',
  });
  expect(await get('a-1')).toMatchObject({
    code: 2,
    out: 'Not copied into both: 1 of 1 file.\n',
    err: expect.stringContaining('not a copy from this task'),
  });
  expect(await lab.synkti('tasks', 'cancel', 'a')).toMatchObject({
    code: 0,
    advice: [['tasks', 'get', 'a', '--kept']],
  });
});

it('a followed log comes whole and in time from a node that SSM does not reach', async () => {
  const lab = await openLab({ inspection: true });
  onTestFinished(lab.close);
  lab.startNode();
  const script = 'seq 300000; until [ -e "$LAB/go" ]; do sleep 0.3; done; echo end';
  const following = lab.synkti('submit', '--wait', '--', 'sh', '-c', script);
  await expect.poll(() => String(vi.mocked(process.stdout.write).mock.lastCall?.[0]).slice(-7)).toBe('300000\n');
  lab.write({ go: '' }, '.');
  const { code, out, err } = await following;
  expect([code, out.endsWith(`${Array.from({ length: 300_000 }, (_, n) => n + 1).join('\n')}\nend\n`)]).toEqual([
    0,
    true,
  ]);
  expect(err).not.toMatch(/left out|behind|Trying again/);
});

it('each mistake names the way', async () => {
  const lab = await openLab();
  onTestFinished(lab.close);
  for (const [line, way] of Object.entries({
    'tasks exec a -- ls': 'Workload.tasks({ inspection: true })',
    'tasks get a --live b': 'Workload.tasks({ inspection: true })',
    'tasks exec a ls -l': 'flags go after --',
    'tasks exec -it a -- bash': 'no terminal',
    'exec a --local -- ls': 'synkti tasks exec ID --local -- COMMAND',
    'ssh a --local': 'synkti tasks exec a --local -- COMMAND',
    'ssh a --cluster b': 'synkti tasks exec a --cluster b -- COMMAND',
    'tasks exec a ls': 'after --',
    'tasks exec a b -- ls': 'Specify one task',
    'tasks exec a --': 'after --',
    'tasks exec a -- bash': 'no terminal',
    'tasks exec a --timeout 2h -- ls': '--timeout',
    'tasks get a --follow': '--follow needs --live',
    'tasks get a --live --follow': '--live needs a path',
    'tasks get a --live b --kept': 'cannot be used with',
    'exec train-7 -- ls -l': 'synkti tasks exec train-7 -- ls -l',
    'ssh train-7': 'synkti tasks exec train-7 -- COMMAND',
  })) {
    expect(await lab.synkti(...line.split(' ')), line).toMatchObject({ code: 2, said: expect.stringContaining(way) });
  }
});

it.each(['touch', 'mkfifo'])('the input from %s counts only if it has data', (create) => {
  const root = newRoot();
  onTestFinished(() => rmSync(root, { recursive: true }));
  execFileSync(create, [`${root}/input`]);
  const fd = openSync(`${root}/input`, 'r+');
  onTestFinished(() => closeSync(fd));
  expect(hasInput(fd)).toBe(false);
  writeSync(fd, 'a');
  expect(hasInput(fd)).toBe(true);
});
