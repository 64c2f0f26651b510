import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { EndingWatch } from '../../src/same-result/endings.ts';
import { event } from '../tasks/own-facts.ts';
import { undisturbed } from './tasks.ts';

/** The program prints a line of 7 bytes at each of these times, and its lease ends after a minute. */
function bytesBeforeEnd(timesMs: readonly number[], events: ReturnType<typeof event>[]) {
  const runDir = mkdtempSync(join(tmpdir(), 'synkti-endings-'));
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(runDir, { recursive: true });
  });
  const task = undisturbed(60_000, { output: null, events });
  const root = join(runDir, 'i-a/state/tasks', `${task.key}.1`);
  mkdirSync(root, { recursive: true });
  const stored = () => ({ lease: { ...task.lease, holder: 'i-a' } });
  const watch = new EndingWatch(runDir, { ownSpecs: [task], stored } as never);
  for (const atMs of timesMs) {
    vi.setSystemTime(atMs);
    appendFileSync(join(root, 'task.log'), 'sum: 1\n');
    watch.poll();
  }
  return watch.bytesBeforeEnd(task);
}

it('counts the last tenth back from the exit of the program, however long the uploads take', () => {
  const ofOtherExecution = event(50_000, 2, 'task-exited');
  expect(bytesBeforeEnd([0, 8_900, 9_100, 10_000], [ofOtherExecution, event(10_000, 1, 'task-exited')])).toBe(14);
});

it('returns null if the agent has logged no exit', () => {
  expect(bytesBeforeEnd([0, 10_000], [])).toBeNull();
});
