/** Checks that AWS can launch the nodes of the spec: quotas, subnets, pools, and placement scores. */
import type { Spec } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { usesSpot } from '../view/issues.ts';
import { checkOf } from './check.ts';
import type { Facts, readTypes } from './gather.ts';
import type { Quota } from './gather-quotas.ts';

type SizedType = Pick<Awaited<ReturnType<typeof readTypes>>[number], 'instanceType' | 'vCpus'>;

type CapacityType = 'spot' | 'on-demand';

/** Returns the group of instance families in the name of the EC2 vCPU quota. */
export function quotaGroup(instanceType: string, capacityType: CapacityType): string {
  const letters = /^[a-z]+/.exec(instanceType)?.[0] ?? '';
  if (letters === 'inf') return 'Inf';
  if (letters === 'trn') return 'Trn';
  if (letters === 'dl') return 'DL';
  if (letters === 'hpc') return 'HPC';
  if (letters === 'vt') return 'G and VT';
  const first = letters.charAt(0);
  if (first === 'g') return 'G and VT';
  if (first === 'u') return 'High Memory';
  if (first === 'p' && capacityType === 'spot') {
    const generation = Number(instanceType.charAt(1));
    return generation < 5 ? 'P4, P3 and P2' : `P${generation}`;
  }
  if ('acdhimrtz'.includes(first)) return 'Standard';
  return first.toUpperCase();
}

export function quotaOf(group: string, capacityType: CapacityType, quotas: readonly Quota[]): Quota | null {
  const named = (name: string) =>
    quotas.find((quota) => quota.name.startsWith(`${capacityType === 'spot' ? 'All' : 'Running On-Demand'} ${name} `));
  // Some Regions have one spot quota for all P types.
  return named(group) ?? (group.startsWith('P') ? named('P') : undefined) ?? null;
}

/** A replacement runs beside the node that it replaces. */
const HEADROOM_NODES = 1;

/** The parts of a spec that decide how many vCPUs a cluster needs. A template has them before its deployment. */
export interface QuotaSpec {
  readonly desired: number;
  readonly launch: Pick<Spec['launch'], 'onDemandAfter' | 'onDemandBase'>;
  readonly scaling?:
    | {
        readonly max: number;
        readonly totalVCpuMax?: number | undefined;
        readonly targets: readonly { readonly metric: string }[];
      }
    | undefined;
}

const largestSize = ({ scaling, desired }: QuotaSpec): number => scaling?.max ?? desired;

export const everUsesSpot = (spec: QuotaSpec): boolean => usesSpot({ ...spec, desired: largestSize(spec) });

/** Returns what a cluster needs from each of its quotas. `isFirstChoice` is false for the fallback to on-demand. */
export function quotaNeeds(spec: QuotaSpec, types: readonly SizedType[], quotas: readonly Quota[]) {
  const capacityTypes = [
    ...(everUsesSpot(spec) ? (['spot'] as const) : []),
    ...(spec.launch.onDemandAfter !== null || (spec.launch.onDemandBase ?? 0) > 0 ? (['on-demand'] as const) : []),
  ];
  return capacityTypes.flatMap((capacityType) =>
    [...groupsOf(types, capacityType)].map(([group, members]) => {
      const sizes = members.map(({ vCpus }) => vCpus);
      const [smallest, largest] = [Math.min(...sizes), Math.max(...sizes)];
      return {
        capacityType,
        isFirstChoice: capacityType === capacityTypes[0],
        what: `${capacityType} vCPUs of ${group} types`,
        quota: quotaOf(group, capacityType, quotas),
        smallest,
        largest,
        need: vCpusNeeded(spec, smallest, largest),
      };
    }),
  );
}

/** This is enough for two of the smallest nodes with a GPU. */
const FIRST_REQUEST_VCPUS = 8;

/**
 * Returns the quota to ask for. AWS often declines a large request of an account that has never used such instances, or
 * grants only a part. A cluster without nodes of its own can start small, because its tasks wait for their turn.
 */
