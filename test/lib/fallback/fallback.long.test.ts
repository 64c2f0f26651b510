/** The triggers of the fallback functions, and the order in which a stack creates and deletes resources. */

import { readEvent } from '@synkti/core/fallback/event';
import { SIGNALS } from '@synkti/core/interruption/signals';
import { parseTemplate } from '@synkti/emulator';
import { compilePattern, dependencyGraph } from '@synkti/emulator/test/internals';
import { Duration, aws_ec2 as ec2, aws_logs as logs, RemovalPolicy, Stack } from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { SynktiCluster } from '../../../lib/index.ts';
import { EXAMPLES } from '../examples.ts';
import { newApp, newStack, synth, WEB } from '../synth.ts';

const { template } = synth();

const event = (source: string, detailType: string, detail: object) => ({
  source,
  'detail-type': detailType,
  time: '2026-01-17T10:00:00Z',
  detail: { 'instance-id': 'i-0aaaaaaaaaaaaaaaa', ...detail },
});
const health = (category: string) =>
  event('aws.health', 'AWS Health Event', {
    service: 'EC2',
    eventTypeCategory: category,
    eventTypeCode: 'AWS_EC2_INSTANCE_RETIREMENT_SCHEDULED',
    affectedEntities: [{ entityValue: 'i-0aaaaaaaaaaaaaaaa' }],
  });
const state = (name: string) => event('aws.ec2', 'EC2 Instance State-change Notification', { state: name });

/** Returns the queue that receives an event, if any. */
function queueOf(one: object): string | null {
  const hit = Object.values(template.findResources('AWS::Events::Rule')).find(
    ({ Properties: { EventPattern } }) =>
      EventPattern !== undefined && compilePattern(JSON.stringify(EventPattern))(one),
  );
  const arn = hit?.Properties.Targets[0].Arn['Fn::GetAtt'][0] ?? null;
  return arn === null ? null : (/(Notices|Terminations)Queue/.exec(arn)?.[1] ?? arn);
}

describe('events', () => {
  it.each([
    ['an interruption notice', event('aws.ec2', 'EC2 Spot Instance Interruption Warning', {}), 'Notices'],
    ['a rebalance recommendation', event('aws.ec2', 'EC2 Instance Rebalance Recommendation', {}), 'Notices'],
    ['a scheduled change', health('scheduledChange'), 'Notices'],
    ['a termination', state('shutting-down'), 'Terminations'],
    ['a completed termination', state('terminated'), 'Terminations'],
    ['a stop', state('stopping'), 'Terminations'],
    ['a completed stop', state('stopped'), 'Terminations'],
  ])('sends %s to its queue, and the function reads the queue', (_what, one, queue) => {
    expect(queueOf(one)).toBe(queue);
    expect(readEvent(JSON.stringify(one))).not.toHaveProperty('why');
  });

  it('has a rule for every signal', () => {
    const types = Object.values(template.findResources('AWS::Events::Rule')).flatMap(({ Properties }) =>
      (Properties.EventPattern?.['detail-type'] ?? []).map(
        (type: string) => `${Properties.EventPattern.source}/${type}`,
      ),
    );
    for (const { event } of Object.values(SIGNALS)) expect(types).toContain(event);
  });

  it.each([
    ['a launch', state('pending')],
    ['an event of another type', health('accountNotification')],
    ['an event of Auto Scaling', event('aws.autoscaling', 'EC2 Instance Launch Successful', {})],
  ])('ignores %s', (_what, one) => {
    expect(queueOf(one)).toBeNull();
  });

  it('keeps events for minutes, and sends failed ones to the dead-letter queue', () => {
    for (const { Properties } of Object.values(template.findResources('AWS::Events::Rule'))) {
      const [target] = Properties.Targets;
      expect(target.RetryPolicy.MaximumEventAgeInSeconds).toBeLessThanOrEqual(3_600);
      if (Properties.EventPattern !== undefined) expect(target.DeadLetterConfig.Arn).toBeDefined();
    }
    template.hasResourceProperties('AWS::Events::Rule', {
      EventPattern: { 'detail-type': Match.arrayWith(['EC2 Spot Instance Interruption Warning']) },
      Targets: [Match.objectLike({ RetryPolicy: { MaximumEventAgeInSeconds: 300 } })],
    });
  });
});

