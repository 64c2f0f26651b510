import { expect, it } from 'vitest';
import { awaitsNewerSpec } from '../../../../core/node/release/spec-watch.js';
import type { Step } from '../../../../core/node/step.js';
import { failure, memberOf, slotLaunchOf, specOf } from '../../fixtures.js';
import { Host } from '../host.js';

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
