/** Finds mistakes in `capacity.maxTaskDisk`. */
import { isDeepStrictEqual } from 'node:util';
import type { Stack } from 'aws-cdk-lib';
import { type Machine, rootVolumeSpec, volumeLimits } from '../machine.ts';
import type { Facts } from './facts.ts';
import type { Finding } from './finding.ts';

/** The largest gp3 volume. */
const MAX_VOLUME_GIB = 65_536;

export function* diskProblems({ capacity: { maxTaskDiskGiB: gib }, machine, workloads }: Facts): Generator<Finding> {
  if (gib === undefined) return;
  const { sizeGiB } = volumeLimits(machine, gib);
  if (!Number.isInteger(gib) || gib < 1) {
    yield `capacity.maxTaskDisk is ${gib} GiB. Use a whole number of at least 1, such as Size.gibibytes(500).`;
  } else if (sizeGiB > MAX_VOLUME_GIB) {
    yield `capacity.maxTaskDisk is ${gib} GiB, which needs a root volume of ${sizeGiB} GiB, but a volume has at most ${MAX_VOLUME_GIB} GiB. Use less.`;
  }
  // Every node would pay for room that nothing can reserve.
  if (workloads.every(({ _tasks }) => _tasks === undefined)) {
    yield 'capacity.maxTaskDisk limits the disk of tasks, but no workload runs tasks. Use machine.rootVolumeSize instead.';
  }
}

/**
 * A launch with room for tasks sends its own mapping, which may replace those of the template. A key or a second volume
 * that the app has added to the template with an escape hatch would then be lost without a word.
 */
export function* mappingProblems(stack: Stack, machine: Machine, mappings: readonly object[]): Generator<Finding> {
  const { deviceName, sizeGiB, iops, throughput, keyId } = rootVolumeSpec(machine);
  const Ebs = {
    VolumeType: 'gp3',
    VolumeSize: sizeGiB,
    ...(iops !== 3_000 && { Iops: iops }),
    ...(throughput !== 125 && { Throughput: throughput }),
    Encrypted: true,
    KmsKeyId: keyId,
    DeleteOnTermination: true,
  };
  // Resolved tokens have hidden properties, which would make equal mappings differ.
  const [found, wanted] = JSON.parse(JSON.stringify([mappings, stack.resolve([{ DeviceName: deviceName, Ebs }])]));
  if (isDeepStrictEqual(found, wanted)) return;
  yield 'The app changes BlockDeviceMappings of the launch template, but with capacity.maxTaskDisk, launches describe the root volume themselves, and would lose that change. Use the options of machine instead, such as volumeKey and rootVolumeSize.';
}
