import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import { fillEmptySlots, removeAllNodes, specWithoutSlots, untilDeleted } from '../../fallback/deployment.ts';
import {
  launchResponse,
  parsePhysicalId,
  physicalId,
  readStackRequest,
  removalResponse,
} from '../../fallback/stack.ts';
import { NODE_TIMINGS } from '../../node/timings.ts';
import type { Context } from '../../time.ts';
import { monoMs, wallMs } from '../../time.ts';
import { failure, slotLaunchOf, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { node } from './scene.ts';

const { visibleMs } = NODE_TIMINGS[specOf().gossip.preset];
const cluster = { name: 'web', parameter: '/synkti/web/spec', clusterUid: 'e1' };

/** Nodes that terminate `endMs` after the request, and agents that replace them until the desired number is zero. */
function ending(nodes: NodeView[], endMs: number, stubborn = 0) {
  const endedMs = new Map<string, number>();
  let wanted = JSON.stringify(specOf());
  let replacements = stubborn;
  const snapshots = new Set(['snap-1']);
  const answer = (call: AnyCall, ctx: Context): AnyOutcome => {
    switch (call.op) {
      case 'readSpecParameter':
        return ok({ text: wanted, version: 4, changedMs: wallMs(0) });
      case 'writeSpecParameter':
        wanted = call.text;
        return ok(null);
      case 'findNodes':
        return ok(
          nodes.map((one) => {
            const at = endedMs.get(one.instanceId);
            if (at === undefined) return one;
            return { ...one, state: ctx.nowMs >= at ? 'terminated' : 'shutting-down' };
          }),
        );
      case 'terminate':
        endedMs.set(call.instanceId, ctx.nowMs + endMs);
        if (replacements-- > 0) nodes.push(node(0, nodes.length + 10));
        return ok(null);
      case 'findOrphans':
        return ok([...snapshots].map((id) => ({ kind: 'snapshot', id, createdMs: wallMs(0) })));
      case 'deleteOrphan':
        return snapshots.delete(call.id) ? ok(null) : failure('not-found');
      default:
        throw new Error(`unexpected call ${call.op}`);
    }
  };
  return { answer, snapshots, wanted: () => wanted };
}

const remove = (answer: (call: AnyCall, ctx: Context) => AnyOutcome, untilMs = 600_000) =>
  play(removeAllNodes(cluster, specOf(), monoMs(untilMs)), answer);

describe('the removal of a cluster', () => {
  it('sets the desired number to zero, waits for the agents, and terminates the remaining nodes', () => {
    const world = ending([node(0), node(1)], 30_000);
    const { result, calls, ops } = remove(world.answer);
    expect(removalResponse(result)).toEqual({ status: 'SUCCESS', reason: 'No nodes are left.' });
    expect(JSON.parse(world.wanted())).toMatchObject({ desired: 0, version: 5 });
    expect(ops.indexOf('writeSpecParameter')).toBeLessThan(ops.indexOf('terminate'));
    expect(calls.filter(({ op }) => op === 'terminate')).toHaveLength(2);
    expect([...world.snapshots]).toEqual([]);
  });

  it('waits for the latest node when EC2 does not list it yet', () => {
    const nodes = [node(0)];
    const world = ending(nodes, 5_000);
    const lan = specOf({ gossip: { ...specOf().gossip, preset: 'lan' } });
    let quietSinceMs = 0;
    const answer = (call: AnyCall, ctx: Context): AnyOutcome => {
      const outcome = world.answer(call, ctx);
      if (call.op !== 'findNodes' || !outcome.ok) return outcome;
      const isQuiet = (outcome.value as NodeView[]).every(({ state }) => state === 'terminated');
      if (isQuiet && quietSinceMs === 0) quietSinceMs = ctx.nowMs;
      if (nodes.length === 1 && quietSinceMs > 0 && ctx.nowMs - quietSinceMs >= 60_000) nodes.push(node(1));
      return outcome;
    };
    const { result } = play(removeAllNodes(cluster, lan, monoMs(855_000)), answer);
    expect(result).toEqual({ remaining: [], error: null });
    expect(nodes).toHaveLength(2);
  });

  it('continues while agents still replace terminated nodes', () => {
    const nodes = [node(0), node(1)];
    const { result } = remove(ending(nodes, 20_000, 6).answer);
    expect(nodes).toHaveLength(8);
    expect(result.remaining).toEqual([]);
  });

  it('repeats the write of the spec until SSM accepts it, because functions launch nodes until then', () => {
    const world = ending([node(0)], 5_000);
    let throttled = 10;
    const { result, tookMs } = remove((call, ctx) =>
      call.op === 'writeSpecParameter' && throttled-- > 0 ? failure('throttle') : world.answer(call, ctx),
    );
    expect(JSON.parse(world.wanted())).toMatchObject({ desired: 0 });
    expect(result).toEqual({ remaining: [], error: null });
    expect(tookMs).toBeGreaterThan(10 * 5_000 + visibleMs);
  });

  it.each(['readSpecParameter', 'writeSpecParameter'])('fails when %s never succeeds', (op) => {
    const world = ending([node(0)], 5_000);
    const { result } = remove((call, ctx) => (call.op === op ? failure('throttle') : world.answer(call, ctx)));
    expect(result).toMatchObject({ remaining: [], error: { kind: 'throttle' } });
    expect(removalResponse(result).status).toBe('FAILED');
  });

  it.each([
    ['does not exist', failure('not-found')],
    ['is unreadable', ok({ text: '{', version: 1, changedMs: wallMs(0) })],
  ])('succeeds when the spec %s', (_, spec) => {
    const world = ending([node(0)], 5_000);
    const { result, ops } = remove((call, ctx) => (call.op === 'readSpecParameter' ? spec : world.answer(call, ctx)));
    expect(result).toEqual({ remaining: [], error: null });
    expect(ops.filter((op) => op === 'readSpecParameter')).toHaveLength(1);
  });

  it('fails when time runs out before EC2 has listed no nodes for long enough', () => {
    const { result, ops } = remove(ending([], 0).answer, visibleMs - 1_000);
    expect(result).toMatchObject({ remaining: [], error: { code: 'OutOfTime' } });
    expect(removalResponse(result).status).toBe('FAILED');
    expect(ops).not.toContain('findOrphans');
  });

  /** A node with an image volume, which EC2 detaches at a given time. */
  function detaching(atMs: number) {
    const world = ending([node(0)], 5_000);
    let exists = true;
    return (call: AnyCall, { nowMs, ...ctx }: Context): AnyOutcome => {
      const attached = nowMs < atMs;
      if (call.op === 'findOrphans')
        return ok(exists && (call.attached || !attached) ? [{ kind: 'volume', id: 'vol-1', attached }] : []);
      if (call.op !== 'deleteOrphan') return world.answer(call, { ...ctx, nowMs });
      if (attached) return failure('conflict', 'VolumeInUse');
      exists = false;
      return ok(null);
    };
  }

  it('deletes volumes that EC2 detaches minutes after the termination', () => {
    const { result, calls, tookMs } = remove(detaching(420_000));
    expect(result).toEqual({ remaining: [], error: null });
    expect(calls.filter(({ op }) => op === 'deleteOrphan')).toHaveLength(1);
    expect(tookMs).toBeGreaterThan(420_000);
  });

  it('reports the remaining volumes when time runs out', () => {
    expect(removalResponse(remove(detaching(900_000)).result)).toMatchObject({
      status: 'FAILED',
      reason: expect.stringContaining('vol-1'),
    });
  });

  it('fails immediately when EC2 denies the deletion of a volume', () => {
    const world = detaching(0);
    const { result, tookMs } = remove((call, ctx) =>
      call.op === 'deleteOrphan' ? failure('configuration', 'Denied') : world(call, ctx),
    );
    expect(result.error?.code).toBe('Denied');
    expect(tookMs).toBeLessThan(60_000);
  });

  it('reports the remaining nodes when time runs out or EC2 denies the termination', () => {
    expect(removalResponse(remove(ending([node(0)], 900_000).answer, 60_000).result)).toMatchObject({
      status: 'FAILED',
      reason: expect.stringContaining('i-0-1'),
    });
    const denied = remove((call) =>
      call.op === 'findNodes' ? failure('configuration', 'Denied') : failure('not-found'),
    );
    expect(denied.tookMs).toBeLessThan(10_000);
    expect(removalResponse(denied.result)).toMatchObject({
      status: 'FAILED',
      reason: expect.stringContaining('Denied'),
    });
  });
});

describe('a spec with zero slots', () => {
  it('keeps the other fields, and has a higher version than the spec and its parameter', () => {
    const spec = specOf({ version: 7 });
    expect(JSON.parse(specWithoutSlots(JSON.stringify(spec), 3) ?? '')).toEqual({ ...spec, desired: 0, version: 8 });
    expect(JSON.parse(specWithoutSlots('{"desired":2}', 3) ?? '')).toEqual({ desired: 0, version: 4 });
  });

  it('does not let a drain wait for long requests', () => {
    const text = specWithoutSlots('{"desired":2,"policy":{"drainMs":9,"hurriedDrainMs":1}}', 3) ?? '';
    expect(JSON.parse(text).policy.drainMs).toBe(1);
  });

  it('has no two braces in a row, which SSM rejects', () => {
    const text = specWithoutSlots('{"desired":2,"name":"{\\u007bx}}"}', 3) ?? '';
    expect(text).not.toContain('{{');
    expect(JSON.parse(text).name).toBe('{{x}}');
  });

  it.each(['', '[]', 'null', '{"desired":0}', '{'])('is not written when the parameter contains %j', (text) => {
    expect(specWithoutSlots(text, 1)).toBeNull();
  });
});

describe('requests of CloudFormation', () => {
  const request = {
    RequestType: 'Create',
    ResponseURL: 'https://s3/answer',
    StackId: 'arn',
    RequestId: 'r',
    LogicalResourceId: 'Slots',
  };

  it('are validated', () => {
    expect(readStackRequest({ ...request, ResourceProperties: { ClusterUid: 'abc1' } })).toMatchObject({
      clusterUid: 'abc1',
    });
    expect(readStackRequest({ ...request, ResourceProperties: { ClusterUid: 'A B' } })).toMatchObject({
      clusterUid: null,
    });
    expect(readStackRequest(request)).toMatchObject({ physicalResourceId: null, clusterUid: null });
    for (const bad of [null, 'x', {}, { ...request, RequestType: 'Drop' }, { ...request, ResponseURL: '' }]) {
      expect(readStackRequest(bad)).toBeNull();
    }
  });

  it('name their cluster in the physical ID', () => {
    expect(parsePhysicalId(physicalId({ cluster: 'web', clusterUid: 'e1' }))).toEqual({
      cluster: 'web',
      clusterUid: 'e1',
    });
    for (const bad of [null, '', 'web', 'synkti/Web/e1', 'synkti/web/', 'synkti/web/e1/x']) {
      expect(parsePhysicalId(bad)).toBeNull();
    }
  });

  it('fail for a configuration error, but an update only if no node is left', () => {
    const one = (kind: 'capacity' | 'configuration') => ({
      slotLaunch: slotLaunchOf(0),
      instanceId: null,
      optional: false,
      error: failure(kind, `Of.${kind}`).error,
    });
    const launched = { slotLaunch: slotLaunchOf(1), instanceId: 'i-1', optional: false, error: null };
    expect(launchResponse([one('configuration')], 0, 'Update')).toMatchObject({ status: 'FAILED' });
    expect(launchResponse([one('configuration'), launched], 0, 'Update').status).toBe('SUCCESS');
    expect(launchResponse([one('configuration')], 2, 'Update').status).toBe('SUCCESS');
    expect(launchResponse([one('configuration'), launched], 0, 'Create')).toMatchObject({
      status: 'FAILED',
      reason: expect.stringContaining('Of.configuration'),
    });
    const notOffered = { ...one('capacity'), error: failure('capacity', 'InvalidFleetConfiguration').error };
    expect(launchResponse([notOffered], 0, 'Create').status).toBe('FAILED');
    expect(launchResponse([one('capacity')], 0, 'Create')).toMatchObject({
      status: 'SUCCESS',
      reason: expect.stringContaining('Of.capacity'),
    });
  });
});

describe('launches that wait for capacity', () => {
  /** Returns the time of the last launch, if the spec is replaced with `later` after a minute. */
  function lastLaunchMs(later: AnyOutcome): number {
    let lastMs = 0;
    const spec = specOf();
    const filling = fillEmptySlots({ spec, nodes: [] }, { untilMs: monoMs(300_000), configRetryMs: 0 });
    play(untilDeleted(filling, cluster.parameter), (call, { nowMs }) => {
      if (call.op === 'readSpecParameter') return nowMs < 60_000 ? parameterOf(spec) : later;
      if (call.op !== 'launch')
        return call.op === 'writeSlotRecord' ? ok({ etag: 'e' }) : ok(call.op === 'findNodes' ? [] : null);
      lastMs = nowMs;
      return failure('capacity');
    });
    return lastMs;
  }
  const parameterOf = (spec: object): AnyOutcome => ok({ text: JSON.stringify(spec), version: 4, changedMs: 0 });

  it('end when the deletion of the stack begins', () => {
    expect(lastLaunchMs(parameterOf({ ...specOf(), desired: 0 }))).toBeLessThan(61_000);
    expect(lastLaunchMs(failure('not-found'))).toBeLessThan(61_000);
  });

  it('continue if the spec cannot be read', () => {
    expect(lastLaunchMs(failure('throttle'))).toBeGreaterThan(120_000);
  });
});
