/** A draining node asks EC2 before it replaces its own replacement, because gossip can be wrong about a failure. */
import { expect, it } from 'vitest';
import type { NodeView } from '../../../cloud/calls.ts';
import { EPOCH_MS, memberOf, nodeViewOf, slotLaunchOf } from '../../fixtures.ts';
import { drain, type Host, servingHost } from '../host.ts';

const NEXT = slotLaunchOf(1, 5);
const address = { host: '10.0.0.99', port: 7946 };
const launchedGenerations = (host: Host): number[] =>
  host.calls('launch').flatMap((call) => (call.op === 'launch' ? call.request.slotLaunch.generation : []));
const listing = (change: Partial<NodeView>) => ({
  findNodes: { ok: true, value: [nodeViewOf('i-new', NEXT, change)] } as const,
});

/**
 * Peers send nothing to a node that has left the gossip, so it can hear a suspicion from a node that joins, and miss
 * the refutation. A rehearsal on a busy machine failed in this way (seed 100634).
 */
function hostThatSuspectsItsReplacement(): Host {
  const host = servingHost();
  host.interrupt(600_000);
  drain(host, 100_000);
  host.receive(memberOf('i-new', { slotLaunch: NEXT }, { address, incarnation: EPOCH_MS }));
  expect([host.state.phase, host.state.hasLeftGossip]).toEqual(['drained', true]);
  const suspicion = { type: 'suspect', id: 'i-new', incarnation: EPOCH_MS, accuser: 'i-1' } as const;
  host.step({ type: 'datagram', from: address, messages: [suspicion] });
  return host;
}

it('launches no second replacement while EC2 reports that the first one runs', () => {
  const host = hostThatSuspectsItsReplacement();
  drain(host, 200_000, listing({ phase: 'serving' }));
  expect(host.state.gossip.roster.byId.get('i-new')?.status).toBe('dead');
  expect(launchedGenerations(host)).toEqual([5]);
});

it('launches a second replacement when EC2 reports that the first one has ended', () => {
  const host = hostThatSuspectsItsReplacement();
  drain(host, 200_000, listing({ state: 'terminated' }));
  expect(launchedGenerations(host).slice(0, 2)).toEqual([5, 6]);
});
