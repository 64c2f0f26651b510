import { CreateFleetCommand, CreateLaunchTemplateCommand, CreateTagsCommand, EC2Client } from '@aws-sdk/client-ec2';
import {
  CreateTargetGroupCommand,
  DescribeTargetHealthCommand,
  ElasticLoadBalancingV2Client,
  RegisterTargetsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { createFallbackCloud } from '@synkti/aws/fallback/cloud';
import { limited } from '@synkti/aws/fallback/run';
import type { AnyCall } from '@synkti/core/cloud/fallback-calls';
import { launchFromTags, TAG } from '@synkti/core/cloud/tags';
import type { MetricName } from '@synkti/core/metrics';
import { seededRng } from '@synkti/core/rng';
import type { Spec } from '@synkti/core/spec/spec';
import { specParameterName } from '@synkti/core/spec/spec';
import { specOf } from '@synkti/core/test/fixtures';
import { monoMs, wallMs } from '@synkti/core/time';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator, EmulatorOptions, InstanceView } from '@synkti/emulator/test/internals';
import type { HandlerParts, LambdaContext } from '../host.ts';
import type { Telemetry } from '../telemetry.ts';

const zones = ['a', 'b'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
const pools = zones.map(({ name }) => ({
  instanceType: 'm7g.large',
  zone: name,
  spotPrice: 0.03,
  onDemandPrice: 0.1,
  capacity: null,
}));
const BUCKET = 'synkti-web';
/** Real pauses are shorter by this factor. Time passes only in pauses, so a slow machine exceeds no limit. */
const SPEED = 40;

export const CONTEXT: LambdaContext = { getRemainingTimeInMillis: () => 120_000 };

/** The AWS emulator without agents, and the dependencies of the handlers. */
export interface World {
  readonly cloud: AwsEmulator;
  readonly spec: Spec;
  readonly targetGroupArn: string;
  readonly parts: HandlerParts;
  readonly calls: AnyCall[];
  readonly counted: Map<MetricName, number>;
  readonly logged: { readonly code: string; readonly fields: Readonly<Record<string, unknown>> }[];
  /** Moves the wall clock of the functions. */
  skewMs: number;
  publish(change: Partial<Spec>): Promise<void>;
  /** Launches a node with any tags, as another program could. */
  launch(tags: Readonly<Record<string, string>>): Promise<string>;
  tag(instanceId: string, state: string): Promise<void>;
  register(instanceId: string): Promise<void>;
  targets(): Promise<string[]>;
  /** The running nodes with their slots, as `slot.generation`. */
  slots(): string[];
  live(): InstanceView[];
  stop(): Promise<void>;
}

export async function startWorld(options: Partial<EmulatorOptions> = {}, change: Partial<Spec> = {}): Promise<World> {
  const cloud = await startEmulator({
    seed: 1,
    zones,
    pools,
    launchDelayMs: 0,
    shutdownMs: 50,
    machine: null,
    ...options,
  });
  const keys = cloud.userKeys;
  const config = { endpoint: cloud.endpoint, region: cloud.region, credentials: keys };
  const [ec2, elb, ssm] = [new EC2Client(config), new ElasticLoadBalancingV2Client(config), new SSMClient(config)];
  const fallback = createFallbackCloud({ ...config, credentials: async () => keys });
  const { LaunchTemplate } = await ec2.send(
    new CreateLaunchTemplateCommand({ LaunchTemplateName: 'nodes', LaunchTemplateData: { ImageId: 'ami-00000001' } }),
  );
  const { TargetGroups } = await elb.send(
    new CreateTargetGroupCommand({ Name: 'web', Protocol: 'HTTP', Port: 8080, VpcId: 'vpc-1', TargetType: 'instance' }),
  );
  const targetGroupArn = TargetGroups?.[0]?.TargetGroupArn ?? '';
  cloud.s3.createBucket(BUCKET);
  const base = specOf();
  const first = base.workloads[0];
  if (first === undefined) throw new Error('The spec has no workload.');
  let spec: Spec = {
    ...base,
    launch: {
      ...base.launch,
      templateId: LaunchTemplate?.LaunchTemplateId ?? '',
      templateVersion: 1,
      pools: zones.map(({ name, subnetId }) => ({ instanceType: 'm7g.large', zone: name, subnetId })),
    },
    workloads: [{ ...first, targetGroupArns: [targetGroupArn] }],
    bucket: BUCKET,
    ...change,
  };
  const calls: AnyCall[] = [];
  const counted = new Map<MetricName, number>();
  const logged: World['logged'] = [];
  const telemetry: Telemetry = {
    log: (_level, code, fields) => logged.push({ code, fields }),
    count(values) {
      for (const [name, value] of Object.entries(values))
        for (const one of [value ?? []].flat())
          counted.set(name as MetricName, (counted.get(name as MetricName) ?? 0) + one);
    },
  };
  const rng = seededRng(1);
  let nowMs = 0;
  const world: World = {
    cloud,
    get spec() {
      return spec;
    },
    targetGroupArn,
    skewMs: 0,
    calls,
    counted,
    logged,
    parts: {
      settings: {
        cluster: 'web',
        specParameter: specParameterName('web'),
        drainDocument: null,
        region: cloud.region,
        lease: null,
      },
      callAws: limited((call, timeoutMs) => {
        calls.push(call);
        return fallback.call(call, timeoutMs);
      }),
      clock: () => ({
        nowMs: monoMs(nowMs),
        wallMs: wallMs(Date.now() + world.skewMs),
        rng,
      }),
      pause: async (ms) => {
        const endMs = nowMs + ms;
        await new Promise((resolve) => setTimeout(resolve, ms / SPEED));
        nowMs = Math.max(nowMs, endMs);
      },
      telemetry,
    },
    publish: async (next) => {
      spec = { ...spec, ...next, version: spec.version + 1 };
      const Value = JSON.stringify(spec);
      await ssm.send(
        new PutParameterCommand({ Name: specParameterName('web'), Value, Type: 'String', Overwrite: true }),
      );
    },
    launch: async (tags) => {
      const { Instances } = await ec2.send(
        new CreateFleetCommand({
          Type: 'instant',
          TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'on-demand' },
          LaunchTemplateConfigs: [
            {
              LaunchTemplateSpecification: { LaunchTemplateId: spec.launch.templateId, Version: '1' },
              Overrides: [{ InstanceType: 'm7g.large', SubnetId: 'subnet-a' }],
            },
          ],
          TagSpecifications: [
            { ResourceType: 'instance', Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })) },
          ],
        }),
      );
      return Instances?.[0]?.InstanceIds?.[0] ?? '';
    },
    tag: async (instanceId, state) => {
      await ec2.send(new CreateTagsCommand({ Resources: [instanceId], Tags: [{ Key: TAG.state, Value: state }] }));
    },
    register: async (instanceId) => {
      await elb.send(
        new RegisterTargetsCommand({ TargetGroupArn: targetGroupArn, Targets: [{ Id: instanceId, Port: 8080 }] }),
      );
    },
    targets: async () => {
      const answer = await elb.send(new DescribeTargetHealthCommand({ TargetGroupArn: targetGroupArn }));
      return (answer.TargetHealthDescriptions ?? [])
        .filter(({ TargetHealth }) => TargetHealth?.State !== 'draining')
        .map(({ Target }) => Target?.Id ?? '');
    },
    live: () => cloud.instances().filter(({ state }) => state === 'pending' || state === 'running'),
    slots: () =>
      world
        .live()
        .map(({ tags }) => launchFromTags(tags))
        .map((slotLaunch) => (slotLaunch === null ? 'none' : `${slotLaunch.slot}.${slotLaunch.generation}`))
        .sort(),
    stop: async () => {
      for (const client of [ec2, elb, ssm]) client.destroy();
      fallback.close();
      await cloud.stop();
    },
  };
  await world.publish({});
  return world;
}

/** Returns an EC2 event as a message of the queue. */
export function message(detailType: string, detail: object, messageId = 'm1') {
  const event = {
    version: '0',
    id: messageId,
    source: 'aws.ec2',
    'detail-type': detailType,
    time: '2026-01-17T10:00:00Z',
    resources: [],
    detail,
  };
  return { messageId, body: JSON.stringify(event) };
}

export const warning = (instanceId: string, messageId = 'm1') =>
  message(
    'EC2 Spot Instance Interruption Warning',
    { 'instance-id': instanceId, 'instance-action': 'terminate' },
    messageId,
  );

export const ending = (instanceId: string, state = 'terminated', messageId = 'm1') =>
  message('EC2 Instance State-change Notification', { 'instance-id': instanceId, state }, messageId);
