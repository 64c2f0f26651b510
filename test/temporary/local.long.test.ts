/**
 * Creates three clusters at the same time in the AWS emulator with real processes. One scope ends with an exception,
 * one process gets a signal, and one is killed. No resources are left of any of them. The deletion of running nodes
 * takes most of the time.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { DescribeLaunchTemplatesCommand } from '@aws-sdk/client-ec2';
import { DescribeLoadBalancersCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { ListBucketsCommand } from '@aws-sdk/client-s3';
import { GetParametersByPathCommand } from '@aws-sdk/client-ssm';
import { findStack } from '@synkti/client/stacks';
import { startEmulator } from '@synkti/emulator';
import { eventually } from '@synkti/emulator/test/eventually';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { NODE_MACHINE, planFromUserData, templateHooks } from '@synkti/rehearsal/test/internals';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Workload } from '../../lib/index.ts';
import { type Aws, openAws } from '../../lib/temporary/aws.ts';
import { createTemporaryCluster } from '../../lib/temporary/create.ts';
import { listTemporaryClusters } from '../../lib/temporary/list.ts';

let cloud: AwsEmulator;
let aws: Aws;
const children: ChildProcess[] = [];
let beforeResource = async (_logicalId: string): Promise<void> => {};

beforeAll(async () => {
  cloud = await startEmulator({
    seed: 'borrow',
    zones: ['a', 'b'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` })),
    pools: [],
    hasUsedSpot: true,
    launchDelayMs: 500,
    shutdownMs: 1_000,
    timeScale: 0.1,
    machine: { ...NODE_MACHINE, command: [], plan: planFromUserData() },
    balancer: { timeScale: 0.1 },
    stacks: { ...templateHooks({ timeScale: 0.05, gossip: 'local' }), beforeResource: (id) => beforeResource(id) },
  });
  aws = await openAws({ endpoint: cloud.endpoint, region: 'us-east-1' });
});

afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  aws.close();
  await cloud.stop();
});

interface Owner {
  readonly child: ChildProcess;
  /** Exit code and signal. */
  readonly ended: Promise<unknown[]>;
  readonly stackId: string;
}

/** Starts a process that owns a cluster. */
function spawnOwner(name: string): ChildProcess {
  const program = join(import.meta.dirname, 'owner.ts');
  const child = spawn(process.execPath, [program, cloud.endpoint, name], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  children.push(child);
  return child;
}

/** Waits until its cluster is ready. */
async function startOwner(name: string): Promise<Owner> {
  const child = spawnOwner(name);
  const ended = once(child, 'exit');
  let said = '';
  child.stdout?.on('data', (data: Buffer) => {
    said += data.toString('utf8');
  });
  const ready = await eventually(`${name} is ready`, () => /"stackId":"([^"]+)"/.exec(said)).catch((error) => {
    throw new Error(`${error.message}; it said: ${said}`);
  });
  return { child, ended, stackId: ready[1] ?? '' };
}

/** The minimum lease is two minutes. This reduces it to one second. */
async function shortenLease(stack: string): Promise<string> {
  const sweep = cloud.functions
    .list()
    .find(({ FunctionName: name }) => name.startsWith(stack.slice(0, 20)) && name.includes('Reconciler'));
  if (sweep === undefined) throw new Error(`${stack} has no reconciler`);
  const Variables = { ...sweep.Environment.Variables, SYNKTI_LEASE_MS: '1000' };
  await cloud.functions.create({ ...sweep, Environment: { Variables } });
  return sweep.FunctionName;
}

const statusOf = async (id: string): Promise<string | undefined> =>
  (await findStack(aws.cloudformation, id))?.StackStatus;

