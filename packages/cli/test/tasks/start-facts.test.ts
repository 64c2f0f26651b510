import type { StartTimes } from '@synkti/core/tasks/queue/reports/start-times';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { startFacts } from '../../src/tasks/start-facts.ts';

const at = (seconds: number) => wallMs(seconds * 1_000);
const attempt = (fencingToken: number, from: number, to: number, start?: StartTimes): Attempt =>
  ({ fencingToken, startedMs: at(from), endedMs: at(to), ...(start && { start }) }) as Attempt;
const texts = (...attempts: Attempt[]): string[] => startFacts(attempts, at(100)).map(([, text]) => text);

it('divides the wait into the queue and the boot, and counts steps that overlap once', () => {
  const boot = { launchedMs: at(105), readyMs: at(180) };
  expect(texts(attempt(1, 181, 300, { totalMs: 43_000, dataMs: 12_000, packagesMs: 40_000, boot }))).toEqual([
    'after 2m 4s: queue 6s, boot 1m 15s, data 12s and packages 40s at the same time, other 3s',
  ]);
});

it('counts only the part of a boot for which a later execution has waited', () => {
  const resumed = (from: number, to: number): StartTimes => ({
    totalMs: 25_200,
    imageMs: 20_000,
    restoreMs: 5_000,
    boot: { launchedMs: at(from), readyMs: at(to) },
  });
  expect(
    texts(attempt(1, 101, 300), attempt(2, 351, 500, resumed(280, 350)), attempt(3, 500, 600, resumed(400, 470))),
  ).toEqual([
    'execution 2 after 1m 16s: queue 1s, boot 50s, image 20s, restore 5s',
    'execution 3 after 25s: queue 0s, image 20s, restore 5s',
  ]);
});

it('shows the first and the latest executions, and nothing for those without valid times', () => {
  const many = [1, 2, 3, 4, 5, 6].map((token) => attempt(token, 100 * token, 100 * token + 99, { totalMs: 0 }));
  expect(texts(...many).map((text) => text.split(' ')[1])).toEqual(['1', '4', '5', '6']);
  expect(texts(attempt(1, 101, 300), attempt(2, 301, 400, { totalMs: -1 }))).toEqual([]);
});
