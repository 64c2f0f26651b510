import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { EventLoop } from '../../base/event-loop.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function start(deadlineMs: number, react: (type: string, loop: EventLoop<{ type: string }>) => void = () => {}) {
  const handled: string[] = [];
  const loop: EventLoop<{ type: string }> = new EventLoop(
    ({ type }) => {
      react(type, loop);
      handled.push(type);
    },
    () => deadlineMs,
  );
  loop.push({ type: 'first' });
  return { loop, handled };
}

it('finishes an event before those that it causes, and reports when too many wait', () => {
  const { loop, handled } = start(1_000, (type, own) => {
    while (type === 'first' && !own.isFull) own.push({ type: 'caused' });
  });
  expect(handled).toEqual(['first', ...Array(4_096).fill('caused')]);
  expect(loop.isFull).toBe(false);
});

it.each([
  [500, 500],
  [-1, 2],
  [Number.POSITIVE_INFINITY, 60_000],
])('sends the tick for a deadline in %d ms after %i ms', (deadlineMs, afterMs) => {
  const { handled } = start(deadlineMs);
  vi.advanceTimersByTime(afterMs - 1);
  expect(handled).toEqual(['first']);
  vi.advanceTimersByTime(1);
  expect(handled).toEqual(['first', 'tick']);
});

it('passes nothing on after an event has stopped it', () => {
  const { loop, handled } = start(500, (_, own) => {
    own.push({ type: 'waiting' });
    own.stop();
  });
  loop.push({ type: 'late' });
  vi.advanceTimersByTime(60_000);
  expect(handled).toEqual(['first']);
});
