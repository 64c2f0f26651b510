/** The policies of the functions allow each function its own calls, and no others. */

import type { AnyCall } from '@synkti/core/cloud/fallback-calls';
import { Duration } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { Workload } from '../../../lib/index.ts';
import {
  ACCOUNT,
  BUCKET,
  type Call,
  type Context,
  EPOCH,
  ec2,
  inlinePolicyOf,
  isAllowed,
  launchCalls,
  policyOf,
  type Statement,
} from '../iam.ts';
import { synth } from '../synth.ts';

type Op = AnyCall['op'];
type Name = 'Interruption' | 'Termination' | 'Reconciler' | 'Lifecycle';

const NODE = ec2('instance/i-0aaaaaaaaaaaaaaaa');
const PARAMETER = `arn:aws:ssm:eu-west-1:${ACCOUNT}:parameter/synkti/web/spec`;
const STACK_ID = `arn:aws:cloudformation:eu-west-1:${ACCOUNT}:stack/Test/0a1b2c3d-4e5f-6071-8293-a4b5c6d7e8f9`;
const EVENT_BUS = `arn:aws:events:eu-west-1:${ACCOUNT}:event-bus/default`;
const QUEUE = `arn:aws:sqs:eu-west-1:${ACCOUNT}:test`;
const DOCUMENT = `arn:aws:ssm:eu-west-1:${ACCOUNT}:document/Test-Drain-1`;
const tagged = (key: string, cluster = 'web', clusterUid = EPOCH): Context => ({
  [`${key}/synkti:cluster`]: cluster,
  [`${key}/synkti:cluster-uid`]: clusterUid,
});
const OURS = tagged('aws:ResourceTag');

const serviceRole = (service: string): Call => [
  `create the role of ${service}`,
  'iam:CreateServiceLinkedRole',
  `arn:aws:iam::${ACCOUNT}:role/aws-service-role/${service}/AWSServiceRole`,
  { 'iam:AWSServiceName': service },
];

