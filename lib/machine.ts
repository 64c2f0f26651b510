import type { RootVolumeSpec } from '@synkti/core/spec/spec';
import { aws_ec2 as ec2, type aws_kms as kms, Size, SizeRoundingBehavior } from 'aws-cdk-lib';
import type { Capacity } from './capacity.ts';
import { gpuMemoryMiB } from './validation/gpu-memory.ts';
import type { Workload } from './workload.ts';

/** An HTTP proxy for the HTTPS connections of the nodes. */
export interface ProxyOptions {
  /** URL of the proxy, such as `http://proxy.example.com:3128`. */
  readonly url: string;
  /**
   * Host names and domains that nodes reach directly, such as those of VPC endpoints. A domain includes its subdomains.
   *
   * @default - only the node itself
   */
  readonly noProxy?: string[];
}

/** The AMI, the root volume, and the boot of the nodes. */
export interface MachineOptions {
  /**
   * AMI. It requires systemd and the AWS CLI, Node.js 24 or later, Docker for containers, `unzip` for
   * uploaded folders, and `setpriv` and `iptables` for tasks. Nodes install missing programs with `dnf`. To test an
   * image, run `synkti rehearse --app --boot IMAGE`.
   *
   * @default - Amazon Linux 2023 with Linux 6.12; for GPUs, its Deep Learning Base image with NVIDIA drivers and Docker
   */
  readonly image?: ec2.IMachineImage;
  /**
   * Size of the root volume, which stores data, and also images and models unless the node has a volume for them.
   * It must be at least the size of the AMI.
   *
   * @default - 20 GiB; with `capacity.largestTask`, 2 GiB more for each vCPU of the largest instance type; with GPUs
   * 150 GiB, plus the size of the model for a workload with `longRequests`, such as `Workload.vllm`
   */
  readonly rootVolumeSize?: Size;
  /**
   * Throughput of the root volume per second, from 125 MiB to 2,000 MiB. Raise it to unpack images and read models
   * faster at startup. AWS charges for more than 125 MiB.
   *
   * @default - 125 MiB; with GPUs 500 MiB; a node with room for `--disk` gets 32 MiB for each vCPU if that is more, up to 1,000 MiB
   */
  readonly rootVolumeThroughput?: Size;
  /**
   * I/O operations per second of the root volume, from 3,000 to 80,000. Raise it for many small reads and writes. AWS
   * charges for more than 3,000, and requires four per MiB of `rootVolumeThroughput`.
   *
   * @default - 3000; with GPUs 4000; more if the throughput requires it
   */
  readonly rootVolumeIops?: number;
  /**
   * Customer managed key that encrypts the root volume. Synkti allows all roles that launch nodes to use it. If you
   * import the key, change its policy yourself: docs/permissions.md lists what it must allow.
   *
   * Also set this if your account encrypts volumes with a customer managed key by default. Otherwise, EC2 terminates
   * each node directly after its launch, with the reason `Client.InvalidKMSKey.InvalidState` or `Client.InternalError`.
   *
   * @default - the account's default key
   */
  readonly volumeKey?: kms.IKey;
  /**
   * Keep the container images in a snapshot. New nodes then start with the images instead of pulling them, which helps
   * if the images have more than about 2 GB. The snapshot contains no data of containers. Each node has a second volume
   * for its images, with the same performance as the root volume.
   *
   * @default - true with GPUs
   */
  readonly imageSnapshots?: boolean;
  /**
   * Device name of the root volume in the image.
   *
   * @default '/dev/xvda'
   */
  readonly rootDeviceName?: string;
  /**
   * Keep a node that cannot boot or whose agent crashes repeatedly, so that you can investigate it. AWS charges for the
   * node until you terminate it.
   *
   * @default false
   */
  readonly keepBrokenNodes?: boolean;
  /**
   * Bash commands that each node runs once as root, before it installs or downloads anything else. Use them to install a
   * monitoring agent or certificates. If a command fails, the node terminates, and `synkti status` shows the command.
   * They are part of the user data, so they must not contain secrets. A change replaces the nodes.
   *
   * @default - none
   */
  readonly bootCommands?: string[];
  /**
   * Proxy for the HTTPS connections of the boot, the agent, Docker, the SSM Agent, and workloads that are processes.
   * Containers need `HTTPS_PROXY` in their own `environment`. See docs/network.md.
   *
   * @default - direct connections
   */
  readonly proxy?: ProxyOptions;
}

/** {@link MachineOptions} with their defaults. */
export interface Machine extends Required<Omit<MachineOptions, 'volumeKey' | 'proxy'>> {
  readonly volumeKey: kms.IKey | undefined;
  readonly proxy: ProxyOptions | undefined;
  /** Size of the second volume of `imageSnapshots`. It also holds what containers write, such as downloaded weights. */
  readonly imageVolumeSize: Size;
  /** The most MiB/s that a node gets if its tasks reserve disk. */
  readonly maxThroughput: number;
}

/** Operations per second that a gp3 volume needs for each MiB/s of throughput. */
export const IOPS_PER_MIB = 4;
/** Operations per second that a gp3 volume can have. The first 3,000 do not depend on its size. */
export const maxIops = (gibibytes: number): number => Math.max(3_000, 500 * gibibytes);

/** The AMI for GPUs uses up to this much of the root volume. */
const GPU_AMI_GIB = 75;
/** An image with CUDA has about 30 GiB, and its compressed layers need room during the pull. */
const GPU_IMAGES_GIB = 75;
const PLAIN_GIB = 20;
/** Each task on a shared node has its own folders and packages. All sizes have one launch template, and so one volume size. */
const GIB_PER_VCPU = 2;
/** Assumed if neither the model nor the GPUs have a known size. It is the memory of the largest common single GPU. */
const UNKNOWN_MODEL_GIB = 96;

