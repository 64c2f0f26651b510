/**
 * Permissions of the nodes, except those for launches. A node can terminate and tag only itself, and can register only
 * in its own target groups. docs/permissions.md lists the permissions by call.
 */
import type { aws_ec2 as ec2, aws_ecr as ecr, aws_iam as iam, aws_logs as logs } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { FallbackFunction } from '../fallback/function.ts';
import { OWN_TAGS } from '../names.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { addPermissions, allow, type Permission } from '../policy.ts';
import { ec2Arn, type LaunchLimits, launchPermissions } from './launch-permissions.ts';

/** Permissions of every node, for all types of workloads. */
export const nodePermissions = (
  cluster: OwnCluster,
  subnets: readonly ec2.ISubnet[],
  limits: LaunchLimits,
  interruption: FallbackFunction,
): readonly Permission[] => [
  ...launchPermissions(cluster, subnets, ['ec2:DescribeInstanceStatus'], limits),
  ...ownInstancePermissions(cluster),
  ...receiveDrainPermissions(cluster),
  allow(
    'WriteReports',
    ['s3:PutObject'],
    REPORT_PREFIXES.map((prefix) => cluster.bucket.arnForObjects(`${prefix}*`)),
    { wildcards: 'Each incident has a report, and each node has a final log.' },
  ),
  // The function accepts only the number of a slot from a node.
  allow('RequestNode', ['lambda:InvokeFunction'], [interruption.handler.functionArn]),
  allow('ReadGossipKey', ['secretsmanager:GetSecretValue'], [cluster.gossipKey.secretArn]),
];

/** Write the output of the workloads to this log group only. */
export const outputPermission = (group: logs.ILogGroup): Permission =>
  allow('WriteWorkloadLogs', ['logs:CreateLogStream', 'logs:PutLogEvents'], [group.logGroupArn], {
    wildcards: 'The log group has one stream for each workload of each node.',
  });

/** Pull images from a private repository. */
export const pullPermissions = (repository: ecr.IRepository): readonly Permission[] => [
  allow(null, ['ecr:BatchGetImage', 'ecr:GetDownloadUrlForLayer'], [repository.repositoryArn]),
  allow(null, ['ecr:GetAuthorizationToken'], ['*'], {
    wildcards: 'A login to ECR is not limited to a repository, and it changes nothing.',
  }),
];

/** A node can terminate and tag only itself. */
function ownInstancePermissions(scope: Construct): readonly Permission[] {
  const resources = [ec2Arn(scope, 'instance', '*')];
  const conditions = onItself(scope);
  const wildcards = 'The condition allows one instance: the caller itself.';
  const tagKeys = { 'ForAllValues:StringEquals': { 'aws:TagKeys': OWN_TAGS } };
  return [
    allow('TerminateSelf', ['ec2:TerminateInstances'], resources, { conditions, wildcards }),
    allow('TagSelf', ['ec2:CreateTags'], resources, { conditions: { ...conditions, ...tagKeys }, wildcards }),
  ];
}

/**
 * Requires that the caller's instance is the one that is acted on. Some published policies use `aws:ARN` for the
 * latter, but IAM does not document that key.
 */
export const onItself = (scope: Construct) => ({
  // biome-ignore lint/suspicious/noTemplateCurlyInString: a policy variable of IAM
  ArnEquals: { 'ec2:SourceInstanceARN': ec2Arn(scope, 'instance', '${ec2:InstanceID}') },
});

/**
 * Allow the SSM agent to register the node and to receive the drain command. Without a permission for the data channel,
 * SSM cannot open a shell.
 *
 * @see https://docs.aws.amazon.com/systems-manager/latest/userguide/systems-manager-setting-up-messageAPIs.html
 */
function receiveDrainPermissions(scope: Construct): readonly Permission[] {
  const instances = ec2Arn(scope, 'instance', '*');
  const conditions = { ArnLike: { 'ec2:SourceInstanceARN': instances } };
  const wildcards = 'The channel has no ARN, and receiving commands changes nothing.';
  return [
    allow('RegisterWithSsm', ['ssm:UpdateInstanceInformation'], [instances], {
      conditions,
      wildcards: 'Only instances with this role can register, and they report only that the SSM agent runs.',
    }),
    allow('CreateChannel', ['ssmmessages:CreateControlChannel'], ['*'], { conditions, wildcards }),
    // AWS documents no condition key for this action. It requires a token from the action above.
    allow('ReceiveDrainCommand', ['ssmmessages:OpenControlChannel'], ['*'], { wildcards }),
  ];
}

/** Prefixes of the reports in the cluster's bucket. */
export const REPORT_PREFIXES: readonly string[] = ['incidents/', 'final-logs/'];

const DEREGISTER = 'elasticloadbalancing:DeregisterTargets';

/** Permissions for the target groups of the workloads. Without target groups, no role gets them. */
export class TargetPermissions {
  readonly #holders: readonly (readonly [policy: iam.Policy, ...actions: readonly string[]])[];
  readonly #readers: readonly iam.Policy[];
  #statements: readonly iam.PolicyStatement[] | undefined;

  /**
   * @param nodes policy that can register and deregister, and read the health of targets
   * @param functions policies that can deregister
   * @param reader the policy among `functions` that can also read the health of targets
   */
  constructor(nodes: iam.Policy, functions: readonly iam.Policy[], reader: iam.Policy) {
    const others = functions.map((policy) => [policy, DEREGISTER] as const);
    this.#holders = [[nodes, 'elasticloadbalancing:RegisterTargets', DEREGISTER], ...others];
    this.#readers = [nodes, reader];
  }

  add(targetGroupArn: string): void {
    this.#statements ??= this.#holders.map(([policy, ...actions]) => {
      const permission = allow('Targets', actions, []);
      addPermissions(policy, permission, ...(this.#readers.includes(policy) ? [READ_TARGETS] : []));
      return permission.statement;
    });
    for (const statement of this.#statements) statement.addResources(targetGroupArn);
  }
}

const READ_TARGETS = allow('ReadTargetHealth', ['elasticloadbalancing:DescribeTargetHealth'], ['*'], {
  wildcards: 'Elastic Load Balancing does not support resource ARNs for Describe actions.',
});
