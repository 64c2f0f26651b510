/** The property `deployment`: its part of the spec, its alarms, and what the synth refuses. */
import {
  CfnResource,
  aws_cloudwatch as cloudwatch,
  Duration,
  type aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  Stack,
} from 'aws-cdk-lib';
import { Annotations, Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';
import { newApp, newStack, quickly, synth, WEB } from './synth.ts';

const specOf = (template: Template): string =>
  JSON.stringify(
    Object.values(template.findResources('AWS::SSM::Parameter')).find(({ Properties }) =>
      Properties.Name.endsWith('/spec'),
    )?.Properties.Value,
  ).replaceAll('\\"', '"');
const stagesOf = (template: Template) =>
  Object.values(template.findResources('Custom::SynktiProof')).map(({ Properties }) => Properties);
const alarmOn = (stack: Stack, cluster: SynktiCluster, id = 'Slow'): cloudwatch.Alarm =>
  cluster.metricResponseTime().createAlarm(stack, id, { threshold: 1, evaluationPeriods: 1 });

const OFF = { bakeTime: Duration.minutes(0), serverErrorAlarm: false, maxSurgePercent: 0 };

function clusterWith(props: Partial<SynktiClusterProps> = {}) {
  const app = newApp();
  const { stack, vpc } = newStack(app);
  return { app, stack, cluster: quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB, ...props })) };
}

