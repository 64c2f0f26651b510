import { expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { detectFailedLaunch } from '../../fallback/deployment.ts';
import { monoMs, wallMs } from '../../time.ts';
import { EPOCH_MS, failure, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { node } from './scene.ts';

const base = specOf();
const spec = { ...base, gossip: { ...base.gossip, preset: 'lan' } } as const;
const SINCE = wallMs(EPOCH_MS);
const UNTIL = monoMs(600_000);
const launched = (slot: number, change: Partial<NodeView> = {}): NodeView =>
  node(slot, 1, { launchTimeMs: EPOCH_MS, ...change });
const ended = (slot: number, endReason: string, change: Partial<NodeView> = {}): NodeView =>
  launched(slot, { state: 'terminated', endReason, ...change });
const check = (nodes: readonly NodeView[]) => play(detectFailedLaunch(spec, SINCE, UNTIL), () => ok(nodes));

it('fails a deployment with EC2’s reason when all new nodes terminated within 20 s', () => {
  const { result, tookMs } = check([ended(0, 'Client.InternalError'), ended(1, 'Client.InternalError')]);
  expect(result).toMatch(
    /^EC2 terminated all 2 new nodes immediately after their launch: Client\.InternalError\. .*volumeKey/,
  );
  expect(tookMs).toBeGreaterThanOrEqual(20_000);
  expect(tookMs).toBeLessThan(25_000);
});

it.each<readonly [string, readonly NodeView[]]>([
  ['one node is left', [ended(0, 'Client.InternalError'), launched(1)]],
  ['the spot market took them', [ended(0, 'Server.SpotInstanceTermination'), ended(1, 'Server.SpotInstanceShutdown')]],
  ['EC2 does not show them yet', []],
  ['only an earlier node ended', [ended(0, 'Client.InternalError', { launchTimeMs: EPOCH_MS - 60_000 })]],
])('fails no deployment when %s', (_what, nodes) => {
  expect(check(nodes).result).toBeNull();
});

it('fails no deployment when EC2 does not respond', () => {
  expect(play(detectFailedLaunch(spec, SINCE, UNTIL), () => failure('unknown')).result).toBeNull();
});

it("has advice for EC2's newer reason for an unusable key", () => {
  expect(check([ended(0, 'Client.InvalidKMSKey.InvalidState')]).result).toMatch(/InvalidState\. .*machine\.volumeKey/);
});

it('speaks of a single node in the singular', () => {
  expect(check([ended(0, 'Client.InternalError')]).result).toMatch(/^EC2 terminated the new node immediately after/);
});

it('quotes the console of a node that has powered off', () => {
  const nodes = [ended(0, 'Client.InstanceInitiatedShutdown')];
  const answer = ({ op }: { op: string }) =>
    ok(op === 'findNodes' ? nodes : 'synkti: This node cannot boot: dnf failed');
  expect(play(detectFailedLaunch(spec, SINCE, UNTIL), answer).result).toContain('"This node cannot boot: dnf failed"');
});
