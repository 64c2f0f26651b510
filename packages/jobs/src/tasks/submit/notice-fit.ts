/** Reads what decides whether the checkpoint of a task fits into an interruption notice. */

import {
  DescribeInstanceTypesCommand,
  DescribeLaunchTemplateVersionsCommand,
  type EC2Client,
} from '@aws-sdk/client-ec2';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { volumeFor } from '@synkti/core/slots/volume';
import type { Spec } from '@synkti/core/spec/spec';
import { parseSaveCost, saveCostKey } from '@synkti/core/stored/tasks/last-upload';
import type { SaveCost } from '@synkti/core/tasks/queue/checkpoints/save-cost';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { type NodeLimits, type NoticeWarning, noticeWarning } from './notice-warning.ts';

interface Ec2Context {
  readonly session: { client(name: 'ec2'): Promise<EC2Client> };
  readonly spec: Spec;
}

/** A checkpoint below this size fits on every instance type, so EC2 is not asked. */
const SMALL_BYTES = 2 ** 30;
/** The defaults of lib/machine.ts, in MiB/s. The first one is also that of EC2. */
const DEFAULT_VOLUME_THROUGHPUT = { plain: 125, withGpus: 500 };

/**
 * Returns a warning if a task's checkpoint is too large to upload within an interruption notice. Returns null if it
 * fits, or if the task has none or is done.
 */
export async function readNoticeWarning(
  context: Ec2Context,
  { state, lease }: Pick<TaskView, 'state' | 'lease'>,
  task: Pick<TaskSpec, 'resume' | 'diskGiB'> | null,
  lastSave: SaveCost | null,
): Promise<NoticeWarning | null> {
  const checkpoint = lease?.checkpoint ?? task?.resume ?? null;
  if (checkpoint === null || state === 'done') return null;
  const instanceType = lease?.attempts.at(-1)?.instanceType ?? context.spec.launch.pools[0]?.instanceType ?? '';
  const node = checkpoint.bytes < SMALL_BYTES ? null : await readLimits(context, instanceType, task?.diskGiB);
  return noticeWarning(checkpoint.bytes, node, lastSave);
}

/** Returns what the last save took, if that is known. */
export async function readLastSave(
  store: Pick<QueueStore, 'get'>,
  { state, lease }: Pick<TaskView, 'state' | 'lease'>,
  task: Pick<TaskSpec, 'resume'> | null,
): Promise<SaveCost | null> {
  const checkpoint = lease?.checkpoint ?? task?.resume ?? null;
  if (checkpoint?.cost !== undefined) return checkpoint.cost;
  if (checkpoint === null || state === 'done') return null;
  return parseSaveCost((await nullOnError(store.get(saveCostKey(checkpoint.manifest))))?.body ?? '');
}

/** Reads the throughput of a node's volume, EBS connection, and network, and its number of vCPUs. */
async function readLimits({ session, spec }: Ec2Context, instanceType: string, diskGiB = 0): Promise<NodeLimits> {
  const ec2 = await session.client('ec2');
  const version = { LaunchTemplateId: spec.launch.templateId, Versions: [String(spec.launch.templateVersion)] };
  const [templates, types] = await Promise.all([
    nullOnError(ec2.send(new DescribeLaunchTemplateVersionsCommand(version))),
    nullOnError(
      ec2.send(new DescribeInstanceTypesCommand({ Filters: [{ Name: 'instance-type', Values: [instanceType] }] })),
    ),
  ]);
  const template = templates?.LaunchTemplateVersions?.[0]?.LaunchTemplateData;
  const { EbsInfo, NetworkInfo, VCpuInfo, GpuInfo } = types?.InstanceTypes?.[0] ?? {};
  const assumed =
    template === undefined && GpuInfo !== undefined
      ? DEFAULT_VOLUME_THROUGHPUT.withGpus
      : DEFAULT_VOLUME_THROUGHPUT.plain;
  const times = (value: number | undefined, factor: number) => (value === undefined ? undefined : value * factor);
  // The volume of a task that reserves disk can be faster than the template's, and the warning would then be false.
  const own = volumeFor(spec.launch, instanceType, diskGiB);
  return {
    volumeMiBPerSecond: own?.throughput ?? template?.BlockDeviceMappings?.[0]?.Ebs?.Throughput ?? assumed,
    isVolumeKnown: own !== null || template !== undefined,
    instanceType,
    ebsBytesPerSecond: times(EbsInfo?.EbsOptimizedInfo?.MaximumThroughputInMBps, 1e6),
    networkBytesPerSecond: times(NetworkInfo?.NetworkCards?.[0]?.PeakBandwidthInGbps, 1e9 / 8),
    vcpus: VCpuInfo?.DefaultVCpus,
  };
}

/**
 * Returns null if a request fails. The warning is only an addition, and users who only submit tasks may not read the
 * launch template.
 */
const nullOnError = <T>(request: Promise<T>): Promise<T | null> => request.catch(() => null);
