import { describe, expect, it } from 'vitest';
import { parseSpec } from '../../spec/parse.ts';
import { revisionOf } from '../../spec/revision.ts';
import { specOf } from '../fixtures.ts';

const read = (...workloads: unknown[]) => parseSpec(JSON.stringify({ ...specOf(), workloads }));
const MODEL = { name: 'model', kind: 'process', command: ['serve'] };

describe('a workload with replicas', () => {
  it('keeps the number of replicas and the memory of each, and leaves other specs unchanged', () => {
    const parsed = read({ ...MODEL, replicas: 3, memoryMiB: 512, gpuMemoryMiB: 0 });
    const plain = read(MODEL);
    if (!parsed.ok || !plain.ok) throw new Error('refused');
    expect(parsed.value.workloads[0]).toMatchObject({ replicas: 3, memoryMiB: 512, gpuMemoryMiB: 0 });
    expect(Object.keys(plain.value.workloads[0] ?? {})).not.toContain('copies');
    const other = read({ ...MODEL, replicas: 4, memoryMiB: 512, gpuMemoryMiB: 0 });
    expect(other.ok && revisionOf({ templateVersion: 1 }, other.value)).toBe(
      revisionOf({ templateVersion: 1 }, parsed.value),
    );
  });

  it.each([
    [{ replicas: 0 }, 'spec.workloads[0].replicas must be a whole number from 1 to 10000, not 0.'],
    [{ replicas: 1.5 }, 'spec.workloads[0].replicas must be a whole number from 1 to 10000, not 1.5.'],
    [{ memoryMiB: -1 }, 'spec.workloads[0].memoryMiB must be a whole number from 0 to 100000000, not -1.'],
  ])('rejects %j', (change, problem) => {
    expect(read({ ...MODEL, ...change })).toEqual({ ok: false, error: problem });
  });

  it('requires memoryMiB of a tasks workload in the same spec', () => {
    const tasks = { name: 'batch', kind: 'tasks' };
    const problem = 'spec.workloads: set memoryMiB of batch, because model has replicas.';
    expect(read({ ...MODEL, replicas: 1 }, tasks)).toEqual({ ok: false, error: problem });
    expect(read({ ...MODEL, replicas: 1 }, { ...tasks, memoryMiB: 1_024 }).ok).toBe(true);
  });
});
