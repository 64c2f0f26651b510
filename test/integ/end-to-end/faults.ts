/** Faults that a real account could have. Each must fail exactly the named checks, and leave its cause in the archive. */
import type { AwsEmulator } from '@synkti/emulator';
import type { AccountOptions } from './account.ts';

export interface Fault extends AccountOptions {
  /** The steps that run. */
  readonly only: string;
  /** This is called ten times a second, so it can wait for a resource. */
  readonly plant?: (aws: AwsEmulator, output: string) => void;
  /** These match the failed checks, as `step: text`. The check for denied calls may fail too, as it does after most denials. */
  readonly fails: readonly RegExp[];
  /** This matches a file of the archive. */
  readonly evidence: RegExp;
}

/** Attaches a service control policy that denies an action to the roles with this word in their name. */
export function deny(aws: AwsEmulator, role: string, Action: string, Resource = '*'): void {
  const Condition = { ArnLike: { 'aws:PrincipalArn': `arn:aws:iam::*:role/*${role}*` } };
  const Content = { Version: '2012-10-17', Statement: [{ Effect: 'Deny', Action, Resource, Condition }] };
  const properties = { Type: 'SERVICE_CONTROL_POLICY', Name: 'Company', TargetIds: [aws.iam.accountId], Content };
  const policy = {
    logicalId: 'Policy',
    type: 'AWS::Organizations::Policy',
    physicalId: 'p-1',
    attributes: {},
    memo: {},
  };
  aws.declared.set(Action, () => [{ ...policy, properties }]);
}

/** A rule's name is cut short, so the pattern may match any of its settings. */
export function disableRules(aws: AwsEmulator, settings: RegExp): void {
  for (const rule of aws.bus.rules()) {
    if (settings.test(JSON.stringify(rule)) && rule.State === 'ENABLED')
      aws.bus.putRule({ ...rule, State: 'DISABLED' });
  }
}

