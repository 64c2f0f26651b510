/** Fixtures for the tests of the fallback functions. */

import type { NodeView } from '../../cloud/calls.ts';
import type { ClusterState, FallbackAction } from '../../fallback/action.ts';
import type { ReconciliationFacts } from '../../fallback/reconcile.ts';
import type { Spec } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { EPOCH_MS, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';

/** One day after the default launch time of a node. */
export const NOW = wallMs(EPOCH_MS + 86_400_000);

/** `i-0-2`: a serving node in slot 0 with generation 2. */
export const node = (slot: number, generation = 1, change: Partial<NodeView> = {}): NodeView =>
  nodeViewOf(`i-${slot}-${generation}`, slotLaunchOf(slot, generation), { phase: 'serving', ...change });

/** The time `ms` before {@link NOW}. */
export const ago = (ms: number): number => NOW - ms;

export const scene = (nodes: readonly NodeView[], spec: Partial<Spec> = {}): ClusterState => ({
  spec: specOf(spec),
  specChangedMs: wallMs(EPOCH_MS),
  nodes,
  wallMs: NOW,
});

export const sweepFacts = (
  nodes: readonly NodeView[],
  change: Partial<ReconciliationFacts> = {},
  spec: Partial<Spec> = {},
): ReconciliationFacts => ({
  ...scene(nodes, spec),
  impaired: [],
  targets: [],
  ...change,
});

/** Short forms of actions: `required 0.2`, `end i-0-1 duplicate`. */
export const inShort = (acts: readonly FallbackAction[]): string[] =>
  acts.map((act) => {
    switch (act.type) {
      case 'fill':
        return `${act.kind} ${act.slotLaunch.slot}.${act.slotLaunch.generation}`;
      case 'end':
        return `end ${act.instanceId} ${act.reason}`;
      case 'delete-orphan':
        return `delete ${act.orphan.id}`;
      case 'report':
        return `report ${act.key}`;
      default:
        return `${act.type} ${act.instanceId}`;
    }
  });
