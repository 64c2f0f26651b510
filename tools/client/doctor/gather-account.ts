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
  const [bootstrapVersion, clusters, quotas, roles, launchRefusal] = await Promise.all([
    fact(readBootstrapVersion(session, stack.bootstrap)),
    fact(Promise.all(stack.clusters.map((cluster) => readClusterTypes(session, cluster)))),
    fact(readQuotas(session)),
    fact(readRoles(session)),
    fact(tryLaunch(session, usesSpot)),
  ]);
  const { region, profile } = session;
  return { region, profile, identity, stack, usesSpot, bootstrapVersion, clusters, quotas, roles, launchRefusal };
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
    const size = described.find((one) => one.instanceType === instanceType) ?? instanceSize(instanceType);
    return size === null ? [] : { instanceType, vCpus: size.vCpus };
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

/** Every Region has this type. A dry run only checks permissions, so the cluster's types would show no more. */
const ANY_TYPE: _InstanceType = 't3.micro';

/** Returns the lock with which EC2 refuses a dry run, or null if there is none. @throws any other error of the call */
async function tryLaunch(session: Session, usesSpot: boolean): Promise<CloudError | null> {
  const ec2 = await session.client('ec2');
  // A dry run of a fleet does not look up the template or the subnet.
  const fleet = new CreateFleetCommand({
    DryRun: true,
    Type: 'instant',
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: usesSpot ? 'spot' : 'on-demand' },
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateId: 'lt-1234567890abcdef0', Version: '1' },
        Overrides: [{ InstanceType: ANY_TYPE, SubnetId: 'subnet-1234567890abcdef0' }],
      },
    ],
  });
  const refusal = await lockOf(ec2.send(fleet));
  if (refusal !== null || !usesSpot) return refusal;

  // A fleet's dry run does not authorize its instances. A policy can deny the instance below for many settings that nodes
  // do not have, such as an unencrypted volume, so a denial counts only if it depends on Spot.
  const ImageId = `resolve:ssm:${IMAGE}`;
  const instance = { DryRun: true, ImageId, InstanceType: ANY_TYPE, MinCount: 1, MaxCount: 1 };
  const [spot, onDemand] = await Promise.all(
    [{ InstanceMarketOptions: { MarketType: 'spot' } } as const, {}].map((market) =>
      lockOf(ec2.send(new RunInstancesCommand({ ...instance, ...market }))).catch(() => null),
    ),
  );
  const isPolicy = (error?: CloudError | null): boolean =>
    error != null && findLock({ ...error, kind: 'configuration' }) === ACCOUNT_LOCKS.policy;
  return isPolicy(spot) && !isPolicy(onDemand) ? (spot ?? null) : null;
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
