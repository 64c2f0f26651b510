/** The handlers publish their events to the EventBridge of the emulator. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Spec } from '@synkti/core/spec/spec';
import { journalKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import type { BusEvent, EmulatorEvent } from '@synkti/emulator/test/internals';
import { leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { afterEach, expect, test } from 'vitest';
import { createInterruptionHandler } from '../interruption.ts';
import { createReconcilerHandler } from '../reconciler.ts';
import { createTerminationHandler } from '../termination.ts';
import { CONTEXT, ending, startWorld, type World, warning } from './world.ts';

let world: World;
let published: BusEvent[] = [];
afterEach(() => world.stop());

async function start(change: Partial<Spec> = {}): Promise<void> {
  published = [];
  const onEvent = (event: EmulatorEvent) => {
    if (event.type !== 'bus' || event.event.source !== 'synkti') return;
    // The first run of the reconciler also announces the cluster's version.
    if (event.event['detail-type'] !== 'DeploymentStarted') published.push(event.event);
  };
  world = await startWorld({ onEvent }, change);
}

test('a completed task causes one event', async () => {
  const fields = { port: null, health: null, inFlightPath: null, targetGroupArns: [], stopTimeoutMs: 1_000 };
  const limits = { memoryMiB: 1_024, gpuMemoryMiB: 0, maxTasks: 4, leaseMs: 60_000 };
  await start({ workloads: [{ kind: 'tasks', name: 'tasks', environment: {}, ...limits, ...fields }] });
  const task = specOf('train');
  const body = `${JSON.stringify({ spec: task, lease: leaseOf(task, 'done') })}\n`;
  const key = journalKey(wallMs(Date.now()), 'i-1', 1);
  await world.parts.callAws({ op: 'putObject', bucket: world.spec.bucket, key, body }, 5_000);
  world.skewMs = 60_000;
  for (let n = 0; n < 2; n++) await createReconcilerHandler(world.parts)({}, CONTEXT);
  expect(published).toMatchObject([{ 'detail-type': 'TaskCompleted', detail: { task: 'train', run: 1 } }]);
});

test('an image that its registry has lost causes an event and a metric, although all nodes run', async () => {
  const registry = createServer(({ url }, response) => {
    response.writeHead(url?.includes('/shop/') ? 404 : 200).end('{"errors":[{"code":"MANIFEST_UNKNOWN"}]}');
  });
  await new Promise<void>((resolve) => registry.listen(0, '127.0.0.1', resolve));
  const host = `127.0.0.1:${(registry.address() as AddressInfo).port}`;
  const workloads = [
    { kind: 'container', name: 'shop', image: `${host}/shop:1` },
    { kind: 'container', name: 'cart', image: `${host}/cart:1` },
  ].map((workload) => ({ ...workload, port: null, targetGroupArns: [] }));
  await start({ workloads: workloads as never });
  const counted: object[] = [];
  const telemetry = { ...world.parts.telemetry, count: (values: object) => void counted.push(values) };
  await createReconcilerHandler({ ...world.parts, telemetry })({}, CONTEXT).finally(() =>
    registry.close().closeAllConnections(),
  );
  expect(counted).toContainEqual({ MissingImages: 1 });
  expect(published).toMatchObject([{ detail: { problem: 'image-missing', causes: ['shop'] } }]);
});

test('a replaced node causes two events, although messages are repeated', async () => {
  await start();
  await createReconcilerHandler(world.parts)({}, CONTEXT);
  const [lost = ''] = world.live().map(({ instanceId }) => instanceId);
  for (let n = 0; n < 2; n++) await createInterruptionHandler(world.parts)({ Records: [warning(lost)] }, CONTEXT);
  world.cloud.fail(lost, { seenAfterMs: 0 });
  await expect
    .poll(() => world.cloud.instances().find(({ instanceId }) => instanceId === lost)?.state)
    .toBe('terminated');
  for (let n = 0; n < 2; n++) await createTerminationHandler(world.parts)({ Records: [ending(lost)] }, CONTEXT);
  const { cluster, clusterUid } = world.spec;
  expect(published).toMatchObject([
    {
      'detail-type': 'NodeInterrupted',
      detail: {
        version: 1,
        id: `${clusterUid}/NodeInterrupted-${lost}`,
        cluster,
        node: { instanceId: lost, slot: 0, generation: 1, instanceType: 'm7g.large', capacityType: 'spot' },
        noticeTime: '2026-01-17T10:00:00.000Z',
      },
    },
    {
      'detail-type': 'NodeReplaced',
      detail: {
        id: `${clusterUid}/NodeReplaced-${lost}`,
        node: { instanceId: lost, spotUsdPerHour: 0.03 },
        replacement: { slot: 0, generation: 2, spotUsdPerHour: 0.03 },
      },
    },
  ]);
});