export function quotaToRequest({ desired }: QuotaSpec, quota: Quota, smallest: number, enough: number): number {
  return quota.value === 0 && desired === 0 ? Math.min(enough, Math.max(FIRST_REQUEST_VCPUS, smallest)) : enough;
}

export const quotaRequest = ({ code }: Quota, value: number, region: string, service = 'ec2'): string =>
  `aws service-quotas request-service-quota-increase --service-code ${service} --quota-code ${code} --desired-value ${value} --region ${region}`;

export const checkQuotas = checkOf({ name: 'quotas', needs: ['quotas', 'types'] }, (facts, add) => {
  const { quotas, types, spec, region } = facts;
  for (const { capacityType, isFirstChoice, what, quota, smallest, largest, need } of quotaNeeds(spec, types, quotas)) {
    if (quota === null) {
      add.warning(`Service Quotas lists no quota for ${what}.`);
      continue;
    }
    const request = (value: number): string => quotaRequest(quota, value, region);
    const sum = `The quota allows ${quota.value} ${what}. ${need.text}`;
    if (quota.value >= need.most) add.fine(`${sum}.`);
    else if (quota.value < largest) {
      const which = quota.value < smallest ? 'of these types' : `with more than ${quota.value} vCPUs`;
      add.problem(
        `${sum}, so no ${capacityType} node ${which} can launch.`,
        request(quotaToRequest(spec, quota, smallest, need.enough)),
      );
    } else {
      const level = isFirstChoice && quota.value < need.now ? 'problem' : 'warning';
      const limit = quota.value - HEADROOM_NODES * largest;
      if (!need.dependsOnTasks || limit < largest || quota.value < need.now) {
        add[level](`${sum}.`, request(Math.max(need.now, need.enough)));
      } else add[level](`${sum}.`, `Set capacity.totalVCpuMax to at most ${limit} and deploy, or raise the quota.`);
    }
  }
  return undefined;
});

interface VCpuNeed {
  readonly most: number;
  /** What the present nodes and one replacement need. */
  readonly now: number;
  /** True if only the tasks decide how much of a wide range the cluster uses. Then `most` is no advice for a quota. */
  readonly dependsOnTasks: boolean;
  /** The quota to ask for. */
  readonly enough: number;
  readonly text: string;
}

/** With `Scaling.queue`, the tasks select the size of a node. Otherwise, EC2 can select the largest type for each. */
function vCpusNeeded(spec: QuotaSpec, smallest: number, largest: number): VCpuNeed {
  const nodes = largestSize(spec);
  const isSized = spec.scaling?.targets.some(({ metric }) => metric === 'tasks') === true && smallest < largest;
  const total = spec.scaling?.totalVCpuMax;
  const isLimited = total !== undefined && total < nodes * largest;
  const most = (isLimited ? total : nodes * largest) + HEADROOM_NODES * largest;
  const now = Math.min(most, (spec.desired + HEADROOM_NODES) * (isSized ? smallest : largest));
  const dependsOnTasks = isSized && total === undefined;
  const who = isLimited ? `The totalVCpuMax of ${total}` : countText(nodes, 'node');
  const amount = dependsOnTasks
    ? `${(nodes + HEADROOM_NODES) * smallest} to ${most}, depending on the tasks`
    : `up to ${most}`;
  const enough = dependsOnTasks ? (1 + HEADROOM_NODES) * largest : most;
  return { most, now, dependsOnTasks, enough, text: `${who} and one replacement need ${amount}` };
}

function groupsOf(types: readonly SizedType[], capacityType: CapacityType): Map<string, SizedType[]> {
  const groups = new Map<string, SizedType[]>();
  for (const type of types) {
    const name = quotaGroup(type.instanceType, capacityType);
    groups.set(name, [...(groups.get(name) ?? []), type]);
  }
  return groups;
}

