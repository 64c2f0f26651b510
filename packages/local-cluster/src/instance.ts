/** Presents this machine as an instance: to its agent through metadata, and to `status`, `logs`, and `ui` through EC2's API. */
import { randomBytes } from 'node:crypto';
import { totalmem } from 'node:os';
import { LOCAL_CLUSTER, LOCAL_REGION, type LocalNode } from '@synkti/client/local';
import { TAG } from '@synkti/core/cloud/tags';
import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import { MIB } from '@synkti/core/units';
import {
  AwsError,
  matcher,
  type QueryAction,
  queryService,
  type Service,
  type Tree,
  type XmlObject,
} from '@synkti/emulator/parts';
import { CLUSTER_UID, LOOPBACK, SUBNET, ZONE } from './spec.ts';

export interface Instance {
  readonly id: string;
  readonly type: string;
  readonly launched: Date;
  /** The agent reports its state in these. */
  readonly tags: Record<string, string>;
}

export const newInstance = (type: string, generation: number): Instance => ({
  // A new node must not get the ID of one that has left leases.
  id: `i-${randomBytes(9).toString('hex').slice(1)}`,
  type,
  launched: new Date(),
  tags: {
    [TAG.cluster]: LOCAL_CLUSTER,
    [TAG.clusterUid]: CLUSTER_UID,
    [TAG.slot]: '0',
    [TAG.generation]: String(generation),
    [TAG.attempt]: '0',
    [TAG.template]: '1',
  },
});

/** All users of this machine can read the metadata, so it has no credentials. */
export const metadataOf = ({ id, type, tags }: Instance): Tree => ({
  'meta-data': {
    'instance-id': id,
    'instance-type': type,
    'instance-life-cycle': 'spot',
    'local-ipv4': LOOPBACK,
    placement: { 'availability-zone': ZONE, region: LOCAL_REGION },
    events: { maintenance: { scheduled: '[]' } },
    tags: { instance: tags },
  },
});

const described = ({ id, type, launched, tags }: Instance): XmlObject => ({
  instanceId: id,
  instanceType: type,
  instanceState: { code: 16, name: 'running' },
  instanceLifecycle: 'spot',
  launchTime: launched.toISOString(),
  placement: { availabilityZone: ZONE },
  subnetId: SUBNET,
  privateIpAddress: LOOPBACK,
  tagSet: { item: Object.entries(tags).map(([key, value]) => ({ key, value })) },
});

/** With this, a submission refuses a task that needs more GPUs than the node may use. */
export const describedType = (
  { instanceType }: LocalNode,
  gpus: readonly { readonly memoryMiB: number }[],
): XmlObject => ({
  instanceType,
  vCpuInfo: { defaultVCpus: instanceSize(instanceType)?.vCpus },
  memoryInfo: { sizeInMiB: Math.floor(totalmem() / MIB) },
  ...(gpus.length > 0 && {
    gpuInfo: { gpus: { item: gpus.map(({ memoryMiB }) => ({ count: 1, memoryInfo: { sizeInMiB: memoryMiB } })) } },
  }),
});

/** Any other action, such as a launch, is refused. */
export function instanceService(current: () => Instance, type: XmlObject): Service {
  const named = (ids: readonly string[] = []): Instance => {
    const other = ids.find((id) => id !== current().id);
    if (other === undefined) return current();
    throw new AwsError('InvalidInstanceID.NotFound', `The instance ID '${other}' does not exist`);
  };
  const actions: Record<string, QueryAction> = {
    DescribeInstances: (params) => {
      const filters = params
        .structs('Filter')
        .map((one) => ({ Name: one.string('Name') ?? '', Values: one.strings('Value') }));
      const found = [named(params.strings('InstanceId'))].filter(matcher(filters, {}));
      return { reservationSet: { item: found.map((one) => ({ instancesSet: { item: [described(one)] } })) } };
    },
    CreateTags: (params) => {
      const { tags } = named(params.strings('ResourceId'));
      for (const tag of params.structs('Tag')) tags[tag.string('Key') ?? ''] = tag.string('Value') ?? '';
      return {};
    },
    DescribeInstanceTypes: () => ({ instanceTypeSet: { item: [type] } }),
    // The agent exits after this call, and is then replaced.
    TerminateInstances: () => ({}),
    // This machine has no status checks, price, or template.
    DescribeInstanceStatus: () => ({}),
    DescribeSpotPriceHistory: () => ({}),
    DescribeLaunchTemplateVersions: () => ({}),
  };
  const namespace = 'http://ec2.amazonaws.com/doc/2016-11-15/';
  return queryService({ name: 'ec2', protocol: 'ec2', namespace, actions: new Map(Object.entries(actions)) });
}
