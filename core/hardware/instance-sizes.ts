/** Derives the size of an instance type from its name, so that nodes and functions agree on it without asking EC2. */
import type { Requests, Resources } from './resources.ts';

/** The size of a slot can also have requests, which its launch must meet. That of an instance type has none. */
export interface InstanceSize extends Requests {
  readonly vCpus: number;
  readonly memoryMiB: number;
  readonly gpus: number;
  /** The memory of all GPUs together. */
  readonly gpuMemoryMiB: number;
}

/**
 * The memory for each vCPU, by family. The first match applies. lib/instance-sizes.ts repeats the families.
 * `scripts/check-instance-sizes.ts` compares all tables here with the answer of DescribeInstanceTypes.
 */
const GIB_PER_VCPU: readonly (readonly [families: RegExp, gib: number])[] = [
  [/^c[34]$/, 1.875],
  [/^c5n$/, 2.625],
  [/^(c[5-9][a-z]*(-flex)?|g5g)$/, 2],
  // `local` is the user's own machine, as the node of the local cluster.
  [/^(m[4-9][a-z]*(-flex)?|t(2|3|3a|4g)|d3en|h1|im4gn|g4dn|g5|g6|g7|local)$/, 4],
  [/^is4gen$/, 6],
  [/^(i3|r4)$/, 7.625],
  [/^(r[5-9][a-z]*(-flex)?|i3en|i[4-9][gi]e?|d3|z1d|g6e|gr6|g7e|p3dn)$/, 8],
  [/^p4de?$/, 12],
  [/^x1$/, 15.25],
  [/^(x2gd|x2idn|x8g|x8i|p5|p5en?)$/, 16],
  [/^x1e$/, 30.5],
  [/^(x2iedn|x2iezn|x8aedz)$/, 32],
];

/** The types whose size differs from what their family and their name say. */
const EXCEPTIONS: ReadonlyMap<string, readonly [vCpus: number, gib: number]> = new Map([
  ['c4.8xlarge', [36, 60]],
  ['c5n.9xlarge', [36, 96]],
  ['c5n.18xlarge', [72, 192]],
  ['c5n.metal', [72, 192]],
  ['g7e.12xlarge', [48, 512]],
  ['g7e.24xlarge', [96, 1_024]],
  ['g7e.48xlarge', [192, 2_048]],
  ['p5.48xlarge', [192, 2_048]],
  ['p5e.48xlarge', [192, 2_048]],
  ['p5en.48xlarge', [192, 2_048]],
  ['t2.nano', [1, 0.5]],
  ['t2.micro', [1, 1]],
  ['t2.small', [1, 2]],
]);

/** The GiB of the small burstable sizes, which all have two vCPUs. */
const BURSTABLE_GIB: ReadonlyMap<string, number> = new Map(
  Object.entries({ nano: 0.5, micro: 1, small: 2, medium: 4 }),
);

/** The vCPUs of the size `metal`, whose name has no number. */
const METAL_VCPUS: readonly (readonly [families: RegExp, vCpus: number])[] = [
  [/^(m5zn|x2iezn|z1d)$/, 48],
  [/^([cmr][67]gd?|c7gn|x2gd|g5g)$/, 64],
  [/^(c5d?|[mr]5d?n?|r5b|i3en|g4dn)$/, 96],
  [/^([cmr]6id?n?|i4i|x2idn|x2iedn)$/, 128],
  [/^([cmr]6a|g7)$/, 192],
];

const ONE_TO_EIGHT = { '12xlarge': 4, '24xlarge': 4, '48xlarge': 8 };
const TWO_TO_EIGHT = { '12xlarge': 2, '24xlarge': 4, '48xlarge': 8, metal: 8 };

/** The MiB of one GPU, and the number of GPUs of the sizes that have several. */
const GPUS: Readonly<Record<string, readonly [mib: number, counts: Readonly<Record<string, number>>]>> = {
  g4dn: [16_384, { '12xlarge': 4, metal: 8 }],
  g5: [22_888, ONE_TO_EIGHT],
  g5g: [16_384, { '16xlarge': 2, metal: 2 }],
  g6: [22_888, ONE_TO_EIGHT],
  g6e: [45_776, ONE_TO_EIGHT],
  gr6: [22_888, {}],
  g7: [32_768, TWO_TO_EIGHT],
  g7e: [98_304, TWO_TO_EIGHT],
  p3dn: [32_768, { '24xlarge': 8 }],
  p4d: [40_960, { '24xlarge': 8 }],
  p4de: [81_920, { '24xlarge': 8 }],
  p5: [81_920, { '48xlarge': 8 }],
  p5e: [144_384, { '48xlarge': 8 }],
  p5en: [144_384, { '48xlarge': 8 }],
};

