import { endStep, startDrainSteps } from '@synkti/core/drain/steps';
import { policyOf } from '@synkti/core/test/fixtures';
import { after, wallMs } from '@synkti/core/time';
import { afterEach, describe, expect, test } from 'vitest';
import { createInterruptionHandler } from '../interruption.ts';
import { createReconcilerHandler } from '../reconciler.ts';
import { createTerminationHandler } from '../termination.ts';
import { answerOf, stack } from './requests.ts';
import { CONTEXT, ending, startWorld, type World, warning } from './world.ts';

let world: World;
afterEach(() => world.stop());

const ask = (request: object) => answerOf(world, request);

const idOf = (slotLabel: string): string => {
  const [slot, generation] = slotLabel.split('.');
  const found = world
    .live()
    .find(({ tags }) => tags['synkti:slot'] === slot && tags['synkti:generation'] === generation);
  if (found === undefined) throw new Error(`no node in slot ${slotLabel}`);
  return found.instanceId;
};

describe('interruption', () => {
  test('looks again at a draining node that waits for its replacement, and counts the notice once', async () => {
    world = await startWorld({}, { policy: policyOf({ requestMs: 30_000 }) });
    await ask(stack('Create'));
    const doomed = idOf('1.1');
    await world.register(doomed);
    await world.tag(doomed, 'draining');
    await world.tag(idOf('0.1'), 'serving');
    const body = JSON.stringify({ ...JSON.parse(warning(doomed).body), time: '2030-01-01T00:00:00Z' });
    const Records = [{ messageId: 'm1', body, receiptHandle: 'r', eventSourceARN: 'arn:aws:sqs:us-east-1:1:q' }];
    const at = (seconds: number) => {
      const clock = () => ({ ...world.parts.clock(), wallMs: wallMs(Date.UTC(2030, 0, 1, 0, 0, seconds)) });
      return createInterruptionHandler({ ...world.parts, clock })({ Records }, CONTEXT);
    };

    // With its stop timeout of 10 s, a last node leaves at second 88.
    expect(await at(30)).toEqual({ batchItemFailures: [{ itemIdentifier: 'm1' }] });
    expect(world.calls).toContainEqual(expect.objectContaining({ op: 'returnMessage', afterSeconds: 60 }));
    expect(world.calls).toContainEqual(expect.objectContaining({ op: 'publish' }));
    expect(await world.targets()).toEqual([doomed]);

    expect(await at(90)).toEqual({ batchItemFailures: [] });
    expect(await world.targets()).toEqual([]);
    const counted = ['InterruptionNotices', 'FallbackNotNeeded', 'FallbackActions'] as const;
    expect(counted.map((name) => world.counted.get(name))).toEqual([1, 1, undefined]);
  });

  test('deregisters a node whose agent did not act, and fills its slot once', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const doomed = idOf('1.1');
    await world.register(doomed);
    await world.tag(idOf('0.1'), 'serving');
    const handler = createInterruptionHandler(world.parts);
    expect(await handler({ Records: [warning(doomed), warning(doomed, 'm2')] }, CONTEXT)).toEqual({
      batchItemFailures: [],
    });
    expect(world.slots()).toEqual(['0.1', '1.1', '1.2', '2.1']);
    expect(await world.targets()).toEqual([]);
    expect(world.counted.get('FallbackActions')).toBe(2);
    expect(world.counted.get('InterruptionNotices')).toBe(2);
    await handler({ Records: [warning(doomed)] }, CONTEXT);
    expect(world.slots()).toEqual(['0.1', '1.1', '1.2', '2.1']);
  });

  test('keeps the targets when EC2 interrupts all nodes and shows their tags late', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const nodes = ['0.1', '1.1', '2.1'].map(idOf);
    for (const id of nodes) {
      await world.register(id);
      await world.tag(id, 'serving');
    }
    await createInterruptionHandler(world.parts)({ Records: nodes.map((id, i) => warning(id, `m${i}`)) }, CONTEXT);
    expect(await world.targets()).toHaveLength(3);
  });

  test('ignores a node whose agent acted', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const node = idOf('1.1');
    await world.tag(node, 'draining');
    const before = world.calls.length;
    await createInterruptionHandler(world.parts)({ Records: [warning(node)] }, CONTEXT);
    const publishing = ['createMarker', 'publish', 'createMarker'];
    expect(world.calls.slice(before).map(({ op }) => op)).toEqual(['readSpecParameter', 'findNodes', ...publishing]);
    expect(world.counted.get('FallbackNotNeeded')).toBe(1);
    expect(world.counted.get('FallbackActions')).toBeUndefined();
  });

  test('looks up other instances once, records and drops invalid messages, and continues with the batch', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const foreign = await world.launch({ name: 'x' });
    const handler = createInterruptionHandler(world.parts);
    const poison = { messageId: 'bad', body: '{"source":"aws.ec2"' };
    const records = [poison, warning(foreign, 'm2'), warning(idOf('2.1'), 'm3')];
    expect(await handler({ Records: records }, CONTEXT)).toEqual({ batchItemFailures: [] });
    expect(world.slots()).toEqual(['0.1', '1.1', '2.1', '2.2', 'none']);
    expect(world.counted.get('InvalidMessages')).toBe(1);
    expect(world.logged).toContainEqual({
      code: 'invalid-message',
      fields: expect.objectContaining({ messageId: 'bad', body: poison.body }),
    });
    const before = world.calls.length;
    await handler({ Records: [warning(foreign)] }, CONTEXT);
    expect(world.calls).toHaveLength(before);
  });

  test('requires another delivery only after temporary errors', async () => {
    world = await startWorld({
      faults: { throttles: [{ service: 'ec2', action: 'DescribeInstances', burst: 1, perSecond: 0 }] },
    });
    const handler = createInterruptionHandler(world.parts);
    const records = [warning('i-0aaaaaaaaaaaaaaaa', 'm1'), { messageId: 'bad', body: 'x' }];
    await world.parts.callAws({ op: 'findNodes', cluster: 'web', clusterUid: 'e1', slot: null }, 60_000);
    expect(await handler({ Records: records }, CONTEXT)).toEqual({ batchItemFailures: [{ itemIdentifier: 'm1' }] });
  });
});

