import { createHash } from 'node:crypto';
import {
  CfnElement,
  CfnMapping,
  CfnParameter,
  aws_ec2 as ec2,
  type aws_iam as iam,
  Lazy,
  Stack,
  Tags,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { Machine } from '../machine.ts';
import { GOSSIP_PORT, REQUEST_TAGS, TAG_CLUSTER, TAG_CLUSTER_UID } from '../names.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { clusterUid } from '../spec-json.ts';
import { isPlainKey, type NodeTag, nodeTags } from './stack-tags.ts';

interface NodeTemplate extends Machine {
  readonly cluster: string;
  readonly role: iam.IRole;
  readonly securityGroup: ec2.ISecurityGroup;
  /** Called at synth, when all workloads are known. */
  readonly userData: () => string;
}

/** Creates the launch template of all nodes. Agents launch a pinned version of it. */
export function nodeLaunchTemplate(scope: OwnCluster, node: NodeTemplate): ec2.LaunchTemplate {
  const throughput = node.rootVolumeThroughput.toMebibytes();
  const template = new ec2.LaunchTemplate(scope, 'LaunchTemplate', {
    machineImage: node.image,
    role: node.role,
    securityGroup: node.securityGroup,
    userData: ec2.UserData.custom(Lazy.string({ produce: node.userData })),
    requireImdsv2: true,
    httpEndpoint: true,
    // At a hop limit of 1, containers with their own network get no response, so they cannot use the node's role.
    httpPutResponseHopLimit: 1,
    // A node that cannot boot powers off, which terminates it.
    instanceInitiatedShutdownBehavior: ec2.InstanceInitiatedShutdownBehavior.TERMINATE,
    blockDevices: [
      {
        deviceName: node.rootDeviceName,
        volume: ec2.BlockDeviceVolume.ebs(node.rootVolumeSize.toGibibytes(), {
          volumeType: ec2.EbsDeviceVolumeType.GP3,
          // Omits the default values of EC2, which are free.
          ...(node.rootVolumeIops === 3_000 ? {} : { iops: node.rootVolumeIops }),
          ...(throughput === 125 ? {} : { throughput }),
          encrypted: true,
          ...(node.volumeKey === undefined ? {} : { kmsKey: node.volumeKey }),
          deleteOnTermination: true,
        }),
      },
    ],
  });
  for (const group of new Set(scope._props.securityGroups)) template.addSecurityGroup(group);
  Tags.of(template).add(TAG_CLUSTER, node.cluster);
  Tags.of(template).add(TAG_CLUSTER_UID, clusterUid(Stack.of(scope)));
  const resource = template.node.defaultChild as ec2.CfnLaunchTemplate;
  resource.addPropertyOverride(
    'LaunchTemplateData.TagSpecifications',
    // Not cached, because the spec's digest of the template is computed before the app adds its tags.
    Lazy.uncachedAny({ produce: () => tagSpecifications(nodeTags(template)) }),
  );
  resource.addPropertyOverride(
    'LaunchTemplateData.MetadataOptions.InstanceMetadataTags',
    // An agent reads its cluster and its slot from these tags. Without them, it calls `DescribeInstances`.
    Lazy.uncachedAny({
      produce: () => (nodeTags(template).every(({ Key }) => isPlainKey(Key)) ? 'enabled' : 'disabled'),
    }),
  );
  return template;
}

/**
 * Returns the tags for volumes and network interfaces: the nodes' role allows no launch without them, and functions
 * find orphaned resources by them. Instances get only the tags that the app adds. AWS does not document the result if
 * the template and the launch request set the same key.
 */
function tagSpecifications(tags: readonly NodeTag[]): readonly object[] {
  const specification = (ResourceType: string, Tags: readonly NodeTag[]): readonly object[] =>
    Tags.length === 0 ? [] : [{ ResourceType, Tags }];
  const added = tags.filter(({ Key }) => !REQUEST_TAGS.includes(Key));
  return [
    ...specification('instance', added),
    ...specification('volume', tags),
    ...specification('network-interface', tags),
  ];
}

/**
 * Returns a digest that changes with the template. It ends with the ID of the AMI if only the deployment resolves that,
 * as when AWS publishes a new image under a name. It contains the ID of the cluster's security group, because a deployment can replace the group. The
 * spec has no room for the IDs of other groups, so the digest follows the properties whose change replaces them.
 */
export function templateDigest(template: ec2.LaunchTemplate, { securityGroupId }: ec2.ISecurityGroup): string {
  const resource = template.node.defaultChild as ec2.CfnLaunchTemplate;
  const others = template.connections.securityGroups
    .slice(1)
    .flatMap(({ node: { defaultChild: group } }) =>
      group instanceof ec2.CfnSecurityGroup
        ? [group.stack.resolve([group.groupName ?? '', group.groupDescription])]
        : [],
    );
  // The metadata depends on how the app is run: the CDK's command adds the construct's path, unless a flag forbids it.
  const text = [Stack.of(template).resolve(resource._toCloudFormation()), ...others]
    .map((part) => JSON.stringify(part, (key, value: unknown) => (key === 'Metadata' ? undefined : value)))
    .join('');
  const hash = createHash('sha256').update(text).digest('hex').slice(0, 12);
  return [hash, securityGroupId, ...resolvedImageId(resource)].join('-');
}

/**
 * Returns the AMI if it is a token that stands for an ID. EC2 also accepts `resolve:ssm:` and the name of a parameter,
 * which is no valid part of a digest. A parameter of the type String or a mapping could contain that.
 */
function resolvedImageId({ launchTemplateData, stack }: ec2.CfnLaunchTemplate): string[] {
  const { imageId = '' } = launchTemplateData as ec2.CfnLaunchTemplate.LaunchTemplateDataProperty;
  const resolved = stack.resolve(imageId);
  const name: unknown = resolved.Ref ?? resolved['Fn::FindInMap']?.[0];
  const source = stack.node
    .findAll()
    .find((one) => CfnElement.isCfnElement(one) && one.stack === stack && stack.resolve(one.logicalId) === name);
  const isId =
    (source instanceof CfnParameter && source.type !== 'String') ||
    (source instanceof CfnMapping && !JSON.stringify(source._toCloudFormation()).includes('resolve:'));
  return isId ? [imageId] : [];
}

/** Allow gossip between the nodes, and from no other source. */
export function gossipGroup(scope: Construct, cluster: string, vpc: ec2.IVpc): ec2.SecurityGroup {
  const group = new ec2.SecurityGroup(scope, 'SecurityGroup', {
    vpc,
    description: `Nodes of the Synkti cluster ${cluster}`,
  });
  group.addIngressRule(group, ec2.Port.udp(GOSSIP_PORT), 'Gossip');
  group.addIngressRule(group, ec2.Port.tcp(GOSSIP_PORT), 'State exchange');
  return group;
}
