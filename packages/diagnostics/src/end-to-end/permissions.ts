/** The IAM policy that `verify-aws --end-to-end` needs. The roles of the CDK bootstrap create the resources. */
import { allow } from '../verify/node-statements.ts';

/** @param words names of actions, separated by spaces */
const actions = (service: string, words: string): string[] => words.split(' ').map((word) => `${service}:${word}`);

const OWN_NODES = { StringLike: { 'aws:ResourceTag/synkti:cluster': 'e2e-??????-*' } };
const OWN = 'synkti-e2e-*';

export const END_TO_END_POLICY = {
  Version: '2012-10-17',
  Statement: [
    allow('Deploy', ['sts:AssumeRole', 'sts:TagSession'], 'arn:*:iam::*:role/cdk-*'),
    allow(
      'Read',
      [
        ...[
          'ec2:Describe*',
          'ec2:GetEbsDefaultKmsKeyId',
          'ec2:GetEbsEncryptionByDefault',
          'elasticloadbalancing:Describe*',
        ],
        ...actions('cloudformation', 'DescribeStacks ListStacks'),
        ...[
          'cloudtrail:LookupEvents',
          'cloudwatch:GetMetricData',
          'events:ListRules',
          'fis:ListExperimentTemplates',
          'freetier:GetAccountPlanState',
        ],
        ...['iam:GetRole', 'kms:DescribeKey', 'kms:GetKeyPolicy', 'pricing:GetProducts', 's3:ListAllMyBuckets'],
        ...['servicequotas:ListServiceQuotas', 'ssm:GetCommandInvocation'],
      ],
      '*',
    ),
    allow(
      'Stacks',
      actions('cloudformation', 'DeleteStack DescribeStackEvents GetTemplate ListStackResources'),
      `arn:*:cloudformation:*:*:stack/${OWN}`,
    ),
    allow(
      'Parameters',
      actions('ssm', 'GetParameter GetParametersByPath DeleteParameter'),
      'arn:*:ssm:*:*:parameter/synkti/e2e-*',
    ),
    allow('FindClusters', ['ssm:GetParametersByPath'], 'arn:*:ssm:*:*:parameter/synkti'),
    allow(
      'PublicParameters',
      ['ssm:GetParameter'],
      ['arn:*:ssm:*:*:parameter/cdk-bootstrap/*', 'arn:*:ssm:*::parameter/aws/service/*'],
    ),
    allow('Buckets', ['s3:*'], `arn:*:s3:::${OWN}`),
    allow('Logs', ['logs:FilterLogEvents'], `arn:*:logs:*:*:log-group:${OWN}`),
    allow('Dashboard', actions('cloudwatch', 'GetDashboard PutDashboard'), 'arn:*:cloudwatch::*:dashboard/*'),
    allow(
      'Nodes',
      actions('ec2', 'GetConsoleOutput TerminateInstances DeleteLaunchTemplate DeleteVolume'),
      '*',
      OWN_NODES,
    ),
    allow('CommandsOnNodes', ['ssm:SendCommand'], 'arn:*:ec2:*:*:instance/*', {
      StringLike: { 'ssm:resourceTag/synkti:cluster': 'e2e-??????-*' },
    }),
    allow('Commands', ['ssm:SendCommand'], 'arn:*:ssm:*::document/AWS-RunShellScript'),
    allow(
      'Interruptions',
      actions(
        'fis',
        'CreateExperimentTemplate DeleteExperimentTemplate StartExperiment GetExperiment StopExperiment TagResource',
      ),
      '*',
    ),
    allow('RoleOfFis', ['iam:PassRole'], `arn:*:iam::*:role/${OWN}`, {
      StringEquals: { 'iam:PassedToService': 'fis.amazonaws.com' },
    }),
    allow('ServiceRoleOfFis', ['iam:CreateServiceLinkedRole'], '*', {
      StringEquals: { 'iam:AWSServiceName': 'fis.amazonaws.com' },
    }),
  ],
};
