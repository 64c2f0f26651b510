/** An update halts when the replacement stays unhealthy, but not when it only restarts. */
import { describe, expect, it } from 'vitest';
import type { NodeView, Outcome, SlotRecord } from '../../../cloud/calls.ts';
import type { Meta } from '../../../gossip/member.ts';
import { wantedRevision } from '../../../spec/revision.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, memberOf, nodeViewOf, policyOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { provenOf, recordOf } from '../../release-fixtures.ts';
import { type Host, type OpenCall, servingHost } from '../host.ts';

const BOOT_TIMEOUT_MS = 60_000;
const OK: Outcome = { ok: true, value: null };
const tagged = ({ call }: OpenCall): Outcome | null => (call.op === 'tagNode' ? OK : null);
const stops = (host: Host): number =>
  host.done('log').filter((effect) => effect.type === 'log' && effect.code === 'update-halted').length;

/**
 * The node in slot 1 of three is next. The others already run the new version, which is proven. A standby node was launched before the
 * update.
 */
function rolling(
  hasStandby: boolean,
  hasTwoZones = false,
): {
  readonly host: Host;
  reportReplacement: (is: 'starting' | 'healthy', forMs: number) => void;
} {
  const policy = policyOf({ bootTimeoutMs: BOOT_TIMEOUT_MS, rebalance: 'standby', atRiskMs: 3_600_000 });
  const { launch } = specOf();
  const pools = launch.pools.filter(({ zone }) => hasTwoZones || zone === 'us-east-1a');
  const spec = specOf({ policy, launch: { ...launch, pools } });
  const host = servingHost({ slotLaunch: slotLaunchOf(1), spec });
  if (hasStandby) {
    const noticeTime = new Date(EPOCH_MS).toISOString();
    host.imds('rebalance', 200, JSON.stringify({ noticeTime }));
    host.pass(500, tagged);
    expect(host.state.standby).toBe('keep');
  }
  const before = wantedRevision(spec);
  host.state.spec = { ...spec, version: spec.version + 1, launch: { ...spec.launch, templateVersion: 9 } };
  host.state.release.record = recordOf({ proven: provenOf(host.state.spec) });
  host.state.membersChanged = true;
  const revision = wantedRevision(host.state.spec);
  for (const [id, slot] of [
    ['i-1', 0],
    ['i-2', 2],
  ] as const) {
    host.receive(memberOf(id, { slotLaunch: slotLaunchOf(slot), revision }, { incarnation: EPOCH_MS + 1 }));
  }
  host.pass(2_000, tagged);
  expect(host.state.update).toMatchObject({ targetRevision: revision, isHalted: false });
  let incarnation = EPOCH_MS;
  return {
    host,
    reportReplacement: (workload, forMs) => {
      // Update the record every second. Otherwise the node would be marked as dead.
      for (let leftMs = forMs; leftMs >= 0; leftMs -= 1_000) {
        incarnation++;
        host.receive(
          memberOf(
            'i-9',
            { slotLaunch: slotLaunchOf(1, 2), revision: hasStandby ? before : revision, workload },
            { incarnation },
          ),
        );
        host.pass(1_000, tagged);
      }
    },
  };
}

/** Passes the time while the peers stay alive. */
function beside(
  host: Host,
  forMs: number,
  own: 'healthy' | 'unhealthy',
  peers: readonly (readonly [id: string, meta: Partial<Meta>])[],
): void {
  for (let ms = 1_000; ms <= forMs; ms += 1_000) {
    for (const [id, meta] of peers) host.receive(memberOf(id, meta, { incarnation: EPOCH_MS + ms }));
    host.health(own);
    host.pass(1_000, tagged);
  }
}

it.each([
  ['no node when only the machine image is new', {}, false],
  ['nodes when an update is requested', { exactVersion: true }, true],
])('replaces %s', (_what, requested, rolls) => {
  const launch = { ...specOf().launch, templateDigest: 'a1' };
  const host = servingHost({ slotLaunch: slotLaunchOf(1), spec: specOf({ launch }) });
  const { spec } = host.state;
  const newer = { ...launch, templateVersion: 9, ...requested };
  host.state.spec = { ...spec, version: spec.version + 1, launch: newer };
  host.state.membersChanged = true;
  const revision = wantedRevision(host.state.spec);
  host.receive(memberOf('i-1', { slotLaunch: slotLaunchOf(0), revision }, { incarnation: EPOCH_MS + 1 }));
  host.receive(memberOf('i-2', { slotLaunch: slotLaunchOf(2), revision }, { incarnation: EPOCH_MS + 1 }));
  host.pass(2_000, tagged);
  expect(host.state.update !== null).toBe(rolls);
});