/** IAM requests for each call of the fallback functions. */
const ASKED: Readonly<Record<Op, readonly Call[]>> = {
  launch: [...launchCalls(), ['find lacking types', 'ec2:DescribeInstanceTypeOfferings', '*']],
  findNodes: [['find nodes', 'ec2:DescribeInstances', '*']],
  describeNode: [
    ['describe a node', 'ec2:DescribeInstances', '*'],
    ['read status checks', 'ec2:DescribeInstanceStatus', '*'],
  ],
  terminate: [['terminate a node', 'ec2:TerminateInstances', NODE, OURS]],
  readConsole: [['read the console of a node', 'ec2:GetConsoleOutput', NODE, OURS]],
  tagNode: [['tag a node', 'ec2:CreateTags', NODE, { ...OURS, 'aws:TagKeys': ['synkti:state'] }]],
  registerTarget: [['register', 'elasticloadbalancing:RegisterTargets', '$TARGETS']],
  deregisterTarget: [['deregister', 'elasticloadbalancing:DeregisterTargets', '$TARGETS']],
  readSlotRecord: [
    ['read a slot record', 's3:GetObject', `${BUCKET}/slots/3.json`],
    ['miss a slot record', 's3:ListBucket', BUCKET],
  ],
  writeSlotRecord: [['write a slot record', 's3:PutObject', `${BUCKET}/slots/3.json`]],
  readSize: [['read the size record', 's3:GetObject', `${BUCKET}/slots/size.json`]],
  readRelease: [['read the release record', 's3:GetObject', `${BUCKET}/slots/release.json`]],
  readTurn: [['read the turn record', 's3:GetObject', `${BUCKET}/slots/turn.json`]],
  writeTurn: [['write the turn record', 's3:PutObject', `${BUCKET}/slots/turn.json`]],
  writeSize: [['write the size record', 's3:PutObject', `${BUCKET}/slots/size.json`]],
  countOpenTasks: [['list tasks', 's3:ListBucket', BUCKET, { 's3:prefix': 'tasks/open/' }]],
  hasImage: [
    ['find an image', 'ecr:DescribeImages', `arn:aws:ecr:eu-west-1:${ACCOUNT}:repository/shop`],
    ['find a pull through cache', 'ecr:DescribePullThroughCacheRules', '*'],
  ],
  countMessages: [['read the length of a queue', 'sqs:GetQueueAttributes', `${QUEUE}-orders`]],
  putObject: [['write an incident report', 's3:PutObject', `${BUCKET}/incidents/i-0aaaaaaaaaaaaaaaa-ended.json`]],
  readSpec: [['read the spec', 'ssm:GetParameter', PARAMETER]],
  readSpecParameter: [['read the spec', 'ssm:GetParameter', PARAMETER]],
  writeSpecParameter: [['write the spec', 'ssm:PutParameter', PARAMETER]],
  findImpaired: [['read status checks', 'ec2:DescribeInstanceStatus', '*']],
  findTargets: [['read target health', 'elasticloadbalancing:DescribeTargetHealth', '*']],
  findOrphans: [
    ['find volumes', 'ec2:DescribeVolumes', '*'],
    ['find network interfaces', 'ec2:DescribeNetworkInterfaces', '*'],
    ['find snapshots', 'ec2:DescribeSnapshots', '*'],
  ],
  deleteOrphan: [
    ['delete a volume', 'ec2:DeleteVolume', ec2('volume/vol-0aaaaaaaaaaaaaaaa'), OURS],
    ['delete a network interface', 'ec2:DeleteNetworkInterface', ec2('network-interface/eni-0aaaaaaaaaaaaaaaa'), OURS],
    ['delete a snapshot', 'ec2:DeleteSnapshot', 'arn:aws:ec2:eu-west-1::snapshot/snap-0aaaaaaaaaaaaaaaa', OURS],
  ],
  findReport: [['find a report', 's3:ListBucket', BUCKET, { 's3:prefix': 'incidents/i-0aaaaaaaaaaaaaaaa-' }]],
  readReport: [
    ['find a report', 's3:ListBucket', BUCKET, { 's3:prefix': 'incidents/i-0aaaaaaaaaaaaaaaa-' }],
    ['read a report', 's3:GetObject', `${BUCKET}/incidents/i-0aaaaaaaaaaaaaaaa-1.json`],
  ],
  findSpotPrices: [['read prices', 'ec2:DescribeSpotPriceHistory', '*']],
  findVersions: [['list versions', 's3:ListBucketVersions', BUCKET]],
  deleteVersions: [
    ['delete an object', 's3:DeleteObject', `${BUCKET}/final-logs/a.log`],
    ['delete a version', 's3:DeleteObjectVersion', `${BUCKET}/files/llama/b`],
  ],
  findInstanceTypes: [
    ['find types', 'ec2:GetInstanceTypesFromInstanceRequirements', '*'],
    ['describe types', 'ec2:DescribeInstanceTypes', '*'],
    ['find their zones', 'ec2:DescribeInstanceTypeOfferings', '*'],
  ],
  createMarker: [['mark an event', 's3:PutObject', `${BUCKET}/events/SlotEmpty-0.2`]],
  readMarker: [['read the mark of an event', 's3:GetObject', `${BUCKET}/events/SlotEmpty-0.2`]],
  publish: [['publish', 'events:PutEvents', EVENT_BUS, { 'events:source': ['synkti'] }]],
  findObjects: [
    ['list task records', 's3:ListBucket', BUCKET, { 's3:prefix': 'tasks/ended/' }],
    ['list missed checkpoints', 's3:ListBucket', BUCKET, { 's3:prefix': 'tasks/unsaved/' }],
    ['list working folders', 's3:ListBucket', BUCKET, { 's3:prefix': 'tasks/workdirs/' }],
  ],
  renewObject: [
    ['read a working folder', 's3:GetObject', `${BUCKET}/tasks/workdirs/a.zip`],
    ['write a working folder', 's3:PutObject', `${BUCKET}/tasks/workdirs/a.zip`],
  ],
  readObject: [
    ['read task records', 's3:GetObject', `${BUCKET}/tasks/ended/0-i-1-1.jsonl`],
    ['read a missed checkpoint', 's3:GetObject', `${BUCKET}/tasks/unsaved/a.json`],
  ],
  deleteStack: [['delete the stack', 'cloudformation:DeleteStack', STACK_ID]],
  createSpotRole: [serviceRole('spot.amazonaws.com')],
  readStackStatus: [['read the status of the stack', 'cloudformation:DescribeStacks', STACK_ID]],
  returnMessage: [
    ['find the queue', 'sqs:GetQueueUrl', QUEUE],
    ['return a message', 'sqs:ChangeMessageVisibility', QUEUE],
  ],
  sendDrain: [
    ['use the drain document', 'ssm:SendCommand', DOCUMENT],
    ['send it to a node', 'ssm:SendCommand', NODE, tagged('ssm:resourceTag')],
  ],
  findDrain: [['read its result', 'ssm:GetCommandInvocation', '*']],
};

