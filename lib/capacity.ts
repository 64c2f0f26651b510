import { type Duration, aws_ec2 as ec2, Size, SizeRoundingBehavior } from 'aws-cdk-lib';
import { type InstanceRequirements, requireGpu } from './instance-requirements.ts';
import { architectureOf, type TaskSize, taskLimit, typesUpTo, vCpusFor } from './instance-sizes.ts';
import type { Workload } from './workload.ts';

/** A minimum number of nodes for a known peak. */
export interface ScheduledCapacity {
  /** Minimum number of nodes in this time. */
  readonly min: number;
  /** First minute, such as `07:45`. */
  readonly start: string;
  /** End, such as `18:00`. It must be later than `start`. For a time after midnight, add a second entry. */
  readonly end: string;
  /**
   * Days of the week: `MON`, `TUE`, `WED`, `THU`, `FRI`, `SAT`, `SUN`.
   *
   * @default - every day
   */
  readonly days?: string[];
  /**
   * Time zone of `start`, `end`, and `days`, such as `Europe/Berlin`. The times follow daylight saving time.
   *
   * @default - UTC
   */
  readonly timeZone?: string;
}

/** The number of nodes and their instance types. */
export interface CapacityOptions {
  /**
   * Number of nodes. Raise it to serve more requests or run more tasks; lower it to save money. With `scaling`, it is
   * only the first number, and a later deployment does not change the number.
   *
   * @default - 3, or `min` with `scaling`
   */
  readonly desired?: number;

  /**
   * Minimum number of nodes if the cluster scales with its load. 0 is possible with a queue, or with a `schedule`.
   *
   * @default - none; required with `scaling`
   */
  readonly min?: number;

  /**
   * Maximum number of nodes if the cluster scales with its load. It limits the cost.
   *
   * @default - none; required with `scaling`
   */
  readonly max?: number;

  /**
   * Maximum number of vCPUs of all nodes together. It limits the cost if nodes have several sizes: tasks wait instead.
   * A replacement can exceed it while the node that it replaces drains. It requires `Scaling.queue`, and does not work
   * with `requirements`.
   *
   * @default - only `max` limits the cluster
   */
  readonly totalVCpuMax?: number;

  /**
   * Maximum number of additional nodes after a spot interruption, if the cluster scales with its load. For one hour,
   * Synkti keeps as many additional nodes as the largest capacity pool has. So the loss of another pool does not reduce
   * the capacity below the demand.
   *
   * @default 0
   */
  readonly overprovision?: number;

  /**
   * Higher minimums for known peaks, if the cluster scales with its load. With `min: 0` and no queue, the cluster has
   * no nodes at all other times.
   *
   * @default - none
   */
  readonly schedule?: ScheduledCapacity[];

  /**
   * Instance types that nodes can use. Each instance type in each Availability Zone is a separate capacity pool. With
   * more pools, interruptions are rarer and replacements are easier to find. All types must have the same architecture.
   * A launch leaves out the types that the Region lacks.
   *
   * @default - twelve types with two vCPUs and at least 8 GiB of memory (ten for arm64). For a workload with `gpus`
   * and `gpuMemory`: types with enough GPU memory.
   */
  readonly instanceTypes?: ec2.InstanceType[];

  /**
   * Requirements for the instance types. Use them instead of `instanceTypes`. EC2 selects the matching types at
   * deployment. The selection stays the same until the requirements or the Availability Zones change.
   *
   * @example
   * declare const vpc: ec2.IVpc;
   * new SynktiCluster(this, 'Llm', {
   *   vpc,
   *   capacity: {
   *     requirements: {
   *       vCpuMin: 4,
   *       memoryMin: Size.gibibytes(16),
   *       acceleratorCountMin: 1,
   *       acceleratorCountMax: 1,
   *       acceleratorNames: [ec2.AcceleratorName.A10G, ec2.AcceleratorName.L4],
   *     },
   *   },
   *   workload: Workload.vllm({ model: 'Qwen/Qwen3-8B' }),
   * });
   *
   * @default - `instanceTypes`
   */
  readonly requirements?: InstanceRequirements;

