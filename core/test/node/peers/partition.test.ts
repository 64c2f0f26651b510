/** A node reports in a tag that its gossip reaches few members. */

import { describe, expect, it } from 'vitest';
import type { Outcome } from '../../../cloud/calls.ts';
import { aliveMembersFromTags } from '../../../cloud/tags.ts';
import { workloadsDigest } from '../../../spec/revision.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, failure, memberOf, nodeViewOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host, type OpenCall, SELF } from '../host.ts';

const OK: Outcome = { ok: true, value: null };
const DENIED: Outcome = { ok: false, error: { kind: 'configuration', code: 'UnauthorizedOperation', message: 'no' } };
const TAG = 'synkti:alive-members';
/** The reported numbers, without the times until which they are valid. */
const tagValues = (host: Host): string[] => host.tagValues(TAG).map((value) => value.replace(/ .*/, ''));
const codes = (host: Host): string[] =>
  host
    .done('log')
    .flatMap((effect) => (effect.type === 'log' && effect.code.startsWith('partition') ? [effect.code] : []));
const tagged = ({ call }: OpenCall): Outcome | null => (call.op === 'tagNode' ? OK : null);

/** A node in slot 1 of four, without peers. */
function isolatedNode(): Host {
  const host = new Host({ spec: specOf({ desired: 4, gossip: { preset: 'lan', port: 7946, secretId: 's' } }) });
  host.serve();
  return host;
}

const peer = (slot: number) =>
  memberOf(`i-1${slot}`, { slotLaunch: slotLaunchOf(slot) }, { address: { host: `10.0.1.${slot}`, port: 7946 } });

describe('a node that reaches few members', () => {
  it('reports their number after 30 seconds, and clears the tag when it reaches most members', () => {
    const host = isolatedNode();
    host.pass(28_000, tagged);
    expect(tagValues(host)).toEqual([]);
    host.pass(10_000, tagged);
    expect(tagValues(host)).toEqual(['1']);
    expect(codes(host)).toEqual(['partition-detected']);
    host.receive(peer(0));
    host.receive(peer(2));
    expect(host.state.partition.detected).toBe(false);
    host.pass(100, tagged);
    expect(tagValues(host)).toEqual(['1', '']);
    expect(codes(host)).toEqual(['partition-detected', 'partition-ended']);
  });

  it('retries after a while when the tag could not be cleared', () => {
    const host = isolatedNode();
    host.pass(38_000, tagged);
    host.receive(peer(0));
    host.receive(peer(2));
    const failing = ({ call }: OpenCall): Outcome | null => (call.op === 'tagNode' ? failure('throttle') : null);
    host.pass(1_000, failing);
    expect(tagValues(host)).toEqual(['1', '']);
    for (let s = 0; s < 62; s++) {
      host.pass(1_000, tagged);
      for (const slot of [0, 2]) host.receive({ ...peer(slot), incarnation: EPOCH_MS + s });
    }
    expect(tagValues(host)).toEqual(['1', '', '']);
  });

  it('reports nothing after a short time', () => {
    const host = isolatedNode();
    host.pass(20_000, tagged);
    host.receive(peer(0));
    host.receive(peer(2));
    host.pass(100, tagged);
    expect(host.state.partition).toEqual({ isolatedSinceMs: null, detected: false });
  });

  it('retries rarely when EC2 denies the tag', () => {
    const host = isolatedNode();
    host.pass(3_000_000, ({ call }) =>
      call.op !== 'tagNode' ? null : call.tags['synkti:state'] === undefined ? DENIED : OK,
    );
    expect(tagValues(host)).toEqual(['1']);
  });

  it('renews its report before it expires, because a failed node cannot clear the tag', () => {
    const host = isolatedNode();
    host.pass(40_000, tagged);
    const read = (): number | null =>
      aliveMembersFromTags({ [TAG]: host.tagValues(TAG).at(-1) }, wallMs(EPOCH_MS + host.now));
    for (let minute = 0; minute < 60; minute++) {
      expect(read()).toBe(1);
      host.pass(60_000, tagged);
    }
    expect(host.tagValues(TAG).length).toBeLessThanOrEqual(16);
    host.now += 12 * 60_000;
    expect(read()).toBeNull();
  });

  it('reports nothing in a cluster with one slot', () => {
    const alone = new Host({ slotLaunch: slotLaunchOf(0), spec: specOf({ desired: 1 }) });
    alone.serve();
    alone.pass(200_000, tagged);
    expect(tagValues(alone)).toEqual([]);
  });
});

it('clears the tags of an earlier agent process only with the first tag', () => {
  const host = isolatedNode();
  host.pass(100, tagged);
  host.interrupt(100_000);
  host.pass(100, tagged);
  expect(host.calls('tagNode').map((call) => (call.op === 'tagNode' ? call.tags : null))).toEqual([
    {
      'synkti:state': 'serving',
      'synkti:disruption-blocked': '',
      'synkti:alive-members': '',
      'synkti:launch-denied': '',
      'synkti:crash-loop': '',
      'synkti:load': '',
      'synkti:answers': '',
      'synkti:failed-check': '',
      'synkti:repair': '',
      'synkti:workloads': workloadsDigest(host.spec),
    },
    { 'synkti:state': 'draining', 'synkti:drain': expect.stringMatching(/^\d+ interruption$/) },
  ]);
});

it('writes the state tag alone when EC2 denies the other tags', () => {
  const host = new Host();
  host.step();
  host.answer('findNodes', { ok: true, value: [nodeViewOf(SELF, host.state.identity.slotLaunch)] });
  host.health('healthy');
  host.pass(10_000, ({ call }) => {
    if (call.op === 'registerTarget') return OK;
    return call.op !== 'tagNode' ? null : Object.keys(call.tags).length > 1 ? DENIED : OK;
  });
  const keys = host.calls('tagNode').map((call) => (call.op === 'tagNode' ? Object.keys(call.tags) : []));
  expect(keys.slice(0, 2)).toEqual([
    [
      ...['synkti:state', 'synkti:disruption-blocked', 'synkti:alive-members'],
      ...[
        'synkti:launch-denied',
        'synkti:crash-loop',
        'synkti:load',
        'synkti:answers',
        'synkti:failed-check',
        'synkti:repair',
        'synkti:workloads',
      ],
    ],
    ['synkti:state'],
  ]);
  expect(host.state.phaseTag.written).toBe('serving');
});