export const FAULTS: Readonly<Record<string, Fault>> = {
  'a function may not read the spec': {
    only: 'job',
    plant: (aws) => deny(aws, 'Lifecycle', 'ssm:GetParameter'),
    fails: [/^job: "synkti up" creates/, /^deletion: The deletion of the job cluster/],
    // Only a stack that was not rolled back still has this log.
    evidence: /"service":"lifecycle".*ssm:GetParameter/,
  },
  'the package index is down': {
    only: 'job',
    indexStatus: 503,
    fails: [/^job: A task starts/],
    evidence: /503/,
  },
  'nodes may not download their agent': {
    only: 'job',
    plant: (aws) => deny(aws, 'NodeRole', 's3:GetObject', 'arn:aws:s3:::cdk-*'),
    fails: [/^job: A task starts/],
    evidence: /This node cannot boot/,
  },
  'nodes may not store checkpoints': {
    only: 'job',
    plant: (aws) => deny(aws, 'NodeRole', 's3:PutObject', 'arn:aws:s3:::*/tasks/checkpoints/*'),
    fails: [/^job: .* an interruption/, /^job: .* a crash/, /^job: A draining node/],
    evidence: /s3:PutObject.*checkpoint-failed/,
  },
  'the account has a hidden limit of zero Spot Instances': {
    only: 'job',
    plant: (aws) => void aws.setCapacity({ capacityType: 'spot' }, 0, 'MaxSpotInstanceCountExceeded'),
    fails: [/^job: .* an interruption/],
    evidence: /MaxSpotInstanceCountExceeded/,
  },
  'a function may not create the first nodes': {
    only: 'service,cloudwatch',
    plant: (aws) => deny(aws, 'Lifecycle', 'ec2:CreateFleet'),
    fails: [/^service: A container serves/],
    evidence: /"action": "ec2:CreateFleet"/,
  },
  'the load balancer is slow to deregister': {
    only: 'service',
    deregistrationLagMs: 60_000,
    fails: [/^service: No request fails/],
    evidence: /status 50\d/,
  },
  'nodes may not launch their replacements': {
    only: 'job,service',
    plant: (aws) => deny(aws, 'NodeRole', 'ec2:CreateFleet'),
    fails: [/^job: .* an interruption/, /^service: No request fails/, /^service: A peer replaces/, /^permissions: /],
    evidence: /The launcher of the replacement was \\"interruption/,
  },
  'nodes see no notice': {
    only: 'job,service',
    hidesNotices: true,
    fails: [/^job: .* an interruption/, /^service: No request fails/],
    evidence: /has not seen its notice/,
  },
  'nodes may not leave the load balancer': {
    only: 'service',
    plant: (aws) => deny(aws, 'NodeRole', 'elasticloadbalancing:DeregisterTargets'),
    fails: [/^service: No request fails/, /^permissions: /],
    evidence: /"action": "elasticloadbalancing:DeregisterTargets"/,
  },
  'the reconciler may not look for leftovers': {
    only: 'cloudwatch',
    plant: (aws) => deny(aws, 'Reconciler', 'ec2:DescribeVolumes'),
    fails: [/^permissions: /],
    evidence: /"action": "ec2:DescribeVolumes"/,
  },
  'Run Command is denied': {
    only: 'fallback',
    plant: (aws) => deny(aws, 'tester', 'ssm:SendCommand'),
    fails: [/^fallback: Run Command/],
    evidence: /ssm:SendCommand/,
  },
  'AWS begins to verify the account at the first launch': {
    only: 'job,service',
    plant: (aws, output) =>
      /PASSED +timer/.test(output) && void aws.setLock({ kind: 'verification', isPerPool: false }),
    fails: [/^job: A task starts/],
    evidence: /"step": "service",[^}]*"skipped",[^}]*still verifying/,
  },
  'the rule for interruption notices is disabled': {
    only: 'fallback,cloudwatch',
    plant: (aws) => disableRules(aws, /Spot Instance Interruption Warning/),
    fails: [/^fallback: A function launches/],
    evidence: /Interruptions.*\n?.*DISABLED/,
  },
  'new nodes lose access to the key of their gossip': {
    only: 'releases',
    plant: (aws, output) =>
      /PASSED +releases: A container/.test(output) && deny(aws, 'NodeRole', 'secretsmanager:GetSecretValue'),
    fails: [/^releases: A good version/, /^releases: A bad version/],
    evidence: /"action": "secretsmanager:GetSecretValue"/,
  },
  'functions may not publish events': {
    only: 'cloudwatch',
    plant: (aws) => deny(aws, 'Fallback', 'events:PutEvents'),
    fails: [/^cloudwatch: Events/],
    evidence: /"action": "events:PutEvents"/,
  },
  'nodes may not write logs': {
    only: 'cloudwatch',
    plant: (aws) => deny(aws, 'NodeRole', 'logs:CreateLogStream'),
    fails: [/^cloudwatch: The logs/],
    evidence: /"action": "logs:CreateLogStream"/,
  },
  'CloudWatch complains about a widget': {
    only: 'cloudwatch',
    plant: ({ dashboards }) => {
      for (const [name, body] of dashboards) dashboards.set(name, body.replaceAll('"type":"log",', ''));
    },
    fails: [/^cloudwatch: CloudWatch accepts/],
    evidence: /widgets\/\d+/,
  },
  'the function that deletes a cluster may not empty its bucket': {
    only: 'cloudwatch',
    plant: (aws) => deny(aws, 'Lifecycle', 's3:DeleteObject*'),
    fails: [/^deletion: The deletion of the web cluster/],
    evidence: /s3:DeleteObject/,
  },
  'the timer may not list instances': {
    only: 'job',
    plant: (aws) => deny(aws, 'timer-Role', 'ec2:DescribeInstances'),
    fails: [/^timer: /],
    evidence: /"action": "ec2:DescribeInstances"/,
  },
};
