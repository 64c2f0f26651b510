/** The IAM policy that the command needs. */
import { EXPERIMENTS, type ExperimentName } from './experiments.ts';
import { allow } from './node-statements.ts';
import { PARAMETER, STACK, TAG } from './template.ts';

/** @param words names of actions, separated by spaces */
const actions = (service: string, words: string): string[] => words.split(' ').map((word) => `${service}:${word}`);

/** Most statements are for CloudFormation, which creates the stack with the caller's permissions. */
export function permissionsFor(names: readonly ExperimentName[]): object {
  const launches = names.some((name) => EXPERIMENTS[name].instanceMinutes > 0);
  const stack = 'CreateStack DeleteStack DescribeStacks DescribeStackEvents DescribeStackResources';
  const bucket = 'CreateBucket DeleteBucket ListBucket PutBucketTagging GetObject PutObject DeleteObject';
  const Statement = [
    allow('Identity', ['sts:GetCallerIdentity'], '*'),
    allow('Stack', actions('cloudformation', stack), `arn:aws:cloudformation:*:*:stack/${STACK}/*`),
    allow('Find', ['ec2:DescribeInstances', 'ec2:DescribeSubnets'], '*'),
    allow(
      'Parameter',
      actions('ssm', 'PutParameter GetParameter DeleteParameter'),
      `arn:aws:ssm:*:*:parameter${PARAMETER}`,
    ),
    allow('Bucket', actions('s3', bucket), [`arn:aws:s3:::${STACK}-*`]),
    ...(launches ? launchStatements() : []),
  ];
  if (names.includes('volumes')) Statement.push(allow('Volumes', ['ec2:DescribeVolumes'], '*'));
  if (names.includes('balancer')) {
    const balancer = [
      'CreateLoadBalancer DeleteLoadBalancer CreateTargetGroup DeleteTargetGroup ModifyTargetGroupAttributes',
      'CreateListener DeleteListener AddTags Describe* RegisterTargets DeregisterTargets',
    ].join(' ');
    Statement.push(allow('Balancer', actions('elasticloadbalancing', balancer), '*'));
  }
  return { Version: '2012-10-17', Statement };
}

function launchStatements(): ReturnType<typeof allow>[] {
  const roles = [
    'CreateRole DeleteRole GetRole TagRole PutRolePolicy GetRolePolicy DeleteRolePolicy ListRolePolicies',
    'ListAttachedRolePolicies PassRole CreateInstanceProfile DeleteInstanceProfile GetInstanceProfile',
    'AddRoleToInstanceProfile RemoveRoleFromInstanceProfile',
  ].join(' ');
  const templates = [
    'CreateLaunchTemplate DeleteLaunchTemplate DescribeLaunchTemplates DescribeLaunchTemplateVersions',
    'CreateSecurityGroup DeleteSecurityGroup DescribeSecurityGroups AuthorizeSecurityGroupIngress',
    'RevokeSecurityGroupIngress CreateTags',
  ].join(' ');
  const ownRoles = [`arn:aws:iam::*:role/${STACK}-*`, `arn:aws:iam::*:instance-profile/${STACK}-*`];
  return [
    allow('Image', ['ssm:GetParameters'], 'arn:aws:ssm:*::parameter/aws/service/ami-amazon-linux-latest/*'),
    allow('Roles', actions('iam', roles), ownRoles),
    allow('UseRoles', ['sts:AssumeRole'], `arn:aws:iam::*:role/${STACK}-*`),
    allow('Templates', actions('ec2', templates), '*'),
    allow('Terminate', ['ec2:TerminateInstances'], 'arn:aws:ec2:*:*:instance/*', {
      Null: { [`aws:ResourceTag/${TAG}`]: 'false' },
    }),
  ];
}