describe('queues', () => {
  const queues = Object.values(template.findResources('AWS::SQS::Queue')).map(({ Properties }) => Properties);

  const mappings = Object.values(template.findResources('AWS::Lambda::EventSourceMapping')).map(
    ({ Properties }) => Properties,
  );

  it('delays events for the agent, repeats failed ones, and keeps messages for all attempts', () => {
    const fed = queues.filter(({ RedrivePolicy }) => RedrivePolicy !== undefined);
    const windows = mappings.map((one) => one.MaximumBatchingWindowInSeconds).sort((a, b) => a - b);
    const delays = fed.map(({ DelaySeconds }) => DelaySeconds).sort((a, b) => a - b);
    // lambda/test/busy-account.long.test.ts shows that few reads result from these windows.
    expect([windows, delays]).toEqual([
      [0, 15],
      [30, 45],
    ]);
    for (const { RedrivePolicy, VisibilityTimeout, MessageRetentionPeriod } of fed) {
      expect(RedrivePolicy.maxReceiveCount).toBe(6);
      expect(VisibilityTimeout).toBeGreaterThanOrEqual(6 * 120);
      expect(MessageRetentionPeriod).toBeGreaterThan(6 * VisibilityTimeout + 60);
    }
  });

  it('requires TLS', () => {
    const policies = Object.values(template.findResources('AWS::SQS::QueuePolicy'));
    expect(policies).toHaveLength(queues.length);
    for (const { Properties } of policies) {
      expect(Properties.PolicyDocument.Statement[0]).toMatchObject({
        Effect: 'Deny',
        Condition: { Bool: { 'aws:SecureTransport': 'false' } },
      });
    }
  });

  it('lets functions report failed messages individually', () => {
    for (const mapping of mappings) {
      expect(mapping).toMatchObject({
        BatchSize: mapping.MaximumBatchingWindowInSeconds === 0 ? 10 : 100,
        ScalingConfig: { MaximumConcurrency: 5 },
        FunctionResponseTypes: ['ReportBatchItemFailures'],
      });
    }
  });
});

describe('functions', () => {
  it('creates four functions with Node.js 26 and the cluster name', () => {
    const functions = Object.values(template.findResources('AWS::Lambda::Function')).map(
      ({ Properties }) => Properties,
    );
    expect(functions).toHaveLength(4);
    for (const { Runtime, Handler, Environment } of functions) {
      expect({ Runtime, Handler }).toEqual({ Runtime: 'nodejs26.x', Handler: 'index.handler' });
      expect(Environment.Variables.SYNKTI_CLUSTER).toBe('web');
    }
  });

  it('runs the reconciler at the configured interval, without retries', () => {
    template.hasResourceProperties('AWS::Events::Rule', { ScheduleExpression: 'rate(5 minutes)' });
    synth({ failover: { reconcileInterval: Duration.minutes(1) } }).template.hasResourceProperties(
      'AWS::Events::Rule',
      {
        ScheduleExpression: 'rate(1 minute)',
      },
    );
    template.hasResourceProperties('AWS::Lambda::EventInvokeConfig', { MaximumRetryAttempts: 0 });
  });

  it('sets the lease only for a temporary cluster', () => {
    const leased = synth({ lease: Duration.minutes(20) });
    leased.template.hasResourceProperties('AWS::Lambda::Function', {
      Environment: {
        Variables: {
          SYNKTI_CLUSTER: 'web',
          SYNKTI_LEASE_MS: '1200000',
          SYNKTI_LEASE_BUCKET: { Ref: Match.stringLikeRegexp('^WebBucket') },
          SYNKTI_STACK_ID: { Ref: 'AWS::StackId' },
        },
      },
    });
    const mentions = (one: Template) => JSON.stringify(one.toJSON()).match(/LEASE_|owner.lease|DeleteStack/g);
    expect(mentions(leased.template)?.length).toBeGreaterThan(3);
    expect(mentions(template)).toBeNull();
    const counts = (one: Template) => Object.keys(one.toJSON().Resources).length;
    // The schedule of the lease, and its permission.
    expect(counts(leased.template)).toBe(counts(template) + 2);
  });

  it('drains a node with a document that has no other command', () => {
    template.hasResourceProperties('AWS::SSM::Document', {
      DocumentType: 'Command',
      Content: {
        schemaVersion: '2.2',
        mainSteps: [{ inputs: { runCommand: ['systemctl stop --no-block synkti.service'] } }],
      },
    });
  });

  it('keeps function logs for the configured time, and deletes them with the stack', () => {
    const groups = synth({ logRetention: logs.RetentionDays.ONE_WEEK }).template.findResources('AWS::Logs::LogGroup');
    expect(Object.values(groups)).toHaveLength(4);
    for (const group of Object.values(groups)) {
      expect(group).toMatchObject({ DeletionPolicy: 'Delete', Properties: { RetentionInDays: 7 } });
    }
  });
});