it('deletes all resources when a scope throws, a process gets a signal, and a process is killed', async () => {
  const where = { endpoint: cloud.endpoint, region: 'us-east-1' };
  const owners = Promise.all([startOwner('killed'), startOwner('asked')]);
  const server =
    "require('node:http').createServer((_, r) => r.end('mine')).listen(process.env.PORT, process.env.HOST)";
  let mine = '';
  const scope = async (): Promise<void> => {
    await using cluster = await createTemporaryCluster({
      ...where,
      nodes: 2,
      workload: Workload.process({
        command: [process.execPath, '-e', server],
        port: 8080,
        healthCheck: { path: '/' },
      }),
    });
    mine = cluster.stackId;
    const [killed, asked] = await owners;
    expect(await (await fetch(cluster.endpoint ?? '')).text()).toBe('mine');
    expect((await cluster.nodes()).map(({ phase, slot }) => `${slot} ${phase}`)).toEqual(['0 serving', '1 serving']);

    // Each cluster has its own stack and names its owner.
    const standing = await listTemporaryClusters(where);
    expect(standing.map(({ stackId }) => stackId).sort()).toEqual([killed.stackId, asked.stackId, mine].sort());
    expect(standing.map(({ owner }) => owner?.pid).sort()).toEqual(
      [killed.child.pid, asked.child.pid, process.pid].sort(),
    );

    killed.child.kill('SIGKILL');
    asked.child.kill('SIGTERM');
    const sweep = await shortenLease('synkti-temporary-killed');
    await eventually('the reconciler deletes the stack of the killed process', async () => {
      await cloud.functions.invoke(sweep, '{}').catch(() => {});
      return (await statusOf(killed.stackId))?.startsWith('DELETE_');
    });
    expect(await statusOf(mine)).toBe('CREATE_COMPLETE');
    throw new RangeError('of the program');
  };
  await expect(scope()).rejects.toThrow(RangeError);
  expect(await statusOf(mine)).toBe('DELETE_COMPLETE');

  // The process first deleted its cluster, and then exited with the signal.
  const [killed, asked] = await owners;
  expect(await asked.ended).toEqual([null, 'SIGTERM']);
  expect(await statusOf(asked.stackId)).toBe('DELETE_COMPLETE');
  await eventually(
    'the cluster of the killed process is deleted',
    async () => (await statusOf(killed.stackId)) === 'DELETE_COMPLETE',
    40_000,
  );

  expect(await listTemporaryClusters(where)).toEqual([]);
  expect(new Set(cloud.instances().map(({ state }) => state))).toEqual(new Set(['terminated']));
  expect(cloud.functions.list()).toEqual([]);
  const { Buckets = [] } = await aws.s3.send(new ListBucketsCommand({}));
  expect(Buckets.map(({ Name }) => Name)).toEqual(['cdk-hnb659fds-assets-123456789012-us-east-1']);
  const { Parameters } = await aws.ssm.send(new GetParametersByPathCommand({ Path: '/synkti', Recursive: true }));
  expect(Parameters).toEqual([]);
  const { LaunchTemplates } = await aws.ec2.send(new DescribeLaunchTemplatesCommand({}));
  expect(LaunchTemplates).toEqual([]);
  const { LoadBalancers } = await aws.elbv2.send(new DescribeLoadBalancersCommand({}));
  expect(LoadBalancers).toEqual([]);
});

it('launches no node if Ctrl-C comes while the load balancer is not ready', async () => {
  const launched = cloud.instances().length;
  const child = spawnOwner('canceled');
  const ended = once(child, 'exit');
  let ranSchedules = false;
  beforeResource = async (id) => {
    if (!/Listener/.test(id)) return;
    const schedules = () => cloud.bus.rules().filter(({ ScheduleExpression }) => ScheduleExpression !== undefined);
    await eventually('the spec and a schedule exist', () => cloud.parameter('/synkti/canceled/spec') && schedules()[0]);
    for (const { Arn, Input = '{}' } of schedules().flatMap(({ targets }) => [...targets.values()])) {
      ranSchedules = (await cloud.functions.invoke(Arn, Input)).ok;
    }
    child.kill('SIGINT');
    const isDeleting = async () => (await statusOf('synkti-temporary-canceled')) === 'DELETE_IN_PROGRESS';
    await eventually('the owner deletes the stack', isDeleting);
  };
  expect(await ended).toEqual([null, 'SIGINT']);
  expect(ranSchedules).toBe(true);
  expect(cloud.instances().slice(launched)).toEqual([]);
  expect([await statusOf('synkti-temporary-canceled'), cloud.functions.list()]).toEqual([undefined, []]);
});
