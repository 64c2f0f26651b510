/** What the worker does with a task whose checkpoints are images. */
import { describe, expect, it } from 'vitest';
import { leaseKey, manifestKey } from '../../../../tasks/queue/keys.ts';
import { serializeLease } from '../../../../tasks/queue/leases.ts';
import type { Attempt, Lease, TaskSpec } from '../../../../tasks/queue/task.ts';
import { parseNote, writeNote } from '../../../../tasks/worker/drain/note.ts';
import { describeAttemptEnd } from '../../../../tasks/worker/running/program.ts';
import type { OwnedTask } from '../../../../tasks/worker/running/task-state.ts';
import { wallMs } from '../../../../time.ts';
import { task } from '../bench.ts';
import { LEASE } from '../samples.ts';
import { Scene } from '../scene.ts';

const SUSPEND: Partial<TaskSpec> = {
  suspend: true,
  retries: 2,
  checkpoint: { folder: 'image', intervalMs: 1_800_000, notify: { by: 'none' } },
};
const imageOf = (id: string, cpu: string) => {
  const manifest = manifestKey({ id, run: 1 }, 1, 1);
  return { fencingToken: 1, seq: 1, manifest, bytes: 1, progress: null, doneMs: 500_000, cpu };
};
const RESUMED = { run: 2, resume: imageOf('a', 'here') };
const sceneOf = (change: Partial<TaskSpec> = {}): Scene =>
  new Scene({ ...SUSPEND, ...change }, undefined, { cpu: 'here' });
const restores = (scene: Scene) => scene.effects('run-task').map(({ restore }) => restore?.manifest ?? null);
const LATE_MS = 700_000;

describe('a drain', () => {
  it('suspends the task at once, whatever its stop timeout, and records the CPU with its image', () => {
    const scene = sceneOf({ stopTimeoutMs: 1_000 });
    scene.leave();
    const [stop] = scene.effects('stop-task');
    expect([stop?.suspends, (stop?.timeoutMs ?? 0) > 90_000, scene.effects('notify-task')]).toEqual([true, true, []]);
    scene.exit(null, { signal: 'SIGTERM' });
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', failures: 0, checkpoint: { seq: 1, cpu: 'here' } });
  });

  it('keeps the last image, and says why, if there is no newer one', () => {
    const scene = sceneOf();
    scene.pass(1_800_000);
    scene.saved();
    scene.pass(20_000);
    scene.leave();
    scene.exit(null, { signal: 'SIGTERM' });
    scene.send({ type: 'save-failed', ...scene.execution, why: 'no CRIU', isBlocked: true });
    expect(scene.lease).toMatchObject({
      state: 'free',
      checkpoint: { seq: 1 },
      attempts: [{ saveProblem: 'no CRIU' }],
    });
    expect(scene.effects('note-task')).toMatchObject([
      { text: 'The last state of the program is not saved: no CRIU. The checkpoint lacks 25s of work.' },
    ]);
  });

  it.each([
    ['is done if its program has succeeded without a signal', 0, true, 'done'],
    ['runs again if its program has exited after a signal', 0, false, 'free'],
    ['runs again if its program has failed', 1, true, 'free'],
  ])('%s', (_, exitCode, endedByItself, state) => {
    const scene = sceneOf();
    scene.leave();
    scene.exit(exitCode, { endedByItself });
    if (state === 'free') scene.send({ type: 'save-failed', ...scene.execution, why: 'it has ended', isBlocked: true });
    expect(scene.lease).toMatchObject({ state, failures: 0 });
  });

  it('waits for the task if it can, because the next node may have other libraries', () => {
    expect(sceneOf().effects('publish').at(-1)?.immovableTasks).toBe(1);
  });
});

it('suspends a task at its time limit, but not one that it has lost, or one with checkpoints of its own', () => {
  const limited = sceneOf({ timeLimitMs: 60_000, stopTimeoutMs: 1 });
  limited.pass(60_000);
  expect(limited.effects('stop-task')).toMatchObject([{ suspends: true, timeoutMs: 3_600_000 }]);
  const lost = sceneOf();
  lost.s3.put('cli', leaseKey(lost.spec), serializeLease({ ...lost.lease, state: 'canceled', holder: null }));
  lost.pass(30_000);
  const other = new Scene({}, undefined, { cpu: 'here' });
  other.leave();
  other.mark();
  other.pass(100_000);
  other.exit(0);
  other.saved();
  expect([lost, other].map((scene) => scene.effects('stop-task').map(({ suspends }) => suspends))).toEqual([
    [undefined],
    [undefined],
  ]);
  expect(other.lease.checkpoint).not.toHaveProperty('cpu');
});

