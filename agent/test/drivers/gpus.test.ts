import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseSpec } from '@synkti/core/spec/parse';
import type { Spec } from '@synkti/core/spec/spec';
import { specOf } from '@synkti/core/test/fixtures';
import { afterAll, describe, expect, it } from 'vitest';
import { readGpus } from '../../machine/usage.ts';

const dir = mkdtempSync(join(tmpdir(), 'synkti-gpu-'));
afterAll(() => rmSync(dir, { recursive: true }));

function program(script: string): string {
  const path = join(dir, `smi-${Math.abs(script.length)}`);
  writeFileSync(path, `#!/bin/sh\n${script}\n`);
  chmodSync(path, 0o755);
  return path;
}

function specWith(change: object): Spec {
  const workload = { name: 'model', kind: 'process', command: ['serve'], ...change };
  const parsed = parseSpec(JSON.stringify({ ...specOf(), workloads: [workload] }));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

describe('readGpus', () => {
  const needs = specWith({ replicas: 1, gpuMemoryMiB: 20_000 });
  const NONE = { count: 0, memoryMiB: 0, devicesMiB: [] };

  it('returns the number of GPUs and the sum of their memory', async () => {
    const codes: string[] = [];
    const smi = program("printf '23028\\n 23028 \\n[N/A]\\n'");
    expect(await readGpus(needs, 'g6.12xlarge', (_, code) => codes.push(code), smi)).toEqual({
      count: 3,
      memoryMiB: 46_056,
      devicesMiB: [],
    });
    const container = { kind: 'container', image: 'x', command: undefined, gpus: -1 };
    expect((await readGpus(specWith(container), 'g6.12xlarge', (_, code) => codes.push(code), smi)).count).toBe(3);
    expect(codes).toEqual([]);
  });

  it('returns no GPUs without a driver, and those of the instance type if it fails', async () => {
    const codes: string[] = [];
    const log = (_: string, code: string): number => codes.push(code);
    expect(await readGpus(needs, 'g6.12xlarge', log, join(dir, 'nowhere'))).toEqual(NONE);
    expect(await readGpus(needs, 'g6.12xlarge', log, program('echo 5; exit 9'))).toMatchObject({
      count: 4,
      devicesMiB: { length: 4 },
    });
    expect(await readGpus(needs, 'm7i.large', log, program('exit 9'))).toEqual(NONE);
    expect(codes).toEqual(['gpus-unknown', 'gpus-unknown', 'gpus-unknown']);
  });

  it('does not call the driver if no workload needs GPUs', async () => {
    const codes: string[] = [];
    for (const spec of [specWith({}), specWith({ replicas: 2, memoryMiB: 5 })]) {
      expect(await readGpus(spec, 'g6.12xlarge', (_, code) => codes.push(code), join(dir, 'nowhere'))).toEqual(NONE);
    }
    expect(codes).toEqual([]);
  });
});