/** Returns the GiB that the weights of an LLM can need on the disk. They must fit into the GPUs of the smallest type. */
function modelGiB({ types, requirements }: Capacity, { _options: { longRequests, gpuMemory } }: Workload): number {
  if (longRequests !== true) return 0;
  const stated = gpuMemory ?? requirements?.acceleratorMemoryMin;
  if (stated !== undefined) return stated.toGibibytes({ rounding: SizeRoundingBehavior.FLOOR });
  const known = types.flatMap((type) => gpuMemoryMiB(type.toString()) ?? []);
  return known.length === 0 ? UNKNOWN_MODEL_GIB : Math.floor(Math.min(...known) / 1_024);
}

/** A node without a second volume keeps its images on the root volume, so both volumes need the room. */
function volumeSizes(
  options: MachineOptions,
  capacity: Capacity,
  workload: Workload,
): Pick<Machine, 'rootVolumeSize' | 'imageVolumeSize'> {
  const system = capacity.gpu ? GPU_AMI_GIB : 0;
  const plain = PLAIN_GIB + GIB_PER_VCPU * (capacity.largestVCpus ?? 0);
  const needed = capacity.gpu ? GPU_IMAGES_GIB + modelGiB(capacity, workload) : plain;
  const rootVolumeSize = options.rootVolumeSize ?? Size.gibibytes(system + needed);
  return { rootVolumeSize, imageVolumeSize: Size.gibibytes(Math.max(needed, rootVolumeSize.toGibibytes() - system)) };
}

/** Few tasks move more data, and each further 1,000 MiB/s would cost $60 a month. */
const MAX_DEFAULT_THROUGHPUT = 1_000;

/** What the app has set applies to every node. A launch that exceeded it would cost more than the user has agreed to. */
function maxThroughput({ rootVolumeThroughput, rootVolumeIops = Number.POSITIVE_INFINITY }: MachineOptions): number {
  return (
    rootVolumeThroughput?.toMebibytes() ?? Math.min(MAX_DEFAULT_THROUGHPUT, Math.floor(rootVolumeIops / IOPS_PER_MIB))
  );
}

/** Describes the volume of the launch template, for the launches that enlarge it. */
export const rootVolumeSpec = (machine: Machine): RootVolumeSpec => ({
  deviceName: machine.rootDeviceName,
  sizeGiB: machine.rootVolumeSize.toGibibytes(),
  iops: machine.rootVolumeIops,
  throughput: machine.rootVolumeThroughput.toMebibytes(),
  maxThroughput: machine.maxThroughput,
  ...(machine.volumeKey && { keyId: machine.volumeKey.keyArn }),
});

/** The most that a launch of the cluster asks for. */
export interface VolumeLimits {
  readonly sizeGiB: number;
  readonly iops: number;
  readonly throughput: number;
}

export function volumeLimits(machine: Machine, maxTaskDiskGiB: number): VolumeLimits {
  const throughput = Math.max(machine.maxThroughput, machine.rootVolumeThroughput.toMebibytes());
  const iops = Math.max(machine.rootVolumeIops, IOPS_PER_MIB * throughput);
  // The file system gets 2%, as in core/slots/volume.ts. With less, IAM would deny nodes the largest launches.
  const sizeGiB = machine.rootVolumeSize.toGibibytes() + maxTaskDiskGiB + Math.ceil((maxTaskDiskGiB * 2) / 100);
  return { sizeGiB, iops, throughput };
}

export function resolveMachine(options: MachineOptions, capacity: Capacity, workload: Workload): Machine {
  const { architecture, gpu } = capacity;
  const throughput = options.rootVolumeThroughput ?? Size.mebibytes(gpu ? 500 : 125);
  return {
    rootVolumeThroughput: throughput,
    rootVolumeIops: options.rootVolumeIops ?? Math.max(gpu ? 4_000 : 3_000, throughput.toMebibytes() * IOPS_PER_MIB),
    maxThroughput: maxThroughput(options),
    volumeKey: options.volumeKey,
    image: options.image ?? (gpu ? gpuImage(architecture) : plainImage(architecture)),
    ...volumeSizes(options, capacity, workload),
    rootDeviceName: options.rootDeviceName ?? '/dev/xvda',
    imageSnapshots: options.imageSnapshots ?? gpu,
    keepBrokenNodes: options.keepBrokenNodes ?? false,
    bootCommands: options.bootCommands ?? [],
    proxy: options.proxy,
  };
}

const isArm = (architecture: ec2.InstanceArchitecture): boolean => architecture === ec2.InstanceArchitecture.ARM_64;

/**
 * The CDK's default has Linux 6.1, whose support ends first. AWS's own default changes its kernel every year, so a
 * deployment without any change could break CRIU or a workload. `verify-aws` tests the same AMI.
 */
const plainImage = (architecture: ec2.InstanceArchitecture): ec2.IMachineImage =>
  ec2.MachineImage.fromSsmParameter(
    `/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-6.12-${isArm(architecture) ? 'arm64' : 'x86_64'}`,
  );

const gpuImage = (architecture: ec2.InstanceArchitecture): ec2.IMachineImage =>
  ec2.MachineImage.fromSsmParameter(
    `/aws/service/deeplearning/ami/${isArm(architecture) ? 'arm64' : 'x86_64'}/base-oss-nvidia-driver-gpu-amazon-linux-2023/latest/ami-id`,
  );