describe('the time limit of a retry that has given up its image', () => {
  it('starts at zero after a failure, also for later executions', () => {
    const scene = sceneOf({ ...RESUMED, timeLimitMs: 2_400_000 });
    scene.exit(1);
    scene.pass(1_900_000);
    scene.saved();
    scene.exit(137, { problem: 'the node ran out of memory' });
    scene.pass(400_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(250_000);
    expect(scene.effects('stop-task')).toMatchObject([{ fencingToken: 3 }]);
  });

  it.each([null, { ...RESUMED.resume, doneMs: 200_000 }])('starts where a restore falls back to: %#', (from) => {
    const scene = sceneOf({ id: 'other' });
    scene.restart = { from, reason: 'It differs.' };
    scene.submit(task('a', { ...SUSPEND, ...RESUMED, timeLimitMs: 300_000 }));
    scene.pass(290_000);
    expect(scene.effects('stop-task')).toEqual([]);
    scene.pass(110_000);
    expect(scene.effects('stop-task')).toMatchObject([{ task: 'a.2' }]);
  });
});

it('saves no image of a program that has succeeded', () => {
  const scene = sceneOf({ output: 'out' });
  scene.exit(0);
  scene.send({ type: 'output-saved', ...scene.execution, files: 0, bytes: 0, note: null });
  expect([scene.lease.state, scene.effects('save-task')]).toEqual(['done', []]);
});

describe('a task that fails after a restore', () => {
  it('starts over, the first time without using a retry', () => {
    const scene = sceneOf({ ...RESUMED, retries: 0 });
    scene.exit(1);
    const restartReason = expect.stringMatching(/It starts over, without using a retry\.$/);
    expect(scene.lease).toMatchObject({ failures: 0, checkpoint: null, attempts: [{ restartReason }, { end: null }] });
    scene.pass(60_000);
    expect(scene.effects('note-task')).toMatchObject(
      [1, 2].map((fencingToken) => ({ fencingToken, text: restartReason })),
    );
    expect(restores(scene)).toEqual([RESUMED.resume.manifest, null]);
    scene.exit(1);
    expect(scene.lease).toMatchObject({ state: 'failed', failures: 1 });
  });

  it('uses a retry the next time', () => {
    const scene = sceneOf(RESUMED);
    scene.exit(1);
    scene.pass(1_900_000);
    scene.saved();
    scene.exit(1);
    expect(scene.lease).toMatchObject({ failures: 1, checkpoint: { fencingToken: 2 } });
    scene.pass(60_000);
    scene.exit(1);
    expect(scene.lease).toMatchObject({ state: 'free', failures: 2, checkpoint: null });
    expect(scene.lease.attempts[2]?.restartReason).toMatch(/It starts over\.$/);
  });

  it('gets its image once more if it fails late', () => {
    const scene = sceneOf(RESUMED);
    for (const _ of [1, 2]) {
      scene.pass(LATE_MS);
      scene.exit(1);
    }
    scene.pass(60_000);
    expect(restores(scene)).toEqual([RESUMED.resume.manifest, RESUMED.resume.manifest, null]);
    expect(scene.lease.failures).toBe(1);
  });

  it('does not fail for good before it has run without a restore', () => {
    const scene = sceneOf({ ...RESUMED, retries: 0 });
    scene.pass(LATE_MS);
    scene.exit(1);
    expect(scene.lease).toMatchObject({ state: 'free', failures: 0 });
  });

  it('keeps its image if the cause is known', () => {
    const scene = sceneOf(RESUMED);
    scene.exit(137, { problem: 'the node ran out of memory' });
    scene.pass(60_000);
    expect([scene.lease.failures, restores(scene)[1]]).toEqual([1, RESUMED.resume.manifest]);
  });
});

describe('the next node', () => {
  /** Returns a node with another CPU than the image of task b, whose lease was written just now. */
  function besideImage(cpu: string, lease: Partial<Lease>): Scene {
    const scene = sceneOf();
    const spec = task('b', SUSPEND);
    const stored = {
      ...LEASE,
      id: 'b',
      run: spec.run,
      failures: 0,
      attempts: [],
      checkpoint: imageOf('b', cpu),
      ...lease,
    };
    scene.s3.put('i-2', leaseKey(spec), serializeLease(stored));
    scene.submit(spec);
    return scene;
  }
  const runsB = (scene: Scene): boolean => scene.effects('run-task').some(({ spec }) => spec.id === 'b');
  const [FREE, HELD] = [{ state: 'free', holder: null } as const, { state: 'held', holder: 'i-2' } as const];

  it.each([
    ['a free task at once if its CPU matches', 'here', FREE, 0, 70_000],
    ['a free task after the wait if it does not', 'other', FREE, 890_000, 100_000],
    ['the task of a failed node after its lease and the wait', 'other', HELD, 950_000, 100_000],
  ])('takes %s', (_, cpu, lease, notBeforeMs, withinMs) => {
    const scene = besideImage(cpu, lease);
    scene.pass(notBeforeMs);
    expect(runsB(scene)).toBe(false);
    scene.pass(withinMs);
    expect(runsB(scene)).toBe(true);
  });

  it('records that it has started over, and counts no earlier work', () => {
    const scene = besideImage('here', FREE);
    scene.restart = { from: null, reason: 'x'.repeat(500) };
    scene.pass(100_000);
    const { attempts } = JSON.parse(
      scene.s3.objects.get(leaseKey({ id: 'b', run: 1 }))?.body.replace(/^\{"attempts":\{.*?\]\},/, '{') ?? '',
    );
    expect(attempts).toMatchObject([{ restartReason: 'x'.repeat(400) }]);
    expect(scene.bench.state.tasks.get('b.1')?.restoredFrom).toBeNull();
  });

  it.each([
    ['from scratch', null, [300_000, 200_000]],
    ['from an older image', { ...imageOf('b', 'here'), doneMs: 400_000 }, [0, 100_000]],
  ])('counts the work of the image as redone, once, if it starts %s', (_, from, expected) => {
    const attempts = [300_000, 200_000].map((endedMs, index) => ({
      ...(LEASE.attempts[0] as Attempt),
      fencingToken: index + 1,
      startedMs: wallMs(0),
      endedMs: wallMs(endedMs),
      redoneMs: 0,
      end: 'interrupted' as const,
    }));
    const checkpoint = { ...imageOf('b', 'here'), fencingToken: 2, manifest: manifestKey({ id: 'b', run: 1 }, 2, 1) };
    const scene = besideImage('here', { ...FREE, fencingToken: 2, attempts, checkpoint });
    scene.restart = { from, reason: 'It differs.' };
    scene.pass(200_000);
    const task = scene.bench.state.tasks.get('b.1') as OwnedTask;
    const lease = task.leaseState.lease as Lease;
    expect(lease.attempts.map(({ redoneMs }) => redoneMs)).toEqual([...expected, 0]);
    const ownWorkMs = scene.bench.state.nowMs - (task.startedMs ?? 0);
    expect(describeAttemptEnd(scene.bench.state, task, lease, 'interrupted').redoneMs).toBe(Math.round(ownWorkMs));
  });

  it('takes no such task if CRIU does not work on it', () => {
    const scene = new Scene(SUSPEND);
    scene.submit(task('c'));
    scene.pass(200_000);
    expect(scene.effects('run-task').map(({ spec }) => spec.id)).toEqual(['c']);
  });

  it('accepts an offer only from the same CPU', () => {
    const sender = sceneOf();
    const address = { host: '10.0.0.2', port: 7946 };
    const peer = { id: 'i-2', address, leaving: false, freeMemoryMiB: 9_000, freeGpuMemoryMiB: 9_000, cachedData: [] };
    sender.send({ type: 'peers', peers: [peer] });
    sender.leave();
    const offer = parseNote(writeNote(sender.effects('ask')[0]?.note ?? { type: 'ok' }));
    if (!offer.ok) throw new Error(offer.error);
    const responses = ['here', 'other'].map((cpu) => {
      const receiver = new Scene({ id: 'z' }, undefined, { cpu });
      receiver.send({ type: 'asked', connection: 1, from: 'i-9', note: offer.value });
      return receiver.effects('answer')[0]?.note.type;
    });
    expect(responses).toEqual(['accept', 'refuse']);
  });
});
