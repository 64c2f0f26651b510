import { describe, expect, it } from 'vitest';
import { awaitsNewerSpec } from '../../../node/release/spec-watch.ts';
import type { Step } from '../../../node/step.ts';
import { EMPTY_RECORD, releaseState } from '../../../release/record.ts';
import { wantedRevision } from '../../../spec/revision.ts';
import type { Spec } from '../../../spec/spec.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, failure, memberOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host } from '../host.ts';

/** A node that learns of a newer spec from a peer. */
function outdatedHost(desired: number, seed: number): Host {
  const host = new Host({ spec: specOf({ desired }), seed });
  host.serve();
  host.receive(memberOf('i-1', { slotLaunch: slotLaunchOf(0), specVersion: host.spec.version + 1 }));
  return host;
}

it.each([6, 100])('%i nodes stay below the 40 reads per second of SSM, also while it throttles', (nodes) => {
  const times = Array.from({ length: nodes }, (_, seed) => {
    const host = outdatedHost(nodes, seed + 1);
    const reads: number[] = [];
    host.pass(Math.max(500, nodes * 50) + 1, ({ call }) => {
      if (call.op !== 'readSpec') return null;
      reads.push(host.now);
      return failure('throttle');
    });
    expect(reads).toHaveLength(1);
    return reads[0] ?? 0;
  });
  const busiest = Math.max(...times.map((from) => times.filter((ms) => ms >= from && ms < from + 1_000).length));
  expect(busiest).toBeLessThanOrEqual(40);
});

it('waits for the newer spec as long as its own read can be away', () => {
  const waitsAt = (nodes: number, nowMs: number) => awaitsNewerSpec(outdatedHost(nodes, 1).state, { nowMs } as Step);
  expect([waitsAt(6, 9_999), waitsAt(6, 10_000), waitsAt(300, 24_000), waitsAt(300, 25_000)]).toEqual([
    ...[true, false, true, false],
  ]);
});

describe('a parameter that was deleted and restored', () => {
  const written = (version: number, second: number, desired: number): Spec =>
    specOf({ version, changedMs: EPOCH_MS + second * 1_000, desired });
  const pass = (host: Host, polls: number, stored: Spec): void =>
    host.pass(polls * host.state.timings.specPollMs + 100, ({ call }) =>
      call.op === 'readSpec' ? { ok: true, value: JSON.stringify(stored) } : null,
    );
  function hostWith(spec: Spec): Host {
    const host = new Host({ spec });
    host.serve();
    return host;
  }

  it.each([1, 7])('is followed at version %i, and peers see a higher version for a while', (version) => {
    const host = hostWith(written(7, 0, 3));
    pass(host, 1, written(version, 30, 4));
    expect([host.state.spec.desired, host.state.meta.specVersion]).toEqual([4, 8]);
    pass(host, 1, written(version, 30, 4));
    expect(host.state.meta.specVersion).toBe(version);
    pass(host, 1, written(version + 1, 100, 5));
    expect(host.state.spec.desired).toBe(5);
  });

  it.each([
    ['the version before', written(6, -600, 9)],
    ['the version before, from a server whose clock is ahead', written(6, 1, 9)],
    ['a higher version of the deleted parameter', written(20, -600, 9)],
  ])('is not undone by a stale read of %s', (_, stale) => {
    const host = hostWith(written(7, 0, 3));
    pass(host, 2, stale);
    expect([host.calls('readSpec').length, host.state.spec.desired]).toEqual([2, 3]);
  });

  it('takes the next version from a server whose clock is behind', () => {
    const host = hostWith(written(7, 0, 3));
    pass(host, 1, written(8, -1, 4));
    expect(host.state.spec.desired).toBe(4);
  });

  it('does not keep a failed trial of the deleted parameter', () => {
    const spec = written(2, 30, 3);
    const trial = { revision: wantedRevision(spec), specVersion: 7, hasFailed: true, reason: 'No.', log: [] };
    const stateAt = (atMs: number) => {
      const whole = { ...trial, workload: null, check: null, instanceId: null, atMs: wallMs(atMs) };
      return releaseState(spec, { ...EMPTY_RECORD, trial: whole }).state;
    };
    expect([stateAt(EPOCH_MS), stateAt(EPOCH_MS + 60_000)]).toEqual(['pending', 'failed']);
  });
});