export const checkSubnets = checkOf({ name: 'subnets', needs: ['subnets'] }, ({ subnets, spec, view }, add) => {
  const wanted = new Map(spec.launch.pools.map(({ subnetId, zone }) => [subnetId, zone]));
  for (const [subnetId, zone] of wanted) {
    const there = view.ok ? view.value.nodes.filter(({ node }) => node.subnetId === subnetId).length : 0;
    const need = largestSize(spec) + HEADROOM_NODES - there;
    const subnet = subnets.find((one) => one.subnetId === subnetId);
    if (subnet === undefined) {
      const fix = 'Deploy the stack again with subnets that exist.';
      add.problem(`Subnet ${subnetId} of the spec does not exist.`, fix);
    } else if (subnet.zone !== zone) {
      const text = `Subnet ${subnetId} is in ${subnet.zone}, but the spec expects ${zone}.`;
      add.problem(text, 'Deploy the stack again.');
    } else if (subnet.freeAddresses < need) {
      const text = `Subnet ${subnetId} (${zone}) has ${countText(subnet.freeAddresses, 'free address', 'free addresses')}, but needs ${need} if all nodes launch there.`;
      const level = subnet.freeAddresses === 0 ? 'problem' : 'warning';
      add[level](text, 'Use a larger subnet in this Availability Zone.');
    }
  }
  const vpcs = new Set(subnets.map(({ vpcId }) => vpcId));
  if (vpcs.size > 1) {
    add.problem(`The subnets are in ${vpcs.size} VPCs. Nodes can only communicate within one VPC.`);
  }
  const least = Math.min(...subnets.map(({ freeAddresses }) => freeAddresses));
  return `${countText(wanted.size, 'subnet')} with at least ${least} free addresses each.`;
});

/** With fewer instance types, EC2 can interrupt many nodes at the same time, and placement scores are always low. */
const FEW_TYPES = 3;
/** AWS recommends at least ten instance types in all Availability Zones. */
const MANY_TYPES = 10;

export const checkPools = checkOf({ name: 'pools' }, ({ spec }, add) => {
  const { pools } = spec.launch;
  const zones = new Set(pools.map(({ zone }) => zone)).size;
  const types = countTypes(spec);
  const text = `${countText(pools.length, 'capacity pool')}: ${countText(types, 'instance type')} in ${countText(zones, 'zone')}`;
  const fix = 'Add instance types or requirements to the capacity of the construct and deploy.';
  if (zones < 2) return add.warning(`${text}. A capacity shortage in this zone affects every slot.`, fix);
  if (types < FEW_TYPES && everUsesSpot(spec)) {
    return add.warning(`${text}. With few instance types, EC2 can interrupt many nodes at the same time.`, fix);
  }
  return `${text}${types < MANY_TYPES ? `. AWS recommends at least ${MANY_TYPES} instance types` : ''}.`;
});

const countTypes = ({ launch }: Spec): number => new Set(launch.pools.map(({ instanceType }) => instanceType)).size;

/**
 * Scores below this one get a warning. They range from 1 to 10, where 10 means that a request is very likely to
 * succeed.
 */
const LOW_SCORE = 4;

const SCORES = { name: 'spot placement', needs: ['scores'], applies: ({ spec }: Facts) => everUsesSpot(spec) } as const;

export const checkScores = checkOf(SCORES, ({ scores, subnets, spec }, add) => {
  const zoneIds = subnets.ok ? new Map(subnets.value.map(({ zoneId, zone }) => [zoneId, zone])) : new Map();
  const known = scores.filter(({ zoneId }) => zoneIds.size === 0 || zoneIds.has(zoneId));
  if (known.length === 0) return add.warning('EC2 returned no placement score for the zones of the cluster.');
  const listed = [...known]
    .sort((a, b) => b.score - a.score || (a.zoneId < b.zoneId ? -1 : 1))
    .map(({ zoneId, score }) => `${zoneIds.get(zoneId) ?? zoneId} ${score}`)
    .join(', ');
  const best = Math.max(...known.map(({ score }) => score));
  const text = `Spot placement scores (1 to 10) for ${countText(spec.desired, 'node')}: ${listed}.`;
  if (best >= LOW_SCORE) return text;
  if (countTypes(spec) < FEW_TYPES) {
    return add.unknown(`${text} With fewer than ${FEW_TYPES} instance types, scores are always low.`);
  }
  const fix = 'Add instance types or sizes, or set onDemandAfter in the policy.';
  return add.warning(`${text} There is little spot capacity for these instance types now.`, fix);
});
