/** Finds the zones, pools, and external subnets that a template needs, before the emulator starts. Pure. */

import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { DATA_BUCKETS } from '@synkti/core/tasks/rules';
import { jsonIn } from '@synkti/core/text/json';
import {
  CATALOGUE,
  generatedValue,
  isList,
  isObject,
  type Json,
  type NO_VALUE,
  parseTemplate,
  resolve,
  resolveValue,
  type StackFacts,
  stackScope,
  type Template,
} from '@synkti/emulator';
import { z } from 'zod';

export interface Places {
  /** Sorted, with at least one. */
  readonly zones: readonly string[];
  /** Pools of all clusters, sorted by zone and type. */
  readonly pools: readonly PoolSketch[];
  /** Subnets that clusters use and the template does not create. */
  readonly subnets: readonly { readonly subnetId: string; readonly zone: string }[];
  /** Target groups that workloads use and the template does not create. */
  readonly targetGroups: readonly { readonly arn: string; readonly healthPath: string }[];
  readonly clusters: readonly ClusterSketch[];
}

interface PoolSketch {
  readonly instanceType: string;
  readonly zone: string;
}

export interface ClusterSketch {
  readonly cluster: string;
  readonly desired: number;
  /** The number of nodes up to which the cluster can scale. Absent: its size is fixed. */
  readonly max?: number;
  /** What limits the tasks that the cluster accepts. Absent: its size is fixed. */
  readonly scaling?: z.infer<typeof scalingSketch>;
  readonly onDemandBase: number;
  /** As in the spec. */
  readonly onDemandAfter?: number | null;
  readonly maxTaskDiskGiB?: number;
  readonly maxZoneSpotPercent?: number;
  /** The JSON of the requirements, if the deployment selects the instance types. */
  readonly requirements?: string;
  /** Empty if the deployment selects the instance types. */
  readonly pools: readonly PoolSketch[];
  readonly workloads: readonly WorkloadSketch[];
}

// The sketch accepts every value, because the deployment reports invalid specs. Null: the template does not set it.
const numberOrNull = z.number().nullable().catch(null);
const scalingSketch = z.object({
  totalVCpuMax: z.number().optional().catch(undefined),
  targets: z.array(z.object({ metric: z.string() })).catch([]),
});
const textOrNull = z.string().nullable().catch(null);

const queueSketch = z.object({
  memoryMiB: numberOrNull,
  gpuMemoryMiB: z.number().catch(0),
  maxTasks: z.number().catch(DEFAULT_TASKS.maxTasks),
  leaseMs: z.number().catch(DEFAULT_TASKS.leaseMs),
});

const workloadSketch = z
  .object({
    name: z.string().catch(''),
    kind: z.enum(['process', 'container', 'tasks']).catch('process'),
    port: numberOrNull,
    image: textOrNull,
    health: z.object({ path: textOrNull, port: numberOrNull }).catch({ path: null, port: null }),
    balancerHealthPort: numberOrNull,
    peerPorts: z.array(z.unknown()).catch([]),
    targetGroupArns: z.array(z.unknown()).catch([]),
    sidecars: z.array(z.object({ image: z.string() })).catch([]),
    environment: z
      .object({
        [DATA_BUCKETS]: z.string().catch(''),
        ENGINES_TARGET_GROUP: z.string().optional(),
        ENGINES_URL: z.unknown().optional(),
      })
      .catch({ [DATA_BUCKETS]: '' }),
    ...queueSketch.shape,
  })
  .transform(
    ({
      health,
      balancerHealthPort,
      peerPorts,
      targetGroupArns,
      sidecars,
      environment,
      memoryMiB,
      gpuMemoryMiB,
      maxTasks,
      leaseMs,
      ...workload
    }) => ({
      ...workload,
      ...(sidecars.length === 0 ? {} : { sidecarImages: sidecars.map(({ image }) => image) }),
      ...knownBuckets(environment[DATA_BUCKETS]),
      ...(environment.ENGINES_TARGET_GROUP === undefined ? {} : { hasAffinity: true }),
      ...(environment.ENGINES_URL === undefined ? {} : { isRelay: true }),
      ...(peerPorts.length > 0 ||
      [health.port, balancerHealthPort].some((port) => port !== null && port !== workload.port)
        ? { hasMorePorts: true }
        : {}),
      hasTargets: targetGroupArns.length > 0,
      healthPath: health.path,
      ...(workload.kind === 'tasks' ? { queue: { memoryMiB, gpuMemoryMiB, maxTasks, leaseMs } } : {}),
    }),
  );

