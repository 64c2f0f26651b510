/** Permissions for the command line: to inspect a cluster, to change it, and to manage its secrets. */
import {
  type aws_ec2 as ec2,
  aws_iam as iam,
  Stack,
  aws_s3_assets as s3assets,
  type aws_ssm as ssm,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { manageSecretsPermissions } from './cluster-secrets.ts';
import { ec2Arn, launchPermissions, serviceRoleArn, specParameterArn, tagsOf } from './node/launch-permissions.ts';
import { SERVICE_ROLES, volumeKeyPermissions } from './node/volume-key.ts';
import type { OwnCluster } from './own-cluster.ts';
import { acknowledgeWildcards, allow, type Permission } from './policy.ts';
import { inspectPermissions } from './tasks.ts';

/** The folders that commands read. The others contain files of workloads and the log of the load balancer. */
const FOLDERS = ['slots/', 'launches/', 'incidents/', 'final-logs/', 'tasks/'];

/** AWS cannot limit these actions to resources, except for images, which can be in any repository. They change nothing. */
const READ_ACCOUNT = [
  'cloudwatch:GetMetricData',
  'ec2:DescribeImages',
  'ec2:DescribeInstances',
  'ec2:DescribeInstanceTypes',
  'ec2:DescribeLaunchTemplateVersions',
  'ec2:DescribeSecurityGroups',
  'ec2:DescribeSpotPriceHistory',
  'ec2:DescribeSubnets',
  'ec2:GetSpotPlacementScores',
  'ecr:DescribeImages',
  'ecr:DescribePullThroughCacheRules',
  'elasticloadbalancing:DescribeTargetGroupAttributes',
  'elasticloadbalancing:DescribeTargetGroups',
  'elasticloadbalancing:DescribeTargetHealth',
  'pricing:GetProducts',
  'servicequotas:ListServiceQuotas',
];

const NO_RESOURCES = { wildcards: 'AWS cannot limit these actions to resources, and they change nothing.' };
const BY_TAGS = "The IDs change. The condition allows only resources with this cluster's tags.";

export const grantRead = (cluster: OwnCluster, grantee: iam.IGrantable): iam.Grant =>
  grantAll(grantee, readPermissions(cluster));

export const grantOperate = (
  cluster: OwnCluster,
  subnets: readonly ec2.ISubnet[],
  grantee: iam.IGrantable,
): iam.Grant => grantAll(grantee, [...readPermissions(cluster), ...changePermissions(cluster, subnets)]);

export const grantManageSecrets = (cluster: OwnCluster, grantee: iam.IGrantable): iam.Grant =>
  grantAll(grantee, manageSecretsPermissions(cluster));

export const grantInspectTasks = (cluster: OwnCluster, grantee: iam.IGrantable): iam.Grant =>
  grantAll(grantee, inspectPermissions(cluster));

function readPermissions(cluster: OwnCluster): readonly Permission[] {
  const { bucket, launchTemplate } = cluster;
  const stack = Stack.of(cluster);
  const profiles = launchTemplate.node.findAll().filter((one) => one instanceof iam.CfnInstanceProfile);
  // `doctor` checks that the agent and the other assets exist. All are in one bucket.
  const asset = cluster.node.findAll().find((one) => one instanceof s3assets.Asset);
  // IAM cannot know the path of a role that does not exist yet, and `doctor` reports exactly that case.
  const serviceRoles = SERVICE_ROLES.flatMap((path) => [
    serviceRoleArn(cluster, path),
    stack.formatArn({ service: 'iam', region: '', resource: 'role', resourceName: path.replace(/.*\//, '') }),
  ]);
  const publicParameters = stack.formatArn({ service: 'ssm', account: '', resource: 'parameter/aws/service/*' });
  return [
    allow(null, READ_ACCOUNT, ['*'], NO_RESOURCES),
    allow(null, ['ssm:GetParameter'], [specParameterArn(cluster), publicParameters], {
      wildcards: 'AWS publishes the IDs of its machine images in these parameters.',
    }),
    allow(null, ['s3:ListBucket'], [bucket.bucketArn, ...(asset === undefined ? [] : [asset.bucket.bucketArn])]),
    allow(
      null,
      ['s3:GetObject'],
      FOLDERS.map((folder) => bucket.arnForObjects(`${folder}*`)),
      {
        wildcards: 'Each node and each task has its own objects.',
      },
    ),
    allow(null, ['ec2:GetConsoleOutput'], [ec2Arn(cluster, 'instance', '*')], {
      conditions: { StringEquals: tagsOf(cluster, 'aws:ResourceTag') },
      wildcards: BY_TAGS,
    }),
    allow(
      null,
      ['iam:GetInstanceProfile'],
      profiles.map(({ attrArn }) => attrArn),
    ),
    allow(null, ['iam:SimulatePrincipalPolicy'], [cluster.role.roleArn]),
    allow(null, ['iam:GetRole'], serviceRoles),
  ];
}

function changePermissions(cluster: OwnCluster, subnets: readonly ec2.ISubnet[]): readonly Permission[] {
  const stack = Stack.of(cluster);
  const volumeKey = cluster._props.machine?.volumeKey;
  const template = ec2Arn(cluster, 'launch-template', cluster.launchTemplate.launchTemplateId ?? '');
  const drain = cluster.node.findChild('Fallback').node.findChild('Drain') as ssm.CfnDocument;
  const documents = [
    stack.formatArn({ service: 'ssm', resource: 'document', resourceName: drain.ref }),
    stack.formatArn({ service: 'ssm', account: '', resource: 'document', resourceName: 'AWS-RunShellScript' }),
  ];
  return [
    allow(null, ['ssm:PutParameter'], [specParameterArn(cluster)]),
    allow(null, ['ec2:CreateLaunchTemplateVersion'], [template]),
    // A command needs permission for both its document and its instances.
    allow(null, ['ssm:SendCommand'], documents),
    allow(null, ['ssm:SendCommand'], [ec2Arn(cluster, 'instance', '*')], {
      conditions: { StringEquals: tagsOf(cluster, 'ssm:resourceTag') },
      wildcards: BY_TAGS,
    }),
    allow(null, ['ssm:GetCommandInvocation', 'ssm:ListDocuments'], ['*'], NO_RESOURCES),
    // `synkti replace` launches the replacement itself.
    ...launchPermissions(cluster, subnets),
    ...(volumeKey === undefined ? [] : volumeKeyPermissions(cluster, volumeKey)),
  ];
}

/** Leaves out the IDs of the statements, because one principal can have the grants of several clusters. */
function grantAll(grantee: iam.IGrantable, permissions: readonly Permission[]): iam.Grant {
  const { grantPrincipal } = grantee;
  const scope = [grantPrincipal, grantee].find((one) => Construct.isConstruct(one));
  return permissions
    .map(({ statement: { actions, resources, conditions }, wildcards }) => {
      if (Construct.isConstruct(scope) && wildcards !== undefined) acknowledgeWildcards(scope, resources, wildcards);
      return iam.Grant.addToPrincipal({ grantee, actions, resourceArns: resources, conditions });
    })
    .reduce((all, one) => all.combine(one));
}
