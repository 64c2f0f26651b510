/** The reconciler reads what submitters have written, so that must not stand before the repair of the slots. */

import { gateKey } from '@synkti/core/tasks/gates/gate';
import { OPTIONS } from '@synkti/core/test/tasks/worker/bench';
import { FakeQueue, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { afterEach, expect, test } from 'vitest';
import { createReconcilerHandler } from '../reconciler.ts';
import { CONTEXT, startWorld, type World } from './world.ts';

let world: World;
afterEach(() => world.stop());

const workloads = [OPTIONS.workload];

test('all slots have nodes before the first gate or journal is read', async () => {
  world = await startWorld({}, { workloads });
  const queue = new FakeQueue();
  const nodesAtReads: number[] = [];
  queue.before = () => void nodesAtReads.push(world.live().length);
  await createReconcilerHandler({ ...world.parts, openQueue: () => queue })({}, CONTEXT);
  expect(world.spec.desired).toBeGreaterThan(0);
  expect(new Set(nodesAtReads)).toEqual(new Set([world.spec.desired]));
});

test('a task that the reconciler releases starts a cluster without nodes in the same run', async () => {
  const targets = [{ metric: 'tasks', perNode: 2 }];
  const scaling = { min: 0, max: 3, targets, overprovision: 0, schedule: [], scaleInCooldownMs: 60_000 } as never;
  world = await startWorld({}, { workloads, desired: 0, scaling });
  const queue = new FakeQueue();
  const batch = { task: specOf('b'), awaited: [], blocked: [[0, 0] as const], released: [] };
  queue.put(gateKey(batch), JSON.stringify({ format: 1, batches: [batch] }));
  const create = queue.create.bind(queue);
  queue.create = async (key, body) => {
    await world.parts.callAws({ op: 'putObject', bucket: world.spec.bucket, key, body }, 5_000);
    return create(key, body);
  };
  await createReconcilerHandler({ ...world.parts, openQueue: () => queue })({}, CONTEXT);
  expect(world.live()).toHaveLength(1);
});
