import { Duration, aws_ec2 as ec2, aws_ecs as ecs, SecretValue, Size } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { type ContainerOptions, StopWhen, Workload } from '../../../lib/index.ts';
import { messages, synth, WEB } from '../synth.ts';

const proxy = { name: 'proxy', image: 'proxy:1' };
const CASES: readonly (readonly [
  options: Partial<ContainerOptions>,
  kind: 'error' | 'warning' | 'info',
  text: string,
])[] = [
  [{ user: 'a b' }, 'error', 'user is "a b"'],
  [{ workingDirectory: 'app' }, 'error', 'workingDirectory is app'],
  [{ ulimits: [{ name: ecs.UlimitName.NOFILE, softLimit: 9, hardLimit: 1 }] }, 'error', 'the soft limit 9'],
  [{ memoryLimit: Size.kibibytes(6_000) }, 'error', 'memoryLimit is 5 MiB'],
  [{ sidecars: [{ ...proxy, memoryLimit: Size.bytes(512) }] }, 'error', 'memoryLimit is 0 MiB'],
  [{ memoryLimitMiB: 512 } as never, 'info', 'Use memoryLimit'],
  [{ replicas: 1 }, 'info', 'Migrate a database'],
  [{ tmpfs: [{ containerPath: 'tmp', size: 1 }] }, 'error', 'tmpfs has the path tmp'],
  [{ healthCheck: {} as never }, 'error', 'neither a path nor a command'],
  [{ healthCheck: { command: ['CMD'] } }, 'error', 'names no program'],
  [{ healthCheck: { command: ['true'], healthyAfter: 0 } }, 'error', 'healthyAfter is 0'],
  [{ healthCheck: { command: ['true'], interval: Duration.millis(5) } }, 'error', 'too fast'],
  [{ port: 81, healthCheck: { path: '/', port: 8080 } }, 'error', 'both use port 8080'],
  [{ sidecars: [proxy, proxy] }, 'error', 'Two sidecars have the name proxy'],
  [{ sidecars: [{ ...proxy, healthCheck: { path: '/' } }] }, 'error', 'Set healthCheck.port'],
  [{ replicas: 1 }, 'info', 'set singleton: true'],
  [{ singleton: true, replicas: 2 }, 'error', 'singleton means one replica'],
  [{ singleton: true, stopWhen: StopWhen.REPLACEMENT_IS_READY }, 'error', 'cannot wait'],
  [{ stopTimeout: Duration.minutes(5) }, 'info', 'an interruption leaves less than 2 minutes'],
  [{ stopTimeout: Duration.hours(2) }, 'error', 'at most one hour'],
  [{ peerPorts: [ec2.Port.allTraffic()] }, 'error', 'TCP or UDP'],
  [{ peerPorts: [ec2.Port.allTcp()] }, 'error', 'a container can have at most 100'],
  [{ peerPorts: [ec2.Port.tcpRange(8079, 8081)] }, 'error', 'both use port 8080'],
  [{ peerPorts: [ec2.Port.tcp(7946)] }, 'error', 'gossip'],
  [{ peerPorts: [ec2.Port.tcp(9000)], needsInstanceMetadata: true }, 'warning', 'gets the role of the node'],
  [{ environment: { UPSTREAM: 'http://127.0.0.1:8080/' } }, 'info', 'expects the workload main at localhost'],
  [{ environment: { MAIN_HOST: 'localhost' } }, 'info', 'an entry in sidecars'],
  [{ environment: { DB_PASSWORD: 'planted' } }, 'info', 'DB_PASSWORD looks like a secret'],
  [{ environment: { DATABASE_URL: 'postgres://shop:planted@db/shop' } }, 'info', 'DATABASE_URL looks like a secret'],
  [{ environment: { KEY: SecretValue.secretsManager('db').unsafeUnwrap() } }, 'error', 'dynamic reference'],
];

it.each(CASES.map(([options, kind, text]) => [text, kind, options] as const))('reports: %s', (text, kind, options) => {
  const { cluster, stack } = synth({});
  cluster.addWorkload(Workload.container({ name: 'other', image: 'shop:1', ...options }));
  const found = messages(stack);
  expect(found).toEqual([expect.stringContaining(text)]);
  expect(found[0]).toMatch(new RegExp(`^${kind}: (?!.*planted)`));
});

it('accepts variables that only refer to secrets, and all ports for a process', () => {
  const environment = {
    MAX_TOKENS: '512',
    DB_SECRET: 'arn:aws:secretsmanager:x',
    USE_TOKEN: 'true',
    URL: 'redis://cache:6379/0',
  };
  const workload = Workload.process({ command: ['torchrun'], environment, peerPorts: [ec2.Port.allTcp()] });
  expect(messages(synth({ workload }).stack)).toEqual([]);
  expect(workload._taskUsers?.services).toEqual(['main']);
});

it('refuses to stop a server at the start of the drain', () => {
  const workload = Workload.container({ image: 'shop:1', port: WEB.port, stopWhen: StopWhen.DRAIN_STARTS });
  expect(messages(synth({ workload }).stack)).toEqual([expect.stringContaining('still sends requests')]);
});
