/** Derives the instance types of a cluster from the settings of `synkti up`. Pure. */
import { gpuModelOf, hasGpus } from '@synkti/core/hardware/gpu-models';
import { type InstanceSize, instanceSize, unknownSize } from '@synkti/core/hardware/instance-sizes';
import { needsGpu } from '@synkti/core/sizes/gpus';
import { taskNeed } from '@synkti/core/tasks/need';
import { hasType, namedTypes } from '@synkti/core/tasks/node-types';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';

/** Returns the instance type for each pair of a family and a size. Both lists are separated by spaces. */
const combine = (families: string, sizes: string): string[] =>
  families.split(' ').flatMap((family) => sizes.split(' ').map((size) => `${family}.${size}`));

/**
 * The instance types with GPUs that `up` can choose. Four known models are missing. The T4g needs Arm, the default AMI
 * has no driver for the V100, and a limit of vCPUs needs sizes that Synkti does not know for the B200 and the B300.
 */
const GPU_TYPES = [
  ...combine('g4dn', 'xlarge 2xlarge 4xlarge 8xlarge 12xlarge'),
  ...combine('g5 g6 g6e', 'xlarge 2xlarge 4xlarge 8xlarge 12xlarge 48xlarge'),
  ...combine('p4d p4de', '24xlarge'),
  'p5.4xlarge',
  ...combine('p5 p5e p5en', '48xlarge'),
  ...combine('g7 g7e', '2xlarge 8xlarge 48xlarge'),
];

/**
 * The types without GPUs, which are those of `capacity.largestTask`. Each group has all sizes, so the later ones can
 * make room for GPUs.
 */
const CPU_GROUPS = ['c6i m6i r6i', 'c7i m7i r7i', 'c5 m5 r5'].map((families) =>
  combine(families, 'large xlarge 2xlarge 4xlarge 8xlarge').map((type) => type.replace('c5.8x', 'c6in.8x')),
);

export const ALL_TYPES: readonly string[] = [...GPU_TYPES, ...CPU_GROUPS.flat()];
export const GPU_MODELS: readonly string[] = [...new Set(GPU_TYPES.flatMap((type) => gpuModelOf(type) ?? []))];

/** A spec has at most this many combinations of a type and a zone. */
const MAX_POOLS = 300;
/**
 * A cluster has at most this many types, because the policies of the nodes name each one, and their size is limited
 * too.
 */
const MAX_TYPES = 50;

/** Returns the size of an instance type, or an assumed one if Synkti does not know the type. */
export const sizeOf = (type: string): InstanceSize => instanceSize(type) ?? unknownSize(type);

/** Returns the types that a cluster with these models could have, whatever its limit and its Region. */
export const candidatesFor = (gpus: readonly string[]): string[] =>
  ALL_TYPES.filter((type) => !hasGpus(type) || gpus.includes(gpuModelOf(type) ?? ''));

/** Returns the number of vCPUs of the largest type without GPUs. */
export const largestCpuSize = (types: readonly string[]): number =>
  Math.max(...types.filter((type) => !hasGpus(type)).map((type) => sizeOf(type).vCpus));

/** True if a node of this type has the vCPUs, the memory, and the GPUs of the task. */
export const typeHolds = (type: string, task: TaskSpec): boolean =>
  (hasGpus(type) || !needsGpu(taskNeed(task))) && hasType(task, { types: namedTypes([type]) ?? [], memoryMiB: null });

export interface RegionOffer {
  readonly region: string;
  readonly zones: readonly string[];
  readonly types: readonly string[];
}

/**
 * Returns the instance types for a cluster with these GPU models and this limit of vCPUs.
 *
 * @throws UserError if a model would have no type, or if no type without GPUs is left
 */
export function chooseTypes(gpus: readonly string[], maxVcpus: number, offer: RegionOffer): string[] {
  const isSmall = (type: string): boolean => sizeOf(type).vCpus <= maxVcpus;
  if (gpus.length === 0) return CPU_GROUPS.flat().filter(isSmall);
  const isOffered = (type: string): boolean => offer.types.includes(type);
  const chosen = gpus.flatMap((model) => {
    const offered = GPU_TYPES.filter((type) => gpuModelOf(type) === model && isOffered(type));
    if (offered.some(isSmall)) return offered.filter(isSmall);
    if (offered.length === 0) {
      const others = new Set(GPU_TYPES.filter(isOffered).map(gpuModelOf));
      const has = others.size === 0 ? 'Use' : `Use one of ${[...others].join(', ')}, or`;
      throw new UserError(
        `${offer.region} has no instance type with the GPU model ${model}.\n${has} another --region.`,
      );
    }
    const minVcpus = Math.min(...offered.map((type) => sizeOf(type).vCpus));
    throw new UserError(
      `The smallest node with the GPU model ${model} has ${minVcpus} vCPUs, but the limit is ${maxVcpus}.\nUse --max-vcpus ${minVcpus} or more, or leave the model out of --gpus.`,
    );
  });
  const maxTypes = Math.min(MAX_TYPES, MAX_POOLS / offer.zones.length);
  for (const group of CPU_GROUPS.map((types) => types.filter(isSmall).filter(isOffered))) {
    if (chosen.length + group.length <= maxTypes) chosen.push(...group);
  }
  if (!chosen.every(hasGpus)) return chosen;
  throw new UserError(
    `With these models, the cluster would have no type without GPUs in ${offer.region}.\nChoose fewer models, or use another --region.`,
  );
}
