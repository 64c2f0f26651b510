import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Size } from 'aws-cdk-lib';
import { InstanceType } from 'aws-cdk-lib/aws-ec2';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ACCOUNT, type Call, type Context, ec2, isAllowed, policyOf, EPOCH as UID } from '../iam.ts';
import { synth } from '../synth.ts';
import { type Boot, bootIn, scriptOf } from './boot.ts';

const { template } = synth({ machine: { imageSnapshots: true } });
const script = scriptOf(template);
const IMAGE = 'public.ecr.aws/nginx/nginx:1.29';
const SECRET = 'planted-secret';

const DENIES = `case "$*" in *agent.mjs*) for last; do :; done; cp ${join(import.meta.dirname, '../bundles/agent.mjs')} "$last";; *) exit 254;; esac`;

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'synkti-images-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** Boots a node with a simple model of EBS: a snapshot is a copy of the folder of the volume. */
function boot({ slot = '0', snapshot = 'None', programs = {} as Readonly<Record<string, string>> }): Boot {
  const volume = `${root}/var/lib/synkti-images`;
  const aws = `case "$*" in
*agent.mjs*) for last; do :; done; cp ${join(import.meta.dirname, '../bundles/agent.mjs')} "$last";;
*describe-snapshots*) echo ${snapshot};;
*create-volume*) echo vol-0abc;;
*attach-volume*) /bin/mkdir -p ${root}/dev/disk/by-id; touch ${root}/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol0abc;;
*create-snapshot*)
  # If the agent can start containers, let it do so.
  while [ -e ${root}/opt/synkti/prepared ] && [ ! -e ${root}/var/lib/docker/containers ]; do /bin/sleep 0.01; done
  /bin/cp -r ${volume} ${root}/snapshot;;
esac`;
  // The agent starts a container with a secret as soon as the boot script ends.
  const systemctl = `[ "$*" = "enable --now synkti.service" ] || exit 0
(until [ -e ${root}/opt/synkti/prepared ]; do /bin/sleep 0.01; done; echo ${SECRET} > ${root}/var/lib/docker/containers) &`;
  return bootIn(root, script, {
    aws,
    systemctl,
    curl: `case "$*" in *synkti:slot*) echo ${slot};; *availability-zone*) echo eu-west-1a;; *instance-id*) echo i-1;; esac`,
    mkdir: '/bin/mkdir "$@"',
    // A bind mount shows the folder of the volume.
    mount: `case "$1" in */var/lib/docker|*/var/lib/containerd) /bin/rmdir "$1"; /bin/ln -s "${volume}/\${1##*/}" "$1";; esac`,
    'mkfs.ext4': '',
    resize2fs: '',
    sync: '',
    fsfreeze: '',
    docker: `[ "$1" != pull ] || echo layers > ${root}/var/lib/docker/image`,
    ...programs,
  });
}

const filesIn = (folder: string): string =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => `${entry.name}: ${readFileSync(join(entry.parentPath, entry.name), 'utf8')}`)
    .join();

describe('the volume with images', () => {
  it('has a snapshot with the images, but without the secret of the first container', () => {
    const { status, stderr, calls } = boot({});
    expect(stderr).toBe('');
    expect(status).toBe(0);
    expect(filesIn(join(root, 'snapshot'))).toBe('image: layers\n');
    // The container exists on the volume, so the search could find it.
    expect(filesIn(join(root, 'var/lib/synkti-images'))).toContain(SECRET);
    const steps = calls.filter((call) => /^(mkfs|fsfreeze|docker pull|aws ec2.*create)/.test(call));
    expect(steps.map((call) => call.split(' ').slice(0, 7).join(' '))).toEqual([
      'aws ec2 --region eu-west-1 --output text create-volume',
      'mkfs.ext4 -q /dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol0abc',
      `docker pull --quiet ${IMAGE}`,
      'fsfreeze -f /var/lib/synkti-images',
      'aws ec2 --region eu-west-1 --output text create-snapshot',
      'fsfreeze -u /var/lib/synkti-images',
    ]);
  });

  it('is created from a snapshot if one exists', () => {
    const { status, calls } = boot({ slot: '2', snapshot: 'snap-0abc' });
    expect(status).toBe(0);
    const created = calls.find((call) => call.includes('create-volume'));
    expect(created).toContain('--snapshot-id snap-0abc --volume-initialization-rate 300 --tag-specifications');
    expect(created).toContain(
      `{Key=synkti:cluster,Value=web},{Key=synkti:cluster-uid,Value=${UID}},{Key=synkti:images`,
    );
    expect(calls.join()).not.toMatch(/mkfs|create-snapshot/);
    // `resize2fs` rejects an unmounted file system without a recent check.
    const steps = calls.filter((call) => /^(mount|resize2fs)/.test(call));
    expect(steps.slice(0, 2)).toEqual([
      'mount /var/lib/synkti-images',
      'resize2fs /dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol0abc',
    ]);
  });

  it('is mounted before Docker starts after a reboot', () => {
    boot({ snapshot: 'snap-0abc' });
    const mounts = readFileSync(join(root, 'etc/fstab'), 'utf8').trim().split('\n');
    expect(mounts).toHaveLength(3);
    for (const mount of mounts)
      expect(mount).toContain('nofail,x-systemd.before=docker.service,x-systemd.before=containerd.service ');
  });

  it.each([
    ['another node creates the snapshot', { slot: '1' }],
    ['EC2 denies the call', { programs: { aws: DENIES } }],
  ])('is not used if %s', (_why, options) => {
    const { status, calls } = boot(options);
    expect(status).toBe(0);
    expect(calls).toContain(`docker pull --quiet ${IMAGE}`);
    expect(calls.join()).not.toMatch(/mount|create-snapshot/);
  });

  it('has no snapshot if the image is missing', () => {
    const { status } = boot({ programs: { docker: 'exit 1' } });
    expect(status).toBe(0);
    expect(existsSync(join(root, 'snapshot'))).toBe(false);
  });
});

