/**
 * The sizes of instance types, as far as the construct needs them. Nodes use core/hardware/instance-sizes.ts, which jsii
 * cannot compile with lib/. test/lib/sizes.long.test.ts compares the two.
 */
import { aws_ec2 as ec2, type Size, SizeRoundingBehavior } from 'aws-cdk-lib';

/** What the largest task of a cluster needs. */
export interface TaskSize {
  /** Number of vCPUs, as in `synkti submit --cpus`. */
  readonly cpus: number;
  /** Memory, as in `synkti submit --memory`. */
  readonly memory: Size;
}

/** The families whose sizes nodes know. */
const KNOWN_FAMILY =
  /^(c[34]|(c[5-9]|m[4-9]|r[5-9])[a-z]*(-flex)?|r4|t(2|3|3a|4g)|d3(en)?|h1|im4gn|is4gen|i3(en)?|i[4-9][gi]e?|z1d|x(1e?|2gd|2idn|2iedn|2iezn|8g|8i|8aedz)|g(4dn|5g?|[67]e?|r6)|p(3dn|4de?|5|5en?))$/;

/** Returns undefined if the name does not tell the number. */
export function vCpusOf(instanceType: string): number | undefined {
  const [family = '', size = ''] = instanceType.split('.');
  if (!KNOWN_FAMILY.test(family)) return undefined;
  if (instanceType === 'c4.8xlarge') return 36;
  if (family.startsWith('t') && /^(nano|micro|small|medium)$/.test(size)) {
    return family === 't2' && size !== 'medium' ? 1 : 2;
  }
  if (size === 'medium') return 1;
  if (size === 'large') return 2;
  const match = /^(?:(\d{1,3})?xlarge|metal-(\d{1,3})xl)$/.exec(size);
  return match === null ? undefined : 4 * Number(match[1] ?? match[2] ?? 1);
}

/** Matches names such as `p6-b200.48xlarge` and `u-3tb1.56xlarge`, for which the CDK cannot tell the architecture. */
const WITH_MODEL = /^[a-z][a-z0-9]*-[a-z]*\d[a-z0-9-]*\.[a-z0-9-]+$/;

export function architectureOf(type: ec2.InstanceType): ec2.InstanceArchitecture {
  const name = type.toString();
  if (!WITH_MODEL.test(name)) return type.architecture;
  // NVIDIA's GB models have a Grace CPU, and the M models of Macs are Arm too.
  return /-gb\d|^mac\d*-m\d/.test(name) ? ec2.InstanceArchitecture.ARM_64 : ec2.InstanceArchitecture.X86_64;
}

/**
 * Three generations with 2, 4, and 8 GiB for each vCPU. All Regions that are enabled by default offer them in all of these
 * sizes: a type that the Region lacks costs each launch another request.
 */
const RANGES = {
  [ec2.InstanceArchitecture.X86_64]: {
    families: ['c5', 'c6i', 'c7i', 'm5', 'm6i', 'm7i', 'r5', 'r6i', 'r7i'],
    vCpus: [2, 4, 8, 16, 32, 48, 64, 96],
  },
  [ec2.InstanceArchitecture.ARM_64]: {
    families: ['c6g', 'c7g', 'c8g', 'm6g', 'm7g', 'm8g', 'r6g', 'r7g', 'r8g'],
    vCpus: [2, 4, 8, 16, 32, 48, 64],
  },
};

/** C5 lacks these sizes, so another family keeps three types of the same size. */
const SUBSTITUTES: Readonly<Record<string, string>> = { 'c5.8xlarge': 'c6in.8xlarge', 'c5.16xlarge': 'c6in.16xlarge' };

/** The limit of the parser of the spec. */
export const MAX_POOLS = 300;

/** The sizes that are left out, in this order, while there are too many pools. */
const DISPENSABLE_VCPUS = [48, 4, 16, 64];

/** Returns the memory for tasks on an R type with these vCPUs, by `taskCapacity` of core/. */
const mostTaskMiB = (vCpus: number): number => Math.floor(vCpus * 8 * 1024 * 0.95) - 1024;

/** Returns the most that a task can need. */
export function taskLimit(architecture: ec2.InstanceArchitecture): { readonly cpus: number; readonly gib: number } {
  const cpus = Math.max(...RANGES[architecture].vCpus);
  return { cpus, gib: Math.floor(mostTaskMiB(cpus) / 1024) };
}

/** Returns the vCPUs of the first size that holds the task, or undefined if none does. */
export function vCpusFor({ cpus, memory }: TaskSize, architecture: ec2.InstanceArchitecture): number | undefined {
  const memoryMiB = memory.toMebibytes({ rounding: SizeRoundingBehavior.NONE });
  return RANGES[architecture].vCpus.find((vCpus) => cpus <= vCpus && memoryMiB <= mostTaskMiB(vCpus));
}

/** Returns the types from `large` up to this number of vCPUs. */
export function typesUpTo(most: number, architecture: ec2.InstanceArchitecture, zones: number): ec2.InstanceType[] {
  const { families, vCpus } = RANGES[architecture];
  let sizes = vCpus.filter((one) => one <= most);
  for (const dispensable of DISPENSABLE_VCPUS.filter((one) => one < most)) {
    if (sizes.length * families.length * zones > MAX_POOLS) sizes = sizes.filter((one) => one !== dispensable);
  }
  const names = sizes.flatMap((size) => families.map((family) => `${family}.${sizeName(size)}`));
  return names.map((name) => new ec2.InstanceType(SUBSTITUTES[name] ?? name));
}

const sizeName = (vCpus: number): string => (vCpus === 2 ? 'large' : `${vCpus === 4 ? '' : vCpus / 4}xlarge`);
