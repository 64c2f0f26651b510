import { describe, expect, it } from 'vitest';
import { type InstanceSize, instanceSize } from '../../hardware/instance-sizes.ts';
import { NO_RESOURCES, type Resources } from '../../hardware/resources.ts';
import { type Item, Packer } from '../../scaling/packing.ts';
import { offerOf, whyNot, without } from '../../sizes/fit.ts';
import { uniformCatalog } from '../../sizes/node-sizes.ts';
import type { WorkloadSpec } from '../../spec/spec.ts';

const need = (some: Partial<Resources>): Resources => ({ ...NO_RESOURCES, ...some });
const offer = (type: string, ...workloads: object[]) =>
  offerOf(instanceSize(type) as InstanceSize, workloads as WorkloadSpec[]);
const WHOLE = need({ gpus: 1 });
const SHARED = need({ gpuMemoryMiB: 4_096 });

describe('whether a task fits a node', () => {
  it.each([
    [{ cpus: 2, memoryMiB: 6_758 }, 'm7g.large', null],
    [{ cpus: 3 }, 'm7g.large', 'cpus'],
    [{ memoryMiB: 6_759 }, 'm7g.large', 'memoryMiB'],
    [{ gpus: 1 }, 'm7g.large', 'gpus'],
    [{ gpus: 2, gpuMemoryMiB: 8_000 }, 'g5.xlarge', 'gpus'],
    [{ gpuMemoryMiB: 40_000 }, 'g5.xlarge', 'gpuMemoryMiB'],
    [{ gpuMemoryMiB: 40_000 }, 'g5.12xlarge', null],
    [{ gpus: 1, gpuMemoryMiB: 40_000 }, 'g5.12xlarge', 'gpus'],
  ])('%j on %s lacks %s', (some, type, missing) => {
    expect(whyNot(need(some), offer(type))).toBe(missing);
  });

  it('counts what services take', () => {
    const service = { name: 'llm', kind: 'container', memoryMiB: 1_000, gpus: 3, gpuMemoryMiB: null };
    const beside = offer('g5.12xlarge', service);
    expect(beside.memoryMiB).toBe(offer('g5.12xlarge').memoryMiB - 1_000);
    expect([WHOLE, need({ gpus: 2 })].map((one) => whyNot(one, beside))).toEqual([null, 'gpus']);
  });

  it.each([
    [WHOLE, SHARED, 2],
    [SHARED, WHOLE, 2],
    [SHARED, SHARED, 1],
  ])('%j and %j need %i GPUs, for the node and for the plan', (first, second, gpus) => {
    const empty = offer('g5.xlarge');
    expect(whyNot(second, without(empty, first))).toBe(gpus === 1 ? null : 'gpus');
    const packer = new Packer(uniformCatalog(empty), 4);
    expect(packer.pack([first, second].map((one) => packer.item(one) as Item)).bins).toHaveLength(gpus);
  });
});
