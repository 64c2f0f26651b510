import { expect, it } from 'vitest';
import { checkVolume, volumesOf } from '../../src/ec2/model/volumes.ts';

const TEMPLATE = [
  { DeviceName: '/dev/xvda', Ebs: { VolumeSize: 20, Encrypted: true, KmsKeyId: 'own', Throughput: 500 } },
  { DeviceName: '/dev/sdf', Ebs: { VolumeSize: 50 } },
];

it('loses all that an override leaves out', () => {
  expect(volumesOf(TEMPLATE)).toMatchObject([{ sizeGiB: 20, isEncrypted: true, keyId: 'own' }, { sizeGiB: 50 }]);
  expect(volumesOf(TEMPLATE, [{ DeviceName: '/dev/xvda', Ebs: { VolumeSize: 99 } }])).toMatchObject([
    { sizeGiB: 99, isEncrypted: false, keyId: null, throughput: 125 },
  ]);
});

it.each([{ VolumeSize: 65_537 }, { Throughput: 751 }, { Iops: 4_001 }, { KmsKeyId: 'own' }])(
  'refuses a volume with %o',
  (Ebs) => expect(() => volumesOf([], [{ Ebs }]).forEach(checkVolume)).toThrow(/gp3|IOPS|Encrypted/),
);
