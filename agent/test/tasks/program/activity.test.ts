import { appendFileSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { watchOutput } from '../../../tasks/program/activity.ts';
import { GpuMeter } from '../../../tasks/program/gpu-usage.ts';

function logPath(): string {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-activity-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, 'log');
}

it('sees each output of the program once, and not the lines of the agent', () => {
  const path = logPath();
  const hasNewOutput = watchOutput(path);
  const after = (text: string): boolean => {
    appendFileSync(path, text);
    return hasNewOutput();
  };
  expect([hasNewOutput(), after(''), after('.'), hasNewOutput()]).toEqual([false, false, true, false]);
  expect([after('synkti: The checkpoint is saved.\n'), after('synkti: Again.\nepoch 2\n')]).toEqual([false, true]);
  expect([after('x'.repeat(10_000)), hasNewOutput()]).toEqual([true, false]);
});

it('sees output that has replaced the log', () => {
  const path = logPath();
  const hasNewOutput = watchOutput(path);
  for (const [index, text] of ['step 1\n', 'step 2\n', ''].entries()) {
    writeFileSync(path, text);
    utimesSync(path, index + 1, index + 1);
    expect([hasNewOutput(), hasNewOutput()]).toEqual([true, false]);
  }
});

it('reports the highest recent use of each GPU, and null for one without a figure', () => {
  const meter = new GpuMeter([1, 2, 3]);
  const samples = [
    [0, 99],
    [1, 40],
    [1, 0],
    [2, 0],
    [3, null],
  ] as const;
  for (const [index, percent] of samples) meter.add({ index, percent, memoryMiB: 1, model: 'L4' });
  expect(meter.takeRecentPercents()).toEqual([40, 0, null]);
  expect(meter.takeRecentPercents()).toEqual([null, null, null]);
});