describe('ended', () => {
  test('fills the slot of a node without a replacement, and writes its incident report once', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const gone = idOf('0.1');
    await world.tag(gone, 'serving');
    await world.register(gone);
    world.cloud.fail(gone, { seenAfterMs: 0 });
    await expect.poll(() => world.slots()).toEqual(['1.1', '2.1']);
    const handler = createTerminationHandler(world.parts);
    const records = [ending(gone, 'shutting-down'), ending(gone, 'terminated', 'm2')];
    expect(await handler({ Records: records }, CONTEXT)).toEqual({ batchItemFailures: [] });
    expect(world.slots()).toEqual(['0.2', '1.1', '2.1']);
    expect(await world.targets()).toEqual([]);
    const reports = () => world.cloud.s3.objects().filter(({ key }) => key.startsWith('incidents/'));
    expect(reports().map(({ key }) => key)).toEqual([`incidents/${gone}-ended.json`]);
    expect(world.counted.get('NodeFailures')).toBe(1);
    await handler({ Records: records }, CONTEXT);
    expect(world.slots()).toEqual(['0.2', '1.1', '2.1']);
    expect(reports()).toHaveLength(1);
  });

  test('reports the metrics in the report of the node at its last event', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const gone = idOf('0.1');
    await world.tag(gone, 'drained');
    await world.launch({
      'synkti:cluster': 'web',
      'synkti:cluster-uid': 'e1',
      'synkti:slot': '0',
      'synkti:generation': '2',
    });
    world.cloud.fail(gone, { seenAfterMs: 0 });
    const empty = startDrainSteps(gone, { slot: 0, generation: 1, attempt: 0 }, 'stop', wallMs(1_000), null);
    const drainSteps = endStep(
      endStep(empty, 'deregister', wallMs(1_250), 'done'),
      'stop',
      wallMs(31_000),
      'out-of-time',
    );
    for (const [key, body] of [
      [`${gone}-1000`, JSON.stringify({ ...drainSteps, requestsLost: 3 })],
      [`${gone}-ended`, '{}'],
    ]) {
      await world.parts.callAws(
        { op: 'putObject', bucket: world.spec.bucket, key: `incidents/${key}.json`, body: body ?? '' },
        5_000,
      );
    }
    const handler = createTerminationHandler(world.parts);
    await handler({ Records: [ending(gone, 'shutting-down')] }, CONTEXT);
    expect(world.counted.has('DeregistrationTime')).toBe(false);
    await handler({ Records: [ending(gone, 'terminated', 'm2')] }, CONTEXT);
    expect(world.counted.get('DeregistrationTime')).toBe(250);
    expect(world.counted.get('DrainTimeouts')).toBe(1);
    expect(world.counted.get('DroppedRequests')).toBe(3);
    expect(world.counted.has('DrainTime')).toBe(false);
    expect(world.counted.has('NodeFailures')).toBe(false);
    expect(world.logged).toContainEqual({
      code: 'incident',
      fields: expect.objectContaining({ instanceId: gone, cause: 'stop', cut: true, failoverMs: 250 }),
    });
  });
});