const ALL: readonly Op[] = [
  'readSpecParameter',
  'readSpec',
  'findNodes',
  'readSlotRecord',
  'readSize',
  'readRelease',
  'writeSize',
  'readTurn',
  'writeTurn',
  'countOpenTasks',
  'launch',
  'writeSlotRecord',
  'findReport',
  'findObjects',
];
const EVENT_OPS: readonly Op[] = ['createMarker', 'readMarker', 'publish'];
const OPS: Readonly<Record<Name, readonly Op[]>> = {
  Interruption: [...ALL, ...EVENT_OPS, 'returnMessage', 'deregisterTarget', 'sendDrain', 'findDrain'],
  Termination: [...ALL, ...EVENT_OPS, 'returnMessage', 'deregisterTarget', 'putObject', 'readReport', 'findSpotPrices'],
  Reconciler: [
    ...ALL,
    ...EVENT_OPS,
    'hasImage',
    'deregisterTarget',
    'findTargets',
    'findImpaired',
    'findSpotPrices',
    'describeNode',
    'findOrphans',
    'deleteOrphan',
    'terminate',
  ],
  Lifecycle: [
    ...ALL,
    ...EVENT_OPS,
    'writeSpecParameter',
    'readStackStatus',
    'createSpotRole',
    'readConsole',
    'terminate',
    'findOrphans',
    'deleteOrphan',
    'findVersions',
    'deleteVersions',
    'findObjects',
  ],
};

/** IAM requests that the Lambda service sends with the function's role. */
const LOG: Call = ['log', 'logs:PutLogEvents', `arn:aws:logs:eu-west-1:${ACCOUNT}:log-group:test:log-stream:a`];
const RECEIVE: Call = ['receive', 'sqs:ReceiveMessage', QUEUE];
const SERVICE: Readonly<Record<Name, readonly Call[]>> = {
  Interruption: [LOG, RECEIVE],
  Termination: [LOG, RECEIVE],
  Reconciler: [LOG],
  Lifecycle: [LOG, serviceRole('ec2fleet.amazonaws.com')],
};

const NOBODY: readonly Call[] = [
  ['publish events of another source', 'events:PutEvents', EVENT_BUS, { 'events:source': ['shop'] }],
  serviceRole('autoscaling.amazonaws.com'),
  ['terminate a node of another cluster', 'ec2:TerminateInstances', NODE, tagged('aws:ResourceTag', 'other')],
  [
    'terminate a node of a deleted cluster',
    'ec2:TerminateInstances',
    NODE,
    tagged('aws:ResourceTag', 'web', '00000000'),
  ],
  ['read the console of another cluster', 'ec2:GetConsoleOutput', NODE, tagged('aws:ResourceTag', 'other')],
  ['read the console of an instance without tags', 'ec2:GetConsoleOutput', NODE],
  ['terminate an instance without tags', 'ec2:TerminateInstances', NODE],
  [
    'delete a volume of another cluster',
    'ec2:DeleteVolume',
    ec2('volume/vol-0bbbbbbbbbbbbbbbb'),
    tagged('aws:ResourceTag', 'x'),
  ],
  ['send another document', 'ssm:SendCommand', `arn:aws:ssm:eu-west-1:${ACCOUNT}:document/AWS-RunShellScript`],
  ['send to other instances', 'ssm:SendCommand', NODE, tagged('ssm:resourceTag', 'other')],
  ['write another spec', 'ssm:PutParameter', `arn:aws:ssm:eu-west-1:${ACCOUNT}:parameter/synkti/other/spec`],
  ['empty another bucket', 's3:DeleteObject', 'arn:aws:s3:::other/a'],
  ['read a final log', 's3:GetObject', `${BUCKET}/final-logs/a.log`],
  [
    'read the gossip key',
    'secretsmanager:GetSecretValue',
    `arn:aws:secretsmanager:eu-west-1:${ACCOUNT}:secret:test-AbCdEf`,
  ],
  [
    'pass another role',
    'iam:PassRole',
    `arn:aws:iam::${ACCOUNT}:role/admin`,
    { 'iam:PassedToService': 'ec2.amazonaws.com' },
  ],
  ['create a log group', 'logs:CreateLogGroup', `arn:aws:logs:eu-west-1:${ACCOUNT}:log-group:test`],
  [
    'deregister from another target group',
    'elasticloadbalancing:DeregisterTargets',
    `arn:aws:elasticloadbalancing:eu-west-1:${ACCOUNT}:targetgroup/other/1`,
  ],
];

/** Includes all policies of the function's role. */
const permissionsOf = (name: Name): readonly Statement[] => [
  ...policyOf(`Fallback${name}Policy`),
  ...inlinePolicyOf(`Fallback${name}Role`),
];

async function deniesOneOf(calls: readonly Call[], policy: readonly Statement[]): Promise<boolean> {
  for (const call of calls) if (!(await isAllowed(call, policy))) return true;
  return false;
}

