import { expect, it } from 'vitest';
import { findDivergence } from '../../src/command/divergence.ts';
import { courseWith, execution, file, line } from '../same-result/traces.ts';

const judge = (...args: Parameters<typeof findDivergence>): string => findDivergence(...args) ?? 'unknown';

const wrongFrom = (first: number) => (step: number) => [line(`step ${step} loss ${step < first ? 0 : 1}.${step}`)];

it.each([
  [execution(5, 10, wrongFrom(5)), /first step after.*"step 5 loss 1.5" instead of "step 5 loss 0.5"/],
  [execution(5, 10, wrongFrom(8)), /only later, 3 printed steps after/],
  [execution(6, 10), /"step 4 loss 0.4" before.*"step 6 loss 0.6" after.*not the step between/],
  [execution(5, 12), /after the last step.*"step 11 loss 0.11"/],
  [execution(4, 10), /^unknown/],
  [execution(5, 10), /^unknown/],
])('says where the steps part in case %#', (resumed, text) => {
  expect(judge(courseWith(), [execution(1, 4), resumed], [])).toMatch(text);
});

it('says at which save a file parts', () => {
  const saves = (mark: string) => (step: number) => [file('ck.txt', `9 ${step}${mark}`)];
  const trace = [execution(1, 4, saves('')), execution(5, 10, saves('x'))];
  expect(judge(courseWith(saves('')), trace, ['model.txt'])).toMatch(/first save after.*ck.txt/);
});

it('finds a finished result that the resumed program overwrites', () => {
  const best = (step: number) => (step === 8 ? [file('best.json', '1 a')] : []);
  const trace = [execution(1, 9, best), execution(10, 10, () => [file('best.json', '1 b')])];
  expect(judge(courseWith(best), trace, ['best.json'])).toMatch(/^best.json had its final contents.*overwrote/);
});

it('takes no evidence from lines that differ in every run', () => {
  const timed = (run: number) => (step: number) => [line(`step ${step} took 0.${run}${step} s`)];
  expect(judge(courseWith(timed(1)), [execution(1, 4, timed(2)), execution(5, 10, timed(3))], [])).toBe('unknown');
});
