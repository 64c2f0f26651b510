/** No GPU has run these tests. Their lines have the form that public logs of `nvidia-smi` show. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { parseGpuSample, watchGpus } from '../../machine/gpu-samples.ts';
import { GpuMeter } from '../../tasks/program/gpu-usage.ts';

function usageOf(devices: readonly number[], ...lines: readonly string[]): GpuMeter['usage'] {
  const meter = new GpuMeter(devices);
  for (const line of lines) meter.add(parseGpuSample(line));
  return meter.usage;
}

it("takes the mean use and the peak memory of the task's own GPUs", () => {
  const lines = ['0, 100, 22000, NVIDIA A10G', '1, 0, 0, NVIDIA A10G', '2, 42, 9845, NVIDIA A10G'];
  const later = ['1, 97, 5000, NVIDIA A10G', '2, 61, 1028, NVIDIA A10G'];
  expect(usageOf([1, 2], ...lines, ...later)).toEqual({ model: 'NVIDIA A10G', meanPercent: 50, peakMemoryMiB: 9_845 });
  expect(usageOf([3], ...lines)).toBeNull();
});

it.each([
  ['0, [N/A], 1024, NVIDIA A100-SXM4-40GB', { model: 'NVIDIA A100-SXM4-40GB', peakMemoryMiB: 1_024 }],
  ['0, 5, [N/A], NVIDIA GB10', { model: 'NVIDIA GB10', meanPercent: 5 }],
  ['0, [Not Supported], [Insufficient Permissions], Tesla T4\r', { model: 'Tesla T4' }],
  ['0, 0, 0, RTX 3060, Laptop GPU', { model: 'RTX 3060, Laptop GPU', meanPercent: 0, peakMemoryMiB: 0 }],
  [`0, 255, 1, \x1b${'x'.repeat(99)}`, { model: `?${'x'.repeat(63)}`, peakMemoryMiB: 1 }],
  ['WARNING: infoROM is corrupted at gpu 0000:00:1E.0', null],
  ['No devices were found', null],
])('reports only what the driver has measured: %j', (line, usage) => {
  expect(usageOf([0], line)).toEqual(usage);
});

it('runs one `nvidia-smi` for all listeners, and ends it with the last', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-gpus-'));
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true });
  });
  const script = `echo $$ >> ${folder}/pids; while :; do printf '0, 7'; sleep 0.02; echo '0, 10, Tesla T4'; done`;
  writeFileSync(join(folder, 'nvidia-smi'), `#!/bin/sh\n${script}`, { mode: 0o755 });
  const [first, second] = [new GpuMeter([0]), new GpuMeter([0])];
  const [stopFirst, stopSecond] = [watchGpus(first.add), watchGpus(second.add)];
  stopFirst();
  await expect.poll(() => second.usage).toEqual({ model: 'Tesla T4', meanPercent: 70, peakMemoryMiB: 10 });
  stopSecond();
  expect(first.usage).toBeNull();
  const pids = readFileSync(join(folder, 'pids'), 'utf8').trim().split('\n').map(Number);
  expect(pids).toHaveLength(1);
  await expect
    .poll(() => new Promise((resolve) => resolve(process.kill(pids[0] ?? Number.NaN, 0))).catch(() => false))
    .toBe(false);
});
