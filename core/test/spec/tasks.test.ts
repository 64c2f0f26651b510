import { describe, expect, it } from 'vitest';
import { parseSpec } from '../../spec/parse.ts';
import { specOf } from '../fixtures.ts';

describe('a spec with a tasks workload', () => {
  const withWorkloads = (...workloads: unknown[]): string => JSON.stringify({ ...specOf(), workloads });

  it('adds the defaults', () => {
    const parsed = parseSpec(withWorkloads({ name: 'batch', kind: 'tasks' }));
    if (!parsed.ok) throw new Error(parsed.error);
    expect(parsed.value.workloads).toEqual([
      expect.objectContaining({ kind: 'tasks', memoryMiB: null, gpuMemoryMiB: 0, maxTasks: 4, leaseMs: 60_000 }),
    ]);
  });

  it('adds the user of tasks only if it is set, so that nodes with older specs stay up to date', () => {
    const switches = { processes: false, useImageUser: true, needsInstanceMetadata: true };
    const parsed = parseSpec(withWorkloads({ name: 'batch', kind: 'tasks', ...switches }));
    expect(parsed.ok && parsed.value.workloads[0]).toMatchObject(switches);
    const older = parseSpec(withWorkloads({ name: 'batch', kind: 'tasks' }));
    for (const key of Object.keys(switches)) expect(older.ok && older.value.workloads[0]).not.toHaveProperty(key);
    expect(parseSpec(withWorkloads({ name: 'batch', kind: 'tasks', processes: 'no' })).ok).toBe(false);
  });

  it('rejects a port and a second queue', () => {
    expect(parseSpec(withWorkloads({ name: 'batch', kind: 'tasks', port: 80 }))).toEqual({
      ok: false,
      error: 'spec.workloads[0]: a workload of kind tasks cannot have a port.',
    });
    const two = parseSpec(withWorkloads({ name: 'a', kind: 'tasks' }, { name: 'b', kind: 'tasks' }));
    expect(two.ok ? '' : two.error).toContain('only one workload can be of kind tasks');
  });
});
