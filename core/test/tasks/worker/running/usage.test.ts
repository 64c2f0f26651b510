import { describe, expect, it } from 'vitest';
import { idleDevices } from '../../../../sizes/gpus.ts';
import { parseLease } from '../../../../tasks/queue/parse.ts';
import { MAX_CHECKPOINT_TIMES } from '../../../../tasks/queue/reports/attempt-extras.ts';
import type { TaskSpec } from '../../../../tasks/queue/task.ts';
import { Scene } from '../scene.ts';

describe('the share of a node that a task pays for', () => {
  const shareOf = (task: Partial<TaskSpec>, gpus: number) => {
    const devices = idleDevices(Array<number>(gpus).fill(20_000));
    const node = { cpus: 8, memoryMiB: 10_000, gpuMemoryMiB: gpus * 20_000, devices };
    return new Scene({ memoryMiB: 1_000, gpuMemoryMiB: 0, ...task }, undefined, node).lease.attempts[0]?.share;
  };
  const work = { kind: 'process', command: ['train'], gpus: 1 } as const;

  it('is that of its scarcest resource', () => {
    expect(shareOf({}, 0)).toBe(0.1);
    expect(shareOf({ cpus: 4 }, 0)).toBe(0.5);
    expect(shareOf({ cpus: 4, memoryMiB: 9_000 }, 0)).toBe(0.9);
    expect(shareOf({ work }, 1)).toBe(1);
    expect(shareOf({ work }, 4)).toBe(0.25);
    expect(shareOf({ work, gpuMemoryMiB: 5_000 }, 1)).toBe(0.25);
  });
});

describe('the usage of an execution', () => {
  it('stays in a lease that an update frees', () => {
    const scene = new Scene({ checkpoint: null });
    scene.send({ type: 'task-usage', ...scene.execution, usage: { peakMemoryMiB: 10, cpuMs: 500 } });
    scene.pass(60_000);
    scene.send({ type: 'leaving', deadlineMs: null, cause: 'update' });
    scene.send({ type: 'stop', timeoutMs: 10_000 });
    scene.pass(5_000);
    const exit = { exitCode: null, signal: 'SIGTERM', problem: null, tail: '', longLog: false };
    scene.send({ type: 'task-ended', ...scene.execution, ...exit });
    scene.pass(1_000);
    expect(scene.lease.state).toBe('free');
    expect(scene.lease.attempts[0]?.usage).toEqual({ peakMemoryMiB: 10, cpuMs: 500 });
  });

  it('reaches the lease with each renewal, and with the end', () => {
    const scene = new Scene({ checkpoint: null });
    expect(scene.lease.attempts[0]).not.toHaveProperty('usage');
    scene.send({ type: 'task-usage', ...scene.execution, usage: { peakMemoryMiB: 10, cpuMs: 500 } });
    scene.pass(60_000);
    expect(scene.lease.attempts[0]).toMatchObject({ end: null, usage: { peakMemoryMiB: 10, cpuMs: 500 } });

    const usage = { peakMemoryMiB: 200, cpuMs: 2_000 };
    const exit = { exitCode: 0, signal: null, problem: null, tail: '', longLog: false };
    scene.send({ type: 'task-ended', ...scene.execution, ...exit, usage });
    expect(parseLease(JSON.stringify(scene.lease))).toMatchObject({ value: { attempts: [{ end: 'done', usage }] } });
  });
});

it('keeps the reason in the attempt if a failed save costs work', () => {
  const scene = new Scene({ checkpoint: { folder: 'ck', intervalMs: null, notify: { by: 'none' } } });
  scene.pass(60_000);
  scene.send({ type: 'leaving', deadlineMs: null, cause: 'interruption' });
  scene.send({ type: 'stop', timeoutMs: 30_000 });
  scene.pass(5_000);
  const exit = { exitCode: null, signal: 'SIGTERM', problem: null, tail: '', longLog: false };
  scene.send({ type: 'task-ended', ...scene.execution, ...exit });
  scene.send({ type: 'save-failed', ...scene.execution, why: 'S3 did not respond', isBlocked: true });
  scene.pass(1_000);
  expect(scene.lease).toMatchObject({ state: 'free', attempts: [{ saveProblem: 'S3 did not respond' }] });
});

it('records which programs got SIGUSR1', () => {
  const scene = new Scene({ output: 'out' });
  scene.send({ type: 'leaving', deadlineMs: null, cause: 'interruption' });
  scene.send({ type: 'stop', timeoutMs: 30_000 });
  scene.send({ type: 'task-signaled', ...scene.execution, names: ['python3', 'R'] });
  const exit = { exitCode: 0, signal: null, problem: null, tail: '', longLog: false };
  scene.send({ type: 'task-ended', ...scene.execution, ...exit });
  scene.saved();
  scene.pass(1_000);
  expect(parseLease(JSON.stringify(scene.lease))).toMatchObject({ value: { attempts: [{ signaled: 'python3, R' }] } });
});

it('records when the saved states were marked, and keeps an even sample of many', () => {
  const scene = new Scene({ checkpoint: { folder: 'ck', intervalMs: null, notify: { by: 'none' } }, output: 'out' });
  const markedMs: number[] = [];
  for (let n = 0; n < 100; n++) {
    scene.pass(7_000);
    scene.mark();
    markedMs.push(scene.bench.state.wallMs);
    scene.pass(3_000);
    scene.saved();
  }
  const { count, atMs = [] } = scene.lease.attempts[0]?.checkpoints ?? {};
  expect([count, atMs.length]).toEqual([100, MAX_CHECKPOINT_TIMES]);
  expect([atMs[0], atMs.at(-1)]).toEqual([markedMs[0], markedMs.at(-1)]);
  expect(markedMs).toEqual(expect.arrayContaining([...atMs]));
  expect(Math.max(...atMs.slice(1).map((ms, index) => ms - (atMs[index] ?? 0)))).toBeLessThanOrEqual(80_000);
});

it('dates an unmarked checkpoint by the last change of its files', () => {
  const scene = new Scene({ output: 'out' });
  scene.pass(600_000);
  scene.saved({ stateDoneMs: 100_000 });
  const { startedMs = 0, checkpoints } = scene.lease.attempts[0] ?? {};
  expect(checkpoints?.atMs.map((ms) => Math.round((ms - startedMs) / 10_000))).toEqual([10]);
});
