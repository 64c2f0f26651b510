import { expect, it } from 'vitest';
import { callAll, now, pause } from '../../cloud/script.ts';
import { deliverOutcome } from '../../node/calls.ts';
import { Calls } from '../../node/calls-state.ts';
import { advanceScript, startScript } from '../../node/script.ts';
import type { NodeState } from '../../node/state.ts';
import { Step } from '../../node/step.ts';
import { at } from '../fixtures.ts';

const newState = () => ({ calls: new Calls(), awsClock: null }) as unknown as NodeState;

it('wakes the node for the end of a pause, and goes on only then', () => {
  function* script() {
    yield* pause(500);
    return (yield* now()).nowMs;
  }
  const [state, running] = [newState(), startScript(script())];
  const first = new Step(at(1_000));
  expect(advanceScript(state, running, first)).toBeNull();
  expect(first.wakeMs).toBe(1_500);
  expect(advanceScript(state, running, new Step(at(1_499)))).toBeNull();
  expect(advanceScript(state, running, new Step(at(1_500)))).toBe(1_500);
});

it('sends three calls at a time, and returns their outcomes in order', () => {
  const reads = [0, 1, 2, 3].map((slot) => ({ op: 'readSlotRecord', bucket: 'b', slot }) as const);
  const [state, running, step] = [newState(), startScript(callAll(reads)), new Step(at(0))];
  const answer = (id: number) => {
    deliverOutcome(state, id, { ok: true, value: `answer ${id}` }, step);
    return advanceScript(state, running, step);
  };
  advanceScript(state, running, step);
  expect(step.effects).toHaveLength(3);
  expect([3, 4, 2].map(answer)).toEqual([null, null, null]);
  expect(answer(1)?.map(({ outcome }) => outcome)).toMatchObject([1, 2, 3, 4].map((id) => ({ value: `answer ${id}` })));
});
