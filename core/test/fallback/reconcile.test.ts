import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import type { AnyOutcome } from '../../cloud/fallback-calls.ts';
import { STOPPED_UPDATE } from '../../cloud/tags.ts';
import { reconcile } from '../../fallback/functions.ts';
import { assess } from '../../fallback/outcome.ts';
import { planReconciliation, type ReconciliationFacts } from '../../fallback/reconcile.ts';
import { MAX_POSTPONED_MS } from '../../fallback/terminations.ts';
import type { Spec } from '../../spec/spec.ts';
import { monoMs, wallMs } from '../../time.ts';
import { EPOCH_MS, failure, policyOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { ago, inShort, NOW, node, sweepFacts } from './scene.ts';

const plan = (
  nodes: readonly NodeView[],
  change: Partial<ReconciliationFacts> = {},
  spec: Partial<Spec> = {},
): string[] =>
  inShort(planReconciliation(sweepFacts(nodes, change, spec)).actions).filter((act) => !act.startsWith('deregister'));

const MINUTE = 60_000;
const well = [node(0), node(1), node(2)];
const duplicate = (attempt: number, launchedMs: number): NodeView => ({
  ...node(0, 1, { launchTimeMs: launchedMs }),
  instanceId: `i-duplicate-${attempt}`,
  slotLaunch: slotLaunchOf(0, 1, attempt),
});

/** Runs the reconciler with this result of one call, by default of the status checks. */
function reconcileWith(outcome: AnyOutcome, nodes: readonly NodeView[], call = 'findImpaired') {
  const options = { untilMs: monoMs(60_000), configRetryMs: 0, drainDocument: null };
  const seen = { spec: specOf(), specChangedMs: wallMs(0), nodes };
  return play(reconcile(seen, options), ({ op }) => (op === call ? outcome : ok(op === 'readRelease' ? null : [])));
}

describe('status checks', () => {
  const old = well.map((one) => ({ ...one, launchTimeMs: EPOCH_MS - 3 * MINUTE }));

  it('are read only for nodes that every part of EC2 knows', () => {
    const { calls } = reconcileWith(ok([]), [...old, node(3, 1, { launchTimeMs: EPOCH_MS - 10_000 })]);
    expect(calls).toContainEqual({ op: 'findImpaired', instanceIds: ['i-0-1', 'i-1-1', 'i-2-1'] });
  });

  it('are counted as a failed call when EC2 does not report them', () => {
    const { results } = reconcileWith(failure('throttle'), old).result;
    expect(results.failures).toMatchObject([{ op: 'findImpaired', error: { kind: 'throttle' } }]);
    expect(assess(results).errorCounts.throttle).toBe(1);
  });
});

describe('the reconciler', () => {
  it('reports that it may not look for leftover volumes, which would otherwise cost money unnoticed', () => {
    const { results } = reconcileWith(failure('configuration'), well, 'findOrphans').result;
    expect(results.failures).toMatchObject([{ op: 'findOrphans' }]);
    expect(assess(results).errorCounts.configuration).toBe(1);
  });

  it('counts a slot as serving unless its agent or the load balancer finds the node unhealthy', () => {
    const targets = [
      { instanceId: 'i-1-1', port: 80, healthy: false },
      { instanceId: 'i-2-1', port: 80, healthy: false, isUnchecked: true },
    ] as const;
    const nodes = [node(0, 1, { failedCheck: 'status 500' }), node(1), node(2)];
    expect(planReconciliation(sweepFacts(nodes, { targets })).counts).toMatchObject({ serving: 1, empty: 0 });
  });

  it('waits before it fills a slot whose nodes cannot boot, and still counts the slot as empty', () => {
    const failed = (generation: number, agoMs: number) =>
      node(0, generation, {
        state: 'terminated',
        phase: null,
        endReason: 'Client.InstanceInitiatedShutdown',
        launchTimeMs: ago(agoMs),
      });
    const nodes = [failed(1, 20_000), failed(2, 10_000), node(1), node(2)];
    expect(planReconciliation(sweepFacts(nodes))).toMatchObject({ actions: [], counts: { empty: 1 } });
    expect(plan([failed(1, 3_600_000), failed(2, 3_500_000), node(1), node(2)])).toEqual(['required 0.3']);
  });

  it('does nothing when the cluster is healthy', () => {
    expect(planReconciliation(sweepFacts(well))).toEqual({
      actions: [],
      returnBlocked: null,
      counts: {
        desired: 3,
        empty: 0,
        serving: 3,
        onDemand: 0,
        surplus: 0,
        partitioned: 0,
        launchDenied: 0,
        launchLoops: 0,
        crashLoops: 0,
        sharedFailures: 0,
        stoppedUpdates: 0,
        answers: null,
      },
    });
  });

  it('fills slots without a node, with a terminated node, or with a draining node', () => {
    const nodes = [node(0, 1, { state: 'terminated' }), node(1, 4, { phase: 'drained' })];
    expect(plan(nodes)).toEqual(['required 0.2', 'required 1.5', 'required 2.1']);
  });

  it('counts nodes that reach at most half of the serving nodes', () => {
    const partitionedCount = (...nodes: NodeView[]): number =>
      planReconciliation(sweepFacts(nodes, {}, { desired: 6 })).counts.partitioned;
    const partition = (slot: number, aliveMembers: number | null, change: Partial<NodeView> = {}) =>
      node(slot, 1, { aliveMembers, ...change });
    // One node is disconnected. The others reach a majority.
    expect(partitionedCount(...[0, 1, 2, 3, 4].map((slot) => partition(slot, null)), partition(5, 1))).toBe(1);
    // The cluster is split into halves.
    expect(partitionedCount(...[0, 1, 2, 3, 4, 5].map((slot) => partition(slot, 3)))).toBe(6);
    // The nodes reach few others because half of the cluster has failed.
    expect(partitionedCount(...[0, 1, 2].map((slot) => partition(slot, 3)))).toBe(0);
    expect(partitionedCount(partition(0, 1), partition(1, null), partition(2, 1, { state: 'terminated' }))).toBe(1);
    expect(partitionedCount(partition(0, 1), partition(1, null, { phase: 'draining' }))).toBe(0);
  });

  it('counts nodes to which EC2 denied a launch, also when they have terminated', () => {
    const nodes = [
      node(0, 1, { launchDenied: 'UnauthorizedOperation', state: 'terminated' }),
      node(0, 2),
      node(1),
      node(2),
    ];
    expect(planReconciliation(sweepFacts(nodes)).counts.launchDenied).toBe(1);
    const looping = [node(0, 1, { crashLoop: 'web' }), node(1, 1, { crashLoop: 'web', state: 'terminated' })];
    expect(planReconciliation(sweepFacts(looping)).counts.crashLoops).toBe(1);
  });

  it('counts nodes at which an update has stopped', () => {
    const stopped = `${STOPPED_UPDATE}i-2 did not become healthy`;
    const nodes = [node(0, 1, { blockedDisruption: stopped }), node(1, 1, { blockedDisruption: 'a task runs' })];
    expect(planReconciliation(sweepFacts(nodes)).counts.stoppedUpdates).toBe(1);
  });

  it('adds up the figures of all answer relays', () => {
    const answers = {
      answers: 9,
      interrupted: 1,
      continued: 3,
      refused: 1,
      silenceMs: 1_800,
      promptTokens: 40,
      cachedTokens: 30,
    };
    const nodes = [node(0, 1, { answers }), node(1), node(2, 1, { answers: { ...answers, silenceMs: 900 } })];
    nodes.push(node(1, 2, { answers, state: 'terminated' }));
    const sum = {
      answers: 18,
      interrupted: 2,
      continued: 6,
      refused: 2,
      silenceMs: 1_800,
      promptTokens: 80,
      cachedTokens: 60,
    };
    expect(planReconciliation(sweepFacts(nodes)).counts.answers).toEqual(sum);
  });

  it('plans for 10,000 nodes in linear time, and limits the number of actions', () => {
    let reads = 0;
    const many = Array.from({ length: 10_000 }, (_, slot) => {
      const one = node(slot, 1, slot % 2 === 0 ? { state: 'terminated' } : {});
      const { slotLaunch } = one;
      const get = () => {
        reads++;
        return slotLaunch;
      };
      return Object.defineProperty({ ...one }, 'slotLaunch', { get, enumerable: true });
    });
    const { actions: acts, counts } = planReconciliation(sweepFacts(many, {}, { desired: 10_000 }));
    expect(reads / many.length).toBeLessThan(100);
    expect(counts).toMatchObject({ empty: 5_000, serving: 5_000 });
    expect(acts).toHaveLength(50);
  });

  it('lets a node prepare for as long as it makes progress', () => {
    const preparing = (lastMinutes: number): NodeView =>
      node(0, 2, {
        phase: null,
        launchTimeMs: ago(60 * MINUTE),
        progress: { atMs: ago(lastMinutes * MINUTE), writtenMiB: 9_000 },
      });
    expect(plan([preparing(2), node(1), node(2)])).toEqual([]);
    expect(plan([preparing(20), node(1), node(2)])).toEqual(['end i-0-2 never-served', 'required 0.3']);
  });

  it('gives nodes time to boot', () => {
    const booting = node(0, 2, { phase: null, launchTimeMs: ago(5 * MINUTE) });
    expect(plan([booting, node(1), node(2)])).toEqual([]);
  });

  it('replaces a node that was never ready, unless the load balancer reports it as healthy', () => {
    const silent = node(0, 2, { phase: null, launchTimeMs: ago(11 * MINUTE) });
    const nodes = [silent, node(1), node(2)];
    expect(plan(nodes)).toEqual(['end i-0-2 never-served', 'required 0.3']);
    const healthy = { instanceId: 'i-0-2', port: 8080, healthy: true };
    expect(plan(nodes, { targets: [healthy] })).toEqual([]);
    expect(plan(nodes, { targets: [{ ...healthy, healthy: false }] })).toContain('end i-0-2 never-served');
    expect(plan(nodes, { targets: null })).toEqual([]);
  });

  it('terminates at most a quarter of the nodes when they all seem to fail', () => {
    const silent = Array.from({ length: 8 }, (_, slot) => node(slot, 1, { phase: null }));
    const ends = plan(silent, {}, { desired: 8 }).filter((act) => act.startsWith('end'));
    expect(ends).toHaveLength(2);
  });

  it('replaces a node with failed status checks, and terminates it when the replacement serves or after a timeout', () => {
    const impaired = (sinceMs: number | null) => ({
      impaired: [{ instanceId: 'i-0-1', sinceMs: sinceMs === null ? null : wallMs(sinceMs) }],
    });
    expect(plan(well, impaired(null))).toEqual(['required 0.2']);
    expect(plan(well, impaired(ago(MINUTE)))).toEqual(['required 0.2']);
    expect(plan(well, impaired(ago(6 * MINUTE)))).toEqual(['end i-0-1 impaired', 'required 0.2']);
    expect(plan([...well, node(0, 2)], impaired(null))).toEqual(['end i-0-1 impaired']);
  });

  it('lets duplicate nodes resolve their conflict, and then terminates one of them', () => {
    const duplicates = (ms: number) => [node(1), node(2), duplicate(0, ago(60 * MINUTE)), duplicate(2, ago(ms))];
    expect(plan(duplicates(MINUTE))).toEqual([]);
    expect(plan(duplicates(6 * MINUTE))).toEqual(['end i-duplicate-2 duplicate']);
  });

  it('gives the agents of an older generation time to drain', () => {
    const older = (launchedMs: number) => [...well, node(0, 2, { launchTimeMs: launchedMs })];
    expect(plan(older(ago(30 * MINUTE)))).toEqual([]);
    expect(plan(older(ago(60 * MINUTE)))).toEqual(['end i-0-1 superseded']);
    expect(plan([...well, node(0, 2, { phase: 'draining', launchTimeMs: ago(60 * MINUTE) })])).toEqual([]);
    const blockedDisruption = 'return: A task would miss its deadline on spot.';
    const busy = node(0, 1, { lifecycle: 'on-demand', blockedDisruption });
    expect(plan([busy, ...well.slice(1), node(0, 2, { launchTimeMs: ago(60 * MINUTE) })])).toEqual([]);
    expect(plan([busy, ...well.slice(1), node(0, 2, { launchTimeMs: ago(26 * 60 * MINUTE) })])).toEqual([
      'end i-0-1 superseded',
    ]);
  });

  it('terminates nodes beyond the spec after a timeout, when all desired slots have a serving node', () => {
    const nodes = [...well, node(3)];
    expect(plan(nodes)).toEqual(['end i-3-1 scale-in']);
    expect(plan(nodes, { specChangedMs: wallMs(ago(MINUTE)) })).toEqual([]);
    expect(plan([node(0), node(1), node(2, 1, { phase: null, launchTimeMs: ago(MINUTE) }), node(3)])).toEqual([]);
  });

  it('leaves a draining node beyond the spec the stop timeout of its workloads', () => {
    const nodes = [...well, node(3, 1, { phase: 'draining' })];
    const slow = { workloads: specOf().workloads.map((one) => ({ ...one, stopTimeoutMs: 10 * MINUTE })) };
    expect(plan(nodes, { specChangedMs: wallMs(ago(15 * MINUTE)) }, slow)).toEqual([]);
    expect(plan(nodes, { specChangedMs: wallMs(ago(18 * MINUTE)) }, slow)).toEqual(['end i-3-1 scale-in']);
  });

  it('terminates nodes without a slot, and stopped nodes whose slot has another node', () => {
    expect(plan([...well, node(0, 3, { state: 'stopped' })])).toEqual(['end i-0-3 stopped']);
    expect(plan([node(1), node(2), node(0, 3, { state: 'stopped' })])).toEqual(['required 0.4']);
    expect(plan([...well, { ...node(0, 9), slotLaunch: null }])).toEqual(['end i-0-9 no-slot']);
  });

  it('deregisters only terminated nodes of the cluster', () => {
    const targets = ['i-0-0', 'i-0-1', 'i-else'].map((instanceId) => ({ instanceId, port: 8080, healthy: false }));
    const nodes = [...well, node(0, 0, { state: 'terminated' })];
    expect(inShort(planReconciliation(sweepFacts(nodes, { targets })).actions)).toEqual(['deregister i-0-0']);
  });
});

describe('while voluntary disruptions are blocked', () => {
  const slim = { desired: 2 };
  it('keeps a node beyond the spec, unless the desired number is zero', () => {
    expect(plan(well, {}, slim)).toEqual(['end i-2-1 scale-in']);
    expect(plan(well, {}, { ...slim, policy: policyOf({ paused: true }) })).toEqual([]);
    const over = policyOf({ paused: true, pausedUntilMs: wallMs(1) });
    expect(plan(well, {}, { ...slim, policy: over })).toEqual(plan(well, {}, slim));
    expect(plan(well, {}, { desired: 0, policy: policyOf({ paused: true }) })).toHaveLength(3);
    expect(plan([node(0), node(1), node(2, 1, { blockedDisruption: 'scale-in: a task' })], {}, slim)).toEqual([]);
  });
});

describe('an instance beyond the spec that tags itself as blocked', () => {
  const waiting = { blockedDisruption: 'scale-in: a task' };

  it('is terminated when it was launched after the last change of the spec', () => {
    const unknown = node(3, 1, { ...waiting, launchTimeMs: ago(60 * MINUTE) });
    expect(plan([...well, unknown])).toEqual(['end i-3-1 scale-in']);
    expect(plan([...well, unknown], {}, { policy: policyOf({ paused: true }) })).toEqual(['end i-3-1 scale-in']);
    expect(plan([node(0), node(1), unknown])).toEqual(['end i-3-1 scale-in', 'required 2.1']);
    // A peer launched it before it read the new spec.
    const late = { specChangedMs: wallMs(ago(64 * MINUTE)) };
    expect(plan([...well, unknown], late)).toEqual([]);
  });

  it('is terminated a day after the last change of the spec', () => {
    const nodes = [...well, node(3, 1, { ...waiting, launchTimeMs: ago(3 * MAX_POSTPONED_MS) })];
    expect(plan(nodes, { specChangedMs: wallMs(ago(MAX_POSTPONED_MS)) })).toEqual([]);
    expect(plan(nodes, { specChangedMs: wallMs(ago(MAX_POSTPONED_MS + 1)) })).toEqual(['end i-3-1 scale-in']);
  });
});

describe('the return to spot', () => {
  const dear = (slot: number, change: Partial<NodeView> = {}) => node(slot, 1, { lifecycle: 'on-demand', ...change });
  const launchOf = (change: Partial<Spec['launch']>) => ({ launch: { ...sweepFacts([]).spec.launch, ...change } });

  it('replaces one node per run, the one with the longest time on-demand', () => {
    const nodes = [dear(0), dear(1, { launchTimeMs: NOW - 7 * 86_400_000 }), node(2)];
    expect(plan(nodes)).toEqual(['return 1.2']);
  });

  it('waits until all nodes serve, no replacement is in progress, and the minimum time has passed', () => {
    expect(plan([dear(0), node(1), node(2, 1, { phase: null, launchTimeMs: ago(MINUTE) })])).toEqual([]);
    expect(plan([dear(0), node(1), node(2), node(2, 2, { phase: null, launchTimeMs: ago(MINUTE) })])).toEqual([]);
    expect(plan([dear(0, { launchTimeMs: ago(29 * MINUTE) }), node(1), node(2)])).toEqual([]);
  });

  it('reports that it is blocked when the policy is paused or a node has a blocked disruption', () => {
    const nodes = [dear(0), node(1), node(2)];
    const paused = planReconciliation(sweepFacts(nodes, {}, { policy: policyOf({ paused: true }) }));
    expect(paused).toMatchObject({
      actions: [],
      returnBlocked: 'The return to spot is blocked because voluntary disruptions are paused.',
    });
    const held = planReconciliation(sweepFacts([dear(0), node(1, 1, { blockedDisruption: 'scale-in: why' }), node(2)]));
    expect(held).toMatchObject({ actions: [], returnBlocked: 'Node i-1-1 has a blocked disruption: scale-in: why' });
  });

  it('is blocked when the safety check fails because all spot nodes would be in one pool', () => {
    const pools = sweepFacts([]).spec.launch.pools.slice(0, 1);
    const nodes = [dear(0), dear(1), node(2), node(3)];
    const change = { desired: 4, ...launchOf({ onDemandBase: 1, pools }) };
    expect(planReconciliation(sweepFacts(nodes, {}, change)).returnBlocked).toBeNull();
    const base = { desired: 4, ...launchOf({ onDemandBase: 2, pools }) };
    const moved = [dear(0), node(1), node(2), dear(3)];
    expect(planReconciliation(sweepFacts(moved, {}, base)).returnBlocked).toContain('If a spot node replaced i-3-1');
  });

  it('keeps the on-demand base, and a cluster that uses only on-demand capacity', () => {
    expect(plan([dear(0), node(1), node(2)], {}, launchOf({ onDemandBase: 1 }))).toEqual([]);
    expect(plan([dear(0), node(1), node(2)], {}, launchOf({ onDemandAfter: 0 }))).toEqual([]);
    expect(plan([dear(0), node(1), node(2)], {}, launchOf({ onDemandAfter: null }))).toEqual(['return 0.2']);
  });
});
