/**
 * Warns when a checkpoint is too large to reach S3 between an interruption notice and the node's termination. The
 * warning names each bottleneck and how to remove it.
 */

import { hasShaInstructions } from '@synkti/core/hardware/cpu';
import type { SaveCost } from '@synkti/core/tasks/queue/checkpoints/save-cost';
import { countText, showBytes, showSpan } from '@synkti/core/text/format';
import { MIB, SECOND_MS } from '@synkti/core/units';

/** How much of the two-minute notice is left for the upload. */
const NOTICE_SECONDS = 100;
/** The highest throughput that a gp3 volume supports. */
const MAX_VOLUME_MIB_PER_SECOND = 2_000;
/** How many bytes one vCPU hashes and uploads in a second, and how many it only reads and hashes: see docs/performance.md. */
const VCPU_RATES = {
  withSha: { upload: 300_000_000, read: 800_000_000 },
  withoutSha: { upload: 75_000_000, read: 150_000_000 },
};
/** An upload uses at most this many vCPUs. */
const MAX_VCPUS = 8;

/** A node's throughput limits, which are absent where unknown. Each is the peak that EC2 states, including bursts. */
export interface NodeLimits {
  readonly volumeMiBPerSecond: number;
  /** False if the launch template could not be read, so that the volume's throughput is assumed to be the default. */
  readonly isVolumeKnown: boolean;
  readonly instanceType: string;
  readonly ebsBytesPerSecond?: number | undefined;
  readonly networkBytesPerSecond?: number | undefined;
  readonly vcpus?: number | undefined;
}

export interface ExceededLimit {
  readonly limit: 'volume' | 'ebs' | 'network' | 'cpu' | 'measured';
  /** The size of the largest checkpoint that this limit allows. */
  readonly fitsBytes: number;
  /** A message that names the limit and says how to raise it. */
  readonly text: string;
}

export interface NoticeWarning {
  readonly text: string;
  /** The exceeded limits, tightest first. */
  readonly limits: readonly ExceededLimit[];
}

/**
 * Warns if a checkpoint is too large to upload within an interruption notice. Returns null if it exceeds no known
 * limit. The next save is assumed to be like the last one, if that is known, and otherwise to read and upload the whole
 * checkpoint. A save reads each changed file whole, even if it uploads only a few chunks of it.
 */
export function noticeWarning(
  totalBytes: number,
  node: NodeLimits | null,
  last: SaveCost | null,
): NoticeWarning | null {
  const { readBytes = totalBytes, sentBytes = totalBytes } = last ?? {};
  const bytes = Math.max(readBytes, sentBytes);
  const limits = [
    ...(node === null ? [] : hardwareLimits(node, bytes, sentBytes)),
    ...(last === null ? [] : [measuredLimit(bytes, last.durationMs)]),
  ]
    .filter(({ limit, fitsBytes }) => fitsBytes < (limit === 'network' ? sentBytes : bytes))
    .sort((a, b) => a.fitsBytes - b.fitsBytes);
  if (limits.length === 0) return null;
  const changed =
    sentBytes < readBytes
      ? `The ${showBytes(readBytes)} that the last save read, to upload ${showBytes(sentBytes)},`
      : `The ${showBytes(bytes)} that changed`;
  const subject = last === null ? `If all ${showBytes(bytes)} change, they` : changed;
  const text = `${subject} do not fit into the ${NOTICE_SECONDS} s that an interruption notice leaves. The task would repeat its work since the last checkpoint.`;
  return { text, limits };
}

/** Returns for each known limit of a node how large a checkpoint it allows. @param bytes what the save reads */
function hardwareLimits(node: NodeLimits, bytes: number, sentBytes: number): ExceededLimit[] {
  const { volumeMiBPerSecond, instanceType, ebsBytesPerSecond, networkBytesPerSecond, vcpus } = node;
  const neededMiBPerSecond = Math.ceil(bytes / NOTICE_SECONDS / MIB);
  const volumeFix =
    neededMiBPerSecond <= MAX_VOLUME_MIB_PER_SECOND
      ? `Set machine.rootVolumeThroughput to at least Size.mebibytes(${neededMiBPerSecond}).`
      : `Even the maximum of machine.rootVolumeThroughput, ${MAX_VOLUME_MIB_PER_SECOND} MiB/s, is too low, so save less.`;
  const volumeName = `The root volume (${volumeMiBPerSecond} MiB/s${node.isVolumeKnown ? '' : ' by default'})`;
  const instanceFix = 'Choose larger instance types in capacity.';
  const sentShare = sentBytes / Math.max(1, bytes);
  const hasSha = hasShaInstructions(instanceType);
  const rates = hasSha ? VCPU_RATES.withSha : VCPU_RATES.withoutSha;
  const vcpuRate = 1 / (sentShare / rates.upload + (1 - sentShare) / rates.read);
  const cpuRate = vcpus === undefined ? undefined : Math.min(vcpus, MAX_VCPUS) * Math.round(vcpuRate);
  const sizeFix = (vcpus ?? 0) < MAX_VCPUS ? instanceFix : 'More vCPUs do not help, so save less.';
  const cpuFix = hasSha ? sizeFix : 'It lacks instructions for SHA-256, so choose a newer family, such as m6i or g5.';
  const rows = [
    ['volume', volumeMiBPerSecond * MIB, volumeName, volumeFix],
    ['ebs', ebsBytesPerSecond, `The EBS bandwidth of ${instanceType}`, instanceFix],
    ['network', networkBytesPerSecond, `The network bandwidth of ${instanceType}`, instanceFix],
    ['cpu', cpuRate, `The CPU of ${instanceType} (${countText(vcpus ?? 0, 'vCPU')})`, cpuFix],
  ] as const;
  return rows.flatMap(([limit, rate, name, fix]) => {
    if (rate === undefined) return [];
    const fitsBytes = Math.floor(rate * NOTICE_SECONDS);
    return [{ limit, fitsBytes, text: `${name} allows ${showBytes(fitsBytes)}. ${fix}` }];
  });
}

function measuredLimit(bytes: number, durationMs: number): ExceededLimit {
  const fitsBytes = Math.floor((bytes * NOTICE_SECONDS * SECOND_MS) / durationMs);
  const fix = 'Raise machine.rootVolumeThroughput, choose larger instance types, or split large files.';
  const text = `The last upload took ${showSpan(durationMs)}, a rate that allows ${showBytes(fitsBytes)}. ${fix}`;
  return { limit: 'measured', fitsBytes, text };
}
