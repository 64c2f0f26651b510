import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { carryOut } from '../../fallback/carry-out.ts';
import { nodesNotTerminated } from '../../fallback/cluster-events.ts';
import { evaluateTermination } from '../../fallback/decisions.ts';
import { planReconciliation } from '../../fallback/reconcile.ts';
import { slotsFailingToStart } from '../../slots/failed-attempts.ts';
import type { Spec } from '../../spec/spec.ts';
import { monoMs, wallMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import { failure, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { ago, inShort, NOW, node, scene, sweepFacts } from './scene.ts';

const launched = (minutes: number): Partial<NodeView> => ({ launchTimeMs: ago(minutes * MINUTE_MS) });
const stuck = (slot: number, minutes = 11): NodeView => node(slot, 1, { phase: null, ...launched(minutes) });
const failed = (slot: number, change: Partial<NodeView> = {}): NodeView => ({
  ...stuck(slot, 15),
  state: 'terminated',
  endReason: 'Client.UserInitiatedShutdown',
  ...change,
});
const planned = (nodes: readonly NodeView[], spec: Partial<Spec>): string[] =>
  inShort(planReconciliation(sweepFacts(nodes, {}, spec)).actions).filter((text) => !text.startsWith('deregister'));

describe('the reconciler, among nodes that never served,', () => {
  it('ends the oldest quarter, and fills only their slots', () => {
    const nodes = [stuck(0), stuck(1, 13), stuck(2, 12), stuck(3)];
    expect(planned(nodes, { desired: 4 })).toEqual(['end i-1-1 never-served', 'required 1.2']);
  });

  it('ends all of them once a node is healthy that was launched after their boot timeout', () => {
    const ends = (minutes: number): number =>
      planned([node(0, 2, launched(minutes)), stuck(1, 14), stuck(2, 14), stuck(3, 14)], { desired: 4 }).length / 2;
    expect([ends(3), ends(5)]).toEqual([3, 1]);
  });

  it('ends one that hangs in its drain', () => {
    const draining = (minutes: number): NodeView =>
      node(0, 1, {
        phase: 'draining',
        drain: { cause: 'stop', hasServed: false, deadlineMs: ago(minutes * MINUTE_MS) },
      });
    expect(planned([draining(26)], { desired: 1 })).toContain('end i-0-1 never-served');
    expect(planned([draining(24)], { desired: 1 })).toEqual(['required 0.2']);
  });

  it('gives the turn of a protected node to the next, and reports it', () => {
    const nodes = [stuck(0, 14), stuck(1, 13), stuck(2, 12), stuck(3)];
    const ends = planReconciliation(sweepFacts(nodes, {}, { desired: 4 })).actions.filter(({ type }) => type === 'end');
    const tried: string[] = [];
    const options = { untilMs: monoMs(60_000), configRetryMs: 0, drainDocument: null };
    const { result } = play(carryOut(ends, specOf(), options), (call) => {
      if (call.op === 'terminate') tried.push(call.instanceId);
      return tried.length === 1 ? failure('configuration', 'OperationNotPermitted') : ok(null);
    });
    expect(tried).toEqual(['i-0-1', 'i-1-1']);
    expect(nodesNotTerminated(result.failures, nodes, NOW)).toMatchObject([
      { detail: { problem: 'termination-refused', causes: ['OperationNotPermitted'], nodes: ['i-0-1'] } },
    ]);
    expect(nodesNotTerminated([{ op: 'terminate', error: failure('throttle').error }], nodes, NOW)).toEqual([]);
  });
});

describe('a cluster for tasks', () => {
  const tasks = { desired: 4, workloads: [{ kind: 'tasks', name: 'tasks', targetGroupArns: [] }] } as unknown as Spec;
  const all = ['required 0.2', 'required 1.2', 'required 2.2', 'required 3.2'];
  const failures = [0, 1, 2, 3].map((slot) => failed(slot));

  it('tries only two slots after failed starts, unlike a service', () => {
    expect(planned(failures, tasks)).toEqual(all.slice(0, 2));
    expect(planned(failures, { desired: 4 })).toEqual(all);
    expect(evaluateTermination('i-3-1', NOW, { ...scene(failures, tasks), reported: true }).reason).toBe(
      'awaits-probes',
    );
  });

  it('tries each size', () => {
    const slotSizes = { 3: { vCpus: 8, memoryMiB: 1, gpus: 1, gpuMemoryMiB: 1 } };
    expect(planned(failures, { ...tasks, slotSizes })).toEqual(['required 0.2', 'required 3.2']);
  });

  it('fills all slots once a later node serves, but not because an earlier one does', () => {
    expect(planned([...failures, node(0, 2, launched(3))], tasks)).toEqual(all.slice(1));
    expect(planned([node(0, 1, launched(60)), ...failures.slice(1)], tasks)).toEqual(all.slice(1, 3));
  });

  it.each([{ trial: 'new' }, { endReason: 'Server.SpotInstanceTermination' }])(
    'draws no conclusion from %o',
    (change) => {
      expect(planned([failed(0), ...[1, 2, 3].map((slot) => failed(slot, change))], tasks)).toEqual(all);
    },
  );

  it('gives up a node whose worker has run nothing for an hour', () => {
    const sick = (minutes: number, action: 'shared' | 'restarted' = 'shared'): NodeView[] => [
      node(0, 1, { repair: { action, workload: 'tasks', restarts: 0, atMs: wallMs(ago(minutes * MINUTE_MS)) } }),
    ];
    expect(planned(sick(61), { ...tasks, desired: 1 })).toEqual(['end i-0-1 stuck-worker', 'required 0.2']);
    expect(planned(sick(59), { ...tasks, desired: 1 })).toEqual([]);
    expect(planned(sick(61, 'restarted'), { ...tasks, desired: 1 })).toEqual([]);
    expect(planned(sick(61), { desired: 1 })).toEqual([]);
  });
});

it('counts a booting slot as failing only if its last node has failed', () => {
  const booting = node(0, 2, { phase: null, ...launched(1) });
  const failing = (nodes: readonly NodeView[]): number[] => [
    ...slotsFailingToStart(specOf({ desired: 1 }), nodes, NOW),
  ];
  expect([failing([booting]), failing([failed(0), booting])]).toEqual([[], [0]]);
});
