import { openKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, test } from 'vitest';
import { createReconcilerHandler } from '../reconciler.ts';
import { CONTEXT, startWorld } from './world.ts';

test('a start from zero does not count toward the alarm about agents that do not act', async () => {
  const fields = { port: null, health: null, inFlightPath: null, targetGroupArns: [], stopTimeoutMs: 1_000 };
  const limits = { memoryMiB: 1_024, gpuMemoryMiB: 0, maxTasks: 4, leaseMs: 60_000 };
  const workloads = [{ kind: 'tasks', name: 'tasks', environment: {}, ...limits, ...fields } as const];
  const scaling = {
    min: 0,
    max: 10,
    targets: [{ metric: 'tasks', perNode: 4 } as const],
    scaleOutCooldownMs: 5_000,
    scaleInCooldownMs: 300_000,
    overprovision: 0,
    schedule: [],
  };
  const world = await startWorld({}, { desired: 0, workloads, scaling });
  try {
    const task = specOf('train', { submittedMs: wallMs(Date.now()) });
    const { bucket } = world.spec;
    await world.parts.callAws({ op: 'putObject', bucket, key: openKey(task), body: JSON.stringify(task) }, 5_000);
    await createReconcilerHandler(world.parts)({ source: 'aws.s3' }, CONTEXT);
    expect(world.slots()).toEqual(['0.1']);
    expect(world.counted.get('FallbackActions')).toBeUndefined();
  } finally {
    await world.stop();
  }
});

test('a launch into an empty slot and a termination each count toward that alarm', async () => {
  const world = await startWorld({}, { desired: 2 });
  try {
    const reconcile = () => createReconcilerHandler(world.parts)({}, CONTEXT);
    await reconcile();
    expect(world.slots()).toEqual(['0.1', '1.1']);
    expect(world.counted.get('FallbackActions')).toBe(1);

    for (const { instanceId } of world.live()) await world.tag(instanceId, 'serving');
    await reconcile();
    expect(world.counted.get('FallbackActions')).toBe(1);

    // An hour after a scale-in, no agent has ended the surplus node.
    await world.publish({ desired: 1 });
    world.skewMs = 3_600_000;
    await reconcile();
    expect(world.slots()).toEqual(['0.1']);
    expect(world.counted.get('FallbackActions')).toBe(2);
  } finally {
    await world.stop();
  }
});
