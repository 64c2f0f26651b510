/** Reads the facts for `doctor --app`, which are about an account before a deployment. It changes nothing. */
import {
  type _InstanceType,
  CreateFleetCommand,
  DescribeInstanceTypeOfferingsCommand,
  RunInstancesCommand,
} from '@aws-sdk/client-ec2';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { classify, isNotFound } from '../../../aws/errors.js';
import { findInstanceTypes } from '../../../aws/fallback/instance-types.js';
import { allOf } from '../../../aws/pages.js';
import type { CloudError } from '../../../core/cloud.js';
import { chooseTypes, readTypeRequirements } from '../../../core/fallback/allowed-types.js';
import { instanceSize } from '../../../core/scaling/instance-sizes.js';
import { ACCOUNT_LOCKS, findLock } from '../../../core/slots/account-locks.js';
import { UserError } from '../../../core/text/user-error.js';
import type { Session } from '../session.js';
import { IMAGE } from '../verify/template.js';
import { everUsesSpot, type QuotaSpec } from './capacity-checks.js';
import { factOf, type Identity, readQuotas, readTypes } from './gather.js';
import { readRoles } from './gather-iam.js';

/** What the template of a stack says about one of its clusters. */
export interface PlannedCluster extends QuotaSpec {
  readonly name: string;
  /** The instance types, or the JSON of the requirements by which the deployment selects them. */
  readonly types: readonly string[] | string;
}

export interface PlannedStack {
  /** Null if the stack can be deployed to any account. */
  readonly account: string | null;
  readonly clusters: readonly PlannedCluster[];
  /** The SSM parameter with the version of the bootstrap stack, and the oldest usable version. Null: it needs none. */
  readonly bootstrap: { readonly parameter: string; readonly version: number } | null;
  readonly hasLoadBalancer: boolean;
}

export type AccountFacts = Awaited<ReturnType<typeof gatherAccount>>;

export async function gatherAccount(session: Session, identity: Identity, stack: PlannedStack) {
  const fact = factOf(session);
  const usesSpot = stack.clusters.some(everUsesSpot);
  const sized = fact(Promise.all(stack.clusters.map((cluster) => readClusterTypes(session, cluster))));
  const types = sized.then((read) => (read.ok ? read.value.flatMap(({ offered }) => offered) : []));
  const [bootstrapVersion, clusters, quotas, roles, launch] = await Promise.all([
    fact(readBootstrapVersion(session, stack.bootstrap)),
    sized,
    fact(readQuotas(session)),
    fact(readRoles(session)),
    fact(types.then((offered) => tryLaunch(session, offered, usesSpot))),
  ]);
  const { region, profile } = session;
  return { region, profile, identity, stack, usesSpot, bootstrapVersion, clusters, quotas, roles, launch };
}

/** Returns null if there is no bootstrap stack. */
async function readBootstrapVersion(session: Session, bootstrap: PlannedStack['bootstrap']): Promise<number | null> {
  if (bootstrap === null) return null;
  const ssm = await session.client('ssm');
  try {
    const { Parameter } = await ssm.send(new GetParameterCommand({ Name: bootstrap.parameter }));
    return Number(Parameter?.Value);
  } catch (error) {
    if (isNotFound(classify(error))) return null;
    throw error;
  }
}

/** Returns the cluster with the types that it would launch in this Region, and with those that the Region lacks. */
async function readClusterTypes(session: Session, cluster: PlannedCluster) {
  const wanted = typeof cluster.types === 'string' ? await selectTypes(session, cluster.types) : cluster.types;
  const ec2 = await session.client('ec2');
  const inRegion = await allOf(
    (NextToken) => ec2.send(new DescribeInstanceTypeOfferingsCommand({ MaxResults: 1_000, NextToken })),
    ({ InstanceTypeOfferings = [] }) => InstanceTypeOfferings.map(({ InstanceType }) => String(InstanceType)),
  );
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

interface LaunchType {
  readonly instanceType: string;
  readonly isArm: boolean;
}

/** Every Region has this type. */
const COMMON_TYPE: LaunchType = { instanceType: 't3.micro', isArm: false };
const MAX_TRIED_TYPES = 5;

/** A policy can depend on the instance type, and a cluster needs only one allowed type. A null refusal means success. */
async function tryLaunch(session: Session, types: readonly LaunchType[], usesSpot: boolean) {
  let refusal: CloudError | null = null;
  const tried: string[] = [];
  for (const type of types.length === 0 ? [COMMON_TYPE] : types.slice(0, MAX_TRIED_TYPES)) {
    refusal = await refusalOf(session, type, usesSpot);
    tried.push(type.instanceType);
    if (refusal === null) break;
  }
  return { tried, refusal };
}

/** Returns the lock with which EC2 refuses a dry run, or null if there is none. @throws any other error of the call */
async function refusalOf(session: Session, type: LaunchType, usesSpot: boolean): Promise<CloudError | null> {
  const ec2 = await session.client('ec2');
  // A dry run of a fleet does not look up the template or the subnet.
  const fleet = new CreateFleetCommand({
    DryRun: true,
    Type: 'instant',
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: usesSpot ? 'spot' : 'on-demand' },
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateId: 'lt-1234567890abcdef0', Version: '1' },
        Overrides: [{ InstanceType: type.instanceType as _InstanceType, SubnetId: 'subnet-1234567890abcdef0' }],
      },
    ],
  });
  const refusal = await lockOf(ec2.send(fleet));
  if (refusal !== null) return refusal;

  const denialOf = async ({ instanceType, isArm }: LaunchType, isSpot: boolean): Promise<CloudError | null> => {
    const instance = new RunInstancesCommand({
      DryRun: true,
      ImageId: `resolve:ssm:${isArm ? IMAGE.replace('x86_64', 'arm64') : IMAGE}`,
      InstanceType: instanceType as _InstanceType,
      MinCount: 1,
      MaxCount: 1,
      ...(isSpot && { InstanceMarketOptions: { MarketType: 'spot' } }),
    });
    const error = await lockOf(ec2.send(instance)).catch(() => null);
    return error !== null && findLock({ ...error, kind: 'configuration' }) === ACCOUNT_LOCKS.policy ? error : null;
  };
  // A fleet's dry run does not authorize its instances. A policy can deny this instance for many settings that nodes do
  // not have, such as an unencrypted volume, so a denial counts only if it depends on Spot or on the type.
  const denial = await denialOf(type, usesSpot);
  if (denial === null) return null;
  const others = await Promise.all([denialOf(type, false), denialOf(COMMON_TYPE, false)]);
  return others.includes(null) ? denial : null;
}

async function lockOf(dryRun: Promise<unknown>): Promise<CloudError | null> {
  try {
    await dryRun;
    return null;
  } catch (thrown) {
    const error = classify(thrown);
    if (error.code === 'DryRunOperation') return null;
    if (findLock({ ...error, kind: 'configuration' }) === undefined) throw thrown;
    return error;
  }
}
