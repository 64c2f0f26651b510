import { spawn } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LONG } from '@synkti/testing/campaign';
import { ON_LINUX } from '@synkti/testing/programs';
import { afterAll, describe, expect, it } from 'vitest';
import { handlesSignal, sendSignal } from '../../../drivers/process-group.ts';
import { trackProcessTree } from '../../../drivers/process-tree.ts';
import { startProcess } from '../../../tasks/program/program.ts';
import { eventually } from '../../wait.ts';
import { newRoot } from '../world.ts';
import { expectSave, installSaver, SHELL_CASES, type Started } from './shell-cases.ts';

const folders: string[] = [];
const started: Started[] = [];
afterAll(async () => {
  for (const { program } of started) program.stop(0);
  await Promise.all(started.map(({ program }) => program.ended));
  for (const folder of folders) rmSync(folder, { recursive: true });
});

async function start(shell: string, script: string): Promise<Started & { readonly cwd: string }> {
  const cwd = newRoot();
  folders.push(cwd);
  installSaver(cwd, cwd);
  const [logPath, ready] = [join(cwd, 'log'), join(cwd, 'ready')];
  const environment = { PATH: `${cwd}:${process.env.PATH}`, READY: ready };
  const command = [shell, '-c', script];
  const result = await startProcess({ command, cwd, environment, user: null, logPath, stateDir: cwd });
  if (!result.ok) throw new Error(result.error.reason);
  const one = { program: result.value, isReady: () => existsSync(ready), output: () => readFileSync(logPath, 'utf8') };
  started.push(one);
  return { ...one, cwd };
}

describe('a program below shells', ON_LINUX, () => {
  for (const shell of LONG ? ['sh', 'bash'] : ['sh']) {
    it.each(SHELL_CASES)(`saves below ${shell} with $name`, async (one) =>
      expectSave(await start(shell, one.script), one),
    );
  }

  it('saves before Bash runs its trap for EXIT, which is no handler for SIGUSR1', async () => {
    const script = 'exec > >(cat); trap "echo cleanup >&2" EXIT; saver TERM; echo next';
    const one = { name: '', script, act: 'refused', output: 'saving\nsaved\ncleanup\n' } as const;
    await expectSave(await start('bash', script), one);
  });

  it('is not notified if it ignores SIGUSR1', async () => {
    const { program, isReady } = await start('sh', 'trap "" USR1; saver TERM; echo next');
    await eventually(isReady, (ready) => ready);
    expect(await program.notify()).toBe('the program has no handler for SIGUSR1');
  });

  it('ends the shell if it exits after a notification by HTTP', async () => {
    const { program, isReady, output, cwd } = await start(
      'sh',
      `echo 'touch $READY; until [ -e exit ]; do sleep 0.05; done' | xargs -0 sh -c; echo next`,
    );
    await eventually(isReady, (ready) => ready);
    await program.expectNotification();
    writeFileSync(join(cwd, 'exit'), '');
    expect([await program.ended, output()]).toMatchObject([{ signal: 'SIGTERM' }, '']);
  });

  it('is killed after its time if it hangs, also in a session of its own', async () => {
    const hanging = `setsid sh -c 'trap "" TERM; echo $$; touch $READY; exec sleep 1000'; echo next`;
    const { program, isReady, output } = await start('sh', hanging);
    await eventually(isReady, (ready) => ready);
    program.stop(200);
    expect(await program.ended).toMatchObject({ signal: 'SIGKILL' });
    expect(output()).toMatch(/^\d+\n$/);
    await eventually(
      () => trackProcessTree(Number(output())).list(),
      (left) => left.length === 0,
    );
  });
});

it.skipIf(!existsSync('/bin/ps'))('finds the processes with ps if there is no /proc', async () => {
  const { pid = 0 } = spawn('sh', ['-c', 'sleep 600 | wc; true'], { detached: true, stdio: 'ignore' });
  const kinds = () =>
    trackProcessTree(pid, false)
      .list()
      .map(({ isShell, handles }) => `${isShell ? 'shell' : 'program'} ${handles.length}`);
  await eventually(kinds, (seen) => seen.sort().join() === 'program 0,program 2,shell 0').finally(() =>
    sendSignal(pid, 'SIGKILL', true),
  );
});

it('reads which signals a process handles', () => {
  const noop = (): void => {};
  process.on('SIGUSR2', noop);
  expect(handlesSignal(process.pid, 12)).toBe(true);
  process.off('SIGUSR2', noop);
  expect(handlesSignal(process.pid, 9)).toBe(false);
  expect(sendSignal(2 ** 22 + 1, 'SIGTERM', true)).toBe(false);
});