/** Returns for each resource all resources that are created before it and deleted after it. */
function before(one: Template): ReadonlyMap<string, ReadonlySet<string>> {
  const graph = dependencyGraph(parseTemplate(one.toJSON()).Resources, () => true);
  const all = new Map<string, Set<string>>();
  const collect = (id: string): Set<string> => {
    const known = all.get(id);
    if (known !== undefined) return known;
    const found = new Set<string>();
    all.set(id, found);
    for (const next of graph.get(id) ?? []) for (const far of [next, ...collect(next)]) found.add(far);
    return found;
  };
  for (const id of graph.keys()) collect(id);
  return all;
}

const only = (ids: Iterable<string>, part: RegExp): string => {
  const found = [...ids].filter((id) => part.test(id));
  if (found.length !== 1) throw new Error(`${part} matches ${found.join(', ') || 'nothing'}.`);
  return found[0] ?? '';
};

describe.each(Object.entries(EXAMPLES))('resource order in example %s', (_name, make) => {
  const cluster = make(newApp());
  const order = before(Template.fromStack(Stack.of(cluster)));
  const slots = only(order.keys(), /(?<!Empty)Slots/);
  const contents = only(order.keys(), /Contents/);

  // The alarm would take the missing data of a cluster without nodes for a failure.
  const isLater = (id: string): boolean => /Fallback(Schedule|Submissions)|DeploymentWait|EmptySlots/.test(id);

  it('creates the slots after all that nodes need, so that the nodes terminate first', () => {
    // Policies of other stacks do not matter here.
    const own = [...order.keys()].filter((id) => id.startsWith(cluster.node.id) && id !== slots && !isLater(id));
    expect(own.length).toBeGreaterThan(40);
    expect(own.filter((id) => !order.get(slots)?.has(id))).toEqual([]);
  });

  it('starts the reconciler only after the slots, whose deletion terminates its nodes', () => {
    const rules = Object.entries(Template.fromStack(Stack.of(cluster)).findResources('AWS::Events::Rule'));
    const triggers = rules.filter(([, { Properties }]) => /Reconciler/.test(JSON.stringify(Properties.Targets)));
    expect(triggers.length).toBeGreaterThan(0);
    for (const [id] of triggers) expect([id, order.get(id)?.has(slots)]).toEqual([id, true]);
  });

  it('empties the bucket after the deletion of all permissions to write to it', () => {
    const writers = [...order.keys()].filter((id) =>
      /(NodePolicy|BucketPolicy)|(Interruption|Termination|Reconciler)Policy/.test(id),
    );
    expect(writers).toHaveLength(6);
    for (const id of writers) expect([id, order.get(id)?.has(contents)]).toEqual([id, true]);
    expect([...(order.get(contents) ?? [])].some((id) => /Bucket/.test(id))).toBe(true);
    expect([...(order.get(contents) ?? [])].some((id) => /LifecycleRole/.test(id))).toBe(true);
  });
});

it('creates the route to the internet before the nodes', () => {
  const { stack } = newStack();
  new SynktiCluster(stack, 'Web', { vpc: new ec2.Vpc(stack, 'New'), workload: WEB });
  const order = before(Template.fromStack(stack));
  const routes = [...order.keys()].filter((id) => /PrivateSubnet\dDefaultRoute/.test(id));
  expect(routes).toHaveLength(2);
  for (const route of routes) expect(order.get(only(order.keys(), /(?<!Empty)Slots/))?.has(route)).toBe(true);
});

it('updates the slots when the spec changes', () => {
  const spec = only(Object.keys(template.findResources('AWS::SSM::Parameter')), /Spec/);
  template.hasResourceProperties('Custom::SynktiSlots', { Spec: { 'Fn::GetAtt': [spec, 'Value'] } });
});

describe('bucket contents', () => {
  it('are deleted only with the bucket', () => {
    template.hasResourceProperties('Custom::SynktiContents', { Empty: true });
    const kept = synth({ removalPolicy: RemovalPolicy.RETAIN }).template;
    kept.hasResourceProperties('Custom::SynktiContents', { Empty: false });
    expect(JSON.stringify(kept.toJSON())).not.toContain('s3:DeleteObject');
  });
});

it('shares no resources between three clusters in one stack', () => {
  const { stack, vpc } = newStack();
  for (let i = 0; i < 3; i++) new SynktiCluster(stack, `C${i}x`, { vpc, workload: WEB, clusterName: `c${i}` });
  const resources = Object.entries(Template.fromStack(stack).toJSON().Resources as object);
  for (const [id, resource] of resources) {
    const own = /^C(\d)x/.exec(id)?.[1];
    if (own === undefined) continue;
    const others = new Set([...JSON.stringify(resource).matchAll(/"C(\d)x/g)].map(([, other]) => other));
    expect([...others].filter((other) => other !== own)).toEqual([]);
  }
});