describe('the template', () => {
  it('has no trace of the property if the defaults are off', () => {
    const tasks = { workload: Workload.tasks() };
    for (const props of [{ deployment: OFF }, { waitForHealthyNode: false }, tasks])
      expect(JSON.stringify(synth(props).template.toJSON())).not.toMatch(/deployment\\"|DescribeAlarms|IsWatched/);
    expect(synth({ deployment: { alarms: [] } }).template.toJSON()).toEqual(synth().template.toJSON());
  });

  it('waits no longer for a surge alone', () => {
    const { template } = synth({ deployment: { ...OFF, maxSurgePercent: 25 } });
    expect(specOf(template)).toContain('"deployment":{"maxSurgePercent":25}');
    expect(stagesOf(template)).toHaveLength(4);
  });

  it('waits for two trials of the trial time', () => {
    const { template } = synth({ deployment: { ...OFF, trialTime: Duration.hours(1) } });
    expect(specOf(template)).toContain('"trialMs":3600000');
    // Two boots of 10 minutes, two trials, and 15 minutes, in stages of 830 s.
    expect(stagesOf(template)).toHaveLength(12);
  });

  it('waits as long as it can for a bake time, which needs no permission', () => {
    const { template } = synth({ deployment: { ...OFF, bakeTime: Duration.hours(3) } });
    expect(specOf(template)).toContain('"deployment":{"bakeTimeMs":10800000}');
    expect(stagesOf(template).map(({ IsLast, IsWatched }) => [IsLast, IsWatched])).toEqual([
      ...Array(15).fill([false, true]),
      [true, true],
    ]);
    expect(JSON.stringify(template.toJSON())).not.toContain('DescribeAlarms');
  });

  it("has an alarm on the 5xx responses of each workload's own targets", () => {
    const { stack, cluster } = clusterWith({ deployment: { serverErrorAlarm: true } });
    cluster.addWorkload(Workload.process({ name: 'api', command: ['api'], port: 81 }), LoadBalancing.ownBalancer());
    const template = Template.fromStack(stack);
    const alarms = Object.entries(
      template.findResources('AWS::CloudWatch::Alarm', { Properties: { DatapointsToAlarm: 2 } }),
    );
    expect(alarms).toHaveLength(2);
    for (const [id, { Properties }] of alarms) {
      expect(specOf(template)).toContain(`{"Ref":"${id}"}`);
      const [expression, ...metrics] = Properties.Metrics;
      expect(expression.Expression).toBe('IF(requests >= 20, 100 * FILL(errors, 0) / requests, 0)');
      expect(metrics).toMatchObject(
        ['HTTPCode_Target_5XX_Count', 'RequestCount'].map((MetricName) => ({
          MetricStat: { Metric: { MetricName, Dimensions: [{ Name: 'LoadBalancer' }, { Name: 'TargetGroup' }] } },
        })),
      );
    }
  });

  it('has an alarm on the requests that its own load balancer answers for a silent node', () => {
    const { template } = synth();
    const found = template.findResources('AWS::CloudWatch::Alarm', { Properties: { DatapointsToAlarm: 3 } });
    expect(Object.values(found).map(({ Properties }) => Properties.Metrics)).toMatchObject([
      [
        { Expression: 'IF(requests >= 20, 100 * (FILL(closed, 0) + FILL(silent, 0)) / requests, 0)' },
        ...['HTTPCode_ELB_502_Count', 'HTTPCode_ELB_504_Count', 'RequestCount'].map((MetricName) => ({
          MetricStat: { Metric: { MetricName, Dimensions: [{ Name: 'LoadBalancer' }] } },
        })),
      ],
    ]);
  });
});

describe('the defaults of a service', () => {
  const alarmsOf = (stack: Stack) => Object.keys(Template.fromStack(stack).findResources('AWS::CloudWatch::Alarm'));
  const expectNoFindings = (stack: Stack): void => {
    Annotations.fromStack(stack).hasNoError('*', Match.anyValue());
    Annotations.fromStack(stack).hasNoWarning('*', Match.stringLikeRegexp('bakeTime|monitoring'));
  };

  it('are a bake time, an alarm, and a surge', () => {
    const { template } = synth();
    expect(specOf(template)).toMatch(
      /"deployment":\{"bakeTimeMs":600000,"isBakeTimeDefault":true,"errorAlarms":\["",\{"Ref":"WebServerErrors\w+"\},"","",\{"Ref":"WebUnansweredRequests\w+"\},""\],"maxSurgePercent":25\}/,
    );
    expect(stagesOf(template)).toHaveLength(16);
  });

  it('shrink for a long boot, and leave out an alarm that could not clear', () => {
    const { stack } = clusterWith({ failover: { bootTimeout: Duration.minutes(101) } });
    expect(specOf(Template.fromStack(stack))).toContain('{"bakeTimeMs":240000,"isBakeTimeDefault":true,"maxSurge');
    expectNoFindings(stack);
  });

  it('leave a full stack within its limit', () => {
    const { stack } = clusterWith();
    const count = stack.node.findAll().filter(CfnResource.isCfnResource).length;
    for (let i = count; i < 495; i++) new CfnResource(stack, `Topic${i}`, { type: 'AWS::SNS::Topic' });
    expect(alarmsOf(stack)).toEqual([]);
    expect(specOf(Template.fromStack(stack))).toContain('"bakeTimeMs":600000');
  });

  it.each([
    ['is added later', 1],
    ['depends on the cluster', 0],
    ['is missing', 0],
  ])('watch a target group of the app as far as possible, if its listener %s', (listener, alarms) => {
    const { stack, vpc } = newStack();
    const targets = new elbv2.ApplicationTargetGroup(stack, 'Targets', {
      vpc,
      port: 80,
      targetType: elbv2.TargetType.INSTANCE,
    });
    const loadBalancing = LoadBalancing.targetGroup(targets);
    const cluster = quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB, loadBalancing }));
    const balancer = new elbv2.ApplicationLoadBalancer(stack, 'Balancer', { vpc });
    const added =
      listener === 'is missing' ? null : balancer.addListener('Http', { port: 80, defaultTargetGroups: [targets] });
    if (listener === 'depends on the cluster') added?.node.addDependency(cluster.specParameter);
    expect(alarmsOf(stack)).toHaveLength(alarms);
  });

  it('count the errors of an imported target group', () => {
    const { stack, vpc } = newStack(newApp({ context: { 'synkti:ignoreServerErrors': 'true' } }));
    const targets = elbv2.ApplicationTargetGroup.fromTargetGroupAttributes(stack, 'Targets', {
      targetGroupArn: 'arn:aws:elasticloadbalancing:us-east-1:111111111111:targetgroup/shop/0123456789abcdef',
    });
    const props = { vpc, workload: WEB, loadBalancing: LoadBalancing.targetGroup(targets) };
    quickly(() => new SynktiCluster(stack, 'Web', props));
    const template = Template.fromStack(stack);
    expect(specOf(template)).toContain(`"sharedBalancers":["${WEB.name}"],"ignoresErrors":true`);
    expect(JSON.stringify(template.toJSON())).toContain(
      '["cloudwatch:GetMetricData","elasticloadbalancing:DescribeTargetGroups"]',
    );
  });

  it('say that a Network Load Balancer counts no errors', () => {
    const { stack, vpc } = newStack();
    const loadBalancing = LoadBalancing.targetGroup(new elbv2.NetworkTargetGroup(stack, 'Targets', { vpc, port: 80 }));
    quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB, loadBalancing }));
    Annotations.fromStack(stack).hasInfo('*', Match.stringLikeRegexp('does not count HTTP errors.*deployment.alarms'));
  });

  it.each([
    ['the default', undefined, ['The idle timeout of Test/Balancer is 60 s']],
    ['ten minutes', Duration.minutes(10), []],
  ])("name a shared load balancer's idle timeout if it is too short for a model: %s", (_, idleTimeout, wanted) => {
    const { stack, vpc } = newStack();
    const balancer = new elbv2.ApplicationLoadBalancer(stack, 'Balancer', { vpc, ...(idleTimeout && { idleTimeout }) });
    const listener = balancer.addListener('Http', { port: 80, defaultAction: elbv2.ListenerAction.fixedResponse(404) });
    const rule = { priority: 1, conditions: [elbv2.ListenerCondition.hostHeaders(['llm.example.com'])] };
    const workload = Workload.vllm({ model: 'Qwen/Qwen3-8B' });
    quickly(
      () => new SynktiCluster(stack, 'Model', { vpc, workload, loadBalancing: LoadBalancing.listener(listener, rule) }),
    );
    const found = Annotations.fromStack(stack).findInfo('*', Match.stringLikeRegexp('idle timeout'));
    expect(found.map(({ entry }) => String(entry.data).split('.')[0]?.replace(stack.node.path, 'Test'))).toEqual(
      wanted,
    );
  });

  it('can be joined by the flag for a full quota', () => {
    const { stack, vpc } = newStack(newApp({ context: { 'synkti:replaceInPlace': 'true' } }));
    quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB }));
    expect(specOf(Template.fromStack(stack))).toContain('"replacesInPlace":true');
  });
});