describe('a rolling update', () => {
  it('halts when the replacement does not become healthy in time, and releases it', () => {
    const { host, reportReplacement } = rolling(false);
    reportReplacement('starting', BOOT_TIMEOUT_MS - 5_000);
    expect(stops(host)).toBe(0);
    reportReplacement('starting', 10_000);
    expect(stops(host)).toBe(1);
    expect(host.state.standby).toBe('release');
    // Operators see the reason in a tag.
    reportReplacement('starting', 40_000);
    expect(host.tagValues('synkti:disruption-blocked').at(-1)).toBe(
      'update: Its replacement i-9 did not become healthy.',
    );
    // After a rollback, the same version can be deployed again.
    host.state.spec = { ...host.state.spec, version: 9, launch: specOf().launch };
    host.pass(1_000, tagged);
    expect(host.state.update).toBeNull();
  });

  it('first releases a replacement without a halt if another zone can be tried', () => {
    const { host, reportReplacement } = rolling(false, true);
    reportReplacement('starting', 2 * BOOT_TIMEOUT_MS + 10_000);
    expect(stops(host)).toBe(0);
    expect(host.state).toMatchObject({ standby: 'release', update: { failedZone: 'us-east-1a', isHalted: false } });
  });

  it('drains the old node when the replacement is healthy', () => {
    const { host, reportReplacement } = rolling(false);
    reportReplacement('healthy', 1_000);
    expect(host.state.leaving?.cause).toBe('superseded');
  });

  it('halts when the replacement is healthy only for moments', () => {
    const { host, reportReplacement } = rolling(false);
    reportReplacement('starting', BOOT_TIMEOUT_MS - 20_000);
    reportReplacement('healthy', 0);
    expect([host.state.leaving, stops(host)]).toEqual([null, 0]);
    reportReplacement('starting', 25_000);
    expect(stops(host)).toBe(1);
  });

  const ended = (endReason: string): NodeView =>
    nodeViewOf('i-new', slotLaunchOf(1, 9), { state: 'terminated', endReason });

  it.each([
    ['halts when the replacement does not boot in time', [], 1, 1],
    ['halts when the replacement ends during its boot three times', [ended('Client.InternalError')], 3, 1],
    ['continues when EC2 interrupts the replacements', [ended('Server.SpotInstanceTermination')], 5, 0],
  ] as const)('%s', (_, nodes, launches, halts) => {
    const { host } = rolling(false);
    // The slot record still names a former standby node.
    const launched = { instanceId: 'i-old', atMs: wallMs(EPOCH_MS - 3_600_000) };
    const record: SlotRecord = { slotLaunch: slotLaunchOf(1, 5), etag: 'e', launched };
    const answer = ({ call }: OpenCall): Outcome | null => {
      if (call.op === 'readSlotRecord') return { ok: true, value: host.calls('launch').length === 0 ? record : null };
      if (call.op === 'launch') return { ok: true, value: { instanceIds: ['i-new'], errors: [] } };
      if (call.op === 'writeSlotRecord') return { ok: true, value: { etag: 'e' } };
      return call.op === 'findNodes' ? { ok: true, value: nodes } : call.op === 'readSpec' ? null : OK;
    };
    for (let s = 0; s < 120; s++) {
      for (const slot of [0, 2]) {
        const revision = wantedRevision(host.state.spec);
        const incarnation = EPOCH_MS + 10 + s;
        host.receive(memberOf(`i-${slot + 1}`, { slotLaunch: slotLaunchOf(slot), revision }, { incarnation }));
      }
      host.pass(1_000, answer);
    }
    expect(stops(host)).toBe(halts);
    expect(host.calls('launch').length).toBe(launches);
  });

  it('lets a standby node take over, which is updated after that', () => {
    const { host, reportReplacement } = rolling(true);
    reportReplacement('healthy', 2_000);
    expect(host.state.leaving?.cause).toBe('superseded');
  });

  it('starts with a node that is broken, although not every slot serves', () => {
    const started = (own: 'healthy' | 'unhealthy', other: 'healthy' | 'unhealthy', forMs: number): boolean => {
      const host = servingHost({ slotLaunch: slotLaunchOf(1) });
      const { revision, spec } = host.state;
      host.state.spec = { ...spec, version: 2, launch: { ...spec.launch, templateVersion: 9 } };
      beside(host, forMs, own, [
        ['i-1', { slotLaunch: slotLaunchOf(0), revision, workload: other }],
        ['i-2', { slotLaunch: slotLaunchOf(2), revision, workload: other }],
      ]);
      return host.state.update !== null;
    };
    expect(started('unhealthy', 'healthy', 8_000)).toBe(true);
    expect(started('unhealthy', 'healthy', 4_000)).toBe(false);
    // Of several broken nodes, the one in the lowest slot is first.
    expect(started('unhealthy', 'unhealthy', 8_000)).toBe(false);
    expect(started('healthy', 'unhealthy', 8_000)).toBe(false);
  });

  it('ends the replacement of an earlier update that was never healthy', () => {
    const leaves = (revision: string | null): string | undefined => {
      const host = servingHost({ slotLaunch: slotLaunchOf(1, 2) });
      const { spec } = host.state;
      const meta = { slotLaunch: slotLaunchOf(1), revision: revision ?? host.state.revision };
      host.state.spec = { ...spec, version: 3, launch: { ...spec.launch, templateVersion: 9 } };
      beside(host, 8_000, 'unhealthy', [['i-9', meta]]);
      return host.state.leaving?.cause;
    };
    expect(leaves('1..old')).toBe('surplus');
    // A standby node has the version of the older node.
    expect(leaves(null)).toBeUndefined();
  });
});
