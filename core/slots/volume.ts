/**
 * Gives a node the room that its tasks reserve with `--disk`, as a larger root volume. All other nodes keep the volume of
 * the launch template.
 */
import type { RootVolume } from '../cloud/calls.ts';
import { instanceSize, unknownSize } from '../hardware/instance-sizes.ts';
import { catalogOf, sizeOfSlot } from '../sizes/node-sizes.ts';
import type { LaunchSpec, Spec } from '../spec/spec.ts';

/** The file system keeps up to this share of a volume for itself. Without it, a task could not write all that it reserved. */
const FILE_SYSTEM_PERCENT = 2;
/** About what current instance types sustain. A faster volume would cost more, and be no faster on that type. */
const MIB_PER_VCPU = 32;
/** EC2 refuses a gp3 volume with fewer operations per second for each MiB/s. */
const IOPS_PER_MIB = 4;

/**
 * Returns the room in GiB that a slot's next node gets. If slots have no sizes, any node may have to take any task, so
 * each of them gets the most that a task may ask for.
 */
export function diskOfSlot(spec: Spec, slot: number): number {
  const catalog = catalogOf(spec);
  return (catalog === null ? spec.launch.maxTaskDiskGiB : sizeOfSlot(catalog, spec, slot).instance.diskGiB) ?? 0;
}

/**
 * Returns the room that a launch may have. The wish comes from the bucket, and the limit from the spec. Without this
 * check, a record that is damaged or older than a deployment could raise the bill.
 */
export const allowedDisk = ({ maxTaskDiskGiB = 0 }: LaunchSpec, wantedGiB: number): number =>
  Math.min(wantedGiB, maxTaskDiskGiB);

/** Returns the GiB by which a volume grows for this room. lib/machine.ts repeats the rule for the limit in IAM. */
export const addedGiB = (diskGiB: number): number => diskGiB + Math.ceil((diskGiB * FILE_SYSTEM_PERCENT) / 100);

/** Returns the root volume of a node with this room, or null if the volume of the launch template will do. */
export function volumeFor({ rootVolume }: LaunchSpec, instanceType: string, diskGiB: number): RootVolume | null {
  if (rootVolume === undefined || diskGiB === 0) return null;
  const { maxThroughput, ...usual } = rootVolume;
  const { vCpus } = instanceSize(instanceType) ?? unknownSize(instanceType);
  const throughput = Math.max(usual.throughput, Math.min(MIB_PER_VCPU * vCpus, maxThroughput));
  const iops = Math.max(usual.iops, IOPS_PER_MIB * throughput);
  return { ...usual, sizeGiB: usual.sizeGiB + addedGiB(diskGiB), iops, throughput };
}
