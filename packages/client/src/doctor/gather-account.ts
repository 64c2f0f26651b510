/** Reads the facts for `doctor --app`, which are about an account before a deployment. It changes nothing. */
import { DescribeInstanceTypeOfferingsCommand } from '@aws-sdk/client-ec2';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { classify, isNotFound } from '@synkti/aws/errors';
import { findInstanceTypes } from '@synkti/aws/fallback/instance-types';
import { allOf } from '@synkti/aws/pages';
import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import { chooseTypes, readTypeRequirements } from '@synkti/core/sizes/allowed-types';
import { UserError } from '@synkti/core/text/user-error';
import type { Session } from '../account/session.ts';
import { everUsesSpot, type QuotaSpec } from './capacity-checks.ts';
import { tryLaunch } from './dry-run.ts';
import { factOf, type Identity, readTypes } from './gather.ts';
import { readRoles } from './gather-iam.ts';
import { readPlan } from './gather-plan.ts';
import { readQuotas } from './gather-quotas.ts';
import {
  readDefaultKey,
  readPublicAccess,
  readSubnets,
  readVpcQuota,
  readVpcs,
  readZoneIds,
} from './gather-settings.ts';

/** What the template of a stack says about one of its clusters. */
export interface PlannedCluster extends QuotaSpec {
  readonly name: string;
  /** The instance types, or the JSON of the requirements by which the deployment selects them. */
  readonly types: readonly string[] | string;
}

/** What the templates of a stack, and of those that it depends on, say about the network. */
export interface PlannedNetwork {
  /** The stacks that create VPCs. */
  readonly vpcs: readonly { readonly stack: string; readonly count: number }[];
  /** The subnets of nodes that the app does not create. */
  readonly subnetIds: readonly string[];
  /** How the app uses an internet gateway: directly, only through a NAT gateway, or not at all. Unknown for an imported VPC. */
  readonly internet: 'public' | 'nat' | 'none' | 'unknown';
  /** The zones of the subnets that the app creates for load balancers, as far as the templates name them. */
  readonly balancerZones: readonly string[];
  /** The public subnets that the app creates for nodes, and that assign no public addresses. */
  readonly stranded?: readonly string[];
  /** True if the app creates an exclusion from VPC Block Public Access. */
  readonly hasExclusion: boolean;
}

export interface PlannedStack {
  /** Null if the stack can be deployed to any account. */
  readonly account: string | null;
  readonly clusters: readonly PlannedCluster[];
  /** The SSM parameter with the version of the bootstrap stack, and the oldest usable version. Null: it needs none. */
  readonly bootstrap: { readonly parameter: string; readonly version: number } | null;
  readonly hasLoadBalancer: boolean;
  readonly network: PlannedNetwork;
  /** True if a cluster has no key of its own for its volumes. */
  readonly usesDefaultKey: boolean;
}

export type AccountFacts = Awaited<ReturnType<typeof gatherAccount>>;

export async function gatherAccount(session: Session, identity: Identity, stack: PlannedStack) {
  const fact = factOf(session);
  const usesSpot = stack.clusters.some(everUsesSpot);
  const sized = fact(Promise.all(stack.clusters.map((cluster) => readClusterTypes(session, cluster))));
  const types = sized.then((read) => (read.ok ? read.value.flatMap(({ offered }) => offered) : []));
  const listed = fact(readSubnets(session, stack.network.subnetIds));
  const subnetId = listed.then((read) => (read.ok ? read.value[0]?.subnetId : undefined));
  const names = types.then((offered) => offered.map(({ instanceType }) => instanceType));
  const [
    plan,
    bootstrapVersion,
    clusters,
    quotas,
    roles,
    launch,
    subnets,
    vpcs,
    vpcQuota,
    publicAccess,
    defaultKey,
    zoneIds,
  ] = await Promise.all([
    names.then((all) => readPlan(session, all)),
    fact(readBootstrapVersion(session, stack.bootstrap?.parameter)),
    sized,
    fact(names.then((all) => readQuotas(session, all))),
    fact(readRoles(session)),
    fact(types.then(async (offered) => tryLaunch(session, offered, { usesSpot, subnetId: await subnetId }))),
    listed,
    fact(readVpcs(session)),
    fact(readVpcQuota(session)),
    fact(readPublicAccess(session)),
    fact(readDefaultKey(session)),
    fact(readZoneIds(session, stack.network.balancerZones)),
  ]);
  const { region, profile } = session;
  const settings = { plan, subnets, vpcs, vpcQuota, publicAccess, defaultKey, zoneIds };
  return { region, profile, identity, stack, usesSpot, bootstrapVersion, clusters, quotas, roles, launch, ...settings };
}

/** Returns null if there is no bootstrap stack. */
export async function readBootstrapVersion(session: Session, parameter: string | undefined): Promise<number | null> {
  if (parameter === undefined) return null;
  const ssm = await session.client('ssm');
  try {
    const { Parameter } = await ssm.send(new GetParameterCommand({ Name: parameter }));
    return Number(Parameter?.Value);
  } catch (error) {
    if (isNotFound(classify(error))) return null;
    throw error;
  }
}

/** Returns the cluster with the types that it would launch in this Region, and with those that the Region lacks. */
async function readClusterTypes(session: Session, cluster: PlannedCluster) {
  const wanted = typeof cluster.types === 'string' ? await selectTypes(session, cluster.types) : cluster.types;
  const inRegion = await readOfferedTypes(session);
  const names = wanted.filter((type) => inRegion.includes(type));
  const described = await readTypes(session, names);
  const offered = names.flatMap((instanceType) => {
    const known = described.find((one) => one.instanceType === instanceType);
    const size = known ?? instanceSize(instanceType);
    const isArm = known?.architectures.includes('arm64') === true;
    return size === null ? [] : { instanceType, vCpus: size.vCpus, isArm };
  });
  return { ...cluster, offered, lacking: wanted.filter((type) => !names.includes(type)) };
}

/** Returns the types of the Region, or those that at least one of the given zones offers. */
export async function readOfferedTypes(session: Session, zones?: readonly string[]): Promise<string[]> {
  const where = zones && {
    LocationType: 'availability-zone' as const,
    Filters: [{ Name: 'location', Values: [...zones] }],
  };
  const ec2 = await session.client('ec2');
  return allOf(
    (NextToken) => ec2.send(new DescribeInstanceTypeOfferingsCommand({ ...where, MaxResults: 1_000, NextToken })),
    ({ InstanceTypeOfferings = [] }) => InstanceTypeOfferings.map(({ InstanceType }) => String(InstanceType)),
  );
}

/** Makes the same selection as a deployment. */
async function selectTypes(session: Session, json: string): Promise<readonly string[]> {
  const requirements = readTypeRequirements(json);
  if (!requirements.ok) throw new UserError('Only the deployment knows the requirements or the zones of the cluster.');
  const options = { abortSignal: AbortSignal.timeout(60_000) };
  return chooseTypes(
    requirements.value,
    await findInstanceTypes(await session.client('ec2'), requirements.value, options),
  );
}
