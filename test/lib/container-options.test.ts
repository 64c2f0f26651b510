import { parseSpec } from '@synkti/core/spec/parse';
import type { Spec } from '@synkti/core/spec/spec';
import {
  Duration,
  aws_ec2 as ec2,
  aws_ecs as ecs,
  aws_iam as iam,
  Size,
  type Stack,
  aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { type ContainerOptions, StopWhen, SynktiCluster, Workload } from '../../lib/index.ts';
import { deployed } from './resolve.ts';
import { newStack } from './synth.ts';

const SECRET = 'arn:aws:secretsmanager:us-east-1:111122223333:secret:login-AbCdEf';
const ROLE = 'arn:aws:iam::111122223333:role/shop';

/** Returns the template of a cluster with this container, and its spec as an agent reads it. */
function built(options: (stack: Stack) => Partial<ContainerOptions>): { template: Template; spec: Spec } {
  const { stack, vpc } = newStack();
  const workload = Workload.container({ image: 'shop:1', ...options(stack) });
  new SynktiCluster(stack, 'Web', { vpc, clusterName: 'web', workload });
  const template = Template.fromStack(stack);
  const [parameter] = Object.values(
    template.findResources('AWS::SSM::Parameter', { Properties: { Name: '/synkti/web/spec' } }),
  );
  const parsed = parseSpec(deployed(parameter?.Properties.Value, template.toJSON().Resources));
  if (!parsed.ok) throw new Error(parsed.error);
  return { template, spec: parsed.value };
}

describe('options of containers', () => {
  it('reach the agent', () => {
    const { spec } = built((stack) => {
      const secret = secretsmanager.Secret.fromSecretCompleteArn(stack, 'Login', SECRET);
      return {
        role: iam.Role.fromRoleArn(stack, 'Role', ROLE),
        credentials: secret,
        entryPoint: ['tini', '--'],
        user: '1000:1000',
        workingDirectory: '/app',
        ulimits: [{ name: ecs.UlimitName.NOFILE, softLimit: 1024, hardLimit: 4096 }],
        memoryLimit: Size.gibibytes(2),
        readonlyRootFilesystem: true,
        tmpfs: [{ containerPath: '/tmp', size: 64 }],
        stopWhen: StopWhen.DRAIN_STARTS,
        singleton: true,
        healthCheck: { command: ['CMD-SHELL', 'test -f /tmp/ready'] },
        sidecars: [
          {
            name: 'proxy',
            image: 'proxy:1',
            secrets: { KEY: ecs.Secret.fromSecretsManager(secret) },
            healthCheck: { command: ['CMD', 'ping'] },
          },
        ],
      };
    });
    expect(spec.workloads[0]).toMatchObject({
      roleArn: ROLE,
      credentialsArn: SECRET,
      entryPoint: ['tini', '--'],
      user: '1000:1000',
      workingDirectory: '/app',
      ulimits: [{ name: 'nofile', soft: 1024, hard: 4096 }],
      memoryLimitMiB: 2_048,
      readonlyRootFilesystem: true,
      tmpfs: [{ target: '/tmp', sizeMiB: 64 }],
      stopWhen: 'drain-starts',
      singleton: true,
      replicas: 1,
      health: null,
      healthCommand: { command: ['/bin/sh', '-c', 'test -f /tmp/ready'], intervalMs: 5_000 },
      sidecars: [
        {
          name: 'proxy',
          image: 'proxy:1',
          essential: true,
          secrets: { KEY: SECRET },
          healthCommand: { command: ['ping'] },
        },
      ],
    });
    expect(spec.workloads[0]?.secrets).toBeUndefined();
  });

  it('check the health on another port, in the agent and in the load balancer', () => {
    const { spec, template } = built(() => ({ port: 8080, healthCheck: { path: '/actuator/health', port: 8081 } }));
    expect(spec.workloads[0]?.health?.port).toBe(8081);
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::TargetGroup', { HealthCheckPort: '8081' });
  });

  it('open the peer ports between the nodes only', () => {
    const { spec, template } = built(() => ({ peerPorts: [ec2.Port.tcpRange(8786, 8790)] }));
    expect(spec.workloads[0]).toMatchObject({ peerPorts: [{ protocol: 'tcp', from: 8786, to: 8790 }] });
    const rules = Object.values(
      template.findResources('AWS::EC2::SecurityGroupIngress', {
        Properties: Match.objectLike({ FromPort: 8786, ToPort: 8790 }),
      }),
    );
    expect(rules).toHaveLength(1);
    expect(rules[0]?.Properties.SourceSecurityGroupId).toEqual(rules[0]?.Properties.GroupId);
  });

  it.each([
    ['a worker', {}, 120_000],
    ['a worker with its own timeout', { stopTimeout: Duration.seconds(30) }, 30_000],
    ['a worker that waits for its replacement', { stopWhen: StopWhen.REPLACEMENT_IS_READY }, 30_000],
    ['a server', { port: 80 }, 30_000],
  ])('give %s its time to stop', (_, options, ms) => {
    expect(built(() => options).spec.workloads[0]?.stopTimeoutMs).toBe(ms);
  });
});