  /**
   * The largest task that the cluster must be able to run. Use it instead of `instanceTypes`. The cluster gets C, M, and
   * R types of three generations, from two vCPUs up to the first size that holds this task, and each new node has a size
   * that suits the waiting tasks. It requires `Scaling.queue`.
   *
   * @example
   * declare const vpc: ec2.IVpc;
   * new SynktiCluster(this, 'Lab', {
   *   vpc,
   *   capacity: { min: 0, max: 20, totalVCpuMax: 128, largestTask: { cpus: 32, memory: Size.gibibytes(128) } },
   *   scaling: Scaling.queue(),
   *   workload: Workload.tasks(),
   * });
   *
   * @default - `instanceTypes`
   */
  readonly largestTask?: TaskSize;

  /**
   * The most disk that a task may reserve with `--disk`, in whole GiB. It also limits what the tasks of one node reserve
   * together, and so the cost. The room comes on top of `machine.rootVolumeSize`. With `Scaling.queue`, only the nodes
   * of such tasks get a larger volume. Otherwise, every node gets this room. A change replaces the nodes.
   *
   * @default - tasks cannot reserve disk
   */
  readonly maxTaskDisk?: Size;

  /**
   * Processor architecture. It applies to the default instance types, to `requirements`, to `largestTask`, and to the AMI.
   *
   * @default - the architecture of `instanceTypes`, or the `platform` of an image that the CDK builds, or x86-64
   */
  readonly architecture?: ec2.InstanceArchitecture;

  /**
   * Number of nodes that always use on-demand capacity. Raise it if some nodes must keep running when EC2 reclaims all
   * spot capacity.
   *
   * @default 0
   */
  readonly onDemandBase?: number;

  /**
   * Allow on-demand nodes when no capacity pool has spot capacity.
   *
   * @default true
   */
  readonly onDemandFallback?: boolean;

  /**
   * Number of spot launches that must fail before Synkti launches an on-demand node. Raise it to save money. Lower it
   * to fill empty slots sooner.
   *
   * @default 3
   */
  readonly spotAttempts?: number;

  /**
   * Keep the same number of nodes in each Availability Zone, so that the loss of a zone takes few of them. Turn it off if
   * the nodes exchange much data, as with Dask or torchrun, because AWS charges for traffic between zones. EC2 then
   * selects the zone of each node. A cluster that only runs tasks spreads its new nodes, but moves none.
   *
   * @default true
   */
  readonly balanceZones?: boolean;

  /**
   * Largest share of the nodes, in percent, that may be Spot nodes in one Availability Zone. Set it for a service on scarce
   * GPUs, where EC2 often reclaims all Spot nodes of a zone together. The share is rounded down, but is at least one node.
   * If no zone has both room and capacity, the node is On-Demand, which costs more. When it returns to Spot, it keeps
   * serving until its successor has been healthy for 15 minutes. With 100, a zone can hold any number of Spot nodes.
   *
   * @default - all nodes but one, for a service with a port, two zones, `balanceZones`, and the On-Demand fallback
   */
  readonly maxZoneSpotPercent?: number;

  /**
   * Replace nodes that are older than this, such as `Duration.days(14)`. Synkti replaces one node in each
   * `failover.reconcileInterval`, and the old node serves until the new one does. New nodes have the AMI of the last
   * deployment, so deploy regularly to get patches.
   *
   * @default - nodes run until they are interrupted or updated
   */
  readonly maxNodeAge?: Duration;
}

/** {@link CapacityOptions} with their defaults. */
export interface Capacity {
  readonly desired: number;
  /** Same as `desired` if the number of nodes is fixed. */
  readonly min: number;
  readonly max: number;
  readonly totalVCpuMax: number | undefined;
  /** The vCPUs of the size that holds `largestTask`. Undefined without that option. */
  readonly largestVCpus: number | undefined;
  /** It can be a fraction, which the validation reports. */
  readonly maxTaskDiskGiB: number | undefined;
  readonly overprovision: number;
  readonly schedule: readonly ScheduledCapacity[];
  readonly onDemandBase: number;
  /** Same value as in the spec. */
  readonly onDemandAfter: number | null;
  readonly balanceZones: boolean;
  readonly maxZoneSpotPercent: number | undefined;
  readonly maxNodeAge: Duration | undefined;
  /** Empty if EC2 selects the types at deployment. */
  readonly types: readonly ec2.InstanceType[];
  readonly requirements: InstanceRequirements | undefined;
  /** True if the nodes get the AMI and the volumes for GPUs: every type has NVIDIA GPUs, or some do and the workload uses them. */
  readonly gpu: boolean;
  readonly architecture: ec2.InstanceArchitecture;
}

/**
 * Excludes GPUs without bfloat16, the format of most LLMs, and types with a part of a GPU. The deployment
 * selects the number of GPUs.
 */
