/** No test here exhausts memory. They check the scores that the kernel gets, and the texts after its count has risen. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { type MemoryUse, outOfMemoryScore } from '@synkti/core/tasks/memory-scores';
import { MIB } from '@synkti/core/units';
import { ON_LINUX } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type MachineMemory, MemoryWatch } from '../../../tasks/program/out-of-memory.ts';
import { startProcess } from '../../../tasks/program/program.ts';
import { eventually } from '../../wait.ts';
import { newRoot } from '../world.ts';

const TOTAL_MIB = 16_000;
const use = (requestMiB: number, usedMiB: number, largestMiB = usedMiB): MemoryUse => ({
  requestMiB,
  usedMiB,
  largestMiB,
});
/** No process has this ID. */
const GONE = 2 ** 22 + 1;

it.each([
  ['a small task above its request, beside a large one within it', [use(1_000, 3_000), use(12_000, 12_000)]],
  ['many small workers, beside one process that is less far above', [use(2_000, 10_000, 500), use(1_000, 5_000)]],
  ['one process, beside workers that are less far above', [use(1_000, 7_000), use(4_000, 8_000, 500)]],
  ['workers, beside a task that requested most of the node', [use(1_000, 9_000, 100), use(14_000, 6_000)]],
])('the kernel would first end %s', (_, uses) => {
  const scores = uses.map((one) => outOfMemoryScore(one, uses, TOTAL_MIB));
  // This is the formula of oom_badness in Linux.
  const [first = 0, second = 0] = uses.map(
    ({ largestMiB }, at) => largestMiB + ((scores[at] ?? 0) * TOTAL_MIB) / 1_000,
  );
  expect(first).toBeGreaterThan(second);
  expect(scores.filter((score) => score < 0 || score > 1_000)).toEqual([]);
});

function newMachine() {
  const machine = { totalMiB: TOTAL_MIB, uses: new Map(), kills: 7, countKills: (): number => machine.kills };
  return machine;
}

function watch(machine: MachineMemory, requestMiB: number, user: number | null = null) {
  const notes: string[] = [];
  return { notes, watch: new MemoryWatch({ requestMiB, user, note: (text) => void notes.push(text) }, machine) };
}

it.each([
  [null, 'SIGKILL', true, true],
  [137, null, true, true],
  [null, 'SIGKILL', false, false],
  [1, null, true, false],
])(
  'exit code %s, signal %s, a kill by the kernel: %s; lack of memory is named: %s',
  async (exitCode, signal, hasKilled, isNamed) => {
    const machine = newMachine();
    const task = watch(machine, 1_024);
    if (hasKilled) machine.kills++;
    const { problem } = await task.watch.close({ exitCode, signal, problem: null as string | null });
    expect(problem?.includes('out of memory') ?? false).toBe(isNamed);
  },
);

it.each([
  [10_000, true],
  [3_600_000, false],
])('a SIGKILL %i ms after a kill by the kernel; lack of memory is named: %s', async (laterMs, isNamed) => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const machine = newMachine();
  const task = watch(machine, 1_024);
  machine.kills++;
  await task.watch.onSample({ pids: [], usedMiB: 100, largestMiB: 100 });
  vi.advanceTimersByTime(laterMs);
  const { problem } = await task.watch.close({ exitCode: null, signal: 'SIGKILL', problem: null });
  expect(problem !== null).toBe(isNamed);
});

it('tells only the task that is furthest above its request why it has lost a process', async () => {
  const machine = newMachine();
  const tasks = [watch(machine, 1_024), watch(machine, 2_048), watch(machine, 4_096)];
  const sample = { pids: [GONE], usedMiB: 3_072, largestMiB: 1_024 };
  for (const task of tasks) await task.watch.onSample(sample);
  machine.kills++;
  for (const task of [...tasks, ...tasks]) await task.watch.onSample(sample);
  const advice = /The task last used 3(\.0+)? GiB, but its memory is 1(\.0+)? GiB\. Raise it with --memory/;
  expect(tasks.map(({ notes }) => notes)).toEqual([[expect.stringMatching(advice)], [], []]);
  const exit = await tasks[0]?.watch.close({ exitCode: 137, signal: null, problem: null });
  expect(exit).toMatchObject({ cause: 'out of memory' });
  expect([exit?.problem, machine.uses.size]).toEqual([expect.stringMatching(advice), 2]);
});

it('reports the use before the kill, although a later sample sees the dying process', async () => {
  const machine = newMachine();
  const task = watch(machine, 1_024).watch;
  await task.onSample({ pids: [], usedMiB: 3_072, largestMiB: 3_072 });
  machine.kills++;
  await task.onSample({ pids: [], usedMiB: 0, largestMiB: 0 });
  const { problem } = await task.close({ exitCode: null, signal: 'SIGKILL', problem: null as string | null });
  expect(problem).toMatch(/last used 3(\.0+)? GiB.*Raise it with --memory/);
});

it('counts neither a setup nor a program that has ended among the tasks that share the memory', async () => {
  const machine = newMachine();
  const setup = new MemoryWatch({ requestMiB: undefined, user: null, note: () => {} }, machine);
  const ended = watch(machine, 1_024).watch;
  await ended.close({ exitCode: 0, signal: null, problem: null });
  for (const one of [setup, ended]) await one.onSample({ pids: [], usedMiB: 3_072, largestMiB: 1_024 });
  expect(machine.uses.size).toBe(0);
});

describe('the score in /proc', ON_LINUX, () => {
  const scoreOf = (pid: number | string): number => Number(readFileSync(`/proc/${pid}/oom_score_adj`, 'latin1'));

  it.each(process.getuid?.() === 0 ? [null, 70_302] : [null])(
    'follows the memory of a task of user %s',
    async (user) => {
      const child = spawn('sleep', ['600'], { cwd: '/', ...(user !== null && { uid: user, gid: user }) });
      onTestFinished(() => void child.kill());
      await once(child, 'spawn');
      const pids = [child.pid ?? GONE];
      const task = watch(newMachine(), 4_000, user);
      await task.watch.onSample({ pids, usedMiB: 100, largestMiB: 100 });
      expect(pids.map(scoreOf)).toEqual([750]);
      await task.watch.onSample({ pids, usedMiB: 3_000, largestMiB: 1_000 });
      expect(pids.map(scoreOf)).toEqual([875]);
    },
  );

  it('is set for the processes of a task by its samples', async () => {
    const cwd = newRoot();
    const logPath = join(cwd, 'log');
    const memoryMiB = totalmem() / MIB / 4;
    const command = ['sh', '-c', 'sleep 600 & echo $!; wait'];
    const started = await startProcess({
      command,
      cwd,
      environment: {},
      user: null,
      logPath,
      stateDir: cwd,
      memoryMiB,
    });
    if (!started.ok) throw new Error(started.error.reason);
    const program = started.value;
    onTestFinished(async () => {
      program.stop(0);
      await program.ended;
      rmSync(cwd, { recursive: true });
    });
    const sampledScore = (): number => {
      program.sampleUsage();
      return scoreOf(readFileSync(logPath, 'latin1').trim() || 'self');
    };
    expect(Math.abs((await eventually(sampledScore, (score) => score > 700)) - 750)).toBeLessThan(5);
  });
});
