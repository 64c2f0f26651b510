/** Tests of the deregistration of interrupted nodes whose agents do not act. */
import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { carryOut } from '../../fallback/carry-out.ts';
import { monoMs } from '../../time.ts';
import { failure, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { node } from './scene.ts';

/** EC2 interrupts `i-1-1`, and its agent hangs. Returns when it is deregistered, and when the function ends. */
function deregistered(nodesAt: (nowMs: number) => readonly NodeView[] | null, interrupted: readonly string[] = []) {
  const times: number[] = [];
  const options = { untilMs: monoMs(90_000), configRetryMs: 0, drainDocument: null };
  const action = { type: 'release', instanceId: 'i-1-1', interrupted: new Set(['i-1-1', ...interrupted]) } as const;
  const { tookMs } = play(carryOut([action], specOf(), options), (call, { nowMs }) => {
    if (call.op === 'deregisterTarget') times.push(nowMs);
    if (call.op !== 'findNodes') return ok(null);
    const nodes = nodesAt(nowMs);
    return nodes === null ? failure('throttle') : ok(nodes);
  });
  return { times, tookMs };
}

const draining = (slot: number) => node(slot, 1, { phase: 'draining' });
const booting = (slot: number) => node(slot, 2, { state: 'pending', phase: null });

describe('an interrupted node whose agent hangs', () => {
  it('is deregistered after one look if another node serves', () => {
    const { times, tookMs } = deregistered(() => [node(0), node(1)]);
    expect(times).toHaveLength(1);
    expect(tookMs).toBeLessThan(2_000);
  });

  it('serves until a replacement does while the only other node drains', () => {
    const { times } = deregistered((nowMs) =>
      nowMs < 20_000 ? [draining(0), node(1), booting(0), booting(1)] : [draining(0), node(1), node(0, 2), booting(1)],
    );
    expect(times).toHaveLength(1);
    expect(times[0]).toBeGreaterThanOrEqual(20_000);
    expect(times[0]).toBeLessThan(22_000);
  });

  it('serves to the end if nothing replaces it', () => {
    expect(deregistered(() => [node(1)]).times).toEqual([]);
    expect(deregistered((nowMs) => (nowMs < 30_000 ? [node(1)] : [])).tookMs).toBeLessThan(32_000);
  });

  it('is not waited for if it never served', () => {
    expect(deregistered(() => [node(1, 1, { phase: null })]).tookMs).toBeLessThan(2_000);
  });

  it('does not rely on interrupted nodes, although their tags say that they serve', () => {
    expect(deregistered(() => [node(0), node(1)], ['i-0-1']).times).toEqual([]);
    // Another function received the notice of this node, and a replacement boots.
    expect(deregistered(() => [node(0), node(1), booting(0)]).times).toEqual([]);
  });

  it('is left to its agent if that acts late', () => {
    const { times, tookMs } = deregistered((nowMs) => (nowMs < 500 ? [node(0), node(1)] : [node(0), draining(1)]));
    expect(times).toEqual([]);
    expect(tookMs).toBeLessThan(2_000);
  });

  it('is deregistered after failed reads', () => {
    expect(deregistered((nowMs) => (nowMs < 5_000 ? null : [node(0), node(1)])).times).toHaveLength(1);
  });
});
