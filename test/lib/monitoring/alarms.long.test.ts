/**
 * The alarms of a real stack, with its real functions and load balancer. The test ends CloudWatch's minutes itself, so
 * hours take seconds. For the causes it also plays the agents. The ordinary interruption has real ones.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { CreateTagsCommand } from '@aws-sdk/client-ec2';
import { RegisterTargetsCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { repairTag } from '@synkti/core/cloud/repair-tag';
import { aliveMembersTag, STOPPED_UPDATE, TAG } from '@synkti/core/cloud/tags';
import { wallMs } from '@synkti/core/time';
import { type AwsEmulator, deploy, type Stack, startEmulator } from '@synkti/emulator';
import { eventually } from '@synkti/emulator/test/eventually';
import type { RunInstanceView as InstanceView } from '@synkti/emulator/test/internals';
import { placesOf } from '@synkti/rehearsal/app';
import { findBundles } from '@synkti/rehearsal/command';
import { readSettings, run, templateHooks } from '@synkti/rehearsal/test/internals';
import { AWS_CLI } from '@synkti/testing/programs';
import { build } from 'esbuild';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Workload } from '../../../lib/index.ts';
import { synthesizeCluster } from '../../integ/template.ts';

const NODES = 2;
const folder = mkdtempSync(join(tmpdir(), 'synkti-alarms-'));
/** A container registry, which the reconciler asks for the image. */
let hasImage = true;
const registry = createServer((_, response) => {
  if (hasImage) response.end();
  else response.writeHead(404).end('{"errors":[{"code":"MANIFEST_UNKNOWN"}]}');
});
beforeAll(() => once(registry.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => void registry.close());
function workload(): Workload {
  const image = `127.0.0.1:${(registry.address() as AddressInfo).port}/web:1`;
  return Workload.container({ image, port: 8080, healthCheck: { path: '/health' } });
}

const synthesize = (waitForHealthyNode: boolean): string =>
  synthesizeCluster(join(folder, String(waitForHealthyNode)), { desired: NODES }, workload(), undefined, {
    monitoring: { alarms: true },
    waitForHealthyNode,
  });
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** `EmptySlots` of `Stack-WebEmptySlots1A2B3C4D-XYZ`. */
const idOf = (name: string): string => /Web(\w+?)[0-9A-F]{8}\b/.exec(name)?.[1] ?? name;
const firing = ({ alarms }: AwsEmulator): string[] =>
  alarms.list().flatMap(({ AlarmName, StateValue }) => (StateValue === 'ALARM' ? [idOf(AlarmName)] : []));
const everFired = ({ alarms }: AwsEmulator): string[] =>
  alarms.history().flatMap(({ AlarmName, HistorySummary }) => (/to ALARM/.test(HistorySummary) ? [AlarmName] : []));

const reconcilerOf = (functions: AwsEmulator['functions']) =>
  functions.get(functions.list().find(({ FunctionName }) => FunctionName.includes('Reconciler'))?.FunctionName ?? '');

const FAST_RECONCILER = join(folder, 'fast-reconciler');
const bundleFastReconciler = () =>
  build({
    entryPoints: [join(import.meta.dirname, 'fast-reconciler.ts')],
    outfile: join(FAST_RECONCILER, 'index.mjs'),
    ...({ bundle: true, platform: 'node', format: 'esm', logLevel: 'error' } as const),
    mainFields: ['module', 'main'],
    banner: { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" },
  });

async function reconcile({ functions }: AwsEmulator): Promise<void> {
  await functions.invoke(reconcilerOf(functions).FunctionName, '{}');
}

/** Lets minutes pass with ten requests in each, and with a run of the reconciler at its interval. */
async function pass(cloud: AwsEmulator, minutes: number, interval = 5): Promise<void> {
  const url = cloud.elb.balancers()[0]?.listeners[0]?.url ?? '';
  for (let minute = 0; minute < minutes; minute++) {
    if (minute % interval === 0) await reconcile(cloud);
    // Long waits need no traffic.
    for (let n = 0; n < 10 && minutes <= 60; n++) await (await fetch(url)).text();
    cloud.alarms.endMinute();
  }
}

describe('each alarm fires for its cause, and no other one does', { timeout: 300_000 }, () => {
  let cloud: AwsEmulator;
  let stack: Stack;
  /** The function as the stack has deployed it. */
  let reconciler: ReturnType<typeof reconcilerOf>;
  const servers = new Map<string, Server>();
  /** The status of the first node's health check, and of all other requests. */
  let statuses = { health: 200, page: 200 };
  const written = new Set<string>();

  const nodes = (): InstanceView[] => cloud.instances().filter(({ state }) => state === 'running');
  const first = (): string => nodes()[0]?.instanceId ?? '';
  const healthy = (count: number) =>
    eventually(`${count} healthy targets`, () => {
      const targets = cloud.elb.targetGroups()[0]?.targets ?? [];
      return targets.filter(({ state }) => state === 'healthy').length === count;
    });

  async function tag(Key: string, Value: string, Resources = [first()]): Promise<void> {
    if (Key !== TAG.state) written.add(Key);
    await stack.clients.ec2.send(new CreateTagsCommand({ Resources, Tags: [{ Key, Value }] }));
  }

  /** Does what the agents of new nodes would do. */
  async function serve(): Promise<void> {
    await eventually('all nodes run', () => nodes().length === NODES);
    const TargetGroupArn = cloud.elb.targetGroups()[0]?.arn;
    for (const { instanceId, insideIp } of nodes().filter(({ instanceId }) => !servers.has(instanceId))) {
      const server = createServer(({ url }, response) => {
        const status = url !== '/health' ? statuses.page : instanceId === first() ? statuses.health : 200;
        response.writeHead(status, { connection: 'close' }).end();
      });
      servers.set(instanceId, server.listen(8080, insideIp));
      await tag(TAG.state, 'serving', [instanceId]);
      await stack.clients.elb.send(
        new RegisterTargetsCommand({ TargetGroupArn, Targets: [{ Id: instanceId, Port: 8080 }] }),
      );
    }
    await healthy(NODES);
  }

  /** Only the reconciler reacts, because the rules for events are off. */
  async function loseNode(instanceId = first()): Promise<void> {
    cloud.fail(instanceId, { seenAfterMs: 0 });
    servers.get(instanceId)?.close();
    const isGone = (one: InstanceView): boolean => one.instanceId === instanceId && one.state === 'terminated';
    await eventually('the node is gone', () => cloud.instances().some(isGone));
  }

  const deadLetters = (): string => cloud.queues.list().find(({ name }) => name.includes('DeadLetters'))?.name ?? '';

  beforeAll(async () => {
    const path = synthesize(false);
    const template = JSON.parse(readFileSync(path, 'utf8'));
    const { zones, pools } = placesOf(template, { region: 'eu-west-1' });
    cloud = await startEmulator({
      seed: 'alarms',
      region: 'eu-west-1',
      zones: zones.map((name) => ({ name, subnetId: `subnet-${name}` })),
      pools: pools.map((pool) => ({ ...pool, spotPrice: 0.03, onDemandPrice: 0.1, capacity: null })),
      launchDelayMs: 0,
      shutdownMs: 0,
      machine: null,
      // No schedule, delivery, or minute ends by itself.
      timeScale: 100,
      balancer: { timeScale: 0.02, deregistrationLagMs: 0 },
      lambdaSdk: [findBundles().lambdaSdk],
    });
    for (const { Type, Properties } of Object.values<{ Type: string; Properties: object }>(template.Resources)) {
      if (Type === 'AWS::Events::Rule') Object.assign(Properties, { State: 'DISABLED' });
    }
    // CloudWatch evaluates an alarm from its creation on, while the rest of the stack still takes minutes.
    const onEvent = ({ logicalId }: { readonly logicalId: string }): void => {
      if (logicalId.includes('EmptySlots')) cloud.alarms.endMinute();
    };
    const hooks = templateHooks({ docker: true, gossip: 'local' });
    stack = await deploy({ template, stackName: 'Alarms', assetsDir: dirname(path), hooks, onEvent }, cloud);
    reconciler = reconcilerOf(cloud.functions);
    await bundleFastReconciler();
  }, 600_000);

  afterAll(async () => {
    for (const server of servers.values()) server.close();
    stack.close();
    await cloud.stop();
  });

  it('none fires during the first deployment', () => {
    cloud.alarms.endMinute();
    expect(cloud.alarms.list().map(({ StateValue }) => StateValue)).toEqual(cloud.alarms.list().map(() => 'OK'));
    expect(everFired(cloud)).toEqual([]);
  });

  const soon = () => wallMs(Date.now() + 600_000);
  const shared = () => repairTag({ action: 'shared', workload: 'web', restarts: 1, atMs: wallMs(Date.now()) });
  function deleteImage(): void {
    hasImage = false;
  }
  async function failLaunches(): Promise<void> {
    await cloud.functions.create({ ...reconciler, code: FAST_RECONCILER });
    cloud.setCapacity({}, 0, 'VcpuLimitExceeded');
    await loseNode();
  }

  /** The first alarm is the one for the cause. It is still quiet after `quiet` minutes, and fires by `minutes`. */
  const CAUSES: readonly (readonly [
    alarms: readonly string[],
    cause: string,
    quiet: number,
    minutes: number,
    start: () => unknown,
    interval?: number,
  ])[] = [
    // The metrics of a load balancer are three minutes late.
    [['FailedRequests'], 'the service answers 500', 5, 6, () => Object.assign(statuses, { page: 500 })],
    [
      ['TooFewHealthyNodes'],
      'a node fails its health check',
      12,
      13,
      () => {
        statuses.health = 503;
        return healthy(NODES - 1);
      },
    ],
    [['EmptySlots'], 'the reconciler does not run', 20, 26, () => {}, Number.NaN],
    [['OperatorActionRequired'], 'a dead letter', 5, 6, () => cloud.queues.send(deadLetters(), '{}')],
    [['OperatorActionRequired'], 'a crash loop', 5, 6, () => tag(TAG.crashLoop, 'web')],
    [['OperatorActionRequired'], 'a shared failure', 5, 6, () => tag(TAG.repair, shared())],
    [['OperatorActionRequired'], 'a stopped update', 5, 6, () => tag(TAG.blockedDisruption, `${STOPPED_UPDATE}no`)],
    [['OperatorActionRequired'], 'a partition', 5, 6, () => tag(TAG.aliveMembers, aliveMembersTag(1, soon()))],
    [['OperatorActionRequired'], 'a deleted image', 5, 6, deleteImage],
    [['NodeLaunchesDenied'], 'EC2 denies a node', 0, 1, () => tag(TAG.launchDenied, 'UnauthorizedOperation')],
    [
      ['FallbackActive'],
      'no agent replaces three lost nodes',
      0,
      1,
      async () => {
        for (let lost = 0; lost < 3; lost++) {
          expect(firing(cloud)).toEqual([]);
          await loseNode();
          await reconcile(cloud);
          await serve();
          if (lost < 2) await pass(cloud, 1);
        }
      },
    ],
    [
      ['ExcessCost'],
      'a node stays on-demand',
      340,
      361,
      async () => {
        cloud.setCapacity({ capacityType: 'spot' }, 0);
        await loseNode();
        await reconcile(cloud);
        await serve();
      },
      20,
    ],
    [
      ['EmptySlots', 'FallbackActive', 'OperatorActionRequired', 'TooFewHealthyNodes'],
      'a slot stays empty',
      10,
      13,
      failLaunches,
    ],
    [['OperatorActionRequired'], 'a quota', 5, 6, failLaunches],
  ];

  it('has a row for each alarm of the stack', () => {
    const covered = new Set(CAUSES.map(([[alarm]]) => alarm));
    expect(cloud.alarms.list().map(({ AlarmName }) => idOf(AlarmName))).toEqual([...covered].sort());
  });

  describe('causes', () => {
    beforeEach(async () => {
      statuses = { health: 200, page: 200 };
      hasImage = true;
      cloud.setCapacity({}, null);
      cloud.queues.purge(deadLetters());
      const ids = cloud.instances().map(({ instanceId }) => instanceId);
      for (const key of written) await tag(key, '', ids);
      for (const { instanceId, lifecycle } of nodes()) if (lifecycle !== 'spot') await loseNode(instanceId);
      await cloud.functions.create(reconciler);
      while (nodes().length < NODES) await reconcile(cloud);
      await serve();
      // CloudWatch forgets the last cause.
      for (let minute = 0; minute < 200; minute++) cloud.alarms.endMinute();
      await pass(cloud, 5);
      expect(firing(cloud)).toEqual([]);
    });

    for (const [alarms, cause, quiet, minutes, start, interval] of CAUSES)
      it(`${alarms.join(', ')}: ${cause}`, async () => {
        await start();
        await pass(cloud, quiet, interval);
        expect(firing(cloud)).not.toContain(alarms[0]);
        await pass(cloud, minutes - quiet, interval);
        expect(firing(cloud)).toEqual(alarms.toSorted());
      });
  });
});

describe('an ordinary interruption', () => {
  let fired: string[] = ['The rehearsal did not reach its end.'];
  let interrupted = 0;
  let listed = '';

  beforeAll(async () => {
    hasImage = true;
    const bundles = findBundles();
    const flags = { rate: '20', seed: 'alarms', interrupt: ['0@1s'], keep: true, template: synthesize(true) };
    await run({
      settings: await readSettings(flags, bundles),
      bundles,
      screen: { print: () => {}, line: () => {}, pin: () => {}, refresh: () => {}, close: () => {} },
      signal: new AbortController().signal,
      hold: async ({ cloud }) => {
        await pass(cloud, 20);
        fired = everFired(cloud);
        interrupted = cloud.instances().filter(({ interruption }) => interruption !== null).length;
        if (AWS_CLI === null) return;
        const words = ['cloudwatch', 'describe-alarms', '--query', 'MetricAlarms[].StateValue', '--output', 'text'];
        const env = { PATH: process.env.PATH, HOME: cloud.runDir, ...cloud.environment };
        listed = (await promisify(execFile)(AWS_CLI, [...words, '--endpoint-url', cloud.endpoint], { env })).stdout;
      },
    });
  }, 300_000);

  it('raises no alarm', () => expect({ interrupted, fired }).toEqual({ interrupted: 1, fired: [] }));

  it.skipIf(AWS_CLI === null)('leaves all alarms OK for the AWS CLI', { tags: 'aws-cli' }, () => {
    expect(listed).toMatch(/^OK(\s+OK){6,}\s*$/);
  });
});
