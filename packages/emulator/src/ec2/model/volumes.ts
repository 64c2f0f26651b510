/** The volumes that a launch creates. Machines have no disks, so these only show what EC2 would have made. */
import type { BlockDeviceMapping } from '@aws-sdk/client-ec2';
import { AwsError } from '../../wire/error.ts';
import type { InstanceVolume } from './types.ts';

/** The root volume of Amazon Linux. */
const OF_IMAGE = { deviceName: '/dev/xvda', type: 'gp3', sizeGiB: 8, iops: 3_000, throughput: 125 } as const;

/**
 * AWS does not document whether the mappings of a fleet's override are merged with those of the template. The emulator
 * plays the unfriendly case: they replace all of them, and what they leave out comes from the image.
 */
export function volumesOf(
  ofTemplate: readonly BlockDeviceMapping[] = [],
  own: readonly BlockDeviceMapping[] = [],
): InstanceVolume[] {
  const mappings = (own.length > 0 ? own : ofTemplate).filter(({ Ebs }) => Ebs !== undefined);
  return (mappings.length > 0 ? mappings : [{}]).map(({ DeviceName, Ebs = {} }) => ({
    deviceName: DeviceName ?? OF_IMAGE.deviceName,
    type: Ebs.VolumeType ?? OF_IMAGE.type,
    sizeGiB: Ebs.VolumeSize ?? OF_IMAGE.sizeGiB,
    iops: Ebs.Iops ?? OF_IMAGE.iops,
    throughput: Ebs.Throughput ?? OF_IMAGE.throughput,
    isEncrypted: Ebs.Encrypted ?? false,
    keyId: Ebs.KmsKeyId ?? null,
    isDeletedOnTermination: Ebs.DeleteOnTermination ?? true,
  }));
}

/** @throws AwsError if the volume exceeds the limits of gp3, or has a key without encryption. */
export function checkVolume({ type, sizeGiB, iops, throughput, isEncrypted, keyId }: InstanceVolume): void {
  const invalid = (why: string): AwsError => new AwsError('InvalidBlockDeviceMapping', why);
  if (keyId !== null && !isEncrypted) throw invalid('KmsKeyId requires Encrypted');
  if (type !== 'gp3') return;
  if (sizeGiB < 1 || sizeGiB > 65_536) throw invalid(`A gp3 volume has 1 to 65536 GiB, not ${sizeGiB}`);
  if (iops > Math.min(80_000, Math.max(3_000, 500 * sizeGiB)))
    throw invalid(`${iops} IOPS are too many for ${sizeGiB} GiB`);
  if (throughput > Math.min(2_000, iops / 4)) throw invalid(`${throughput} MiB/s are too much for ${iops} IOPS`);
}
