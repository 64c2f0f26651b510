import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import type { Orphan } from '../../cloud/fallback-calls.ts';
import { evaluateInterruption, evaluateTermination } from '../../fallback/decisions.ts';
import { orphanActions } from '../../fallback/reconcile.ts';
import { wallMs } from '../../time.ts';
import { policyOf } from '../fixtures.ts';
import { ago, inShort, NOW, node, scene } from './scene.ts';

const gone = (slot: number, generation = 1, change: Partial<NodeView> = {}) =>
  node(slot, generation, { state: 'terminated', ...change });

describe('an interruption', () => {
  const decide = (nodes: readonly NodeView[], id = 'i-1-1', spec = {}) => {
    const { reason, actions, needed } = evaluateInterruption('interruption', id, scene(nodes, spec), true);
    return [needed, reason, ...inShort(actions)];
  };

  it('needs no action when the agent acted', () => {
    expect(decide([node(1, 1, { phase: 'draining' })])).toEqual([false, 'node-acted']);
    expect(decide([node(1, 1, { phase: 'drained' })])).toEqual([false, 'node-acted']);
  });

  it('deregisters the node, fills its slot, and requests a drain when the agent did not act', () => {
    const acts = ['release i-1-1', 'required 1.2', 'drain i-1-1'];
    expect(decide([node(0), node(1)])).toEqual([true, 'empty-slot', ...acts]);
    expect(decide([node(0), node(1, 1, { phase: null })])).toEqual([true, 'empty-slot', ...acts]);
  });

  it('launches no replacement when the slot already has one', () => {
    expect(decide([node(1), node(1, 2)])).toEqual([true, 'agent-inactive', 'release i-1-1', 'drain i-1-1']);
    const duplicate = { ...node(1), instanceId: 'i-duplicate' };
    expect(decide([node(1), duplicate])).toEqual([true, 'agent-inactive', 'release i-1-1', 'drain i-1-1']);
  });

  it('continues after the latest generation, and ignores draining nodes', () => {
    expect(decide([node(1), gone(1, 7)])).toContain('required 1.8');
    expect(decide([node(1), node(1, 2, { phase: 'draining' })])).toContain('required 1.3');
  });

  it('only fills the slot when the node has terminated', () => {
    expect(decide([gone(1)])).toEqual([true, 'empty-slot', 'deregister i-1-1', 'required 1.2']);
  });

  it('fills no slot beyond the spec', () => {
    expect(decide([node(0), node(1)], 'i-1-1', { desired: 1 })).toEqual([
      true,
      'agent-inactive',
      'release i-1-1',
      'drain i-1-1',
    ]);
  });

  it('is ignored for instances without a slot and of other clusters', () => {
    expect(decide([node(1)], 'i-other')).toEqual([false, 'foreign']);
    expect(decide([{ ...node(1), slotLaunch: null }])).toEqual([false, 'no-slot']);
  });
});

describe('a rebalance recommendation', () => {
  const decide = (rebalance: 'ignore' | 'standby' | 'replace', nodes: readonly NodeView[]) =>
    inShort(
      evaluateInterruption('rebalance', 'i-1-1', scene(nodes, { policy: policyOf({ rebalance }) }), true).actions,
    );

  it('leads to one launch when the policy is replace and no replacement exists', () => {
    expect(decide('replace', [node(1)])).toEqual(['best-effort 1.2']);
    expect(decide('replace', [node(1), node(1, 2)])).toEqual([]);
    expect(decide('standby', [node(1)])).toEqual([]);
    expect(decide('ignore', [node(1)])).toEqual([]);
  });
});

describe('a scheduled change', () => {
  it('leads to one launch when no replacement exists', () => {
    const decide = (nodes: readonly NodeView[]) =>
      inShort(evaluateInterruption('maintenance', 'i-1-1', scene(nodes), true).actions);
    expect(decide([node(1)])).toEqual(['best-effort 1.2']);
    expect(decide([node(1), node(1, 2)])).toEqual([]);
    expect(decide([gone(1)])).toEqual([]);
  });
});

