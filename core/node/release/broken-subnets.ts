/** Keeps the list of broken subnets in the release record: see release/subnets.ts. */
import { liveMembers } from '../../gossip/gossip.ts';
import { type BrokenSubnet, lastTrial, releaseState } from '../../release/record.ts';
import { addedSubnets } from '../../release/subnets.ts';
import type { ReadonlyState } from '../access.ts';

/**
 * Returns the list after this node's changes, or null if it has none. A failure counts against a subnet only once the
 * same version works elsewhere.
 *
 * @param hasProof whether this node is about to record the proof of the spec's version
 */
export function changedBrokenSubnets(state: ReadonlyState, hasProof: boolean): readonly BrokenSubnet[] | null {
  const { spec, identity, update, meta } = state;
  const { record } = state.release;
  const known = record?.brokenSubnets ?? [];
  const zone = hasProof ? lastTrial(spec, record)?.firstFailure?.zone : update?.failedZone;
  if (zone === undefined || zone === identity.zone) {
    const others = known.filter(({ subnetId }) => subnetId !== identity.subnetId);
    return meta.workload === 'healthy' && others.length < known.length ? others : null;
  }
  const added = addedSubnets(spec, record).find((subnet) => subnet.zone === zone);
  const isProven = hasProof || releaseState(spec, record).state === 'proven';
  const works = liveMembers(state.gossip).some((one) => one.meta.zone === zone && one.meta.workload === 'healthy');
  if (added === undefined || !isProven || works || known.some(({ subnetId }) => subnetId === added.subnetId))
    return null;
  const inSpec = known.filter(({ subnetId }) => spec.launch.pools.some((pool) => pool.subnetId === subnetId));
  return [...inSpec, { subnetId: added.subnetId, specVersion: spec.version }];
}
