import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { DueRounds } from '../../../tasks/checkpoint/due.ts';

let folder: string;
let due: DueRounds;
beforeEach(() => {
  vi.useFakeTimers();
  folder = mkdtempSync(join(tmpdir(), 'due-'));
  due = new DueRounds(folder, 60_000, () => {});
  due.restartInterval();
});
afterEach(() => {
  void due.close();
  vi.useRealTimers();
  rmSync(folder, { recursive: true });
});

const round = () => Number(readFileSync(join(folder, 'due'), 'utf8'));
const answer = (pid: number, text: unknown) => writeFileSync(join(folder, `asks-${pid}`), String(text));
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
function watch(promise: Promise<unknown>) {
  const seen: { value: unknown } = { value: 'pending' };
  void promise.then((value) => Object.assign(seen, { value }));
  return seen;
}

it('wants a save one interval after the last one, whoever has asked for that', async () => {
  await pass(59_000);
  expect([round(), await due.afterSnapshot()]).toEqual([0, false]);
  await pass(59_000);
  expect(round()).toBe(0);
  await pass(1_000);
  due.open();
  expect([round(), due.isAwaited]).toEqual([1, false]);
});

it('holds a snapshot back until each process has answered, and no further save begins', async () => {
  due.open();
  answer(1, 1);
  answer(2, 0);
  const ended = watch(due.afterSnapshot());
  await pass(10_000);
  answer(2, 1);
  await pass(20);
  answer(2, 'saving');
  await pass(1_000);
  expect([ended.value, round()]).toEqual(['pending', 1]);
  answer(2, 1);
  await pass(100);
  expect([ended.value, round()]).toEqual([true, 0]);
});

it('gives up on a silent process until that answers again', async () => {
  due.open();
  answer(1, 0);
  const ended = watch(due.afterSnapshot());
  await pass(31_000);
  expect([ended.value, due.hasListener]).toEqual([true, false]);
  answer(1, 1);
  expect(due.hasListener).toBe(true);
});

it.each([
  [0, 5_000],
  ['saving', 9_000],
])('delays a stop of 10 s for a process whose answer is %s by %i ms', async (text, ms) => {
  due.open();
  answer(1, text);
  const ended = watch(due.awaitSave(10_000));
  await pass(ms - 100);
  expect(ended.value).toBe('pending');
  await pass(200);
  expect(ended.value).toBeUndefined();
});