describe('a termination', () => {
  const decide = (nodes: readonly NodeView[], more: { reported?: boolean | null } = {}) => {
    const facts = { ...scene(nodes), reported: true, ...more };
    const { needed, reason, actions } = evaluateTermination('i-1-1', NOW, facts);
    return [needed, reason, ...inShort(actions)];
  };

  it('only deregisters the node when its slot has another node', () => {
    expect(decide([gone(1), node(1, 2)])).toEqual([false, 'slot-filled', 'deregister i-1-1']);
  });

  it('fills the empty slot', () => {
    expect(decide([gone(1), node(0)])).toEqual([true, 'empty-slot', 'deregister i-1-1', 'required 1.2']);
    expect(decide([gone(1), node(1, 2, { phase: 'draining' })])).toContain('required 1.3');
  });

  it('leaves the slot to the reconciler after several nodes that could not boot', () => {
    const broken = { phase: null, endReason: 'Client.InstanceInitiatedShutdown', launchTimeMs: ago(5_000) };
    expect(decide([gone(1, 1, broken)])).toContain('required 1.2');
    expect(decide([gone(1, 1, broken), gone(1, 2, broken)])).toEqual([false, 'boot-pause', 'deregister i-1-1']);
  });

  it('is ignored when EC2 reports the node as running', () => {
    expect(decide([node(1)])).toEqual([false, 'alive']);
    expect(decide([node(0)])).toEqual([false, 'foreign']);
  });

  it('gets a report when the node served and wrote none', () => {
    const silent = { reported: false };
    expect(decide([gone(1), node(1, 2)], silent)).toContain('report incidents/i-1-1-ended.json');
    expect(decide([gone(1, 1, { phase: null }), node(1, 2)], silent)).toEqual([
      false,
      'slot-filled',
      'deregister i-1-1',
    ]);
    expect(decide([gone(1), node(1, 2)], { reported: null })).toEqual([false, 'slot-filled', 'deregister i-1-1']);
  });
});

it('deletes old orphans', () => {
  const volume = (id: string, ms: number): Orphan => ({ kind: 'volume', id, createdMs: wallMs(ago(ms)) });
  const eni: Orphan = { kind: 'network-interface', id: 'eni-1', createdMs: null };
  const orphans = [volume('vol-new', 60_000), volume('vol-old', 3_600_000), eni];
  const decide = (replacement: NodeView) => inShort(orphanActions(orphans, scene([gone(1), replacement])));
  expect(decide(node(1, 2))).toEqual(['delete eni-1', 'delete vol-old']);
  // A launch may be in progress, with a network interface that is not attached yet.
  expect(decide(node(1, 2, { launchTimeMs: ago(60_000) }))).toEqual(['delete vol-old']);
});

describe('all events', () => {
  const anyNode = fc
    .record({
      slot: fc.integer({ min: 0, max: 3 }),
      generation: fc.integer({ min: 1, max: 3 }),
      state: fc.constantFrom('pending', 'running', 'shutting-down', 'terminated' as const),
      phase: fc.constantFrom(null, 'serving', 'draining', 'drained' as const),
    })
    .map(({ slot, generation, state, phase }) => node(slot, generation, { state, phase }));
  const nodesOf = fc.uniqueArray(anyNode, { selector: ({ instanceId }) => instanceId, maxLength: 8 });

  it('request the same generation for a slot in any order, so that repeated events launch no additional node', () => {
    fc.assert(
      fc.property(nodesOf, fc.boolean(), (nodes, backwards) => {
        const wanted = new Map<number, Set<number>>();
        for (const { instanceId } of backwards ? [...nodes].reverse() : nodes) {
          const acts = [
            ...evaluateInterruption('interruption', instanceId, scene(nodes), true).actions,
            ...evaluateTermination(instanceId, NOW, { ...scene(nodes), reported: true }).actions,
          ];
          for (const act of acts) {
            if (act.type !== 'fill') continue;
            const { slot, generation, attempt } = act.slotLaunch;
            wanted.set(slot, (wanted.get(slot) ?? new Set()).add(generation * 1_000 + attempt));
          }
        }
        for (const [slot, slots] of wanted) {
          expect(slots.size).toBe(1);
          const newest = Math.max(
            ...nodes.filter((n) => n.slotLaunch?.slot === slot).map((n) => n.slotLaunch?.generation ?? 0),
          );
          expect([...slots]).toEqual([(newest + 1) * 1_000]);
        }
      }),
    );
  });

  it('request no launch after the slot is filled', () => {
    fc.assert(
      fc.property(nodesOf, (nodes) => {
        const filled = [...nodes];
        const tend = (instanceId: string): number => {
          const all = { ...scene(filled), reported: true };
          const fills = [
            ...evaluateInterruption('interruption', instanceId, all, true).actions,
            ...evaluateTermination(instanceId, NOW, all).actions,
          ].filter((act) => act.type === 'fill');
          const fill = fills[0];
          if (fill?.type === 'fill')
            filled.push(node(fill.slotLaunch.slot, fill.slotLaunch.generation, { phase: null }));
          return fills.length;
        };
        for (const { instanceId } of nodes) tend(instanceId);
        for (const { instanceId } of nodes) expect(tend(instanceId)).toBe(0);
      }),
    );
  });
});