// `Template.fromStack` throws for a cycle in a stack, and the synth for one between stacks.
describe('an alarm that is added later', () => {
  it('lengthens the wait, and lets the nodes read alarms', () => {
    const { stack, cluster } = clusterWith();
    cluster.addDeploymentAlarm(alarmOn(stack, cluster));
    cluster.addDeploymentAlarm(cloudwatch.Alarm.fromAlarmName(stack, 'Imported', 'checkout'));
    const template = Template.fromStack(stack);
    expect(specOf(template)).toMatch(/"alarms":\["",\{"Ref":"Slow\w+"\},"","checkout"\]/);
    expect(stagesOf(template).map(({ IsLast }) => IsLast)).toEqual([...Array(15).fill(false), true]);
    template.hasResourceProperties('AWS::IAM::Policy', {
      Roles: [{ Ref: Match.stringLikeRegexp('NodeRole') }],
      PolicyDocument: {
        Statement: Match.arrayWith([Match.objectLike({ Action: 'cloudwatch:DescribeAlarms', Resource: '*' })]),
      },
    });
  });

  it('can be in a stack that uses the metrics of the cluster', () => {
    const { app, stack, cluster } = clusterWith({ clusterName: 'shop' });
    const other = new Stack(app, 'Monitoring', { env: { region: 'eu-west-1' } });
    const slow = alarmOn(other, cluster);
    cluster.addDeploymentAlarm(slow);
    cluster.addDeploymentAlarm(
      new cloudwatch.CompositeAlarm(other, 'All', { alarmRule: slow, compositeAlarmName: 'all' }),
    );
    expect(specOf(Template.fromStack(stack))).toMatch(/"alarms":\["shop-MonitoringSlow\w+","all"\]/);
    Template.fromStack(other).hasResourceProperties('AWS::CloudWatch::Alarm', {
      AlarmName: Match.stringLikeRegexp('^shop-MonitoringSlow'),
    });
  });

  it('can depend on the cluster', () => {
    const { stack, cluster } = clusterWith({ clusterName: 'shop' });
    const slow = alarmOn(stack, cluster);
    slow.node.addDependency(cluster);
    cluster.addDeploymentAlarm(slow);
    expect(specOf(Template.fromStack(stack))).toMatch(/"alarms":\["shop-TestSlow\w+"\]/);
  });
});

