import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { planReconciliation, type ReconciliationFacts } from '../../fallback/reconcile.ts';
import type { Spec } from '../../spec/spec.ts';
import { HOUR_MS } from '../../units.ts';
import { policyOf, specOf } from '../fixtures.ts';
import { ago, inShort, node, sweepFacts } from './scene.ts';

const launch = { ...specOf().launch, balanceZones: false, maxNodeAgeMs: 10 * HOUR_MS };
const aged = (slot: number, hours: number, change: Partial<NodeView> = {}): NodeView =>
  node(slot, 1, { launchTimeMs: ago(hours * HOUR_MS), templateVersion: 3, ...change });
const NODES = [aged(0, 11), aged(1, 12), aged(2, 1)];

const actions = (nodes: readonly NodeView[], spec: Partial<Spec> = {}, facts: Partial<ReconciliationFacts> = {}) =>
  inShort(planReconciliation(sweepFacts(nodes, { release: null, ...facts }, { launch, ...spec })).actions);

describe('nodes that have reached their maximum age', () => {
  it('are replaced, the oldest first', () => {
    expect(actions(NODES)).toEqual(['renew 1.2']);
    expect(actions([aged(0, 10), aged(1, 9), aged(2, 1)])).toEqual(['renew 0.2']);
    expect(actions([aged(0, 9.9), aged(1, 9), aged(2, 1)])).toEqual([]);
  });

  it('are replaced one at a time, even if an update may replace several', () => {
    expect(actions(NODES, { deployment: { maxSurgePercent: 100 } })).toEqual(['renew 1.2']);
  });

  it('stay without a limit, in a pause, and if the release record cannot be read', () => {
    expect(actions(NODES, { launch: { ...specOf().launch, balanceZones: false } })).toEqual([]);
    expect(actions(NODES, { policy: policyOf({ paused: true }) })).toEqual([]);
    expect(actions(NODES, {}, { release: undefined })).toEqual([]);
  });

  const failed = { state: 'terminated', phase: null, endReason: 'Client.InstanceInitiatedShutdown' } as const;
  it.each<readonly [string, readonly NodeView[]]>([
    ['a replacement boots', [...NODES, node(0, 2, { launchTimeMs: ago(1_000), phase: null })]],
    ['EC2 lists a replacement that failed', [...NODES, node(1, 2, failed)]],
    ['an update is in progress', [aged(0, 11), aged(1, 12), aged(2, 1, { instanceType: 'm5.large' })]],
    ['a disruption is blocked', [aged(0, 11), aged(1, 12), aged(2, 1, { blockedDisruption: 'replace: unsafe' })]],
  ])('stay while %s', (_, nodes) => {
    expect(actions(nodes)).toEqual([]);
  });
});