/** Returns null if the name does not tell the size. It does not check that EC2 offers the type. */
export function instanceSize(instanceType: string): InstanceSize | null {
  const [, family = '', size = ''] = /^([^.]+)\.([^.]+)$/.exec(instanceType) ?? [];
  const gibPerVCpu = GIB_PER_VCPU.find(([families]) => families.test(family))?.[1];
  if (gibPerVCpu === undefined) return null;
  const [vCpus, gib] = EXCEPTIONS.get(instanceType) ?? regularSize(family, size, gibPerVCpu);
  if (vCpus === 0) return null;
  const [gpuMiB = 0, counts] = GPUS[family] ?? [];
  const gpus = counts === undefined ? 0 : (counts[size] ?? 1);
  return { vCpus, memoryMiB: gib * 1024, gpus, gpuMemoryMiB: gpus * gpuMiB };
}

/** The largest bare-metal types have about this many vCPUs. */
const MOST_VCPUS = 192;

/** Stands for a type that the tables lack. It has no memory, and the vCPUs that its name suggests. */
export const unknownSize = (instanceType: string): InstanceSize => ({
  vCpus: vCpusOf(instanceType.slice(instanceType.indexOf('.') + 1)) || MOST_VCPUS,
  memoryMiB: 0,
  gpus: 0,
  gpuMemoryMiB: 0,
});

export const isKnown = ({ memoryMiB }: InstanceSize): boolean => memoryMiB > 0;

/** Returns no vCPUs for an unknown size. */
function regularSize(family: string, size: string, gibPerVCpu: number): readonly [vCpus: number, gib: number] {
  const burstableGiB = family.startsWith('t') ? BURSTABLE_GIB.get(size) : undefined;
  if (burstableGiB !== undefined) return [2, burstableGiB];
  const vCpus = size === 'metal' ? (METAL_VCPUS.find(([families]) => families.test(family))?.[1] ?? 0) : vCpusOf(size);
  return [vCpus, vCpus * gibPerVCpu];
}

function vCpusOf(size: string): number {
  if (size === 'medium') return 1;
  if (size === 'large') return 2;
  const match = /^(?:(\d{1,3})?xlarge|metal-(\d{1,3})xl)$/.exec(size);
  return match === null ? 0 : 4 * Number(match[1] ?? match[2] ?? 1);
}

/**
 * What a node of this size offers to tasks at least, after the kernel, the system, and the agent have their share.
 * In Karpenter's measurements, Linux lacks about 3% of a large type's memory, and up to 10% of a small one's. So 5% and
 * 1 GiB leave about 800 MiB or more for the system and the agent. Karpenter's own 7.5% is a mean over all sizes.
 *
 * @see https://github.com/aws/karpenter-provider-aws/blob/33450d8f82ded870ce65fbde3cec14dbb2c04f50/pkg/providers/instancetype/zz_generated.memory_overhead.go
 */
export const taskCapacity = ({ vCpus, memoryMiB, gpus, gpuMemoryMiB }: InstanceSize): Resources => ({
  cpus: vCpus,
  memoryMiB: Math.max(0, Math.floor(memoryMiB * 0.95) - 1024),
  gpus,
  gpuMemoryMiB,
});

/** Estimates the hourly On-Demand price in dollars. It only ranks sizes: EC2 chooses among types by real prices. */
export const estimatedPrice = ({ vCpus, memoryMiB, gpuMemoryMiB }: InstanceSize): number =>
  0.034 * vCpus + (0.0036 * memoryMiB + 0.03 * gpuMemoryMiB) / 1024;

/** True for the node of the local cluster, which is the user's own machine. */
export const isLocalType = (instanceType = ''): boolean => instanceType.startsWith('local.');
