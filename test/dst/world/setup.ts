/** The `cluster` and `aws` lines of a story: what is deployed, and how AWS behaves. The defaults are a deployment's. */
import { type AwsBehavior, DEFAULT_BEHAVIOR, UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { TAG } from '@synkti/core/cloud/tags';
import { estimatedPrice, type InstanceSize, instanceSize } from '@synkti/core/hardware/instance-sizes';
import type { DeploymentSpec } from '@synkti/core/spec/deployment';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import { DEFAULT_SCALING, type PoolSpec } from '@synkti/core/spec/spec';
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { vCpusOf } from '@synkti/emulator/test/internals';
import { timeIn, type Words } from '../story/words.ts';

export const BUCKET = 'synkti-dst';
export const CLUSTER = 'dst';
export const REGION = 'us-east-1';
export const ZONES = ['a', 'b', 'c'].map((letter) => REGION + letter);
/** A story can name further zones. */
export const ALL_ZONES = [...'abcdef'].map((letter) => REGION + letter);
export const TWO_TYPES = ['m7g.large', 'c7g.large'];
/** The memory that a node has for replicas, and its GPU memory if they ask for some. */
export const MEMORY_MIB = 1024;
/** The requests in flight that a node should have, if the cluster scales with its load. */
export const IN_FLIGHT_PER_NODE = 10;
export const WORKER_STOP_MS = 20 * SECOND_MS;

const TYPE_LISTS: Readonly<Record<string, readonly string[]>> = {
  mixed: ['c7g', 'm7g', 'r7g'].flatMap((family) =>
    ['large', 'xlarge', '2xlarge', '4xlarge', '8xlarge'].map((size) => `${family}.${size}`),
  ),
  gpus: ['g5.xlarge', 'g5.2xlarge', 'g5.12xlarge'],
  /** These count as alike, because they differ only in their GPUs' model and memory. */
  models: ['g4dn.xlarge', 'g5.xlarge', 'g6.xlarge'],
  both: [
    'c7i.large',
    'm7i.xlarge',
    'r7i.4xlarge',
    'g4dn.xlarge',
    'g4dn.4xlarge',
    'g5.xlarge',
    'g6.xlarge',
    'g6.12xlarge',
    'g6e.xlarge',
  ],
};

/** The checks do not ask the product's own table. */
const GPU_MODELS: Readonly<Record<string, string>> = { g4dn: 'T4', g5: 'A10G', g6: 'L4', g6e: 'L40S' };
export const modelOf = (type: string): string | undefined => GPU_MODELS[type.split('.')[0] ?? ''];

/** The default volume, and one with all options set, which the clusters for the largest disks have. */
export const ROOT_VOLUMES = [
  { deviceName: '/dev/xvda', sizeGiB: 20, iops: 3_000, throughput: 125, maxThroughput: 1_000 },
  { deviceName: '/dev/sda1', sizeGiB: 150, iops: 4_000, throughput: 500, maxThroughput: 500, keyId: 'alias/lab' },
] as const;

/** With these, a loss heals in a few minutes. The boot timeout is still longer than the lag of Describe calls. */
const SHORT_TIMEOUTS = {
  atRiskMs: 60_000,
  keepServingMs: 5_000,
  drainMs: 20_000,
  unresponsiveTimeoutMs: 60_000,
  bootTimeoutMs: 80_000,
};

export const typesIn = (words: Words): string[] | undefined =>
  words.list('types')?.flatMap((name) => TYPE_LISTS[name] ?? name);
export const zonesIn = (words: Words): string[] | undefined => words.list('zones')?.map((letter) => REGION + letter);

export const poolsOf = (types: readonly string[], zones: readonly string[]): PoolSpec[] =>
  zones.flatMap((zone) =>
    types.map((instanceType) => ({ instanceType, zone, subnetId: `subnet-${ALL_ZONES.indexOf(zone)}` })),
  );

/** A machine knows its size even if the name of its type does not tell it. */
export const sizeOf = (type: string): InstanceSize =>
  instanceSize(type) ?? { vCpus: vCpusOf(type), memoryMiB: 4096 * vCpusOf(type), gpus: 0, gpuMemoryMiB: 0 };

/** In dollars per hour. Spot costs 40% of On-Demand. */
export const priceOf = (type: string, lifecycle: string): number =>
  estimatedPrice(sizeOf(type)) * (lifecycle === 'spot' ? 0.4 : 1);

/** As an agent reads it from the metadata service. */
export const diskInTags = (tags: Readonly<Record<string, string>>): number | undefined =>
  Number(tags[TAG.disk]) || undefined;

export const targetGroupArn = (workload: string): string =>
  `arn:aws:elasticloadbalancing:${REGION}:123456789012:targetgroup/${workload}/0123456789abcdef`;

/** Like the construct, it gives a service the defaults for what the story does not set. alarms.ts explains the alarms. */
export function deploymentIn(words: Words, hasDefaults: boolean): DeploymentSpec {
  const bakeTimeMs = words.time('bake') ?? (hasDefaults ? 10 * MINUTE_MS : undefined);
  const deployment = {
    bakeTimeMs,
    isBakeTimeDefault: (hasDefaults && !words.has('bake')) || undefined,
    alarms: words.list('alarms'),
    errorAlarms: hasDefaults && (bakeTimeMs ?? 0) >= 6 * MINUTE_MS ? ['errors', 'unanswered'] : undefined,
    sharedBalancers: words.has('shared-balancer') ? ['web'] : undefined,
    maxSurgePercent: words.number('surge') ?? (hasDefaults ? 25 : undefined),
  };
  return JSON.parse(JSON.stringify(deployment));
}

export type Setup = ReturnType<typeof readSetup>;

export function readSetup(words: Words) {
  const scale = words.choice('scale', 'never', 'load', 'tasks');
  const min = words.number('min') ?? 0;
  const idleMs = words.time('idle');
  const maxTasks = words.number('tasks') ?? (scale === 'tasks' ? 32 : 0);
  const onDemandAfter = words.number('on-demand-after') ?? 3;
  const hasShortTimeouts = words.choice('timeouts', 'default', 'short') === 'short';
  const policy = { ...DEFAULT_POLICY, ...(hasShortTimeouts && SHORT_TIMEOUTS) };
  const behavior = Object.entries(UNVERIFIED_BEHAVIOR).flatMap(([name, [first, ...others]]) =>
    words.has(name) ? [[name, words.choice(name, first, ...others)]] : [],
  );
  const hasWeb = words.has('web') || maxTasks === 0;
  const isService = hasWeb || ['singleton', 'worker', 'consumer', 'replicas'].some((name) => words.has(name));
  // Stories about other things turn the defaults off, which makes them shorter.
  const hasDefaults = words.choice('defaults', 'on', 'off') === 'on' && isService;
  const reconcileMs = words.time('reconcile') ?? 5 * MINUTE_MS;
  const setup = {
    seed: words.number('seed') ?? 1,
    /** The first number of slots. */
    nodes: words.number('nodes') ?? (scale === 'never' ? 3 : min),
    scale,
    min,
    max: words.number('max') ?? 10,
    totalVCpuMax: words.number('vcpus'),
    cooldownMs: idleMs ?? 5 * MINUTE_MS,
    scaleOutMs: words.time('scale-out') ?? DEFAULT_SCALING.scaleOutCooldownMs,
    /** How a cluster that scales with its load measures that. */
    metric: words.choice('metric', 'concurrency', 'requests', 'cpu', 'gpu', 'sqs'),
    overprovision: words.number('overprovision'),
    hasDefaultCooldown: idleMs === undefined,
    /** `schedule=0m-10m:2,25m-10h:2` asks for two nodes in these times after midnight. Stories start on day 4, a Thursday. */
    schedule: (words.list('schedule') ?? []).map((entry) => {
      const [from = '', to = '', nodes] = entry.split(/[-:]/);
      const calendar = { days: words.list('days')?.map(Number), timeZone: words.text('time-zone') };
      return {
        fromMinute: timeIn(from) / MINUTE_MS,
        toMinute: timeIn(to) / MINUTE_MS,
        min: Number(nodes),
        ...calendar,
      };
    }),
    /** The time of day at which the story starts. */
    startMs: words.time('start') ?? 0,
    types: typesIn(words) ?? TWO_TYPES,
    zones: zonesIn(words) ?? ZONES,
    maxNodeAgeMs: words.time('age'),
    onDemandAfter: words.has('spot-only') ? null : onDemandAfter,
    onDemandBase: words.number('base'),
    balanceZones: words.has('unbalanced') ? false : undefined,
    maxZoneSpotPercent: words.number('zone-share'),
    policy: {
      ...policy,
      rebalance: words.choice('rebalance', 'standby', 'ignore', 'replace'),
      bootTimeoutMs: words.time('boot-timeout') ?? policy.bootTimeoutMs,
      trialMs: words.time('trial') ?? null,
      taskWaitMs: words.time('task-wait') ?? policy.taskWaitMs,
      ...(words.has('long-requests') && { drainMs: 5 * policy.drainMs, hurriedDrainMs: policy.drainMs }),
      deregistrationDelayMs: words.time('deregistration') ?? null,
      requestMs: words.has('long-requests') ? null : 30_000,
      reconcileMs,
      repair: !words.has('no-repair'),
      admission: words.choice('admission', 'finish', 'evacuate'),
    },
    deployment: deploymentIn(words, hasDefaults),
    /** The reconciler writes the metrics of the dashboard. */
    hasDashboard: words.has('dashboard'),
    preset: words.choice('preset', 'lan', 'local'),
    pacePercent: words.number('pace'),

    /** A cluster with tasks has the service `web` only on request. */
    hasWeb,
    /** With `none`, only the load balancer checks `web`. */
    health: words.choice('health', 'path', 'command', 'none'),
    /** The requests to `web` per minute. `load` does not change them. */
    traffic: words.number('traffic') ?? 300,
    /** How long the requests of `web` take. Without it, they end when their node leaves the load balancer. */
    requestMs: words.time('request'),
    singleton: words.has('singleton') ? words.choice('singleton', 'plain', 'served') : null,
    /** A workload that stops when its replacement is ready. */
    hasWorker: words.has('worker'),
    /** A workload that stops when a drain starts. */
    hasConsumer: words.has('consumer'),
    /** The numbers of replicas of the workloads `alpha` and `beta`. */
    replicas: (words.list('replicas') ?? []).map(Number),
    replicaMiB: words.number('replica-memory') ?? 300,
    replicaGpuMiB: words.number('replica-gpu-memory'),
    maxTasks,
    /** A target above `tasks=` asks for a backlog. */
    tasksPerNode: words.number('per-node') ?? maxTasks,
    taskMiB: words.number('task-memory'),
    maxDiskGiB: words.number('max-disk'),
    leaseMs: words.time('lease') ?? MINUTE_MS,
    criu: words.has('criu') ? words.choice('criu', 'works', 'fails') : null,
    cpuWaitMs: words.time('cpu-wait'),
    /** The client announces each submission with the same body, so that only the polls find it. */
    hasOldClient: words.has('old-client'),

    /** From a launch to the start of the agent. */
    launchDelayMs: words.time('boot') ?? 16 * SECOND_MS,
    /** The time that a node needs once for the data, packages, and image of a project: see inputs.ts. */
    prepareMs: words.time('prepare') ?? 0,
    /** What becomes of the preparations of a successor. The executions are not affected. */
    preparations: words.choice('preparations', 'work', 'fail', 'hang'),
    /** Until this time, no node can download packages in a preparation. */
    indexDownMs: words.time('index-down') ?? 0,
    describeLagMs: words.time('lag') ?? 2 * SECOND_MS,
    /** From the end of a minute until CloudWatch has its counts of requests. */
    metricsDelayMs: words.time('metrics-delay') ?? 3 * MINUTE_MS,
    /** How long EC2 lists an instance that has ended. */
    visibleMs: words.time('listed') ?? HOUR_MS,
    /** With `by-name`, EC2 often chooses a larger type of a request than the cheapest one. */
    prices: words.choice('prices', 'by-size', 'by-name'),
    behavior: { ...DEFAULT_BEHAVIOR, ...Object.fromEntries(behavior) } as AwsBehavior,
    /** Evaluates the nodes' real IAM policy for each launch, which needs a synthesis. */
    checksPermissions: words.has('iam'),
    /** No caller sees the claims and results of other callers. This shows which duplicates the claims prevent. */
    hidesClaims: words.has('unclaimed'),
    /** How far S3's clock is ahead. */
    s3SkewMs: words.time('s3-skew') ?? 0,
    /** S3 may return shorter pages. With short pages of leases, workers poll a few tasks like a large queue. */
    leasesPerPage: words.number('leases-per-page'),
    /** The time that one file of a checkpoint takes. */
    uploadMs: words.time('upload') ?? 500,
    /** With `requests`, a function only launches nodes for agents that may not. */
    functions: words.choice('functions', 'all', 'requests'),
    reconcileMs,
    /** With `off`, S3 denies the turn record to the agents, so that they start no voluntary replacement. */
    turns: words.choice('turns', 'on', 'off'),
    /** The longest time from an event to its function, and the shares of events that are lost or come twice. */
    eventDelayMs: words.time('event-delay') ?? 3 * SECOND_MS,
    lostEvents: words.number('lost-events') ?? 0,
    doubledEvents: words.number('doubled-events') ?? 0,
    /** The number of stages in which a deployment with a bake time or alarms waits. */
    stages: words.number('stages') ?? 16,
    /** See machine.ts. */
    timers: words.choice('timers', 'coarse', 'exact'),
  };
  words.rejectUnread();
  return setup;
}

function workloadsOf(setup: Setup): object[] {
  const { singleton, maxTasks, leaseMs, taskMiB, criu } = setup;
  const program = (name: string, more: object): object => ({ name, kind: 'process', command: [name], ...more });
  const served = (name: string, port: number): object => ({ port, targetGroupArns: [targetGroupArn(name)] });
  const gpuMemoryMiB = Math.max(...setup.types.map((type) => sizeOf(type).gpuMemoryMiB));
  const tasks = {
    maxTasks,
    leaseMs,
    gpuMemoryMiB,
    memoryMiB: taskMiB,
    ...(criu !== null && { suspend: { cpuWaitMs: setup.cpuWaitMs } }),
  };
  const solo = { replicas: 1, singleton: true, ...(singleton === 'served' && served('solo', 8090)) };
  const check = { path: { health: { path: '/health' } }, command: { healthCommand: { command: ['check'] } }, none: {} };
  return [
    setup.hasWeb && program('web', { ...served('web', 8080), ...check[setup.health], inFlightPath: '/in-flight' }),
    maxTasks > 0 && { name: 'tasks', kind: 'tasks', ...tasks },
    singleton !== null && program('solo', solo),
    setup.hasWorker && program('worker', { stopWhen: 'replacement-is-ready', stopTimeoutMs: WORKER_STOP_MS }),
    setup.hasConsumer && program('consumer', { stopWhen: 'drain-starts' }),
    ...setup.replicas.map((replicas, i) => {
      const name = i === 0 ? 'alpha' : 'beta';
      return program(name, {
        ...served(name, 8081 + i),
        replicas,
        memoryMiB: setup.replicaMiB,
        gpuMemoryMiB: setup.replicaGpuMiB,
      });
    }),
  ].filter((workload) => workload !== false);
}

/** The JSON of the first deployment. */
export function firstSpec(setup: Setup, templateId: string): object {
  const { scale, min, max, totalVCpuMax, schedule, onDemandAfter, onDemandBase, maxNodeAgeMs } = setup;
  const target =
    scale === 'tasks'
      ? { metric: 'tasks', perNode: setup.tasksPerNode }
      : { metric: setup.metric, perNode: IN_FLIGHT_PER_NODE };
  const scaling = {
    min,
    max,
    totalVCpuMax,
    schedule,
    targets: [target],
    ...(target.metric === 'sqs' && { sqs: { queueUrl: 'https://sqs.invalid/work', perNode: target.perNode } }),
    scaleOutCooldownMs: setup.scaleOutMs,
    overprovision: setup.overprovision,
    ...(!setup.hasDefaultCooldown && { scaleInCooldownMs: setup.cooldownMs }),
  };
  const pools = poolsOf(setup.types, setup.zones);
  const { deployment } = setup;
  return {
    format: 1,
    version: 1,
    cluster: CLUSTER,
    clusterUid: 'e1',
    desired: setup.nodes,
    ...(scale !== 'never' && { scaling }),
    launch: {
      templateId,
      templateVersion: 1,
      templateDigest: 't1-ami-1',
      pools,
      onDemandAfter,
      onDemandBase,
      balanceZones: setup.balanceZones,
      maxZoneSpotPercent: setup.maxZoneSpotPercent,
      maxNodeAgeMs,
      ...(setup.maxDiskGiB !== undefined && {
        maxTaskDiskGiB: setup.maxDiskGiB,
        rootVolume: ROOT_VOLUMES[setup.maxDiskGiB > 1_000 ? 1 : 0],
      }),
    },
    workloads: workloadsOf(setup),
    policy: setup.policy,
    ...(Object.keys(deployment).length > 0 && { deployment }),
    gossip: { preset: setup.preset, pacePercent: setup.pacePercent, port: 7946, secretId: 'synkti/dst' },
    bucket: BUCKET,
  };
}
