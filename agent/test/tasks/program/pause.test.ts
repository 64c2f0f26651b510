import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { ON_LINUX } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { processStat, sendSignal } from '../../../drivers/process-group.ts';
import { processGroupTarget } from '../../../drivers/program-signals.ts';
import { withPauses } from '../../../tasks/program/pause.ts';

/** Starts a shell with a child, and returns the IDs of both. */
async function startTask(): Promise<[number, number]> {
  const shell = spawn('sh', ['-c', 'sleep 1000 & echo $!; wait'], { detached: true });
  onTestFinished(() => void sendSignal(shell.pid ?? 0, 'SIGKILL', true));
  return [shell.pid ?? 0, Number(String((await once(shell.stdout, 'data'))[0]))];
}
const areStopped = (pids: readonly number[]): boolean[] => pids.map((pid) => processStat(pid)?.state === 'T');

describe('a pause', ON_LINUX, () => {
  it('stops all processes, holds other signals back, and leaves stopped what was stopped for a drain', async () => {
    const pids = await startTask();
    const { target, writers } = withPauses(processGroupTarget(pids[0]));
    const first = await writers.pause();
    await expect.poll(() => areStopped(pids)).toEqual([true, true]);
    const sent = target.send(pids[0], 'SIGSTOP');
    await first.resume();
    await sent;
    await expect.poll(() => areStopped(pids)).toEqual([true, false]);
    await (await writers.pause()).resume();
    expect(areStopped(pids)).toEqual([true, false]);
    await target.send(pids[0], 'SIGCONT');
    await writers.pause().then(async (pause) => {
      await expect.poll(() => areStopped(pids)).toEqual([true, true]);
      await pause.resume();
    });
  });

  it('leaves stopped what the task has stopped', async () => {
    const pids = await startTask();
    sendSignal(pids[1], 'SIGSTOP', false);
    await expect.poll(() => areStopped(pids)).toEqual([false, true]);
    await (await withPauses(processGroupTarget(pids[0])).writers.pause()).resume();
    expect(areStopped(pids)).toEqual([false, true]);
  });

  it.for([
    ['fails', false],
    ['reaches only some processes', true],
  ] as const)('ends although SIGCONT first %s', async ([, answer]) => {
    const pids = await startTask();
    const real = processGroupTarget(pids[0]);
    let losses = 3;
    const send: typeof real.send = async (pid, signal) =>
      signal === 'SIGCONT' && pid === pids[1] && losses-- > 0 ? answer : real.send(pid, signal);
    const pause = await withPauses({ ...real, send }).writers.pause();
    await expect.poll(() => areStopped(pids)).toEqual([true, true]);
    await pause.resume();
    await expect.poll(() => areStopped(pids)).toEqual([false, false]);
  });

  it('ends when the agent is killed', async () => {
    const pids = await startTask();
    const source = (path: string): string => JSON.stringify(new URL(`../../../${path}`, import.meta.url).href);
    const script = `const { withPauses } = await import(${source('tasks/program/pause.ts')});
      const { processGroupTarget } = await import(${source('drivers/program-signals.ts')});
      await withPauses(processGroupTarget(${pids[0]})).writers.pause();
      console.log('paused');
      for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);`;
    const agent = spawn(process.execPath, ['--input-type=module', '-e', script]);
    onTestFinished(() => void agent.kill('SIGKILL'));
    await once(agent.stdout, 'data');
    await expect.poll(() => areStopped(pids)).toEqual([true, true]);
    agent.kill('SIGKILL');
    await expect.poll(() => areStopped(pids)).toEqual([false, false]);
  });
});
