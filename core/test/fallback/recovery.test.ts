import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { planReconciliation, type ReconciliationFacts } from '../../fallback/reconcile.ts';
import { hasSameSize } from '../../fallback/refill.ts';
import { instanceSize } from '../../hardware/instance-sizes.ts';
import { EMPTY_RECORD, type ProvenVersion, type Trial } from '../../release/record.ts';
import { prefersNewest } from '../../release/versions.ts';
import { findFailedZones } from '../../slots/pool-facts.ts';
import { wantedRevision, workloadsDigest } from '../../spec/revision.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../units.ts';
import { specOf } from '../fixtures.ts';
import { ago, inShort, NOW, node, sweepFacts } from './scene.ts';

const launch = { ...specOf().launch, balanceZones: false };
const plan = (nodes: readonly NodeView[], facts: Partial<ReconciliationFacts> = {}, desired = 1): string[] =>
  inShort(planReconciliation(sweepFacts(nodes, facts, { desired, launch })).actions).filter(
    (action) => !action.startsWith('deregister'),
  );

describe('a handover that does not end', () => {
  const pair = (newer: Partial<NodeView>, older: Partial<NodeView> = {}): NodeView[] => [
    node(0, 1, older),
    node(0, 2, { launchTimeMs: ago(HOUR_MS), ...newer }),
  ];
  const sick = { failedCheck: 'GET /health: status 500' };

  it('costs the older node only if the newer one is at least as healthy', () => {
    expect(plan(pair({}))).toEqual(['end i-0-1 superseded']);
    expect(plan(pair(sick, sick))).toEqual(['end i-0-1 superseded']);
    expect(plan(pair(sick))).toEqual(['end i-0-2 unhealthy']);
    expect(plan(pair({}), { targets: [{ instanceId: 'i-0-2', port: 80, healthy: false }] })).toEqual([
      'end i-0-2 unhealthy',
    ]);
  });

  it('costs no node while the agents have time, or the load balancer cannot be read', () => {
    expect(plan(pair({ ...sick, launchTimeMs: ago(20 * MINUTE_MS) }))).toEqual([]);
    expect(plan(pair({}), { targets: null })).toEqual([]);
  });
});

describe('slots whose nodes do not boot', () => {
  const failures = (slot: number, lastMinutes: number): NodeView[] =>
    [0, 1, 2, 3, 4, 5].map((index) =>
      node(slot, 6 - index, {
        state: 'terminated',
        phase: null,
        endReason: 'Client.InstanceInitiatedShutdown',
        launchTimeMs: ago((lastMinutes + 5 * index) * MINUTE_MS),
      }),
    );

  it('back off, and get one probe in each run', () => {
    expect(plan([...failures(0, 3), ...failures(1, 6)], {}, 2)).toEqual([]);
    expect(plan([...failures(0, 5), ...failures(1, 6)], {}, 2)).toEqual(['required 1.7']);
  });

  it('are filled at once when S3 is back, or a later node serves', () => {
    expect(plan([...failures(0, 1), ...failures(1, 1)], { isBucketBack: true }, 2)).toHaveLength(2);
    expect(plan([...failures(0, 3), node(1, 7, { launchTimeMs: ago(2 * MINUTE_MS) })], {}, 2)).toEqual([
      'required 0.7',
    ]);
  });
});

it('passes over a node with long tasks, unless it has kept starting new ones', () => {
  const onDemand = (slot: number, longTasksSinceMs: number | null): NodeView =>
    node(slot, 1, { lifecycle: 'on-demand', launchTimeMs: ago(DAY_MS - slot), longTasksSinceMs });
  expect(plan([onDemand(0, ago(DAY_MS))])).toEqual([]);
  expect(plan([onDemand(0, ago(DAY_MS)), onDemand(1, null)], {}, 2)).toEqual(['return 1.2']);
  expect(plan([onDemand(0, ago(HOUR_MS))])).toEqual(['return 0.2']);
});

it('takes a zone for working once a later node has served there, even if that node has left', () => {
  const ended = { state: 'terminated', endReason: 'Client.UserInitiatedShutdown' } as const;
  const failed = node(0, 1, { ...ended, phase: null, launchTimeMs: ago(HOUR_MS) });
  const drain = { deadlineMs: ago(0), cause: 'scale-in', hasServed: true };
  const served = node(0, 2, { ...ended, phase: 'drained', drain, launchTimeMs: ago(MINUTE_MS) });
  const zones = [[failed], [failed, served]].map((nodes) => findFailedZones(nodes, specOf(), NOW));
  expect(zones).toEqual([[failed.zone], []]);
});

it('gives the new version its turn after two failures of a dormant one, but only on one node', () => {
  const spec = specOf();
  const proven = { templateId: spec.launch.templateId, revision: 'other', isDormant: true } as ProvenVersion;
  const trial = { revision: wantedRevision(spec), specVersion: spec.version, hasFailed: true } as Trial;
  const record = { ...EMPTY_RECORD, proven, trial };
  const drain = { deadlineMs: ago(0), cause: 'stop', hasServed: false };
  const failed = [1, 2].map((generation) => node(0, generation, { state: 'terminated', phase: 'drained', drain }));
  const onTrial = node(0, 3, { phase: null, trial: workloadsDigest(spec) });
  const slots = [failed.slice(1), failed, [...failed, onTrial]];
  expect(slots.map((nodes) => prefersNewest(spec, record, nodes))).toEqual([false, true, false]);
});

it('asks EC2 again for a slot that a new plan gives another size, a first size, or none', () => {
  const specs = [null, 'm7g.large', 'm7g.xlarge'].map((type) => {
    const size = type === null ? null : instanceSize(type);
    return specOf(size === null ? {} : { slotSizes: { 0: size } });
  });
  for (const before of specs) {
    for (const after of specs) expect(hasSameSize(0, before, after)).toBe(before === after);
  }
});
