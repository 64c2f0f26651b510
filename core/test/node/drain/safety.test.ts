/** Voluntary disruptions of a node, and why they are blocked. */
import { describe, expect, it } from 'vitest';
import type { NodeCall, Outcome } from '../../../cloud/calls.ts';
import { wantedRevision } from '../../../spec/revision.ts';
import type { Spec } from '../../../spec/spec.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, failure, memberOf, policyOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host, type OpenCall, SELF, servingHost } from '../host.ts';

const OK: Outcome = { ok: true, value: null };
const codes = (host: Host): string[] =>
  host.done('log').flatMap((effect) => (effect.type === 'log' ? [effect.code] : []));
const waitingTags = (host: Host): string[] => host.tagValues('synkti:disruption-blocked');
const adopt = (host: Host, change: Partial<Spec>): void => {
  host.state.spec = { ...host.state.spec, version: host.state.spec.version + 1, ...change };
  host.state.membersChanged = true;
};
/** Only tag writes get an answer. */
const tagged = ({ call }: OpenCall): Outcome | null => (call.op === 'tagNode' ? OK : null);

/** A node in slot 2 that a smaller cluster no longer needs. Its peers serve and have no free memory. */
function removedSlotNode(policy: Partial<Spec['policy']> = {}, peerFree = 0): Host {
  const host = new Host({ slotLaunch: slotLaunchOf(2), spec: specOf({ desired: 2, policy: policyOf(policy) }) });
  host.serve();
  host.receive(memberOf('i-1', { slotLaunch: slotLaunchOf(0), instanceType: 'm6g.large', freeMemoryMiB: peerFree }));
  // Add this peer last, because then every requested slot has a healthy node.
  host.step({ type: 'publish', ...idle, tasks: [{ task: 't.1', memoryMiB: 1_000, gpuMemoryMiB: 0 }] });
  host.receive(memberOf('i-2', { slotLaunch: slotLaunchOf(1), instanceType: 'm6g.large', freeMemoryMiB: peerFree }));
  return host;
}
const idle = { freeMemoryMiB: 0, freeGpuMemoryMiB: 0, cachedData: [], work: 0 };

describe('a scale-in', () => {
  it('continues when other nodes have room for the tasks', () => {
    expect(removedSlotNode({}, 1_000).state.leaving?.cause).toBe('scale-in');
  });

  it('is blocked with a reason while no other node has room for a task', () => {
    const host = removedSlotNode();
    expect(host.state.leaving).toBeNull();
    expect(host.state.blockedDisruption).toMatchObject({
      type: 'scale-in',
      cause: 'task',
      reason: `Without ${SELF}, no other node would have room for task t.1 (1000 MiB).`,
    });
    host.step({ type: 'publish', ...idle, tasks: [] });
    host.pass(1_500, tagged);
    expect(host.state.leaving?.cause).toBe('scale-in');
    expect(host.state.blockedDisruption).toBeNull();
    expect(codes(host).filter((code) => code.startsWith('disruption'))).toEqual([
      'disruption-blocked',
      'disruption-unblocked',
    ]);
  });

  it('writes a tag when it is blocked for a while, and clears it later', () => {
    const host = removedSlotNode();
    host.pass(25_000, tagged);
    expect(waitingTags(host)).toEqual([]);
    host.pass(65_000, tagged);
    expect(waitingTags(host)).toEqual([expect.stringMatching(/^scale-in: .{20,200}$/)]);
    expect(codes(host).filter((code) => code === 'disruption-blocked')).toHaveLength(1);
    adopt(host, { desired: 0 });
    host.pass(70_000, tagged);
    expect(waitingTags(host).slice(1)).toEqual(['']);
  });

  it('considers unreported tasks, and memory that was free before', () => {
    const tasks = {
      kind: 'tasks' as const,
      name: 'tasks',
      port: null,
      environment: {},
      health: null,
      inFlightPath: null,
      targetGroupArns: [],
      stopTimeoutMs: 1,
      memoryMiB: null,
      gpuMemoryMiB: 0,
      maxTasks: 4,
      leaseMs: 60_000,
    };
    const spec = specOf({ desired: 2, workloads: [...specOf().workloads, tasks] });
    for (const [seenFree, isAllowed] of [
      [0, false],
      [600, true],
    ] as const) {
      const host = new Host({ slotLaunch: slotLaunchOf(2), spec });
      host.step();
      host.answer('findNodes', { ok: true, value: [] });
      host.step({ type: 'workload', name: 'tasks', status: { health: 'healthy', inFlight: 2 } });
      host.step({ type: 'publish', ...idle });
      host.receive(
        memberOf('i-1', { slotLaunch: slotLaunchOf(0), instanceType: 'm6g.large', freeMemoryMiB: seenFree }),
      );
      const full = memberOf('i-1', { slotLaunch: slotLaunchOf(0), instanceType: 'm6g.large', freeMemoryMiB: 0 });
      host.receive({ ...full, incarnation: EPOCH_MS + 5 });
      host.receive(memberOf('i-2', { slotLaunch: slotLaunchOf(1), instanceType: 'm6g.large', freeMemoryMiB: 0 }));
      // Two tasks share the 1,024 MiB that are in use.
      expect(host.state.leaving?.cause === 'scale-in', `${seenFree}`).toBe(isAllowed);
    }
  });

  it('is blocked while the cluster is paused, unless the cluster scales to zero', () => {
    const host = removedSlotNode({ paused: true }, 4_000);
    expect(host.state.blockedDisruption).toMatchObject({ cause: 'paused' });
    expect(host.state.leaving).toBeNull();
    adopt(host, { desired: 0 });
    host.step();
    expect(host.state.leaving?.cause).toBe('scale-in');
  });

  it('retries a denied tag after an hour', () => {
    const host = removedSlotNode();
    const denied = ({ call }: OpenCall): Outcome | null =>
      call.op !== 'tagNode' ? null : call.tags['synkti:state'] === undefined ? failure('configuration') : OK;
    host.pass(600_000, denied);
    expect(waitingTags(host)).toHaveLength(1);
  });
});