/** Only the name of an imported bucket is known before a deployment. */
function knownBuckets(names: string): { readonly importedBuckets?: readonly string[] } {
  const known = names.split(' ').filter((name) => /^[a-z0-9.-]+$/.test(name));
  return known.length === 0 ? {} : { importedBuckets: known };
}

type WorkloadSketch = z.output<typeof workloadSketch>;
export type QueueSketch = z.output<typeof queueSketch>;

/** Placeholder for values that only a deployment knows. */
const UNKNOWN = '?';
/** The account of the emulator, which replaces all accounts of the app. */
export const ACCOUNT_ID = '123456789012';

/** @throws DeployError for an invalid template */
export function placesOf(
  input: unknown,
  options: { readonly region: string; readonly parameters?: Readonly<Record<string, string>> },
): Places {
  const template = parseTemplate(input);
  const { region } = options;
  const guess = ['a', 'b', 'c'].map((letter) => `${region}${letter}`);
  const scope = roughScope(template, region, guess, options.parameters ?? {});
  const specs = specsIn(template, scope);
  const pools: PoolSketch[] = [];
  const subnets = new Map<string, Places['subnets'][number]>();
  const zones = new Set<string>();
  for (const { launch } of specs) {
    for (const { instanceType, zone, subnetId } of isObject(launch) ? poolsOf(launch) : []) {
      if (typeof instanceType !== 'string' || typeof zone !== 'string') continue;
      zones.add(zone);
      pools.push({ instanceType, zone });
      if (typeof subnetId === 'string' && !subnetId.includes(UNKNOWN)) subnets.set(subnetId, { subnetId, zone });
    }
  }
  for (const zone of subnetZones(template, scope)) zones.add(zone);
  return {
    zones: zones.size === 0 ? guess : [...zones].sort(),
    pools: uniquePools(pools),
    subnets: [...subnets.values()],
    targetGroups: specs.flatMap(({ workloads }) => listOf(workloads).filter(isObject).flatMap(targetGroupsOf)),
    clusters: specs.map(({ cluster, desired, scaling, launch, workloads, requirements }) => ({
      cluster: String(cluster),
      desired: Number(desired),
      ...(isObject(scaling) ? { max: Number(scaling.max), scaling: scalingSketch.parse(scaling) } : {}),
      ...(isObject(launch) ? sketchLaunch(launch) : { onDemandBase: 0, pools: [] }),
      ...(typeof requirements === 'string' && { requirements }),
      workloads: listOf(workloads)
        .filter(isObject)
        .map((one) => workloadSketch.parse(one)),
    })),
  };
}

/** Sorted by zone and type. */
export const uniquePools = (pools: readonly PoolSketch[]): PoolSketch[] =>
  [...new Map(pools.map((pool) => [`${pool.zone}/${pool.instanceType}`, pool]))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, pool]) => pool);

const sketchLaunch = (
  launch: Members,
): Pick<ClusterSketch, 'onDemandBase' | 'onDemandAfter' | 'maxTaskDiskGiB' | 'maxZoneSpotPercent' | 'pools'> => ({
  onDemandBase: Number(launch.onDemandBase ?? 0),
  onDemandAfter: numberOrNull.parse(launch.onDemandAfter),
  ...(typeof launch.maxTaskDiskGiB === 'number' && { maxTaskDiskGiB: launch.maxTaskDiskGiB }),
  ...(typeof launch.maxZoneSpotPercent === 'number' && { maxZoneSpotPercent: launch.maxZoneSpotPercent }),
  pools: (isList(launch.instanceTypes) || isList(launch.pools) ? poolsOf(launch) : []).flatMap(
    ({ instanceType, zone }) =>
      typeof instanceType === 'string' && typeof zone === 'string' ? [{ instanceType, zone }] : [],
  ),
});

function targetGroupsOf(workload: Members): Places['targetGroups'] {
  const healthPath = workloadSketch.parse(workload).healthPath ?? '/';
  return listOf(workload.targetGroupArns).flatMap((arn) =>
    typeof arn === 'string' && !arn.includes(UNKNOWN) ? [{ arn, healthPath }] : [],
  );
}

