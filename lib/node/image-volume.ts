/**
 * A separate volume with the container images, so that a replacement does not pull them again.
 *
 *     snapshot exists:   volume from the snapshot -> Docker finds the images
 *     none, slot 0:      empty volume -> pull the images -> create a snapshot -> start the containers
 *     none, other slots: pull the images to the root volume, as without this option
 *
 * Docker stores the environment and the files of each container beside its images. So a node creates the snapshot
 * before its first container exists. It contains neither secrets nor data of requests. The agent starts no container
 * before the boot script ends. A node from a snapshot creates no new one.
 *
 * A tag of the volume and the snapshot has a digest of the images. Other images need another snapshot.
 * core/fallback/reconcile.ts keeps two snapshots of a cluster. The lifecycle function deletes all with the stack.
 */
import { createHash } from 'node:crypto';
import { aws_iam as iam, Stack } from 'aws-cdk-lib';
import { quote } from '../files.ts';
import { IOPS_PER_MIB, type Machine, maxIops } from '../machine.ts';
import { TAG_CLUSTER, TAG_CLUSTER_UID } from '../names.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { addPermissions, allow, type Permission } from '../policy.ts';
import { clusterUid } from '../spec-json.ts';
import { ec2Arn, snapshotArn, tagsOf } from './launch-permissions.ts';
import { onItself } from './node-permissions.ts';

/** An image that nodes pull before they join the cluster. */
export interface BootImage {
  readonly image: string;
  /** Private registry that requires a login. Undefined if the image is public. */
  readonly registry: string | undefined;
}

export interface ImageVolume {
  /** Commands before Docker starts. They never fail, because the images also fit on the root volume. */
  readonly mount: readonly string[];
  /** Commands after the images exist, and before the first container. */
  readonly save: readonly string[];
}

const TAG_IMAGES = 'synkti:images';
const FOLDER = '/var/lib/synkti-images';
/** Docker must not create its folders on the root volume before the mount. */
const MOUNT_OPTIONS = 'nofail,x-systemd.before=docker.service,x-systemd.before=containerd.service';
/** The highest rate, in MiB/s. With a lower rate, programs start more slowly from a new volume. */
const INITIALIZATION_RATE = 300;

export function imageVolume(cluster: OwnCluster, machine: Machine, images: readonly BootImage[]): ImageVolume {
  const { region } = Stack.of(cluster);
  const names = JSON.stringify(Stack.of(cluster).resolve(images.map(({ image }) => image)));
  const digest = createHash('sha256').update(names).digest('hex');
  const tags: readonly (readonly [string, string])[] = [
    [TAG_CLUSTER, cluster.clusterName],
    [TAG_CLUSTER_UID, clusterUid(Stack.of(cluster))],
    [TAG_IMAGES, digest.slice(0, 12)],
  ];
  const filters = tags.map(([key, value]) => `Name=tag:${key},Values=${value}`).join(' ');
  const written = `Tags=[${tags.map(([Key, Value]) => `{Key=${Key},Value=${Value}}`).join(',')}]`;
  const size = machine.imageVolumeSize.toGibibytes();
  const iops = Math.min(machine.rootVolumeIops, maxIops(size));
  const throughput = Math.min(machine.rootVolumeThroughput.toMebibytes(), Math.floor(iops / IOPS_PER_MIB));
  const performance = `--iops ${iops} --throughput ${throughput}`;
  const key = machine.volumeKey === undefined ? '' : ` --kms-key-id ${machine.volumeKey.keyArn}`;
  return {
    mount: [
      `ec2() { aws ec2 --region ${region} --output text "$@"; }`,
      'imds() { curl -sf -H "X-aws-ec2-metadata-token: $(curl -sfX PUT -H \'X-aws-ec2-metadata-token-ttl-seconds: 60\' http://169.254.169.254/latest/api/token)" "http://169.254.169.254/latest/meta-data/$1"; }',
      'image_volume() {',
      '  local snapshot n slot',
      `  snapshot=$(ec2 describe-snapshots --owner-ids self --filters ${filters} Name=status,Values=completed --query 'sort_by(Snapshots,&StartTime)[-1].SnapshotId') || return`,
      // The instance metadata has no tags if one of them has a key such as `Cost Center`.
      `  slot=$(imds tags/instance/synkti:slot || ec2 describe-instances --instance-ids "$(imds instance-id)" --query "Reservations[0].Instances[0].Tags[?Key=='synkti:slot'].Value")`,
      '  if [[ $snapshot == snap-* ]]; then',
      `    set -- --snapshot-id "$snapshot" --volume-initialization-rate ${INITIALIZATION_RATE}`,
      '  elif [ "$slot" = 0 ]; then',
      `    new_images=1; set -- --encrypted${key}`,
      '  else return 1; fi',
      `  volume=$(ec2 create-volume --availability-zone "$(imds placement/availability-zone)" --volume-type gp3 --size ${size} ${performance} "$@" --tag-specifications 'ResourceType=volume,${written}' --query VolumeId) || return`,
      `  disk=/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_\${volume/-/}`,
      '  for n in {1..60}; do',
      '    [ -e "$disk" ] && break',
      '    ec2 attach-volume --device /dev/sdf --instance-id "$(imds instance-id)" --volume-id "$volume" >/dev/null 2>&1 || true',
      '    sleep 1',
      '  done',
      '  [ -z "$new_images" ] || mkfs.ext4 -q "$disk" || return',
      '  systemctl stop docker.socket docker containerd 2>/dev/null',
      `  mkdir -p ${FOLDER} /var/lib/docker /var/lib/containerd`,
      // After a reboot, the node needs its images and containers again.
      `  echo "$disk ${FOLDER} ext4 ${MOUNT_OPTIONS} 0 2" >> /etc/fstab`,
      `  mount ${FOLDER} || return`,
      // The file system of a snapshot can be smaller than the volume. It must be mounted, or it would need a check first.
      '  resize2fs "$disk" >/dev/null 2>&1',
      '  for n in docker containerd; do',
      `    mkdir -p ${FOLDER}/$n`,
      `    echo "${FOLDER}/$n /var/lib/$n none bind,${MOUNT_OPTIONS} 0 0" >> /etc/fstab`,
      '    mount /var/lib/$n || return',
      '  done',
      '}',
      'new_images=""',
      'image_volume || new_images=""',
    ],
    save: [
      // A failed pull of a public image does not stop the boot.
      `if [ -n "$new_images" ] && docker image inspect ${images.map(({ image }) => quote(image)).join(' ')} >/dev/null; then`,
      `  sync; fsfreeze -f ${FOLDER}`,
      `  ec2 create-snapshot --volume-id "$volume" --tag-specifications 'ResourceType=snapshot,${written}' || true`,
      `  fsfreeze -u ${FOLDER}`,
      'fi',
    ],
  };
}

