/** The experiment about the volume in the override of a fleet, with which nodes get the disk that their tasks reserve. */
import { DescribeVolumesCommand, type FleetBlockDeviceMappingRequest, type Volume } from '@aws-sdk/client-ec2';
import { mappingOf } from '@synkti/aws/ec2';
import { type Lab, Unclear } from '../lab.ts';
import type { Findings } from '../report.ts';
import { TEMPLATE_VOLUME } from '../template.ts';

/** Each figure differs from the template's and from the image's, so that the volume shows where it came from. */
const WANTED = {
  deviceName: TEMPLATE_VOLUME.DeviceName,
  sizeGiB: 10,
  iops: 3_100,
  throughput: 140,
  keyId: 'alias/aws/ebs',
};

export async function volumes(lab: Lab): Promise<Findings> {
  const complete = await volumeOfLaunch(lab, mappingOf(WANTED));
  const { Size, Iops, Throughput, Encrypted, KmsKeyId, Attachments: [attachment] = [] } = complete;
  const hasFigures = Size === WANTED.sizeGiB && Iops === WANTED.iops && Throughput === WANTED.throughput;
  const isKept = hasFigures && Encrypted === true && Boolean(KmsKeyId) && attachment?.DeleteOnTermination === true;
  // An account may forbid a launch without encryption. Nodes send no such launch, so the first result still counts.
  const partial = await volumeOfLaunch(
    lab,
    { DeviceName: WANTED.deviceName, Ebs: { VolumeSize: WANTED.sizeGiB } },
    0,
  ).catch((error: unknown) => {
    if (error instanceof Unclear) return null;
    throw error;
  });
  const effect = partial?.Throughput === TEMPLATE_VOLUME.Ebs.Throughput ? 'is merged with' : 'replaces';
  return {
    volumeOverride: isKept ? 'kept' : 'lost',
    notes: [
      `with every field: ${volumeText(complete)}`,
      partial === null
        ? 'with only a size: EC2 launched no instance'
        : `with only a size: ${volumeText(partial)}. So an override ${effect} the mapping of the template`,
    ],
  };
}

const volumeText = ({ Size, Iops, Throughput, Encrypted, KmsKeyId }: Volume): string =>
  `${Size} GiB, ${Iops} IOPS, ${Throughput} MiB/s, ${Encrypted ? `encrypted with ${KmsKeyId}` : 'not encrypted'}`;

async function volumeOfLaunch(lab: Lab, mapping: FleetBlockDeviceMappingRequest, limitMs?: number): Promise<Volume> {
  const instanceId = await lab.launchOne(await lab.caller('First'), { mapping }, limitMs);
  const ec2 = await lab.session.client('ec2');
  const Filters = [{ Name: 'attachment.instance-id', Values: [instanceId] }];
  const volume = await lab.waitFor(
    lab.pace.settleMs,
    async () => (await ec2.send(new DescribeVolumesCommand({ Filters }))).Volumes?.[0] ?? null,
  );
  await lab.terminate([instanceId]);
  if (volume === null) throw new Unclear(`EC2 listed no volume of ${instanceId}`);
  return volume;
}
