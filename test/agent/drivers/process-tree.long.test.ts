import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { trackProcessTree } from '../../../agent/drivers/process-tree.js';

it.skipIf(!existsSync('/proc/self'))('names processes that start or exit while they are listed', () => {
  const shell = spawn('/bin/sh', ['-c', 'while :; do sleep 0; done'], { detached: true, stdio: 'ignore' });
  onTestFinished(() => void shell.kill('SIGKILL'));
  const tree = trackProcessTree(Number(shell.pid));
  const names = new Set<string>();
  for (let round = 0; round < 100; round++) for (const { name } of tree.list()) names.add(name);
  expect(names).toContain('sh');
  expect(names).not.toContain('');
});
