/** A task has the variables that programs expect from a shell, and none that describe the agent. */
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { processEnvironment } from '../../../tasks/program/program.ts';
import { openCluster } from '../live-cluster.ts';

afterEach(() => vi.unstubAllEnvs());

it('gives the user of a task a shell, and keeps only the variables of the machine', () => {
  const ofTheUnit = { SHELL: '/sbin/nologin', JOURNAL_STREAM: '8:1', SYNKTI_TASK_USERS: '70000-70003' };
  for (const [name, value] of Object.entries({ ...ofTheUnit, HTTPS_PROXY: 'proxy' })) vi.stubEnv(name, value);
  expect(processEnvironment(70_000, '/work', {})).toMatchObject({
    SHELL: '/bin/sh',
    PWD: '/work',
    HTTPS_PROXY: 'proxy',
    JOURNAL_STREAM: undefined,
    SYNKTI_TASK_USERS: undefined,
  });
  expect(processEnvironment(70_000, '/work', ofTheUnit)).toMatchObject(ofTheUnit);
});

it('names the working folder in PWD, under the path that the task sees', async () => {
  const cluster = await openCluster();
  onTestFinished(() => cluster.close());
  const script = 'console.log(process.env.SYNKTI_CHECKPOINT_DIR.replace(process.env.PWD, "PWD"))';
  await cluster.submit({ command: [process.execPath, '-e', script], checkpoint: 'state' });
  cluster.start();
  await expect.poll(cluster.lease).toMatchObject({ state: 'done', tail: 'PWD/state\n' });
});
