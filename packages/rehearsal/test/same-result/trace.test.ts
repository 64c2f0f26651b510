import { expect, it } from 'vitest';
import {
  countPrintedEarlier,
  endsWithStep,
  finalPhaseMs,
  lastStepMs,
  positionMs,
  printedBefore,
} from '../../src/same-result/trace.ts';
import { courseWith, execution, line, STARTUP_MS } from './traces.ts';

it('aims at the last step, and one earlier if the program finishes its step after a notice', () => {
  expect(
    [false, true].map((finishesStep) => lastStepMs(courseWith(), { finishesStep, delayMs: 0 }) - STARTUP_MS),
  ).toEqual([9_500, 8_500]);
});

it('sends the notice earlier on a slow machine, and knows if it has still come too late', () => {
  expect(lastStepMs(courseWith(), { finishesStep: false, delayMs: 1_000 }) - STARTUP_MS).toBe(8_500);
  expect(endsWithStep(courseWith(), [execution(1, 9), execution(10, 10)])).toBe(true);
  expect(endsWithStep(courseWith(), [execution(1, 10), execution(11, 10)])).toBe(false);
});

it('aims at the work after the last save only if it takes a while', () => {
  expect(finalPhaseMs(courseWith())).toBeNull();
  expect(finalPhaseMs({ ...courseWith(), endMs: 23_000 })).toBe(20_000);
});

it('follows what a resumed program prints, however slow it is', () => {
  const { sightings, ranMs } = execution(5, 7);
  const slow = { sightings: sightings.map((one) => ({ ...one, atMs: 3 * one.atMs })), ranMs: 3 * ranMs };
  expect(positionMs(courseWith(), [execution(1, 4), slow])).toBe(STARTUP_MS + 7_000);
});

it.each(['', '-----'])('does not take the line "%s" at the end of the plain run for a sign of progress', (value) => {
  const shown = (step: number) => (step === 10 ? [line(value)] : []);
  const early = execution(1, 2, (step) => (step === 2 && value !== '' ? [line(value)] : []));
  expect(positionMs(courseWith(shown), [early])).toBe(STARTUP_MS + 2_000);
});

it('does not count the second startup of a program that prints no steps', () => {
  const silent = () => [];
  const trace = [execution(1, 4, silent), execution(5, 7, silent)];
  expect(positionMs(courseWith(silent), trace)).toBe(STARTUP_MS + 7_000);
});

it.each([
  ['its last step', ['loading', 'step 10 loss 0.1', 'best 3'], 1],
  ['no step', ['loading', 'best 3'], 2],
  ['another value', ['step 9 loss 0.9', 'step 10 loss nan', 'best inf'], 0],
  ['no result', ['loading', 'step 10 loss 0.1'], 0],
])('excuses only the lines of earlier executions if the last one prints %s', (_, lines, count) => {
  const earlier = printedBefore([execution(1, 9), execution(10, 10)]);
  expect(countPrintedEarlier(['step 9 loss 0.9', 'step 10 loss 0.1', 'best 3'], lines, earlier)).toBe(count);
});
