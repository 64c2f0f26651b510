/** Derives the GPU model of an instance type from its name, so that nodes and functions agree on it without asking EC2. */

/**
 * The names are those of `GpuInfo` in DescribeInstanceTypes, with which `scripts/check-instance-sizes.ts` compares them.
 * The families g6f and gr6f are left out: they have a part of an L4, which is not what a request for an L4 means.
 */
const FAMILIES: Readonly<Record<string, readonly string[]>> = {
  T4: ['g4dn'],
  T4g: ['g5g'],
  A10G: ['g5'],
  L4: ['g6', 'gr6'],
  L40S: ['g6e'],
  'RTX PRO 4500': ['g7'],
  'RTX PRO Server 6000': ['g7e'],
  V100: ['p3', 'p3dn'],
  A100: ['p4d', 'p4de'],
  H100: ['p5'],
  H200: ['p5e', 'p5en'],
  B200: ['p6-b200'],
  B300: ['p6-b300'],
};

const BY_FAMILY = new Map(Object.entries(FAMILIES).flatMap(([model, names]) => names.map((name) => [name, model])));
const BY_LOWER_CASE = new Map(Object.keys(FAMILIES).map((model) => [model.toLowerCase(), model]));

/** Returns undefined for a type without GPUs, and for one that the table lacks. */
export const gpuModelOf = (instanceType: string): string | undefined => BY_FAMILY.get(instanceType.split('.')[0] ?? '');

/** Returns the distinct models of these types, sorted. */
export const gpuModelsOf = (instanceTypes: readonly string[]): string[] =>
  [...new Set(instanceTypes.flatMap((type) => gpuModelOf(type) ?? []))].sort();

/** Returns EC2's spelling of a name in any letter case, or undefined if the table lacks it. */
export const knownGpuModel = (name: string): string | undefined => BY_LOWER_CASE.get(name.toLowerCase());

/** This also knows the families that the table lacks. lib/capacity.ts has the same rule. */
export const hasGpus = (instanceType: string): boolean => /^(p|g|gr)\d/.test(instanceType);
