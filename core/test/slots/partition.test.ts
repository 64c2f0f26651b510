import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { isAliveButPartitioned, isInMinority } from '../../slots/nodes.ts';
import { nodeViewOf, slotLaunchOf } from '../fixtures.ts';

const node = (slot: number, change: Partial<NodeView> = {}): NodeView =>
  nodeViewOf(`i-${slot}`, slotLaunchOf(slot), { phase: 'serving', ...change });
const reachable = (...slots: number[]): ReadonlySet<string> => new Set(slots.map((slot) => `i-${slot}`));

describe('isInMinority', () => {
  const six = [0, 1, 2, 3, 4, 5].map((slot) => node(slot));

  it('is true when the node reaches less than half of the serving nodes', () => {
    expect(isInMinority(reachable(0), six)).toBe(true);
    expect(isInMinority(reachable(0, 1), six)).toBe(true);
  });

  it('is false when the node reaches exactly half, because the other half reports the partition', () => {
    expect(isInMinority(reachable(0, 1, 2), six)).toBe(false);
    expect(isInMinority(reachable(0), [node(0), node(1)])).toBe(false);
  });

  it('counts only serving nodes', () => {
    const rest = [node(1, { phase: null }), node(2, { phase: 'draining' }), node(3, { state: 'terminated' })];
    expect(isInMinority(reachable(0), [node(0), ...rest])).toBe(false);
    expect(isInMinority(reachable(), [])).toBe(false);
  });
});

it.each([
  [{ aliveMembers: 1 }, true],
  [{ aliveMembers: null }, false],
  [{ aliveMembers: 1, phase: 'draining' as const }, false],
  [{ aliveMembers: 1, state: 'terminated' as const }, false],
])('isAliveButPartitioned with %j returns %s', (change, expected) => {
  expect(isAliveButPartitioned(node(0, change))).toBe(expected);
});