describe('the synth refuses', () => {
  const errorsOf = (stack: Stack): string[] =>
    Annotations.fromStack(stack)
      .findError('*', Match.anyValue())
      .map(({ entry }) => String(entry.data));

  it.each<[Partial<SynktiClusterProps>, string]>([
    [{ deployment: { bakeTime: Duration.minutes(181) } }, 'Use at most 3 hours.'],
    [
      { deployment: { bakeTime: Duration.hours(2) }, failover: { bootTimeout: Duration.hours(1) } },
      'Use at most 1 hour 26 minutes.',
    ],
    [{ deployment: { bakeTime: Duration.minutes(1) }, waitForHealthyNode: false }, 'waitForHealthyNode is false'],
    [{ deployment: { maxSurgePercent: 0.25 } }, 'Use a whole number from 0 to 100'],
    [{ deployment: { serverErrorAlarm: true }, loadBalancing: LoadBalancing.none() }, 'an Application Load Balancer'],
  ])('case %#', (props, error) => {
    expect(errorsOf(clusterWith(props).stack)).toEqual([expect.stringContaining(error)]);
  });

  it('an alarm in another Region, and a name in place of an alarm', () => {
    const { stack, cluster } = clusterWith();
    const arn = 'arn:aws:cloudwatch:us-east-1:123456789012:alarm:far';
    cluster.addDeploymentAlarm(cloudwatch.Alarm.fromAlarmArn(stack, 'Far', arn));
    expect(errorsOf(stack)).toEqual([expect.stringContaining('is in us-east-1, but the cluster is in eu-west-1')]);
    expect(() => cluster.addDeploymentAlarm('far' as never)).toThrow('Alarm.fromAlarmName');
  });
});

it.each([
  [1, 1],
  [3, 1],
  [6, 0],
])(
  'does not warn of a bake time of %i minutes, and has %i info messages that advise a longer one',
  (minutes, count) => {
    const { stack } = clusterWith({ deployment: { bakeTime: Duration.minutes(minutes), serverErrorAlarm: true } });
    const annotations = Annotations.fromStack(stack);
    expect(annotations.findWarning('*', Match.stringLikeRegexp('bakeTime'))).toEqual([]);
    expect(annotations.findInfo('*', Match.stringLikeRegexp('bakeTime'))).toHaveLength(count);
    expect(annotations.findInfo('*', Match.stringLikeRegexp('bakeTime to at least 6 minutes'))).toHaveLength(count);
  },
);

describe('the time that requests need after a deregistration', () => {
  const own = (seconds: number) => LoadBalancing.ownBalancer({ deregistrationDelay: Duration.seconds(seconds) });
  const arn = 'arn:aws:elasticloadbalancing:eu-west-1:123456789012:targetgroup/a/1';
  const cases: Record<string, [(stack: Stack, vpc: ec2.IVpc) => Partial<SynktiClusterProps>, number | undefined]> = {
    'the defaults': [() => ({}), 30_000],
    'a short delay': [() => ({ loadBalancing: own(20) }), 30_000],
    'a longer delay': [() => ({ loadBalancing: own(60) }), 50_000],
    'the default delay, chosen by the user': [() => ({ loadBalancing: own(115) }), undefined],
    'long requests': [
      () => ({ workload: Workload.container({ image: 'a', port: 80, longRequests: true }) }),
      undefined,
    ],
    'no load balancer': [() => ({ loadBalancing: LoadBalancing.none() }), undefined],
    'an imported target group': [
      (stack) => ({
        loadBalancing: LoadBalancing.targetGroup(
          elbv2.ApplicationTargetGroup.fromTargetGroupAttributes(stack, 'Targets', { targetGroupArn: arn }),
        ),
      }),
      undefined,
    ],
    'a Network Load Balancer': [
      (stack, vpc) => ({
        loadBalancing: LoadBalancing.targetGroup(
          new elbv2.NetworkTargetGroup(stack, 'Targets', { vpc, port: 80, deregistrationDelay: Duration.seconds(30) }),
        ),
      }),
      undefined,
    ],
  };

  it.each(Object.entries(cases))('follows from %s', (_name, [propsOf, ms]) => {
    const { stack, vpc } = newStack();
    quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB, ...propsOf(stack, vpc) }));
    expect(/"requestMs":(\d+)/.exec(specOf(Template.fromStack(stack)))?.[1]).toBe(ms?.toString());
  });
});
