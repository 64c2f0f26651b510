import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { EMULATOR_PACE } from '../../src/verify/lab.ts';
import { lastMissMs } from '../../src/verify/run/instances.ts';

const lab = { pace: { ...EMULATOR_PACE, lagMs: 5, settleMs: 60_000 }, rest: async () => {} };
/** Each answer takes longer than the quiet time. After the given ones, all are right. */
const slowAnswers = (answers: boolean[]) => () => sleep(10, answers.shift() ?? true);

it('reports no lag only if every answer was right', async () => {
  expect(await lastMissMs(lab, slowAnswers([]))).toBe(0);
  expect(await lastMissMs(lab, slowAnswers([false]))).toBeGreaterThan(0);
});

it('finds a late wrong answer on a slow connection', async () => {
  expect(await lastMissMs(lab, slowAnswers([true, true, true, true, false]))).toBeGreaterThan(30);
});

it('gives up if the answers stay wrong', async () => {
  const impatient = { ...lab, pace: { ...lab.pace, settleMs: 20 } };
  await expect(lastMissMs(impatient, () => sleep(10, false))).rejects.toThrow('still outdated');
});
