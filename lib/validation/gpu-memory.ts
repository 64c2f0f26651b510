/** Finds instance types without enough GPU memory for a workload. */
import { type aws_ec2 as ec2, SizeRoundingBehavior } from 'aws-cdk-lib';
import type { Workload } from '../workload.ts';

/**
 * Memory of one GPU in MiB, by family, as EC2 describes it.
 *
 * @see https://docs.aws.amazon.com/ec2/latest/instancetypes/ac.html
 */
const MEMORY_MIB: Readonly<Record<string, number>> = {
  g4dn: 16_384,
  g5: 22_888,
  g6: 22_888,
  gr6: 22_888,
  g6e: 45_776,
  g7e: 98_304,
  p4d: 40_960,
  p4de: 81_920,
  p5: 81_920,
  p5e: 144_384,
  p5en: 144_384,
  'p6-b200': 183_359,
  'p6-b300': 275_040,
};

/** Number of GPUs of the sizes that have several. */
const COUNTS: Readonly<Record<string, number>> = {
  '12xlarge': 4,
  '24xlarge': 4,
  '48xlarge': 8,
  metal: 8,
  'g7e.12xlarge': 2,
  'p4d.24xlarge': 8,
  'p4de.24xlarge': 8,
};

/** Returns undefined for unknown families. */
export function gpuCount(instanceType: string): number | undefined {
  const [family = '', size = ''] = instanceType.split('.');
  return family in MEMORY_MIB ? (COUNTS[instanceType] ?? COUNTS[size] ?? 1) : undefined;
}

/** Returns the memory of all GPUs together, or undefined for unknown families. */
export function gpuMemoryMiB(instanceType: string): number | undefined {
  const one = MEMORY_MIB[instanceType.split('.')[0] ?? ''];
  return one === undefined ? undefined : one * (gpuCount(instanceType) ?? 1);
}

export function* gpuMemoryProblems(
  types: readonly ec2.InstanceType[],
  workloads: readonly Workload[],
): Generator<string> {
  for (const { name, gpus, _options } of workloads) {
    const needed = _options.gpuMemory?.toMebibytes({ rounding: SizeRoundingBehavior.FLOOR });
    if (gpus === 0 || needed === undefined) continue;
    const small = types.map(String).filter((type) => (gpuMemoryMiB(type) ?? needed) < needed);
    if (small.length === 0) continue;
    const sizes = small.map((type) => `${type} has ${gib(gpuMemoryMiB(type) ?? 0)}`).join(', ');
    yield `Workload ${name} needs ${gib(needed)} of GPU memory, but ${sizes}. Use larger capacity.instanceTypes, or a smaller or quantized model.`;
  }
}

const gib = (mebibytes: number): string => `${Math.floor(mebibytes / 102.4) / 10} GiB`;
