/** What a task gets of a drain, with the times of a real node: 113 s after a notice. */
import { describe, expect, it } from 'vitest';
import { MAX_STOP_MS } from '../../../../tasks/worker/drain/stop-times.ts';
import { task } from '../bench.ts';
import { Scene } from '../scene.ts';

const undelivered = (scene: Scene) => scene.send({ type: 'task-not-notified', ...scene.execution });

describe('a notified task', () => {
  it('receives SIGTERM when it has marked its checkpoint, and not before', () => {
    const scene = new Scene();
    scene.leave();
    scene.pass(40_000);
    expect(scene.effects('notify-task')).toHaveLength(1);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.mark();
    expect(scene.effects('stop-task')).toHaveLength(1);
    scene.exit(null, { signal: 'SIGTERM' });
    scene.pass(60_000);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 1 }, failures: 0 });
    expect(scene.logged('task-stopped')).toMatchObject([
      { notified: true, marked: true, saveMs: 40_000, killed: false },
    ]);
  });

  it.each([
    [true, 1],
    [undefined, 0],
  ] as const)('uploads a save while its program ends if that save was due: %s', (wasDue, early) => {
    const scene = new Scene();
    scene.leave();
    scene.pass(1_000);
    scene.send({ type: 'task-marked', ...scene.execution, progress: null, ...(wasDue && { wasDue }) });
    expect(scene.effects('save-task')).toHaveLength(early);
    scene.exit(null, { signal: 'SIGTERM' });
    scene.saved();
    expect(scene.effects('save-task')).toHaveLength(1);
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 1 } });
  });

  it('keeps its stop timeout and the time of its upload if it never marks one', () => {
    const scene = new Scene();
    scene.send({ type: 'bandwidth', bytesPerSecond: 1_000_000 });
    scene.size(20_000_000);
    scene.leave();
    scene.pass(55_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(1_000);
    expect(scene.effects('stop-task')).toMatchObject([{ timeoutMs: 30_000 }]);
  });

  it.each([
    ['before the first measurement', 3e9, null],
    ['before the first measurement', 100e9, null],
    ['although the measured rate is too low', 100e9, 200e6],
  ])('has time to save, and its upload is tried, %s (%d bytes)', (_, bytes, bytesPerSecond) => {
    const scene = new Scene();
    if (bytesPerSecond !== null) scene.send({ type: 'bandwidth', bytesPerSecond });
    scene.size(bytes);
    scene.leave();
    scene.pass(35_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.mark();
    scene.exit(0);
    scene.pass(60_000);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 1 } });
  });

  it.each([0, 1])('is interrupted if it exits with %i after its save', (exitCode) => {
    const scene = new Scene();
    scene.leave();
    scene.pass(1_000);
    scene.exit(exitCode);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', failures: 0, attempts: [{ end: 'interrupted' }] });
  });

  it('is not one that is about to finish, until it overruns its estimate', () => {
    const scene = new Scene({ expectedMs: 30_000 });
    scene.leave();
    scene.pass(15_000);
    expect(scene.effects('notify-task')).toEqual([]);
    scene.pass(15_000);
    expect(scene.effects('notify-task')).toHaveLength(1);
  });
});

describe('a task without a handler for the notification', () => {
  it.each([
    [30_000, 99_900],
    [60_000, 60_000],
    [5_000, 5_000],
    [600_000, 99_900],
  ])('with a stop timeout of %i ms receives SIGTERM at once, and has %i ms', (stopTimeoutMs, timeoutMs) => {
    const scene = new Scene({ stopTimeoutMs });
    scene.leave();
    undelivered(scene);
    expect(scene.effects('stop-task')).toMatchObject([{ timeoutMs }]);
  });

  it('gets a try of its upload, although the estimate says that it does not fit', () => {
    const scene = new Scene();
    scene.size(50_000_000_000);
    scene.leave();
    undelivered(scene);
    scene.exit(0);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 1 } });
  });
});

describe('a drain without a notice', () => {
  it('gives a task its whole stop timeout, and the time that its upload needs', () => {
    const scene = new Scene({ stopTimeoutMs: 600_000 });
    scene.leave(null);
    scene.send({ type: 'stop', timeoutMs: MAX_STOP_MS });
    undelivered(scene);
    expect(scene.effects('stop-task')).toMatchObject([{ timeoutMs: 600_000 }]);
    scene.pass(500_000);
    scene.exit(0);
    scene.pass(1_200_000);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 1 } });
  });

  it('waits two minutes for a program that catches the notification without saving', () => {
    const scene = new Scene();
    scene.leave(null);
    scene.pass(119_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(1_000);
    expect(scene.effects('stop-task')).toHaveLength(1);
  });

  it('shortens a running stop when a notice arrives', () => {
    const scene = new Scene({ stopTimeoutMs: 600_000 });
    scene.leave(null);
    undelivered(scene);
    scene.pass(10_000);
    scene.leave();
    expect(scene.effects('stop-task')).toMatchObject([{ timeoutMs: 600_000 }, { timeoutMs: 99_900 }]);
  });
});

it('claims nothing on a cordoned node, and reports the tasks that cannot move', () => {
  const scene = new Scene({ checkpoint: null });
  scene.send({ type: 'cordon', isCordoned: true });
  scene.submit(task('b'));
  scene.pass(300_000);
  expect(scene.effects('run-task')).toHaveLength(1);
  expect(scene.effects('stop-task')).toEqual([]);
  expect(scene.effects('publish').at(-1)).toMatchObject({ immovableTasks: 1, freeMemoryMiB: 0 });
  scene.send({ type: 'cordon', isCordoned: false });
  scene.pass(60_000);
  expect(scene.effects('run-task')).toHaveLength(2);
});
