import { HINT_PORT } from '@synkti/agent/relay/peers';
import { parseSpec } from '@synkti/core/spec/parse';
import { Duration, aws_elasticloadbalancingv2 as elbv2, Stack } from 'aws-cdk-lib';
import { Annotations, Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { AnswerRelay, type AnswerRelayProps, LoadBalancing, SynktiCluster, Workload } from '../../lib/index.ts';
import { RELAY } from './cost.ts';
import { deployed } from './resolve.ts';
import { complaints, newStack, WEB } from './synth.ts';

function synthRelay(props: Partial<AnswerRelayProps> = {}, loadBalancing?: LoadBalancing) {
  const { stack, vpc } = newStack();
  const balancer = loadBalancing === undefined ? {} : { loadBalancing };
  const cluster = new SynktiCluster(stack, 'Model', { vpc, workload: WEB, clusterName: 'model', ...balancer });
  const relay = new AnswerRelay(stack, 'Relay', { cluster, clusterName: 'relay', ...props });
  return { stack, relay };
}

it('gives the nodes of the relay the proxy of the cluster', () => {
  const { stack, vpc } = newStack();
  const machine = { proxy: { url: 'http://proxy.example.com:3128' } };
  new AnswerRelay(stack, 'Relay', { cluster: new SynktiCluster(stack, 'Model', { vpc, workload: WEB, machine }) });
  const templates = Object.values(Template.fromStack(stack).findResources('AWS::EC2::LaunchTemplate'));
  expect(templates.map((one) => JSON.stringify(one).includes('proxy.example.com'))).toEqual([true, true]);
});

it.each([
  [undefined, 0],
  [LoadBalancing.ownBalancer({ healthCheckInterval: Duration.seconds(5) }), 0],
  [LoadBalancing.ownBalancer({ deregistrationDelay: Duration.seconds(40) }), 1],
])('says if the load balancer of a relay waits less than 15 minutes: %#', (loadBalancing, count) => {
  const { stack } = synthRelay(loadBalancing === undefined ? {} : { loadBalancing });
  const advice = Match.stringLikeRegexp('waits 40 s instead of 15 minutes.*Set deregistrationDelay');
  expect(Annotations.fromStack(stack).findInfo('*', advice)).toHaveLength(count);
  expect(Annotations.fromStack(stack).findWarning('*', advice)).toEqual([]);
});

describe('a relay with affinity', () => {
  it('gets a way to the engines in its own stack, a port for hints, and a role that only lists nodes and counts errors', () => {
    const { stack, vpc } = newStack();
    const cluster = new SynktiCluster(stack, 'Model', { vpc, workload: WEB });
    const other = new Stack(stack.node.root, 'Other', { env: { account: stack.account, region: stack.region } });
    const relay = new AnswerRelay(other, 'Relay', { cluster, affinity: true });
    const rule = { priority: 1, conditions: [elbv2.ListenerCondition.pathPatterns(['/b'])] };
    const listener = LoadBalancing.listener(cluster.listener as elbv2.ApplicationListener, rule);
    cluster.addWorkload(Workload.container({ name: 'b', image: 'b:1', port: 81 }), listener);
    const template = Template.fromStack(other);
    const relays = other.resolve(relay.securityGroup.securityGroupId);
    for (const [GroupId, IpProtocol, port] of [
      [Match.not(relays), 'tcp', WEB.port],
      [relays, 'udp', HINT_PORT],
    ]) {
      template.hasResourceProperties('AWS::EC2::SecurityGroupIngress', {
        GroupId,
        IpProtocol,
        FromPort: port,
        ToPort: port,
        SourceSecurityGroupId: relays,
      });
    }
    const Action = ['elasticloadbalancing:DescribeTargetHealth', 'ec2:DescribeInstances'];
    const Statement = [{ Action }, { Action: 'cloudwatch:PutMetricData' }];
    template.hasResourceProperties('AWS::IAM::Role', { Policies: [{ PolicyDocument: { Statement } }] });
    expect(JSON.stringify(template.toJSON())).toContain('ENGINES_TARGET_GROUP');
    Annotations.fromStack(other).hasInfo('*', Match.stringLikeRegexp("whatever the listener's rules say"));
    expect(complaints(other).filter((text) => !text.includes('crossStackReferences'))).toEqual([]);
  });

  it("needs the cluster's own load balancer", () => {
    expect(() => synthRelay({ affinity: true, enginesUrl: 'http://llm' })).toThrow(
      /Test\/Relay: .*Remove one of the two/,
    );
    expect(() => synthRelay({ affinity: true }, LoadBalancing.none())).toThrow(/of its own, which affinity needs/);
  });
});

describe('AnswerRelay', () => {
  const { stack, relay } = synthRelay({ maxSilence: Duration.seconds(3) });
  const template = Template.fromStack(stack);
  const { Resources } = template.toJSON();

  it('runs the relay on two on-demand nodes, in front of the load balancer of the engines', () => {
    const parameter = Object.values<{ Properties: { Name?: string; Value?: unknown } }>(Resources).find(
      ({ Properties }) => Properties?.Name === '/synkti/relay/spec',
    );
    const spec = parseSpec(deployed(parameter?.Properties.Value, Resources));
    if (!spec.ok) throw new Error(spec.error);
    expect(spec.value).toMatchObject({
      desired: 2,
      launch: { onDemandBase: 2, pools: [{ instanceType: 't4g.small' }, {}, {}] },
      policy: { drainMs: 900_000 },
      workloads: [
        {
          kind: 'process',
          command: ['/usr/local/bin/synkti-node', '/opt/synkti-relay/relay.mjs'],
          port: 8080,
          inFlightPath: '/in-flight',
          environment: { ENGINES_URL: 'http://internal-test.eu-west-1.elb.amazonaws.com', MAX_SILENCE_MS: '3000' },
        },
      ],
    });
  });

  it('has nothing of affinity', () => {
    expect(JSON.stringify(Resources)).not.toMatch(/ENGINES_TARGET_GROUP|ListEngines|"Relays"/);
  });

  it('lets answers in progress complete before an update', () => {
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::TargetGroup', {
      TargetGroupAttributes: Match.arrayWith([{ Key: 'deregistration_delay.timeout_seconds', Value: '900' }]),
    });
  });

  it('has a URL for clients, and no warnings', () => {
    expect(deployed(stack.resolve(relay.url), Resources)).toBe('http://internal-test.eu-west-1.elb.amazonaws.com/v1');
    expect(complaints(stack)).toEqual([]);
  });

  it('adds its own metrics to its dashboard', () => {
    const { stack: other } = synthRelay({ affinity: true, monitoring: { dashboard: true } });
    const dashboards = JSON.stringify(Template.fromStack(other).findResources('AWS::CloudWatch::Dashboard'));
    for (const name of RELAY) expect(dashboards).toContain(name);
  });

  it('requires the address of the engines if the cluster has no load balancer of its own', () => {
    expect(() => synthRelay({}, LoadBalancing.none())).toThrow(/Test\/Model has no load balancer.*Set enginesUrl/);
    const other = synthRelay({ enginesUrl: 'https://llm.internal', loadBalancing: LoadBalancing.none() });
    expect(() => other.relay.url).toThrow(/has no url/);
  });
});
