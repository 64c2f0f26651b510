/** When the worker keeps the files of a task without an output, and how long it waits for them. */
import { describe, expect, it } from 'vitest';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import type { TaskSpec } from '../../../../tasks/queue/task.ts';
import { Scene } from '../scene.ts';

function slowScene(change: Partial<TaskSpec>): Scene {
  const scene = new Scene({ retries: 0, ...change });
  scene.keepsFilesAtOnce = false;
  return scene;
}
const kept = (scene: Scene): void => scene.send({ type: 'files-kept', ...scene.execution });
const secondsLeft = (scene: Scene): number[] =>
  scene.effects('keep-files').map(({ byMs }) => (byMs - scene.bench.nowMs) / 1_000);

describe('a task that fails', () => {
  it('keeps its files after the last attempt only, and never as a checkpoint', () => {
    const scene = slowScene({ retries: 1 });
    scene.exit(1);
    scene.pass(100_000);
    expect(scene.effects('keep-files')).toEqual([]);
    scene.exit(1);
    scene.pass(200_000);
    expect(scene.effects('keep-files')).toMatchObject([{ reason: 'failure', fencingToken: 2 }]);
    expect(scene.lease.state).toBe('held');
    kept(scene);
    expect(scene.lease).toMatchObject({ state: 'failed', failures: 2, checkpoint: null });
  });

  it('saves its marked state first', () => {
    const scene = slowScene({});
    scene.mark();
    scene.exit(1);
    expect(scene.effects('keep-files')).toEqual([]);
    scene.saved();
    kept(scene);
    expect(scene.lease).toMatchObject({ state: 'failed', checkpoint: { seq: 1 } });
  });

  it.each([
    [{ checkpoint: null }, 'failed'],
    [{ checkpoint: null, output: 'out' }, 'held'],
  ])('with %j is then %s', (change, state) => {
    const scene = slowScene(change);
    scene.exit(1);
    expect(scene.lease.state).toBe(state);
  });

  it('fails without its files if the host does not answer', () => {
    const scene = slowScene({});
    scene.exit(1);
    scene.pass(304_000);
    expect(scene.lease.state).toBe('held');
    scene.pass(1_000);
    expect(scene.lease.state).toBe('failed');
  });

  it('leaves the network to the checkpoints of others in a drain', () => {
    const scene = slowScene({});
    scene.exit(1);
    scene.leave();
    expect(secondsLeft(scene)).toEqual([300, 10]);
    scene.pass(15_000);
    expect(scene.lease.state).toBe('failed');
  });
});

describe('a task that is done', () => {
  function withOutput(files: number, unchanged: string[] = []): Scene {
    const scene = slowScene({ checkpoint: null, output: 'out' });
    scene.exit(0);
    scene.send({ type: 'output-saved', ...scene.execution, files, unchanged, bytes: 0, note: null });
    return scene;
  }

  it.each([
    [0, [], ['empty-output']],
    [1, ['.gitkeep'], ['empty-output']],
    [2, ['.gitkeep'], []],
  ])('with %i files, of which %j are unchanged, keeps files for: %j', (files, unchanged, reasons) => {
    const scene = withOutput(files, unchanged);
    expect(scene.effects('keep-files').map(({ reason }) => reason)).toEqual(reasons);
    kept(scene);
    expect(scene.lease.state).toBe('done');
  });

  it('uses the time of a notice for its files, and is done before its node ends', () => {
    const scene = withOutput(0);
    scene.leave(113_000);
    expect(secondsLeft(scene)[1]).toBeGreaterThan(90);
    scene.pass(112_500);
    expect(scene.lease.state).toBe('done');
  });
});

it.each([
  [0, 'done', { state: 'done', hasKeptFiles: true }],
  [1, 'failure', { state: 'failed' }],
])('a task without folders that exits with %i ends only after its other files are kept', (code, reason, lease) => {
  const scene = slowScene({ checkpoint: null });
  scene.exit(code, { hasOtherFiles: true });
  expect([scene.effects('keep-files'), scene.lease]).toMatchObject([[{ reason }], { state: 'held' }]);
  kept(scene);
  expect(scene.lease).toMatchObject(lease);
});

it('keeps the output folder too if a cancellation overtakes the other files of a program that has succeeded', () => {
  const scene = slowScene({ checkpoint: null, output: 'out' });
  scene.exit(0, { hasOtherFiles: true });
  scene.send({ type: 'output-saved', ...scene.execution, files: 1, bytes: 1, note: null });
  const canceled = { ...scene.lease, state: 'canceled', holder: null, keepsFiles: true, fencingToken: 2 };
  scene.s3.put('cli', leaseKey(scene.spec), JSON.stringify(canceled));
  kept(scene);
  expect(scene.effects('keep-files').map(({ reason }) => reason)).toEqual(['done', 'cancel']);
  expect(scene.effects('drop-task')).toEqual([]);
  kept(scene);
  expect(scene.effects('drop-task')).toHaveLength(1);
});

it.each([
  [{ keepsFiles: true, fencingToken: 2 }, 1],
  [{ keepsFiles: true, fencingToken: 3 }, 0],
  [{ fencingToken: 2 }, 0],
])('a cancellation with %j keeps the files %i times, between the exit and their deletion', (change, times) => {
  const scene = slowScene({});
  scene.s3.put(
    'cli',
    leaseKey(scene.spec),
    JSON.stringify({ ...scene.lease, state: 'canceled', holder: null, ...change }),
  );
  scene.pass(30_000);
  expect(scene.effects('keep-files')).toEqual([]);
  scene.exit(143);
  expect([scene.effects('keep-files').length, scene.effects('drop-task').length]).toEqual([times, 1 - times]);
  kept(scene);
  expect(scene.effects('drop-task')).toHaveLength(1);
});
