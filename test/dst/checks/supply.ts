/** What a cluster could get from EC2 if it asked in the right way. It follows from the faults, not from Synkti's view. */

import { sizedSpec } from '@synkti/core/scaling/size';
import { typesOfSlot } from '@synkti/core/sizes/node-sizes';
import { ofTypes } from '@synkti/core/slots/pools';
import { isPaused, type PoolSpec, type Spec } from '@synkti/core/spec/spec';
import { poolKey } from '@synkti/emulator/test/internals';
import type { Node } from '../world/node.ts';
import { sizeOf } from '../world/setup.ts';
import type { World } from '../world/world.ts';

export const isPausedNow = (world: World): boolean => isPaused(world.spec.policy, world.context().wallMs);

/** The pools in which a new node would work, with the newest version or with the last one that has proved itself. */
export function workingPools(world: World): PoolSpec[] {
  const { spec, releaseRecord, cloud } = world;
  // A cluster without a service forgets its version when it has no nodes, and then reports a bad one.
  const proven = world.setup.hasWeb || releaseRecord?.proven != null ? world.checks.versions.proven : null;
  const avoided = releaseRecord?.avoidedZones ?? [];
  // A version that has failed stays failed (versions.ts checks that verdict), and a pause holds back the trial of a new one.
  const mayTry = world.verdict !== 'failed' && (proven === null || !isPausedNow(world));
  const versions = [mayTry ? spec : null, proven].flatMap((one) => (one !== null && world.isSound(one) ? one : []));
  const works = ({ launch }: Spec, { zone, instanceType }: PoolSpec): boolean =>
    launch.pools.some((pool) => pool.zone === zone && pool.instanceType === instanceType) &&
    world.defectAt(zone, instanceType, launch.templateDigest ?? '') === undefined;
  if (cloud.parameter === null) return [];
  return spec.launch.pools.filter((pool) => !avoided.includes(pool.zone) && versions.some((one) => works(one, pool)));
}

/** Those of the pools that have the size of the slot. */
export const poolsOfSlot = (world: World, slot: number, pools: readonly PoolSpec[]): readonly PoolSpec[] =>
  ofTypes(pools, typesOfSlot(sizedSpec(world.spec, world.sizes.at(-1) ?? null), slot)?.at(-1));

/** True if EC2 would launch such a node in the pool while these nodes keep running. */
export function hasCapacity(
  world: World,
  pool: PoolSpec,
  lifecycle: 'spot' | 'on-demand',
  beside: readonly Node[],
): boolean {
  const [{ ec2 }, { instanceType, zone }] = [world.cloud, pool];
  const isOffered = ec2.lock == null && !ec2.lackingFamilies.has(instanceType.split('.')[0] ?? '');
  if (!isOffered || ec2.pools.get(poolKey(instanceType, zone))?.capacity[lifecycle] === 0) return false;
  return !exceedsQuota(world, pool, lifecycle, beside);
}

export function exceedsQuota(
  { cloud: { ec2 } }: World,
  { instanceType }: PoolSpec,
  lifecycle: 'spot' | 'on-demand',
  beside: readonly Node[],
): boolean {
  const groupOf = (type: string) => (/^(g|p|hpc)/.test(type) ? 'other' : 'standard');
  const quota = ec2.quotas[lifecycle][groupOf(instanceType)];
  if (quota == null) return false;
  const used = beside
    .filter(({ record }) => record.lifecycle === lifecycle && groupOf(record.instanceType) === groupOf(instanceType))
    .reduce((sum, { vCpus }) => sum + vCpus, sizeOf(instanceType).vCpus);
  return used > quota;
}

/** True if the On-Demand base is at least as large as the maximum, so that no node may be Spot. */
export const isAllBase = ({ spec: { launch, scaling } }: World): boolean =>
  scaling !== undefined && (launch.onDemandBase ?? 0) >= Math.max(1, scaling.max);

/** The same for any kind of capacity that the spec allows. Without a `slot`, the node is not one of the On-Demand base. */
export function wouldLaunch(world: World, pool: PoolSpec, beside: readonly Node[], slot?: number): boolean {
  const { onDemandAfter, onDemandBase = 0 } = world.spec.launch;
  const isOnDemandOnly = onDemandAfter === 0 || isAllBase(world) || (slot ?? onDemandBase) < onDemandBase;
  if (!isOnDemandOnly && hasCapacity(world, pool, 'spot', beside)) return true;
  return (isOnDemandOnly || onDemandAfter !== null) && hasCapacity(world, pool, 'on-demand', beside);
}