const forGpuMemory = (acceleratorMemoryMin: Size, gpus: number): InstanceRequirements => ({
  vCpuMin: 4,
  memoryMin: Size.gibibytes(16),
  acceleratorCountMin: gpus,
  acceleratorMemoryMin,
  excludedInstanceTypes: ['g4*', 'g5g.*', 'g6f.*', 'gr6f.*', 'p3*'],
});

/** Returns the given requirements, or those of the workload if the app selects no types. */
function requirementsFor(options: CapacityOptions, workload: Workload): InstanceRequirements | undefined {
  const { gpuMemory } = workload._options;
  const { instanceTypes: named = [], requirements } = options;
  if (workload.gpus === 0 || gpuMemory === undefined) return requirements;
  if (requirements !== undefined) return { acceleratorMemoryMin: gpuMemory, ...requirements };
  return named.length > 0 ? undefined : forGpuMemory(gpuMemory, workload.gpus);
}

/** @param zones limits the number of types that `largestTask` selects */
export function resolveCapacity(options: CapacityOptions, workload: Workload, zones = 1): Capacity {
  const { largestTask, architecture = ec2.InstanceArchitecture.X86_64 } = options;
  // The validation reports a task that no size holds.
  const largestVCpus = largestTask && (vCpusFor(largestTask, architecture) ?? taskLimit(architecture).cpus);
  const named = largestVCpus === undefined ? options.instanceTypes : typesUpTo(largestVCpus, architecture, zones);
  const requirements = largestVCpus === undefined ? requirementsFor(options, workload) : undefined;
  const types = requirements === undefined ? instanceTypes(named ?? [], architecture) : [];
  const desired = options.desired ?? options.min ?? 3;
  return {
    desired,
    min: options.min ?? desired,
    max: options.max ?? desired,
    totalVCpuMax: options.totalVCpuMax,
    largestVCpus,
    maxTaskDiskGiB: options.maxTaskDisk?.toGibibytes({ rounding: SizeRoundingBehavior.NONE }),
    overprovision: options.overprovision ?? 0,
    schedule: options.schedule ?? [],
    onDemandBase: options.onDemandBase ?? 0,
    onDemandAfter: (options.onDemandFallback ?? true) ? (options.spotAttempts ?? 3) : null,
    balanceZones: options.balanceZones ?? true,
    maxZoneSpotPercent: options.maxZoneSpotPercent ?? undefined,
    maxNodeAge: options.maxNodeAge,
    types,
    requirements,
    gpu:
      requirements === undefined
        ? types.every(hasGpu) || (workload.gpus > 0 && types.some(hasGpu))
        : requireGpu(requirements),
    architecture:
      options.architecture ?? (types[0] === undefined ? ec2.InstanceArchitecture.X86_64 : architectureOf(types[0])),
  };
}

/**
 * Types with two vCPUs and at least 8 GiB. All Regions that are enabled by default offer them: a type that the
 * Region lacks costs each launch another request. None is burstable, because CPU credits can cost more than the Spot
 * Instance itself.
 */
const DEFAULT_TYPES = {
  [ec2.InstanceArchitecture.X86_64]: [
    'i3en.large',
    'i4i.large',
    'i7i.large',
    'm5.large',
    'm5d.large',
    'm6i.large',
    'm7i.large',
    'm7i-flex.large',
    'r5.large',
    'r5d.large',
    'r6i.large',
    'r7i.large',
  ],
  [ec2.InstanceArchitecture.ARM_64]: [
    'm6g.large',
    'm6gd.large',
    'm7g.large',
    'm8g.large',
    'r6g.large',
    'r6gd.large',
    'r7g.large',
    'r7gd.large',
    'r8g.large',
    'r8gd.large',
  ],
} as const;

/**
 * Returns the given or default types, sorted and without duplicates, so that the same types produce the same template.
 */
export function instanceTypes(
  given: readonly ec2.InstanceType[],
  architecture = ec2.InstanceArchitecture.X86_64,
): readonly ec2.InstanceType[] {
  const names: readonly string[] =
    given.length > 0 ? given.map((type) => type.toString()) : DEFAULT_TYPES[architecture];
  return [...new Set(names)].sort().map((name) => new ec2.InstanceType(name));
}

/** The families p, g, and gr have NVIDIA GPUs. */
export const hasGpu = (type: ec2.InstanceType): boolean => /^(p\d|g\d|gr\d)/.test(type.toString());
