/** What a cluster could get from EC2 if it asked in the right way. It follows from the faults, not from Synkti's view. */
import { isPaused, type PoolSpec, type Spec } from '../../../core/spec/spec.js';
import { poolKey } from '../../../tools/emulator/ec2/model/state.js';
import type { Node } from '../world/node.js';
import { sizeOf } from '../world/setup.js';
import type { World } from '../world/world.js';

export const isPausedNow = (world: World): boolean => isPaused(world.spec.policy, world.context().wallMs);

/** The pools in which a new node would work, with the newest version or with the last one that has proved itself. */
export function workingPools(world: World, lastProven: Spec | null): PoolSpec[] {
  const { spec, releaseRecord, cloud } = world;
  // A cluster without a service forgets its version when it has no nodes, and then reports a bad one.
  const proven = world.setup.hasWeb || releaseRecord?.proven != null ? lastProven : null;
  const avoided = releaseRecord?.avoidedZones ?? [];
  // A version that has failed stays failed, and a pause holds back the trial of a new one.
  const mayTry = world.verdict !== 'failed' && (proven === null || !isPausedNow(world));
  const versions = [mayTry ? spec : null, proven].flatMap((one) => (one !== null && world.isSound(one) ? one : []));
  const works = ({ launch }: Spec, { zone, instanceType }: PoolSpec): boolean =>
    launch.pools.some((pool) => pool.zone === zone && pool.instanceType === instanceType) &&
    world.defectAt(zone, instanceType, launch.templateDigest ?? '') === undefined;
  if (cloud.parameter === null) return [];
  return spec.launch.pools.filter((pool) => !avoided.includes(pool.zone) && versions.some((one) => works(one, pool)));
}

/** True if EC2 would launch a node in the pool while these nodes keep running. */
export function wouldLaunch(world: World, { instanceType, zone }: PoolSpec, beside: readonly Node[]): boolean {
  const { ec2 } = world.cloud;
  const { onDemandAfter } = world.spec.launch;
  const groupOf = (type: string) => (/^(g|p|hpc)/.test(type) ? 'other' : 'standard');
  return (['spot', 'on-demand'] as const).some((lifecycle) => {
    if (onDemandAfter === (lifecycle === 'spot' ? 0 : null)) return false;
    const used = beside
      .filter(({ record }) => record.lifecycle === lifecycle && groupOf(record.instanceType) === groupOf(instanceType))
      .reduce((sum, { vCpus }) => sum + vCpus, sizeOf(instanceType).vCpus);
    const hasCapacity = ec2.pools.get(poolKey(instanceType, zone))?.capacity[lifecycle] !== 0;
    return hasCapacity && used <= (ec2.quotas[lifecycle][groupOf(instanceType)] ?? used);
  });
}