/**
 * Allows nodes to use volumes and snapshots of images in this cluster. The tag `synkti:images` excludes the root volumes
 * of the nodes, which contain secrets of containers.
 *
 * This is a managed policy, because all inline policies of a role share a limit of 10,240 characters.
 */
export function allowImageVolumes(cluster: OwnCluster): iam.ManagedPolicy {
  const policy = new iam.ManagedPolicy(cluster, 'ImagePolicy', { roles: [cluster.role] });
  addPermissions(policy, ...permissions(cluster));
  return policy;
}

function permissions(cluster: OwnCluster): readonly Permission[] {
  const volumes = ec2Arn(cluster, 'volume', '*');
  const snapshots = snapshotArn(cluster);
  const requested = { StringEquals: tagsOf(cluster, 'aws:RequestTag') };
  const existing = {
    StringEquals: tagsOf(cluster, 'aws:ResourceTag'),
    StringLike: { [`aws:ResourceTag/${TAG_IMAGES}`]: '?*' },
  };
  const wildcards = "The IDs change. The condition allows only volumes and snapshots with this cluster's tags.";
  const ofCluster = { conditions: existing, wildcards };
  return [
    allow('CreateImageVolume', ['ec2:CreateVolume'], [volumes], { conditions: requested, wildcards }),
    allow('CreateImageSnapshot', ['ec2:CreateSnapshot'], [snapshots], { conditions: requested, wildcards }),
    allow('UseImages', ['ec2:AttachVolume', 'ec2:CreateSnapshot', 'ec2:CreateVolume'], [volumes, snapshots], ofCluster),
    allow('AttachToSelf', ['ec2:AttachVolume'], [ec2Arn(cluster, 'instance', '*')], {
      conditions: onItself(cluster),
      wildcards,
    }),
    allow('TagImages', ['ec2:CreateTags'], [volumes, snapshots], {
      conditions: { StringEquals: { 'ec2:CreateAction': ['CreateVolume', 'CreateSnapshot'] } },
      wildcards,
    }),
    allow('FindImages', ['ec2:DescribeSnapshots'], ['*'], {
      wildcards: 'EC2 does not support resource ARNs for Describe actions, which change nothing.',
    }),
  ];
}