describe('a paused cluster', () => {
  const paused = specOf({ policy: policyOf({ paused: true, rebalance: 'replace' }) });
  const provisionings = (host: Host): NodeCall[] => host.calls('readSlotRecord');

  it('starts no rolling update, but continues one that has started', () => {
    const host = servingHost({ slotLaunch: slotLaunchOf(1), spec: paused });
    adopt(host, { launch: { ...paused.launch, templateVersion: 9 } });
    for (const [id, slot] of [
      ['i-1', 0],
      ['i-2', 2],
    ] as const) {
      const meta = { slotLaunch: slotLaunchOf(slot), revision: wantedRevision(host.state.spec) };
      host.receive(memberOf(id, meta, { incarnation: EPOCH_MS + 1 }));
    }
    host.step();
    expect(host.state.blockedDisruption).toMatchObject({ type: 'replace', cause: 'paused' });
    expect(provisionings(host)).toEqual([]);
    adopt(host, { policy: policyOf() });
    host.pass(1_500, tagged);
    expect(codes(host)).toEqual(
      expect.arrayContaining(['disruption-blocked', 'update-started', 'disruption-unblocked']),
    );
    expect(provisionings(host)).toHaveLength(1);
    adopt(host, { policy: policyOf({ paused: true }) });
    host.step();
    expect(host.state.update).not.toBeNull();
  });

  it('resumes at the end of the pause or when a user resumes it', () => {
    for (const resumedEarly of [false, true]) {
      const untilMs = wallMs(EPOCH_MS + 600_000);
      const spec = specOf({ policy: policyOf({ paused: true, pausedUntilMs: untilMs }) });
      const host = servingHost({ slotLaunch: slotLaunchOf(1), spec });
      adopt(host, { launch: { ...spec.launch, templateVersion: 9 } });
      const updatePeers = (incarnation: number): void => {
        for (const [id, slot] of [
          ['i-1', 0],
          ['i-2', 2],
        ] as const) {
          const meta = { slotLaunch: slotLaunchOf(slot), revision: wantedRevision(host.state.spec) };
          host.receive(memberOf(id, meta, { incarnation: EPOCH_MS + incarnation }));
        }
      };
      updatePeers(1);
      host.step();
      expect(host.state.blockedDisruption).toMatchObject({ type: 'replace', cause: 'paused' });
      expect(host.nextMs()).toBeLessThanOrEqual(600_000);
      if (resumedEarly) adopt(host, { policy: policyOf() });
      else {
        // Without updates, the peers would be marked as dead.
        for (let n = 2; n < 602; n++) {
          updatePeers(n);
          host.pass(1_000, tagged);
        }
      }
      updatePeers(700);
      host.pass(1_500, tagged);
      expect(provisionings(host), `${resumedEarly}`).toHaveLength(1);
    }
  });

  it('starts an early replacement after the pause if the node is still at risk', () => {
    for (const passes of [false, true]) {
      const host = servingHost({ spec: paused });
      const noticeTime = new Date(EPOCH_MS).toISOString();
      host.imds('rebalance', 200, JSON.stringify({ noticeTime }));
      host.pass(500, tagged);
      expect(provisionings(host)).toEqual([]);
      expect(host.state.blockedDisruption).toMatchObject({ type: 'replace', cause: 'paused' });
      if (passes) host.pass(paused.policy.atRiskMs, tagged);
      adopt(host, { policy: policyOf({ rebalance: 'replace' }) });
      host.step();
      expect(provisionings(host)).toHaveLength(passes ? 0 : 1);
    }
  });

  it('still replaces interrupted nodes', () => {
    const host = servingHost({ spec: paused });
    host.interrupt(120_000);
    expect(provisionings(host)).toHaveLength(1);
  });
});

describe('the return to spot with an on-demand request', () => {
  it.each(['deadline', 'task'] as const)(
    'keeps the on-demand node beside its spot replacement until the wish ends: %s',
    (onDemandWish) => {
      const host = servingHost();
      Object.assign(host.state.identity, { lifecycle: 'on-demand' });
      const replacement = memberOf('i-8', { slotLaunch: slotLaunchOf(1, 5), lifecycle: 'spot' });
      host.step({ type: 'publish', ...idle, freeMemoryMiB: 1_024, onDemandWish });
      host.receive(replacement);
      host.pass(10_000, tagged);
      expect(host.state.leaving).toBeNull();
      expect(host.state.blockedDisruption).toMatchObject({ type: 'return', cause: 'on-demand-request' });
      host.step({ type: 'publish', ...idle, freeMemoryMiB: 1_024 });
      expect(host.state.leaving?.cause).toBe('superseded');
    },
  );
});

describe('a node that drains because of a scale-in', () => {
  it('launches its replacement when the cluster grows again', () => {
    const host = removedSlotNode({}, 1_000);
    expect(host.state.leaving?.cause).toBe('scale-in');
    host.step();
    expect(host.calls('readSlotRecord')).toEqual([]);
    adopt(host, { desired: 3 });
    host.step();
    expect(host.calls('readSlotRecord')).toMatchObject([{ slot: 2 }]);
  });
});
