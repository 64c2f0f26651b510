import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { trackProcessTree } from '../../drivers/process-tree.ts';

it.skipIf(!existsSync('/proc/self'))('names processes that start or exit while they are listed', () => {
  const shell = spawn('/bin/sh', ['-c', 'while :; do sleep 0; done'], { detached: true, stdio: 'ignore' });
  onTestFinished(() => void shell.kill('SIGKILL'));
  const tree = trackProcessTree(Number(shell.pid));
  const names = new Set<string>();
  for (let round = 0; round < 100; round++) for (const { name } of tree.list()) names.add(name);
  expect(names).toContain('sh');
  expect(names).not.toContain('');
});

it.skipIf(!existsSync('/proc/self')).each([
  ['USR1 URG 64', true],
  ['USR1 URG', undefined],
])('tells whether a process with handlers for %s catches all signals, as Go does', async (signals, wanted) => {
  const shell = spawn('/bin/sh', ['-c', `trap : ${signals}; echo; read line`], { detached: true });
  onTestFinished(() => void shell.kill('SIGKILL'));
  await once(shell.stdout, 'data');
  const found = trackProcessTree(Number(shell.pid)).list();
  expect(found.map(({ catchesAll }) => catchesAll)).toEqual([wanted]);
});