describe('reconciler', () => {
  test('fills all empty slots after the loss of all nodes', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    for (const { instanceId } of world.live()) world.cloud.fail(instanceId, { seenAfterMs: 0 });
    await expect.poll(() => world.slots()).toEqual([]);
    await createReconcilerHandler(world.parts)({}, CONTEXT);
    expect(world.slots()).toEqual(['0.2', '1.2', '2.2']);
    expect(world.counted.get('EmptySlots')).toBe(3);
  });

  test('still launches nodes after it has needed 40 s to read the cluster', async () => {
    world = await startWorld();
    const { clock, callAws } = world.parts;
    const timedOut = { ok: false, error: { kind: 'unknown', code: 'NoAnswer', message: '' } } as const;
    await createReconcilerHandler({
      ...world.parts,
      callAws: async (call, timeoutMs) => (clock().nowMs < 40_000 ? timedOut : callAws(call, timeoutMs)),
    })({}, { getRemainingTimeInMillis: () => 120_000 - clock().nowMs });
    expect(world.slots()).toEqual(['0.1', '1.1', '2.1']);
  });

  test('reports a quota after a run that ended between a refused launch and its record', async () => {
    world = await startWorld({}, { desired: 1 });
    world.cloud.setCapacity({}, 0, 'VcpuLimitExceeded');
    const { clock } = world.parts;
    const hasLaunched = (): boolean => world.calls.some(({ op }) => op === 'launch');
    const lateClock = () => ({ ...clock(), nowMs: after(clock().nowMs, hasLaunched() ? 80_000 : 0) });
    await createReconcilerHandler({ ...world.parts, clock: lateClock })({}, CONTEXT);
    expect(JSON.parse(String(await world.cloud.s3.read(world.spec.bucket, 'slots/0.json')))).toHaveProperty('claim');
    await createReconcilerHandler(world.parts)({}, CONTEXT);
    expect(world.counted.get('QuotaExceeded')).toBe(2);
  });

  test('reports the cost of the cluster and its surplus nodes', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const sweep = createReconcilerHandler(world.parts);
    await sweep({}, CONTEXT);
    expect(world.counted.get('SpotCostPerHour')).toBeCloseTo(0.09);
    expect(world.counted.get('SurplusNodes')).toBe(0);
    expect(world.counted.get('PartitionedNodes')).toBe(0);
    await world.launch({
      'synkti:cluster': 'web',
      'synkti:cluster-uid': 'e1',
      'synkti:slot': '0',
      'synkti:generation': '2',
    });
    await sweep({}, CONTEXT);
    expect(world.counted.get('SurplusNodes')).toBe(1);
  });

  test('terminates a limited number of nodes that were never ready, and nodes beyond the spec', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    for (const slotLabel of ['0.1', '1.1']) await world.tag(idOf(slotLabel), 'serving');
    // One hour later.
    world.skewMs = 3_600_000;
    const sweep = createReconcilerHandler(world.parts);
    await sweep({}, CONTEXT);
    expect(world.slots()).toEqual(['0.1', '1.1', '2.2']);
    world.skewMs = 0;
    await world.publish({ desired: 2 });
    await sweep({}, CONTEXT);
    expect(world.slots()).toEqual(['0.1', '1.1', '2.2']);
    world.skewMs = 3_600_000;
    await sweep({}, CONTEXT);
    expect(world.slots()).toEqual(['0.1', '1.1']);
  });

  test('deletes old unused volumes and network interfaces of the cluster', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    for (const { instanceId } of world.live()) await world.tag(instanceId, 'serving');
    const tags = (cluster: string) => ({ 'synkti:cluster': cluster, 'synkti:cluster-uid': 'e1' });
    const left = ['volume', 'network-interface'].flatMap((kind) =>
      ['web', 'other'].map((cluster) =>
        world.cloud.createOrphans(kind as 'volume' | 'network-interface', tags(cluster)),
      ),
    );
    const orphans = async (cluster: string) => {
      const found = await world.parts.callAws({ op: 'findOrphans', cluster, clusterUid: 'e1' }, 60_000);
      return found.ok ? (found.value as { id: string }[]).map(({ id }) => id).sort() : [];
    };
    const sweep = createReconcilerHandler(world.parts);
    await sweep({}, CONTEXT);
    expect(await orphans('web')).toEqual([left[0], left[2]].sort());
    world.skewMs = 900_000;
    await sweep({}, CONTEXT);
    expect(await orphans('web')).toEqual([]);
    expect(await orphans('other')).toEqual([left[1], left[3]].sort());
    expect(world.slots()).toEqual(['0.1', '1.1', '2.1']);
  });

  test('finds an unused volume among thousands of other clusters', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const tags = (cluster: string) => ({ 'synkti:cluster': cluster, 'synkti:cluster-uid': 'e1' });
    for (let i = 0; i < 2_500; i++) world.cloud.createOrphans('volume', tags('other'));
    const left = world.cloud.createOrphans('volume', tags('web'));
    world.skewMs = 900_000;
    await createReconcilerHandler(world.parts)({}, CONTEXT);
    const removed = world.calls.flatMap((call) => (call.op === 'deleteOrphan' ? call.id : []));
    expect(removed).toEqual([left]);
  });

  test('stands in for a return to spot after two intervals, one node at a time', async () => {
    world = await startWorld({}, { desired: 2, policy: policyOf({ bootTimeoutMs: 7_200_000 }) });
    await ask(stack('Create'));
    for (const { instanceId } of world.live()) await world.tag(instanceId, 'serving');
    world.cloud.setCapacity({ capacityType: 'spot' }, 0);
    for (const slotLabel of ['0.1', '1.1']) world.cloud.fail(idOf(slotLabel), { seenAfterMs: 0 });
    await expect.poll(() => world.slots()).toEqual([]);
    const sweep = createReconcilerHandler(world.parts);
    await sweep({}, CONTEXT);
    expect(world.live().map(({ lifecycle }) => lifecycle)).toEqual(['on-demand', 'on-demand']);
    for (const { instanceId } of world.live()) await world.tag(instanceId, 'serving');
    const sweepAt = async (...minutes: number[]) => {
      for (const minute of minutes) {
        world.skewMs = minute * 60_000;
        await sweep({}, CONTEXT);
      }
    };
    const spot = () => world.live().filter(({ lifecycle }) => lifecycle === 'spot');
    await sweepAt(60, 65, 70);
    expect(world.live()).toHaveLength(2);
    world.cloud.setCapacity({ capacityType: 'spot' }, null);
    await sweepAt(75);
    expect(spot()).toHaveLength(0);
    await sweepAt(80.1);
    expect(spot()).toHaveLength(1);
    // The old node has not left yet, so no second return starts.
    await sweepAt(85, 90, 95);
    expect(spot()).toHaveLength(1);
  });
});
