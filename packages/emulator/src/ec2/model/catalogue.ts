/**
 * Attributes of instance types: enough of each family to select types by attributes, from EC2's documentation. Sizes
 * double from `large` (2 vCPUs). Other types can be launched by name, but not selected by attributes.
 *
 * @see https://docs.aws.amazon.com/ec2/latest/instancetypes/instance-types.html
 */
import type { AcceleratorCountRequest, InstanceRequirementsRequest } from '@aws-sdk/client-ec2';
import { hash32 } from '@synkti/core/rng';
import { wildcard } from '../../wildcard.ts';

export interface TypeInfo {
  readonly instanceType: string;
  readonly architecture: 'x86_64' | 'arm64';
  readonly cpu: 'intel' | 'amd' | 'amazon-web-services';
  readonly vCpus: number;
  readonly memoryMiB: number;
  readonly current: boolean;
  readonly burstable: boolean;
  readonly accelerator: Accelerator | null;
}

interface Accelerator {
  readonly kind: 'gpu' | 'inference';
  readonly manufacturer: 'nvidia' | 'amd' | 'amazon-web-services';
  /** As in `AcceleratorNames`. */
  readonly name: string;
  readonly count: number;
}

const SIZES: readonly (readonly [size: string, vCpus: number])[] = [
  ['large', 2],
  ['xlarge', 4],
  ['2xlarge', 8],
  ['4xlarge', 16],
  ['8xlarge', 32],
];

/** Larger sizes, for the families that clusters select by the size of their tasks. */
const LARGER_SIZES: readonly (readonly [size: string, vCpus: number, families: RegExp])[] = [
  ['12xlarge', 48, /^[cmr](5|[67]i|[678]g)$/],
  ['16xlarge', 64, /^([cmr]([67]i|[678]g)|[mr]5|c6in)$/],
  ['24xlarge', 96, /^[cmr](5|[67]i|8g)$/],
];

type Cpu = TypeInfo['cpu'];

/** Families without accelerators: GiB per vCPU, processor, names. */
const FAMILIES: readonly (readonly [gib: number, cpu: Cpu, names: string])[] = [
  [2, 'intel', 'c5 c5d c6i c6id c6in c7i c7i-flex'],
  [2, 'amd', 'c5a c5ad c6a c7a'],
  [2, 'amazon-web-services', 'c6g c6gd c6gn c7g c7gd c8g'],
  [2.625, 'intel', 'c5n'],
  [4, 'intel', 'm5 m5d m5n m6i m6id m6in m7i m7i-flex'],
  [4, 'amd', 'm5a m5ad m6a m7a'],
  [4, 'amazon-web-services', 'm6g m6gd m7g m7gd m8g m8gd'],
  [8, 'intel', 'i3en i4i i7i r5 r5d r5n r6i r6id r7i'],
  [8, 'amd', 'r5a r5ad r6a r7a'],
  [8, 'amazon-web-services', 'r6g r6gd r7g r7gd r8g r8gd'],
  [4, 'intel', 't3'],
  [4, 'amd', 't3a'],
  [4, 'amazon-web-services', 't4g'],
  [4, 'intel', 'm4'],
  [1.875, 'intel', 'c4'],
];

/** As EC2 has answered in January 2027, according to the recordings of moto 5.2.8. */
const PREVIOUS = /^([cm]4|[cmr](5a?|6[ai]|[67]gd?)|c6gn|g5|p3)\./;

/** Types with accelerators: vCPUs, GiB, processor, accelerator, and number of accelerators. */
const ACCELERATED: readonly (readonly [string, number, number, Cpu, Accelerator['manufacturer'], string, number])[] = [
  ['g4dn.xlarge', 4, 16, 'intel', 'nvidia', 't4', 1],
  ['g4dn.2xlarge', 8, 32, 'intel', 'nvidia', 't4', 1],
  ['g4dn.4xlarge', 16, 64, 'intel', 'nvidia', 't4', 1],
  ['g4dn.12xlarge', 48, 192, 'intel', 'nvidia', 't4', 4],
  ['g4ad.xlarge', 4, 16, 'amd', 'amd', 'radeon-pro-v520', 1],
  ['g4ad.2xlarge', 8, 32, 'amd', 'amd', 'radeon-pro-v520', 1],
  ['g5.xlarge', 4, 16, 'amd', 'nvidia', 'a10g', 1],
  ['g5.2xlarge', 8, 32, 'amd', 'nvidia', 'a10g', 1],
  ['g5.4xlarge', 16, 64, 'amd', 'nvidia', 'a10g', 1],
  ['g5.12xlarge', 48, 192, 'amd', 'nvidia', 'a10g', 4],
  ['g5g.xlarge', 4, 8, 'amazon-web-services', 'nvidia', 't4g', 1],
  ['g5g.2xlarge', 8, 16, 'amazon-web-services', 'nvidia', 't4g', 1],
  ['g6.xlarge', 4, 16, 'amd', 'nvidia', 'l4', 1],
  ['g6.2xlarge', 8, 32, 'amd', 'nvidia', 'l4', 1],
  ['g6.4xlarge', 16, 64, 'amd', 'nvidia', 'l4', 1],
  ['g6.12xlarge', 48, 192, 'amd', 'nvidia', 'l4', 4],
  ['g6e.xlarge', 4, 32, 'amd', 'nvidia', 'l40s', 1],
  ['g6e.2xlarge', 8, 64, 'amd', 'nvidia', 'l40s', 1],
  ['p3.2xlarge', 8, 61, 'intel', 'nvidia', 'v100', 1],
  ['p3.8xlarge', 32, 244, 'intel', 'nvidia', 'v100', 4],
  ['p4d.24xlarge', 96, 1152, 'intel', 'nvidia', 'a100', 8],
  ['p5.48xlarge', 192, 2048, 'amd', 'nvidia', 'h100', 8],
  ['inf1.xlarge', 4, 8, 'intel', 'amazon-web-services', 'inferentia', 1],
  ['inf2.xlarge', 4, 16, 'amd', 'amazon-web-services', 'inferentia2', 1],
];

