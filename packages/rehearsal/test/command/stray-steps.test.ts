import { expect, it } from 'vitest';
import { findStraySteps } from '../../src/command/stray-steps.ts';
import { execution, line, STEPS } from '../same-result/traces.ts';

type Shown = (step: number) => string;
const loss: Shown = (step) => `step ${step} loss ${(1 / (step + 2.3)).toFixed(4)}`;
const otherLoss: Shown = (step) => `step ${step} loss ${(1 / (step + 2.4)).toFixed(4)}`;

function stray(plain: Shown, resumed: Shown, { before = plain, from = 5, hasGaps = false } = {}) {
  const run = (first: number, last: number, shown: Shown) => execution(first, last, (step) => [line(shown(step))]);
  const runs = [
    { kind: 'plain', trace: [{ ...run(1, STEPS, plain), hasGaps }] },
    { kind: 'crash', trace: [run(1, from - 1, before), run(from, STEPS, resumed)] },
  ];
  return findStraySteps(runs as never);
}

it('finds computed values that the plain run never had, also beside a time', () => {
  expect(stray(loss, otherLoss)).toEqual({
    fault: 'crash',
    evidence: expect.stringMatching(/"loss".*such as 0\.1351\.$/),
  });
  const timed = (shown: Shown, ms: number) => (step: number) => `${shown(step)} in ${(step * ms) / 997} s`;
  expect(stray(timed(loss, 1), timed(otherLoss, 2), { before: timed(loss, 3) })).not.toBeNull();
});

it('accepts a correct resume, and one value of a repeated evaluation', () => {
  expect(stray(loss, loss)).toBeNull();
  expect(stray(loss, (step) => (step === 5 ? otherLoss : loss)(step))).toBeNull();
  expect(stray(loss, otherLoss, { from: STEPS })).toBeNull();
});

it('ignores counts and times, which rightly start again', () => {
  for (const shown of [(n: number) => `${n * 1_234_567} rows`, (n: number) => `elapsed ${n * 1.2345}`])
    expect(stray(shown, (step) => shown(step + 100))).toBeNull();
});

it('needs proof that the values repeat, and all lines of the plain run', () => {
  expect(stray(loss, otherLoss, { before: otherLoss })).toBeNull();
  expect(stray(loss, otherLoss, { from: 2 })).toBeNull();
  expect(stray(loss, otherLoss, { hasGaps: true })).toBeNull();
});
