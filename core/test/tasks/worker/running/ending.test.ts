/** What stays in the bucket when a task ends. */

import { LONG } from '@synkti/testing/campaign';
import { describe, expect, it } from 'vitest';
import { arrayParts } from '../../../../tasks/queue/arrays/arrays.ts';
import { quietSeq } from '../../../../tasks/queue/checkpoints/checkpoint-states.ts';
import { leaseKey, manifestKey } from '../../../../tasks/queue/keys.ts';
import { task } from '../bench.ts';
import { LEASE } from '../samples.ts';
import { Scene } from '../scene.ts';

const refOf = (seq: number, doneMs: number) => {
  const manifest = manifestKey({ id: 'a', run: 1 }, 1, seq);
  return { fencingToken: 1, seq, manifest, bytes: 1, progress: null, doneMs };
};
const RETRY = { run: 2, resume: refOf(4, 500_000) };
const checkpointsAfterArchive = (scene: Scene): string[] => {
  scene.pass(600_000);
  expect(scene.s3.under('tasks/open/')).toEqual([]);
  return scene.s3.under('tasks/checkpoints/');
};

describe('a task that fails', () => {
  it.each([
    [true, 'failed'],
    [false, 'free'],
  ])('gets no retry if the cause is permanent: %s', (isPermanent, state) => {
    const scene = new Scene({ retries: 3 });
    const end = { exitCode: null, signal: null, problem: 'too much data', tail: '', longLog: false, isPermanent };
    scene.send({ type: 'task-ended', ...scene.execution, ...end });
    scene.pass(1);
    expect(scene.lease).toMatchObject({ state, failures: 1 });
  });

  it('keeps the checkpoint that it marked just before', () => {
    const scene = new Scene({ retries: 0 });
    scene.mark();
    scene.exit(1);
    scene.pass(200_000);
    expect(scene.lease.state).toBe('held');
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'failed', checkpoint: { seq: 1 } });
    expect(checkpointsAfterArchive(scene)).toHaveLength(1);
  });

  it('keeps a marked checkpoint whose upload is in progress', () => {
    const scene = new Scene({ checkpoint: { folder: 'state', intervalMs: null, notify: { by: 'none' } } });
    scene.mark();
    scene.exit(1);
    scene.saved();
    expect(scene.effects('save-task')).toHaveLength(1);
    expect(scene.lease).toMatchObject({ state: 'free', failures: 1, checkpoint: { seq: 1 } });
  });

  it('takes the quiet state if it had just resumed from an unconfirmed one, and the newest if that fails too', () => {
    const quiet = refOf(quietSeq(4), 400_000);
    const scene = new Scene(RETRY, { isConfirmed: false, otherState: quiet });
    expect(scene.effects('run-task')).toMatchObject([{ restore: RETRY.resume }]);
    scene.origin = { isConfirmed: false, otherState: RETRY.resume };
    scene.exit(1);
    expect(scene.lease).toMatchObject({
      failures: 0,
      checkpoint: quiet,
      tail: expect.stringContaining('the older state'),
    });
    scene.pass(100_000);
    expect(scene.logged('task-run')).toMatchObject([{ fallback: false }, { fallback: true, restore: quiet.manifest }]);
    scene.exit(1);
    expect(scene.lease.checkpoint).toEqual(RETRY.resume);
  });

  it('stays with an unconfirmed state from which it ran for long', () => {
    const checkpoint = { folder: 'state', intervalMs: null, notify: { by: 'none' } } as const;
    const scene = new Scene({ ...RETRY, checkpoint }, { isConfirmed: false, otherState: refOf(quietSeq(4), 1) });
    scene.pass(900_000);
    scene.exit(1);
    scene.pass(100_000);
    expect(scene.effects('run-task')).toMatchObject([{ restore: RETRY.resume }, { restore: RETRY.resume }]);
  });
});