describe.each(Object.keys(OPS) as Name[])('permissions of the function %s', (name) => {
  const policy = permissionsOf(name);
  const needed = [...OPS[name].flatMap((op) => ASKED[op]), ...SERVICE[name]];
  const others = (Object.keys(ASKED) as Op[]).filter((op) => !OPS[name].includes(op));

  it('allow its calls', async () => {
    for (const call of needed) expect([call[0], await isAllowed(call, policy)]).toEqual([call[0], true]);
  });

  it.each(others)('do not allow to %s', async (op) => {
    expect(await deniesOneOf(ASKED[op], policy)).toBe(true);
  });

  it('allow nothing in other clusters', async () => {
    for (const call of NOBODY) expect([call[0], await isAllowed(call, policy)]).toEqual([call[0], false]);
  });

  // The test below shows why the lifecycle function needs that statement.
  it.each(policy.map(({ Sid }) => Sid).filter((sid) => sid !== 'FindResults'))(
    'include no unneeded statement: %s',
    async (sid) => {
      const rest = policy.filter(({ Sid }) => Sid !== sid);
      expect(await deniesOneOf(needed, rest)).toBe(true);
    },
  );
});

it('the lifecycle function can look for results after CloudFormation has deleted its separate policy', async () => {
  const lasting = inlinePolicyOf('FallbackLifecycleRole');
  expect(await deniesOneOf(ASKED.findObjects, lasting)).toBe(false);
  expect(
    await deniesOneOf(
      ASKED.findObjects,
      lasting.filter(({ Sid }) => Sid !== 'FindResults'),
    ),
  ).toBe(true);
});

it('the reconciler can read the records of tasks only if the cluster has tasks', async () => {
  const before = policyOf('FallbackReconcilerPolicy').map(({ Sid }) => Sid);
  const policy = policyOf('FallbackReconcilerPolicy', synth({ workload: Workload.tasks() }).template);
  expect(policy.map(({ Sid }) => Sid).filter((sid) => !before.includes(sid))).toEqual([
    'TaskRecords',
    'IndexTasks',
    'ReadGates',
    'ReleaseTasks',
    'DeleteGates',
    'RenewWorkdirs',
  ]);
  const open = `${BUCKET}/tasks/open/4-000000000-a.1`;
  const calls: readonly Call[] = [...ASKED.readObject, ...ASKED.renewObject, ['read a task', 's3:GetObject', open]];
  for (const call of calls) expect(await isAllowed(call, policy)).toBe(true);
  expect(await isAllowed(['release a task', 's3:PutObject', open], policy)).toBe(true);
  expect(await isAllowed(['remove a task', 's3:DeleteObject', open], policy)).toBe(false);
  expect(await isAllowed(['end a task', 's3:PutObject', `${BUCKET}/tasks/lease/a.1`], policy)).toBe(false);
});

describe('permissions of the reconciler with a lease', () => {
  const LEASE_CALLS: readonly Call[] = [
    ['create the lease', 's3:PutObject', `${BUCKET}/owner/lease.json`],
    ['read the lease', 's3:GetObject', `${BUCKET}/owner/lease.json`],
    ...ASKED.deleteStack,
  ];
  const bare = policyOf('FallbackReconcilerPolicy');
  const policy = policyOf('FallbackReconcilerPolicy', synth({ lease: Duration.hours(1) }).template);
  const added = policy.filter((one) => !bare.some(({ Sid }) => Sid === one.Sid));

  it('allow it to read the lease and to delete only its own stack', async () => {
    for (const call of LEASE_CALLS) {
      expect([call[0], await isAllowed(call, policy)]).toEqual([call[0], true]);
    }
    expect(policy.filter((one) => !added.includes(one))).toEqual(bare);
    const others: readonly Call[] = [
      ...NOBODY,
      ['delete another stack', 'cloudformation:DeleteStack', STACK_ID.replace('/Test/', '/Other/')],
      ['delete a stack that reuses the name', 'cloudformation:DeleteStack', STACK_ID.replace(/.$/, '0')],
      ['update its stack', 'cloudformation:UpdateStack', STACK_ID],
      ['write another object', 's3:PutObject', `${BUCKET}/owner/other.json`],
      ['delete the lease', 's3:DeleteObject', `${BUCKET}/owner/lease.json`],
    ];
    for (const call of others) expect([call[0], await isAllowed(call, policy)]).toEqual([call[0], false]);
  });

  it.each(added.map(({ Sid }) => Sid))('include no unneeded statement: %s', async (sid) => {
    const rest = policy.filter(({ Sid }) => Sid !== sid);
    const still = await Promise.all(LEASE_CALLS.map((call) => isAllowed(call, rest)));
    expect(still).toContain(false);
  });
});