type Members = Readonly<Record<string, Json>>;

/** For clusters that find instance types at deployment, use any type. */
export function poolsOf(launch: Members): Members[] {
  const { instanceTypes } = launch;
  const types = isList(instanceTypes) ? instanceTypes : instanceTypes === undefined ? [] : [...CATALOGUE.keys()];
  const every = listOf(launch.subnets)
    .filter(isObject)
    .flatMap((place) => types.map((instanceType) => ({ ...place, instanceType })));
  return [...listOf(launch.pools).filter(isObject), ...every];
}

/** Finds the specs that the template writes to SSM. If the deployment selects a spec's types, it gets `requirements`. */
function specsIn(template: Template, scope: RoughScope): Members[] {
  return [...template.Resources.values()].flatMap((resource) => {
    if (resource.Type !== 'AWS::SSM::Parameter') return [];
    const value = roughText(resource.Properties.Value ?? null, scope);
    const spec = specIn(value.replaceAll(`:${UNKNOWN},`, ':0,'));
    if (spec === null) return [];
    const references = JSON.stringify(resource.Properties.Value);
    const [, selection] =
      [...template.Resources].find(
        ([id, { Type }]) => Type === 'Custom::SynktiInstanceTypes' && references.includes(`"${id}"`),
      ) ?? [];
    return [
      { ...spec, ...(selection && { requirements: roughText(selection.Properties.Requirements ?? null, scope) }) },
    ];
  });
}

/** Resolves a text. Parts that need the attributes of resources are unknown. */
function roughText(value: Json, scope: RoughScope): string {
  const join = isObject(value) ? value['Fn::Join'] : undefined;
  if (isList(join) && join[0] === '' && isList(join[1])) return join[1].map((part) => roughText(part, scope)).join('');
  try {
    const text = resolve(value, scope);
    return typeof text === 'string' || typeof text === 'number' ? String(text) : UNKNOWN;
  } catch {
    return UNKNOWN;
  }
}

/** Returns the fields of a cluster's spec. Null: the text is not a spec. */
export function specIn(text: string): Members | null {
  const value = jsonIn(text) as Json;
  return isObject(value) && value.format === 1 && isObject(value.launch) && isList(value.workloads) ? value : null;
}

function subnetZones(template: Template, scope: RoughScope): string[] {
  return [...template.Resources.values()].flatMap((resource) => {
    const zone = resource.Type === 'AWS::EC2::Subnet' ? resource.Properties.AvailabilityZone : undefined;
    const name = zone === undefined ? undefined : resolveValue(zone, scope);
    return typeof name === 'string' && !name.includes(UNKNOWN) ? [name] : [];
  });
}

type RoughScope = ReturnType<typeof roughScope>;

/** Uses the defaults of parameters. Attributes of resources are still unknown. */
function roughScope(template: Template, region: string, zones: readonly string[], given: Members) {
  const stack: StackFacts = { name: UNKNOWN, id: `${UNKNOWN}/${UNKNOWN}/0-0-0-0-0`, region, accountId: ACCOUNT_ID };
  const parameterOf = (name: string, type: string, initial: Json | undefined): Json => {
    const value = given[name] ?? initial ?? UNKNOWN;
    const stored = /^AWS::SSM::Parameter::Value<(.+)>$/.exec(type)?.[1];
    const text = stored === undefined ? value : generatedValue(String(value), stored, stack);
    return /List/.test(type) && typeof text === 'string' ? text.split(',') : text;
  };
  const scope = stackScope({
    template,
    parameters: new Map(
      [...template.Parameters].map(([name, { Type, Default }]) => [name, parameterOf(name, Type, Default)]),
    ),
    stack,
    zones,
    standing: () => undefined,
    exports: new Map(),
  });
  return {
    ...scope,
    ref: (name: string): Json | typeof NO_VALUE | undefined =>
      template.Resources.has(name) ? UNKNOWN : scope.ref(name),
    attribute: (): Json => UNKNOWN,
    imported: (): Json => UNKNOWN,
  };
}

export const listOf = (value: Json | undefined): readonly Json[] => (isList(value) ? value : []);
