import { aws_ec2 as ec2, type Size } from 'aws-cdk-lib';

/**
 * Requirements for instance types. EC2 finds the matching types at deployment, and the cluster uses the smallest ones.
 */
export interface InstanceRequirements {
  /** Minimum number of vCPUs. */
  readonly vCpuMin: number;
  /**
   * Maximum number of vCPUs.
   *
   * @default - no limit
   */
  readonly vCpuMax?: number;
  /** Minimum memory. */
  readonly memoryMin: Size;
  /**
   * Maximum memory.
   *
   * @default - no limit
   */
  readonly memoryMax?: Size;
  /**
   * Minimum number of accelerators. They are GPUs unless you set `acceleratorManufacturers` or `acceleratorNames`.
   *
   * @default 0
   */
  readonly acceleratorCountMin?: number;
  /**
   * Maximum number of accelerators.
   *
   * @default - 0 if `acceleratorCountMin` is 0, otherwise no limit
   */
  readonly acceleratorCountMax?: number;
  /**
   * Minimum memory of all accelerators of a node together.
   *
   * @default - the `gpuMemory` of the cluster's first workload, if that workload uses GPUs
   */
  readonly acceleratorMemoryMin?: Size;
  /**
   * Manufacturers of the accelerators. Containers with GPUs require NVIDIA.
   *
   * @default - those of `acceleratorNames`, or NVIDIA
   */
  readonly acceleratorManufacturers?: ec2.AcceleratorManufacturer[];
  /**
   * Accelerators by name, such as `AcceleratorName.L4`.
   *
   * @default - any
   */
  readonly acceleratorNames?: ec2.AcceleratorName[];
  /**
   * Manufacturers of the processor.
   *
   * @default - any
   */
  readonly cpuManufacturers?: ec2.CpuManufacturer[];
  /**
   * Policy for burstable types, such as t3. When their CPU credits are used up, a node becomes slow or costs more.
   *
   * @default ec2.BurstablePerformance.EXCLUDED
   */
  readonly burstablePerformance?: ec2.BurstablePerformance;
  /**
   * Generations of instance types.
   *
   * @default - the current generation; with NVIDIA GPUs, all that the default AMI supports
   */
  readonly instanceGenerations?: ec2.InstanceGeneration[];
  /**
   * Instance types to exclude, by name or by pattern, such as `c5*` or `*.metal`.
   *
   * @default - none
   */
  readonly excludedInstanceTypes?: string[];
  /**
   * Maximum number of instance types, from 1 to 20. Each type in each Availability Zone is a separate capacity pool.
   * Synkti selects the types with the fewest accelerators, then the fewest vCPUs, then the least memory. Raise
   * `vCpuMin` or `memoryMin` to get larger nodes.
   *
   * @default 12
   */
  readonly maxTypes?: number;
}

/** Same as the number of default types. */
export const DEFAULT_MAX_TYPES = 12;

const wantsAccelerators = ({ acceleratorCountMin }: InstanceRequirements): boolean => (acceleratorCountMin ?? 0) > 0;

/** True if every matching type has NVIDIA GPUs. */
export function requireGpu(requirements: InstanceRequirements): boolean {
  const makers = makersOf(requirements);
  return makers.length > 0 && makers.every((maker) => maker === ec2.AcceleratorManufacturer.NVIDIA);
}

/** Allowed manufacturers of the accelerators. Empty if none are required. */
export function makersOf(requirements: InstanceRequirements): readonly ec2.AcceleratorManufacturer[] {
  if (!wantsAccelerators(requirements)) return [];
  const { acceleratorManufacturers, acceleratorNames } = requirements;
  if (acceleratorManufacturers !== undefined) return acceleratorManufacturers;
  const named = (acceleratorNames ?? []).map(makerOf);
  return named.length > 0 ? [...new Set(named)] : [ec2.AcceleratorManufacturer.NVIDIA];
}

/** Returns the manufacturer of an accelerator. */
export function makerOf(name: ec2.AcceleratorName): ec2.AcceleratorManufacturer {
  return OTHER_MAKERS[name] ?? ec2.AcceleratorManufacturer.NVIDIA;
}

const OTHER_MAKERS: Readonly<Record<string, ec2.AcceleratorManufacturer>> = {
  'radeon-pro-v520': ec2.AcceleratorManufacturer.AMD,
  vu9p: ec2.AcceleratorManufacturer.XILINX,
  u30: ec2.AcceleratorManufacturer.XILINX,
  'gaudi-hl-205': ec2.AcceleratorManufacturer.HABANA,
  inferentia: ec2.AcceleratorManufacturer.AWS,
  inferentia2: ec2.AcceleratorManufacturer.AWS,
  trainium: ec2.AcceleratorManufacturer.AWS,
  trainium2: ec2.AcceleratorManufacturer.AWS,
};

/** EC2 calls g5 a previous generation too, so only their names tell the GPUs that the AMI's driver no longer supports. */
const UNSUPPORTED_GPUS = ['g2*', 'g3*', 'p2*', 'p3*'];

/** The format that core/sizes/allowed-types.ts reads. A test compares the two. */
export function requirementsJson(requirements: InstanceRequirements, architecture: ec2.InstanceArchitecture) {
  const { acceleratorCountMin: least, acceleratorCountMax: most } = requirements;
  const makers = makersOf(requirements);
  const { instanceGenerations, excludedInstanceTypes } = requirements;
  const hasAllGenerations = instanceGenerations === undefined && requireGpu(requirements);
  return {
    architecture: architecture === ec2.InstanceArchitecture.ARM_64 ? 'arm64' : 'x86_64',
    vCpus: { min: requirements.vCpuMin, max: requirements.vCpuMax },
    memoryMiB: { min: requirements.memoryMin.toMebibytes(), max: requirements.memoryMax?.toMebibytes() },
    accelerators: { min: least, max: most ?? (wantsAccelerators(requirements) ? undefined : 0) },
    acceleratorMemoryMiB: requirements.acceleratorMemoryMin?.toMebibytes(),
    acceleratorTypes: requireGpu(requirements) ? ['gpu'] : [],
    acceleratorManufacturers: makers,
    acceleratorNames: requirements.acceleratorNames,
    cpuManufacturers: requirements.cpuManufacturers,
    generations: instanceGenerations ?? (hasAllGenerations ? [] : [ec2.InstanceGeneration.CURRENT]),
    burstable: requirements.burstablePerformance ?? ec2.BurstablePerformance.EXCLUDED,
    excluded: hasAllGenerations
      ? [...new Set([...(excludedInstanceTypes ?? []), ...UNSUPPORTED_GPUS])]
      : excludedInstanceTypes,
    most: requirements.maxTypes ?? DEFAULT_MAX_TYPES,
  };
}