const named = (...calls: readonly Call[]) => calls.map((call) => ({ what: call[0], call }));

describe('permissions of a node for image volumes', () => {
  const statements = policyOf('ImagePolicy', template, 'AWS::IAM::ManagedPolicy');
  const request = { 'aws:RequestTag/synkti:cluster': 'web', 'aws:RequestTag/synkti:cluster-uid': UID };
  const ours = { 'aws:ResourceTag/synkti:cluster': 'web', 'aws:ResourceTag/synkti:cluster-uid': UID };
  const images: Context = { ...ours, 'aws:ResourceTag/synkti:images': 'abc' };
  const snapshot = 'arn:aws:ec2:eu-west-1::snapshot/snap-0aaaaaaaaaaaaaaaa';
  const volume = ec2('volume/vol-0aaaaaaaaaaaaaaaa');
  const itself = (id: string): Context => ({
    'ec2:SourceInstanceARN': `arn:aws:ec2:eu-west-1:${ACCOUNT}:instance/i-0aaaaaaaaaaaaaaaa`,
    'ec2:InstanceID': id,
  });

  it.each(
    named(
      ['find snapshots', 'ec2:DescribeSnapshots', '*'],
      ['create a volume', 'ec2:CreateVolume', ec2('volume/*'), request],
      ['create it from a snapshot', 'ec2:CreateVolume', snapshot, images],
      ['tag it', 'ec2:CreateTags', ec2('volume/*'), { ...request, 'ec2:CreateAction': 'CreateVolume' }],
      ['attach it', 'ec2:AttachVolume', volume, images],
      ['attach it to itself', 'ec2:AttachVolume', ec2('instance/i-0aaaaaaaaaaaaaaaa'), itself('i-0aaaaaaaaaaaaaaaa')],
      ['create a snapshot', 'ec2:CreateSnapshot', 'arn:aws:ec2:eu-west-1::snapshot/*', request],
      ['create it of the volume', 'ec2:CreateSnapshot', volume, images],
    ),
  )('allow it to $what', async ({ call }) => {
    expect(await isAllowed(call, statements)).toBe(true);
  });

  it.each(
    named(
      ['create a snapshot of a root volume', 'ec2:CreateSnapshot', volume, { ...ours, ...request }],
      ['attach a volume to another node', 'ec2:AttachVolume', ec2('instance/i-0b'), itself('i-0bbbbbbbbbbbbbbbb')],
      ['use the snapshot of another cluster', 'ec2:CreateVolume', snapshot, { 'aws:ResourceTag/synkti:images': 'abc' }],
      ['change tags', 'ec2:CreateTags', volume, { ...images, ...request }],
      ['delete a snapshot', 'ec2:DeleteSnapshot', snapshot, images],
    ),
  )('do not allow it to $what', async ({ call }) => {
    expect(await isAllowed(call, statements)).toBe(false);
  });
});

it('creates no volume with more operations per second than EBS allows for its size', () => {
  const machine = {
    imageSnapshots: true,
    rootVolumeSize: Size.gibibytes(160),
    rootVolumeIops: 80_000,
    rootVolumeThroughput: Size.mebibytes(2_000),
  };
  const capacity = { instanceTypes: [new InstanceType('g6.xlarge')] };
  expect(scriptOf(synth({ machine, capacity }).template)).toContain('--size 85 --iops 42500 --throughput 2000 ');
});
