import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { isGroupRunning, workloadPidFile } from '../../../drivers/process-group.ts';
import { removeOrphanedExecutions } from '../../../tasks/execution/execution-folders.ts';
import { startProcess } from '../../../tasks/program/program.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import { eventually } from '../../wait.ts';
import { newRoot } from '../world.ts';

const fail = (problem: string): never => {
  throw new Error(problem);
};
const noEngine = () => fail('no Docker in this test');

it('ends and deletes the executions of a previous agent', async () => {
  const stateDir = newRoot();
  onTestFinished(() => rmSync(stateDir, { recursive: true, force: true }));
  const root = join(stateDir, 'tasks', 'old.1.3');
  mkdirSync(join(root, 'work'), { recursive: true });
  const started = await startProcess({
    command: [process.execPath, '-e', 'console.log(process.pid); setInterval(() => {}, 1000)'],
    cwd: join(root, 'work'),
    environment: {},
    user: null,
    logPath: join(root, 'task.log'),
    stateDir: root,
  });
  if (!started.ok) throw new Error(started.error.reason);
  const pid = Number(
    await eventually(
      () => readFileSync(join(root, 'task.log'), 'utf8').trim(),
      (text) => text !== '',
    ),
  );
  expect(await removeOrphanedExecutions(stateDir, createTaskUsers([]), noEngine, fail)).toBe(1);
  await started.value.ended;
  expect(isGroupRunning(pid)).toBe(false);
  expect(existsSync(root)).toBe(false);
  expect(workloadPidFile(root, 'task').killOrphans()).toBe(false);
});