/** Memory of one accelerator. */
export const MEMORY_MIB: Readonly<Record<string, number>> = {
  t4: 16_384,
  t4g: 16_384,
  'radeon-pro-v520': 8_192,
  a10g: 22_888,
  l4: 22_888,
  l40s: 45_776,
  v100: 16_384,
  a100: 40_960,
  h100: 81_920,
  inferentia: 8_192,
  inferentia2: 32_768,
};

const architectureOf = (cpu: Cpu): TypeInfo['architecture'] => (cpu === 'amazon-web-services' ? 'arm64' : 'x86_64');

/** By name. */
export const CATALOGUE: ReadonlyMap<string, TypeInfo> = new Map([...plain(), ...accelerated()]);

function* plain(): Generator<[string, TypeInfo]> {
  for (const [gib, cpu, names] of FAMILIES) {
    for (const family of names.split(' ')) {
      const larger = LARGER_SIZES.filter(([, , families]) => families.test(family));
      for (const [size, vCpus] of [...SIZES, ...larger]) {
        const instanceType = `${family}.${size}`;
        const burstable = family.startsWith('t');
        // Burstable families have no larger sizes, and their memory does not double from the smallest size.
        if (burstable && vCpus > 8) continue;
        const memoryMiB = vCpus * gib * 1_024;
        const common = { instanceType, architecture: architectureOf(cpu), cpu, vCpus, memoryMiB };
        yield [instanceType, { ...common, current: !PREVIOUS.test(instanceType), burstable, accelerator: null }];
      }
    }
  }
}

function* accelerated(): Generator<[string, TypeInfo]> {
  for (const [instanceType, vCpus, gib, cpu, manufacturer, name, count] of ACCELERATED) {
    const kind = manufacturer === 'amazon-web-services' ? 'inference' : 'gpu';
    const common = { instanceType, architecture: architectureOf(cpu), cpu, vCpus, memoryMiB: gib * 1_024 };
    const accelerator: Accelerator = { kind, manufacturer, name, count };
    yield [instanceType, { ...common, current: !PREVIOUS.test(instanceType), burstable: false, accelerator }];
  }
}

/**
 * Returns example prices in dollars per hour. They grow with the size as list prices do, and differ between families and
 * zones. A type that the catalogue lacks costs as much as one with two vCPUs and 8 GiB.
 */
export function examplePrices(instanceType: string, zone: string): { onDemandPrice: number; spotPrice: number } {
  const { vCpus = 2, memoryMiB = 8_192, accelerator } = CATALOGUE.get(instanceType) ?? {};
  const acceleratorMiB = (accelerator?.count ?? 0) * (MEMORY_MIB[accelerator?.name ?? ''] ?? 0);
  // One vCPU costs about as much as 9 GiB of memory, or 1.5 GiB of an accelerator's memory.
  const factor = (9 * vCpus + (memoryMiB + 6 * acceleratorMiB) / 1_024) / (9 * 2 + 8);
  const onDemandPrice = factor * (0.08 + (hash32(`${instanceType.split('.')[0]}.large`) % 40) / 1_000);
  return { onDemandPrice, spotPrice: onDemandPrice * (0.3 + (hash32(zone) % 10) / 100) };
}

/** Evaluates EC2's instance requirements, except for those that the catalogue lacks. An empty list accepts any value. */
export function fits(info: TypeInfo, wanted: InstanceRequirementsRequest): boolean {
  const { accelerator } = info;
  const {
    ExcludedInstanceTypes = [],
    AllowedInstanceTypes = [],
    BurstablePerformance: burstable = 'excluded',
  } = wanted;
  const among = (values: readonly string[] = [], value: string | undefined): boolean =>
    values.length === 0 || (value !== undefined && values.includes(value));
  // `c5*` matches C5, C5a, and C5n; `c5.*` matches only C5.
  const isNamed = (pattern: string): boolean => wildcard(pattern)(info.instanceType);
  return (
    within(info.vCpus, wanted.VCpuCount) &&
    within(info.memoryMiB, wanted.MemoryMiB) &&
    within(info.memoryMiB / 1_024 / info.vCpus, wanted.MemoryGiBPerVCpu) &&
    within(accelerator?.count ?? 0, wanted.AcceleratorCount) &&
    within((accelerator?.count ?? 0) * (MEMORY_MIB[accelerator?.name ?? ''] ?? 0), wanted.AcceleratorTotalMemoryMiB) &&
    among(wanted.AcceleratorTypes, accelerator?.kind) &&
    among(wanted.AcceleratorManufacturers, accelerator?.manufacturer) &&
    among(wanted.AcceleratorNames, accelerator?.name) &&
    among(wanted.CpuManufacturers, info.cpu) &&
    among(wanted.InstanceGenerations, info.current ? 'current' : 'previous') &&
    (burstable === 'included' || info.burstable === (burstable === 'required')) &&
    !ExcludedInstanceTypes.some(isNamed) &&
    (AllowedInstanceTypes.length === 0 || AllowedInstanceTypes.some(isNamed))
  );
}

const within = (value: number, { Min = 0, Max = Number.POSITIVE_INFINITY }: AcceleratorCountRequest = {}) =>
  value >= Min && value <= Max;
