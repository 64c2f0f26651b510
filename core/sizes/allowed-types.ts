/**
 * Selects the instance types that a cluster may launch when the user gave requirements instead of a list. This runs
 * during a deployment. Choosing among these types for each new node is up to core/slots/launch.ts.
 *
 * The selection ignores values that change often, such as prices, so that deploying again gives the same list.
 */

import type { Result } from '../result.ts';
import { type Field, orNull, Problem, type ReadBy, type Readers, read } from '../spec/field.ts';
import { compareText } from '../text/format.ts';

/** With six zones, this many types make 120 capacity pools. */
const MAX_TYPES = 20;
/** With fewer types than this, there is often no capacity for a replacement. */
const ENOUGH_TYPES = 3;

export interface Range {
  readonly min: number;
  /** The upper limit, or null if there is none. */
  readonly max: number | null;
}

const rangeReader =
  (defaultMin: number) =>
  (field: Field): Range => {
    const min = field.at('min').integer(0, Number.MAX_SAFE_INTEGER, defaultMin);
    const max = orNull((limit) => limit.integer(0, Number.MAX_SAFE_INTEGER))(field.at('max'));
    if (max === null || max >= min) return { min, max };
    throw new Problem(`${field.name} has a maximum of ${max}, below its minimum of ${min}.`);
  };

const namesReader = (maxCount: number) => (field: Field) =>
  field.list(0, maxCount).map((name) => name.text(/^[a-zA-Z0-9.*-]{1,60}$/, 'letters, digits, dots, hyphens, and *'));

/** The fields that lib/instance-requirements.ts writes. An empty list places no restriction. */
const REQUIREMENTS = {
  architecture: (field) => field.oneOf('x86_64', 'arm64'),
  vCpus: rangeReader(1),
  memoryMiB: rangeReader(1),
  /** A maximum of 0 selects types without accelerators. */
  accelerators: rangeReader(0),
  /** The minimum total memory of a type's accelerators, or 0 for no minimum. */
  acceleratorMemoryMiB: (field) => field.integer(0, 100_000_000, 0),
  /** The most that an automatic selection may have of it. Null: there is no ceiling. */
  acceleratorMemoryCeilingMiB: orNull((field) => field.integer(1, 100_000_000)),
  /** Whether all selected types must have the same number of accelerators. */
  sameAccelerators: (field) => field.boolean(false),
  acceleratorTypes: namesReader(10),
  acceleratorManufacturers: namesReader(10),
  acceleratorNames: namesReader(50),
  cpuManufacturers: namesReader(10),
  generations: (field) => field.list(0, 2).map((generation) => generation.oneOf('current', 'previous')),
  burstable: (field) => (field.absent ? 'excluded' : field.oneOf('included', 'required', 'excluded')),
  /** The types to leave out. An entry can be a pattern with `*`. */
  excluded: namesReader(400),
  /** The zones of the cluster's subnets. */
  zones: (field) =>
    field.list(1, 100).map((zone) => zone.text(/^[a-z0-9-]{3,40}$/, 'an Availability Zone such as us-east-1a')),
  /** The maximum number of types to select. */
  most: (field) => field.integer(1, MAX_TYPES),
} satisfies Readers;

export interface TypeRequirements extends ReadBy<typeof REQUIREMENTS> {}

export const readTypeRequirements = (text: string): Result<TypeRequirements> =>
  read('Requirements', text, (field) => field.fields(REQUIREMENTS));

/** An instance type that meets the requirements, as EC2 describes it. */
export interface CandidateType {
  readonly instanceType: string;
  readonly vCpus: number;
  readonly memoryMiB: number;
  readonly accelerators: number;
  /** The memory of all its GPUs. It is absent without GPUs. */
  readonly gpuMemoryMiB?: number | undefined;
  /** Whether the type is available as spot capacity. */
  readonly spot: boolean;
  /** Which of the cluster's zones offer the type. */
  readonly zones: readonly string[];
}

/** Returns the candidates that are available as spot capacity in the cluster's zones, the smallest first. */
export const availableTypes = ({ zones }: TypeRequirements, candidates: readonly CandidateType[]): CandidateType[] =>
  candidates.filter((one) => one.spot && one.zones.some((zone) => zones.includes(zone))).sort(smallestFirst);

/**
 * Selects the smallest available candidates, because small types cost the least. The result is sorted by name.
 * @param running the types that the cluster has for the same need. If one exceeds the ceiling, they stay, because the account may
 *   have a quota only for those.
 */
export function chooseTypes(
  requirements: TypeRequirements,
  candidates: readonly CandidateType[],
  running: readonly string[] = [],
): readonly string[] {
  const { most: maxCount, sameAccelerators, acceleratorMemoryCeilingMiB: ceilingMiB } = requirements;
  const fits = ({ gpuMemoryMiB = 0 }: CandidateType): boolean => ceilingMiB === null || gpuMemoryMiB <= ceilingMiB;
  const all = availableTypes(requirements, candidates);
  const own = all.filter(({ instanceType }) => running.includes(instanceType));
  const available = own.every(fits) ? all.filter(fits) : own;
  const eligible = sameAccelerators ? withSameAccelerators(available, Math.min(maxCount, ENOUGH_TYPES)) : available;
  return eligible
    .slice(0, maxCount)
    .map(({ instanceType }) => instanceType)
    .sort();
}

const smallestFirst = (a: CandidateType, b: CandidateType): number =>
  a.accelerators - b.accelerators ||
  a.vCpus - b.vCpus ||
  a.memoryMiB - b.memoryMiB ||
  compareText(a.instanceType, b.instanceType);

/**
 * Groups the types by their number of accelerators, and returns the first group that has enough types. If no group has
 * enough, it returns the largest one.
 */
function withSameAccelerators(sorted: readonly CandidateType[], enough: number): readonly CandidateType[] {
  let largest: readonly CandidateType[] = [];
  for (const count of new Set(sorted.map(({ accelerators }) => accelerators))) {
    const group = sorted.filter(({ accelerators }) => accelerators === count);
    if (group.length > largest.length) largest = group;
    if (largest.length >= enough) break;
  }
  return largest;
}
