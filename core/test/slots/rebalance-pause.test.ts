import { expect, it } from 'vitest';
import { rebalancePauseMs } from '../../slots/rebalance-pause.ts';
import { MINUTE_MS } from '../../units.ts';
import { node } from '../fallback/scene.ts';

const ended = (slot: number, generation: number, wasWarned = true) =>
  node(slot, generation, {
    state: 'terminated',
    drain: { deadlineMs: 0, cause: 'superseded', hasServed: true, wasWarned },
  });

it.each([
  [2, 0],
  [3, 10],
  [4, 20],
  [5, 40],
  [6, 40],
])('lets generation %i run for %i minutes if all before it were warned', (generation, minutes) => {
  const earlier = Array.from({ length: generation - 1 }, (_, i) => ended(0, i + 1));
  expect(rebalancePauseMs({ slot: 0, generation }, earlier)).toBe(minutes * MINUTE_MS);
});

it('counts neither other slots nor nodes that an update has replaced', () => {
  expect(rebalancePauseMs({ slot: 0, generation: 4 }, [ended(1, 1), ended(0, 1, false), ended(0, 2, false)])).toBe(0);
});