describe('the reason of a failure', () => {
  it.each([
    [null, 'SIGSEGV', 'The task was ended by the signal SIGSEGV.\n'],
    [137, null, 'Exit code 137 usually means that the signal SIGKILL ended the task.\n'],
    [1, null, ''],
  ])('with exit code %s and signal %s is in the tail', (exitCode, signal, tail) => {
    const scene = new Scene();
    scene.exit(exitCode, { signal });
    expect(scene.lease.tail).toBe(tail);
  });

  it.each([
    ['sh: 4: uv: not found\n', 'the setup exited with code 127', 'uv'],
    ['sh: line 4: poetry: command not found\n', null, 'poetry'],
    ['/usr/bin/env: ‘conda’: No such file or directory\n', null, 'conda'],
    ['sh: 1: libuv: not found\n', null, undefined],
    ['sh: 1: uv: not found\n1\n2\n3\nValueError\n', null, undefined],
  ])('points to a recipe if %j shows that a package manager is missing', (tail, problem, section) => {
    const scene = new Scene();
    scene.exit(problem === null ? 127 : null, { tail, problem });
    expect(/dependencies\.md#(\w+)/.exec(scene.lease.tail)?.[1]).toBe(section);
  });

  it.each([
    ['uvx', 'uv'],
    ['train', undefined],
  ])('points to a recipe if the missing program %s is a package manager', (missingProgram, section) => {
    const scene = new Scene();
    scene.exit(null, { problem: 'any words', missingProgram });
    expect(/dependencies\.md#(\w+)/.exec(scene.lease.tail)?.[1]).toBe(section);
  });

  it('stays in a log of its own, because the next execution replaces the tail', () => {
    const scene = new Scene();
    scene.exit(1, { tail: 'Traceback\n' });
    expect(scene.effects('save-task-log')).toMatchObject([{ key: 'tasks/logs/a.1/1.log' }]);
  });

  it.each([
    [4_000, 0],
    [4_080, 1],
  ])("gets a log for %i bytes if the node's own line pushes their start out of the lease", (bytes, count) => {
    const scene = new Scene({ retries: 0 });
    scene.exit(139, { tail: 'a'.repeat(bytes) });
    expect(scene.effects('save-task-log')).toHaveLength(count);
  });
});

describe('a time limit', () => {
  it('counts all executions, and fails the task without a retry, whatever its exit code', () => {
    const scene = new Scene({ checkpoint: null, timeLimitMs: 3_600_000 });
    scene.pass(2_400_000);
    scene.exit(1);
    scene.pass(1_150_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(150_000);
    expect(scene.effects('stop-task')).toMatchObject([{ fencingToken: 2, timeoutMs: 30_000 }]);
    scene.exit(0);
    expect(scene.lease).toMatchObject({ state: 'failed', tail: 'The task reached its time limit of 1h.\n' });
    expect(scene.lease.tailFacts?.cause).toBe('time limit');
  });

  it('for kept work gives an execution that starts over the whole time', () => {
    const scene = new Scene({ checkpoint: null, timeLimitMs: 3_600_000, timeLimitFor: 'kept-work' });
    scene.pass(2_400_000);
    scene.exit(1);
    scene.pass(3_550_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(150_000);
    expect(scene.effects('stop-task')).toMatchObject([{ fencingToken: 2 }]);
  });

  it('starts again for a retry, and keeps the state that the task saves at its stop', () => {
    const scene = new Scene({ ...RETRY, timeLimitMs: 100_000 });
    scene.pass(80_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(20_000);
    scene.exit(0);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'failed', checkpoint: { seq: 1 } });
  });
});

describe('a checkpoint', () => {
  it('that a continued task has copied is its first save, and does not count against its time limit', () => {
    const scene = new Scene({ id: 'other' });
    const inherited = refOf(1, 500_000);
    scene.inherited = inherited;
    const spec = { ...scene.spec, id: 'a', timeLimitMs: 300_000 };
    Object.assign(scene, { spec });
    scene.submit(spec);
    scene.pass(100_000);
    expect(scene.lease).toMatchObject({ checkpoint: inherited, inheritedMs: 500_000 });
    scene.exit(1);
    scene.pass(100_000);
    expect(scene.effects('run-task').at(-1)).toMatchObject({ fencingToken: 2, restore: inherited });
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(200_000);
    expect(scene.effects('stop-task')).toMatchObject([{ task: 'a.1', fencingToken: 2 }]);
  });

  it('that the task confirmed is never replaced by a folder without a marker', () => {
    const scene = new Scene(RETRY, { isConfirmed: true, otherState: null });
    scene.pass(1_300_000);
    scene.leave();
    scene.exit(null, { signal: 'SIGKILL' });
    expect(scene.effects('save-task')).toEqual([]);
    expect(scene.lease.state).toBe('free');
  });

  it('contains no work that followed the last change of its files', () => {
    const scene = new Scene();
    scene.pass(150_000);
    scene.leave();
    scene.send({ type: 'task-not-notified', ...scene.execution });
    scene.exit(null, { signal: 'SIGTERM' });
    scene.saved({ stateDoneMs: 10_000 });
    expect(scene.lease.checkpoint?.doneMs).toBe(10_000);
    expect(scene.lease.attempts[0]?.redoneMs).toBeGreaterThan(140_000);
  });

  it('stays beside the next one, because a receiver may still restore it', () => {
    const scene = new Scene();
    for (let save = 0; save < 3; save++) {
      scene.pass(600_000);
      scene.saved();
    }
    expect(scene.effects('prune').at(-1)?.keep).toMatchObject([{ seq: 3 }, { seq: 2 }]);
  });

  it('of a canceled task stays for a retry', () => {
    const scene = new Scene();
    scene.pass(600_000);
    scene.saved();
    scene.s3.put('cli', leaseKey(scene.spec), JSON.stringify({ ...scene.lease, state: 'canceled', holder: null }));
    scene.pass(30_000);
    scene.exit(143);
    expect(checkpointsAfterArchive(scene)).toHaveLength(1);
  });
});

describe('a task with an output folder', () => {
  const finished = (): Scene => {
    const scene = new Scene({ output: 'out' });
    scene.pass(600_000);
    scene.saved();
    scene.exit(0);
    return scene;
  };

  it('is done when the folder is in the bucket, however long that takes', () => {
    const scene = finished();
    scene.pass(900_000);
    expect(scene.effects('save-output')).toMatchObject([{ prefix: 'tasks/outputs/a.1/1/' }]);
    expect(scene.lease.state).toBe('held');
    scene.send({ type: 'output-saved', ...scene.execution, files: 2, bytes: 9, note: null });
    expect(scene.lease).toMatchObject({ state: 'done', output: { fencingToken: 1, files: 2, bytes: 9 } });
    expect(checkpointsAfterArchive(scene)).toEqual([]);
  });

  const INCOMPLETE = [
    [{ files: 0 }, 'output folder is empty'],
    [{ files: 1, omitted: 1 }, 'so the checkpoint is kept'],
  ] as const;

  it.each(INCOMPLETE)('saves its last state and keeps its checkpoints if the output has %j', (output, note) => {
    const scene = finished();
    scene.send({ type: 'output-saved', ...scene.execution, ...output, bytes: 0, note: null });
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'done', checkpoint: { seq: 2 }, tail: expect.stringContaining(note) });
    expect(checkpointsAfterArchive(scene)).toHaveLength(2);
  });

  it.each([
    [false, { state: 'failed', failures: 1 }],
    [true, { state: 'free', failures: 0 }],
  ])('saves its last state if the upload fails, and runs again if the node is to blame: %s', (isNodeProblem, lease) => {
    const scene = finished();
    scene.send({ type: 'output-failed', ...scene.execution, why: 'no luck', isNodeProblem });
    scene.saved();
    const tail = 'cannot upload the output folder: no luck\n';
    expect(scene.lease).toMatchObject({ ...lease, tail, checkpoint: { seq: 2 } });
  });

  it('runs again if its node ends before the upload', () => {
    const scene = finished();
    scene.leave();
    scene.pass(112_500);
    expect(scene.lease).toMatchObject({ state: 'free', failures: 0, checkpoint: { seq: 1 } });
  });
});

describe('an array', () => {
  function withArray(tasks: number): { scene: Scene; keys: string[] } {
    const scene = new Scene();
    const parts = arrayParts(task('many'), [...Array(tasks).keys()]);
    for (const [key, part] of parts) scene.s3.put('cli', key, JSON.stringify(part));
    scene.pass(60_000);
    return { scene, keys: [...parts.keys()] };
  }

  it('runs beside many other small ones', () => {
    const scene = new Scene({ memoryMiB: 1 }, undefined, { maxTasks: 21 });
    for (const id of ['b', 'c', 'd', 'e', 'f']) {
      const parts = arrayParts(task(id, { memoryMiB: 1 }), [0, 1, 2, 3]);
      for (const [key, part] of parts) scene.s3.put('cli', key, JSON.stringify(part));
    }
    scene.pass(70_000);
    expect(scene.effects('run-task')).toHaveLength(21);
  });

  it('counts for scaling with the tasks that the node has not read', () => {
    const { entries, unreadTasks } = withArray(5_000).scene.bench.state.queue;
    expect(entries.length + unreadTasks).toBe(5_001);
    expect(unreadTasks).toBeGreaterThan(0);
  });

  it('whose part becomes unreadable does not end the worker', () => {
    const { scene, keys } = withArray(2);
    const [member] = scene.effects('run-task').slice(1);
    scene.s3.put('cli', keys[0] ?? '', '{}');
    scene.exit(0, { task: `${member?.spec.id}.1`, fencingToken: 1 });
    scene.pass(600_000);
    expect(scene.s3.under('tasks/ended/')).toHaveLength(1);
    expect(scene.lease.state).toBe('held');
  });

  it('keeps the leases of tasks in parts that the node has not read', { skip: !LONG }, () => {
    const { scene } = withArray(51_000);
    const lease = { ...LEASE, id: 'many-50999', state: 'free', holder: null };
    scene.s3.put('i-2', leaseKey(lease), JSON.stringify(lease));
    scene.pass(900_000);
    expect(scene.s3.objects.has(leaseKey(lease))).toBe(true);
  });
});
