/** One worker in an outage of S3. test/dst/stories/s3-outages.txt has whole clusters. */
import { describe, expect, it } from 'vitest';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import { MAX_LOST, serializeLease } from '../../../../tasks/queue/leases.ts';
import type { Lease, TaskSpec } from '../../../../tasks/queue/task.ts';
import type { PeerView } from '../../../../tasks/worker/port.ts';
import { MINUTE_MS } from '../../../../units.ts';
import { Scene } from '../scene.ts';

const PEER: PeerView = {
  id: 'i-2',
  address: { host: '10.0.0.2', port: 7946 },
  leaving: false,
  freeMemoryMiB: 0,
  freeGpuMemoryMiB: 0,
  cachedData: [],
};

function inOutage(change: Partial<TaskSpec> = {}, peers: readonly PeerView[] = []): Scene {
  const scene = new Scene({ checkpoint: null, ...change });
  scene.send({ type: 'peers', peers });
  scene.isUnavailable = () => true;
  scene.pass(3 * MINUTE_MS);
  return scene;
}

function recover(scene: Scene): void {
  scene.isUnavailable = () => false;
  scene.pass(6_000);
}

const commands = (scene: Scene): string[] => [
  ...scene.logged('task-waits-for-s3').map(() => 'wait'),
  ...scene.logged('task-has-s3-again').map(() => 'renewed'),
  ...scene.effects('stop-task').map(({ type }) => type),
];

describe('a program whose lease cannot be renewed', () => {
  it.for([
    ['lacks S3 too', { s3: 'lost' }, 'wait'],
    ['has not reached S3 yet', { s3: 'untried' }, 'wait'],
    ['is draining', { leaving: true }, 'wait'],
    ['says nothing, as one of an earlier release does', {}, 'stop-task'],
  ] as const)('with a peer that %s', ([, change, command]) => {
    expect(commands(inOutage({}, [{ ...PEER, ...change }]))).toEqual([command]);
  });

  it('runs on if S3 fails only writes', () => {
    const scene = new Scene();
    scene.isUnavailable = ({ op }) => op === 'put';
    scene.pass(9 * MINUTE_MS);
    recover(scene);
    expect(commands(scene)).toEqual(['wait', 'renewed']);
  });
});

describe('a program that runs on without S3', () => {
  it('gets its next checkpoint only when S3 is back', () => {
    const scene = inOutage({ checkpoint: { folder: 'state', intervalMs: 4 * MINUTE_MS, notify: { by: 'none' } } });
    scene.pass(5 * MINUTE_MS);
    expect(scene.effects('save-task')).toEqual([]);
    recover(scene);
    scene.saved();
    expect(scene.lease.checkpoint?.doneMs).toBeGreaterThan(8 * MINUTE_MS);
  });

  it.for([
    ['is killed at once if another node has its task', { holder: 'i-2' }, 0],
    ['gets its stop timeout if its task was canceled', { state: 'canceled', holder: null }, 30_000],
  ] as const)('%s', ([, change, timeoutMs]) => {
    const scene = inOutage();
    const lease: Lease = { ...scene.lease, ...change, fencingToken: 2, nonce: 'other' };
    scene.s3.put('other', leaseKey(scene.spec), serializeLease(lease));
    recover(scene);
    expect(commands(scene)).toEqual(['wait', 'stop-task']);
    expect(scene.effects('stop-task')).toMatchObject([{ timeoutMs }]);
  });

  it('is not notified of a drain, and is stopped before its deadline', () => {
    const scene = inOutage({ checkpoint: { folder: 'state', intervalMs: null, notify: { by: 'signal' } } });
    scene.leave(113_000);
    scene.pass(30_000);
    expect(commands(scene)).toEqual(['wait']);
    scene.pass(80_000);
    expect(commands(scene)).toEqual(['wait', 'stop-task']);
    expect(scene.effects('notify-task')).toEqual([]);
  });
});

describe('a failure after an outage', () => {
  it.for([
    [MINUTE_MS, { state: 'free', failures: 0, tail: expect.stringContaining('uses no retry') }],
    [3 * MINUTE_MS, { state: 'failed', failures: 1 }],
  ] as const)('of %i ms', ([afterMs, lease]) => {
    const scene = inOutage({ retries: 0 });
    recover(scene);
    scene.pass(afterMs);
    scene.exit(1);
    expect(scene.lease).toMatchObject(lease);
    expect(scene.effects('add-note').some(({ text }) => text.includes('uses no retry'))).toBe(lease.state === 'free');
  });

  it('cannot repeat forever', () => {
    const scene = new Scene({ checkpoint: null, retries: 0 });
    for (let failures = 0; failures < MAX_LOST; failures++) {
      scene.isUnavailable = () => true;
      scene.pass(125_000);
      recover(scene);
      scene.exit(1);
      while (scene.lease.state === 'free') scene.pass(10_000);
    }
    expect(scene.lease).toMatchObject({ state: 'failed', failures: 0 });
  });
});
