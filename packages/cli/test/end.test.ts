import { expect, it } from 'vitest';
import { endSoon } from '../src/end.ts';

it('ends the process after a command when readers have received its output', () => {
  const acts: (() => void)[] = [];
  let [waiting, ended] = [10, 0];
  endSoon(
    () => waiting,
    () => ended++,
    (act) => acts.push(act),
  );
  expect(ended).toBe(0);
  acts.shift()?.();
  expect([ended, acts.length]).toEqual([0, 1]);
  waiting = 0;
  acts.shift()?.();
  expect([ended, acts.length]).toEqual([1, 0]);
});
