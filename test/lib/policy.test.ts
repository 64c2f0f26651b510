/** Evaluates the node's policy with an IAM evaluator: it allows the calls of agents, and denies others. */

import { permissionChecksOf } from '@synkti/client/test/internals';
import { specOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import {
  ACCOUNT,
  BUCKET,
  type Call,
  type Context,
  EPOCH,
  ec2,
  fromTemplate,
  isAllowed,
  launchCalls,
  launchTags,
  policyOf,
} from './iam.ts';

const SELF = ec2('instance/i-0aaaaaaaaaaaaaaaa');
const OTHER = ec2('instance/i-0bbbbbbbbbbbbbbbb');
const IMAGE = 'arn:aws:ec2:eu-west-1::image/ami-0bbbbbbbbbbbbbbbb';
const GROUP = ec2('security-group/sg-0123456789abcdef0');
const on = (instance: string): Context => ({
  'ec2:InstanceID': instance.split('/')[1] ?? '',
  'ec2:SourceInstanceARN': SELF,
});

/** IAM requests for the calls in core/cloud/calls.ts. */
const NEEDED: readonly Call[] = [
  ...launchCalls(),
  ['read the alarms of a deployment', 'cloudwatch:DescribeAlarms', '*'],
  ['read the counts of server errors', 'cloudwatch:GetMetricData', '*'],
  ['terminate itself', 'ec2:TerminateInstances', SELF, on(SELF)],
  [
    'tag its state',
    'ec2:CreateTags',
    SELF,
    { ...on(SELF), 'aws:RequestTag/synkti:state': 'x', 'aws:TagKeys': ['synkti:state'] },
  ],
  ['look', 'ec2:DescribeInstances', '*'],
  ['find lacking types', 'ec2:DescribeInstanceTypeOfferings', '*'],
  ['read status checks', 'ec2:DescribeInstanceStatus', '*'],
  ['register', 'elasticloadbalancing:RegisterTargets', '$TARGETS'],
  ['deregister', 'elasticloadbalancing:DeregisterTargets', '$TARGETS'],
  ['read the health of its target', 'elasticloadbalancing:DescribeTargetHealth', '*'],
  ['read a slot record', 's3:GetObject', `${BUCKET}/slots/3.json`],
  ['write a slot record', 's3:PutObject', `${BUCKET}/slots/3.json`],
  ['miss a slot record', 's3:ListBucket', BUCKET],
  ['write an incident report', 's3:PutObject', `${BUCKET}/incidents/a.json`],
  ['write a final log', 's3:PutObject', `${BUCKET}/final-logs/a.log`],
  ['read the spec', 'ssm:GetParameter', `arn:aws:ssm:eu-west-1:${ACCOUNT}:parameter/synkti/web/spec`],
  [
    'read the gossip key',
    'secretsmanager:GetSecretValue',
    `arn:aws:secretsmanager:eu-west-1:${ACCOUNT}:secret:test-AbCdEf`,
  ],
  [
    'ask the function for a node',
    'lambda:InvokeFunction',
    `arn:aws:lambda:eu-west-1:${ACCOUNT}:function:test-interruption`,
  ],
  ['download the agent', 's3:GetObject', '$AGENT'],
  ['register with SSM', 'ssm:UpdateInstanceInformation', SELF, { 'ec2:SourceInstanceARN': SELF }],
  ['create a control channel', 'ssmmessages:CreateControlChannel', '*', { 'ec2:SourceInstanceARN': SELF }],
  // AWS documents no condition key for this action.
  ['receive commands', 'ssmmessages:OpenControlChannel', '*'],
];

const FORBIDDEN: readonly Call[] = [
  ['launch into another cluster', 'ec2:RunInstances', ec2('instance/*'), launchTags('other')],
  [
    'launch into a deleted cluster with the same name',
    'ec2:RunInstances',
    ec2('instance/*'),
    launchTags('web', '000000000000'),
  ],
  ['launch without tags', 'ec2:RunInstances', ec2('instance/*')],
  ['launch from another template', 'ec2:RunInstances', ec2('launch-template/lt-0bbbbbbbbbbbbbbbb')],
  ['launch into another subnet', 'ec2:RunInstances', ec2('subnet/subnet-0bbbbbbbbbbbbbbbb')],
  [
    'launch an instance of another type',
    'ec2:RunInstances',
    ec2('instance/*'),
    { ...launchTags('web'), ...fromTemplate(), 'ec2:InstanceType': 'p5.48xlarge' },
  ],
  ['launch another image', 'ec2:RunInstances', IMAGE, fromTemplate(undefined, true)],
  ['launch an image without a template', 'ec2:RunInstances', IMAGE],
  ['launch into another security group', 'ec2:RunInstances', GROUP, fromTemplate(undefined, true)],
  ['launch into its security group without a template', 'ec2:RunInstances', GROUP],
  ['terminate another instance', 'ec2:TerminateInstances', OTHER, on(OTHER)],
  [
    'tag another instance',
    'ec2:CreateTags',
    OTHER,
    { ...on(OTHER), 'aws:RequestTag/synkti:state': 'x', 'aws:TagKeys': ['synkti:state'] },
  ],
  [
    'change its slot',
    'ec2:CreateTags',
    SELF,
    { ...on(SELF), 'aws:RequestTag/synkti:slot': '0', 'aws:TagKeys': ['synkti:slot'] },
  ],
  ['join a cluster later', 'ec2:CreateTags', OTHER, { ...on(OTHER), ...launchTags('web') }],
  [
    'pass another role',
    'iam:PassRole',
    `arn:aws:iam::${ACCOUNT}:role/admin`,
    { 'iam:PassedToService': 'ec2.amazonaws.com' },
  ],
  ['pass its role to Lambda', 'iam:PassRole', '$ROLE', { 'iam:PassedToService': 'lambda.amazonaws.com' }],
  [
    'register in another target group',
    'elasticloadbalancing:RegisterTargets',
    `arn:aws:elasticloadbalancing:eu-west-1:${ACCOUNT}:targetgroup/other/1`,
  ],
  ['call another function', 'lambda:InvokeFunction', `arn:aws:lambda:eu-west-1:${ACCOUNT}:function:test-lifecycle`],
  ['open a shell', 'ssmmessages:OpenDataChannel', '*', { 'ec2:SourceInstanceARN': SELF }],
  ['create a control channel with keys outside of the instance', 'ssmmessages:CreateControlChannel', '*'],
  ['read incidents', 's3:GetObject', `${BUCKET}/incidents/a.json`],
  ['delete a slot record', 's3:DeleteObject', `${BUCKET}/slots/3.json`],
  ['write the spec', 'ssm:PutParameter', `arn:aws:ssm:eu-west-1:${ACCOUNT}:parameter/synkti/web/spec`],
  ['read another spec', 'ssm:GetParameter', `arn:aws:ssm:eu-west-1:${ACCOUNT}:parameter/synkti/other/spec`],
  [
    'change the gossip key',
    'secretsmanager:PutSecretValue',
    `arn:aws:secretsmanager:eu-west-1:${ACCOUNT}:secret:test-AbCdEf`,
  ],
];

const policy = policyOf('NodePolicy');

describe('a node can', () => {
  for (const call of NEEDED) it(call[0], async () => expect(await isAllowed(call, policy)).toBe(true));
});

it('checks only permissions of nodes in synkti doctor', async () => {
  const spec = specOf({
    cluster: 'web',
    clusterUid: EPOCH,
    bucket: 'test-bucket',
    workloads: [],
    launch: {
      ...specOf().launch,
      templateId: 'lt-0123456789abcdef0',
      pools: [{ instanceType: 'm5.large', zone: 'eu-west-1a', subnetId: 'subnet-0123456789abcdef0' }],
    },
  });
  const role = [policy.find(({ Sid }) => Sid === 'PassNodeRole')?.Resource ?? ''].flat()[0] ?? '';
  for (const { action, resource, context } of permissionChecksOf(spec, ACCOUNT, 'eu-west-1', role)) {
    const values = context.map(({ ContextKeyName = '', ContextKeyValues = [], ContextKeyType }) => [
      ContextKeyName,
      ContextKeyType === 'stringList' ? ContextKeyValues : (ContextKeyValues[0] ?? ''),
    ]);
    const call: Call = [action, action, resource, Object.fromEntries(values)];
    expect([action, resource, await isAllowed(call, policy)]).toEqual([action, resource, true]);
  }
});

describe('a node cannot', () => {
  for (const call of FORBIDDEN) it(call[0], async () => expect(await isAllowed(call, policy)).toBe(false));
});

it.each(policy.map(({ Sid }) => Sid))('requires the statement %s', async (sid) => {
  const rest = policy.filter(({ Sid }) => Sid !== sid);
  const still = await Promise.all(NEEDED.map((call) => isAllowed(call, rest)));
  expect(still).toContain(false);
});

it('allows launch records', async () => {
  const call: Call = ['write a launch record', 's3:PutObject', `${BUCKET}/launches/5.1.json`];
  expect(await isAllowed(call, policy)).toBe(true);
});
