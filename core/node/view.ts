import { liveMembers, members } from '../gossip/gossip.js';
import { isLive, type Member, type Meta } from '../gossip/member.js';
import { rendezvousRank } from '../rng.js';
import { nextGeneration } from '../slots/slot-generation.js';
import { isCurrent, wantedRevision } from '../spec/revision.js';
import { slotsOf } from '../spec/spec.js';
import { isDue } from './replicas.js';
import type { NodeState } from './state.js';
import { failsAtBalancer } from './target-health.js';
import { isRequested } from './targets.js';

/** Functions that read the state of a node, for several of its parts. */

/** The other live members in this node's slot. */
export function othersInSlot(state: NodeState): Member[] {
  const { id, slotLaunch } = state.identity;
  return liveMembers(state.gossip).filter((m) => m.id !== id && m.meta.slotLaunch.slot === slotLaunch.slot);
}

/**
 * A live node with a newer generation of this slot that does not drain. A draining node does not rely on a node that it
 * launched to try a version.
 */
export function replacementOf(state: NodeState): Member | null {
  const { generation } = state.identity.slotLaunch;
  const doubted = doubtedGeneration(state);
  const replaces = ({ slotLaunch, leaving, workload }: Meta): boolean =>
    slotLaunch.generation > generation &&
    leaving === null &&
    (slotLaunch.generation > doubted || workload === 'healthy');
  return othersInSlot(state).find(({ meta }) => replaces(meta)) ?? null;
}

/** The generation that this draining node launched to try a version that has not proved itself; 0: none. */
export function doubtedGeneration({ leaving, release, spec }: NodeState): number {
  const { trialGeneration, record } = release;
  if (leaving === null || trialGeneration === 0 || record?.proven == null) return 0;
  // After a rollback, the version of the spec is proven, but it is not the one that was tried.
  const isProven = isCurrent(record.proven.revision, spec) && release.trialRevision === wantedRevision(spec);
  return isProven ? 0 : trialGeneration;
}

/** The generation after the newest that gossip knows in this node's slot. */
export function nextGenerationOfSlot(state: NodeState): { slot: number; generation: number; attempt: number } {
  let newest = Math.max(state.identity.slotLaunch.generation, doubtedGeneration(state));
  for (const member of members(state.gossip)) {
    const { slot, generation } = member.meta.slotLaunch;
    if (slot === state.identity.slotLaunch.slot && generation > newest) newest = generation;
  }
  return { ...nextGeneration({ slot: state.identity.slotLaunch.slot, generation: newest }), attempt: 0 };
}

/** True if another live member that does not drain reports that it fills this slot beyond the generation. */
export function isProvisionedByPeer(state: NodeState, slot: number, beyondGeneration: number): boolean {
  for (const member of liveMembers(state.gossip)) {
    if (member.id === state.identity.id || member.status !== 'alive' || member.meta.leaving !== null) continue;
    if (member.meta.provisioning.some((s) => s.slot === slot && s.generation > beyondGeneration)) return true;
  }
  return false;
}

/** True for the one node that polls AWS for all, among the members that are able to. */
export function isPoller(state: NodeState, isAble: (meta: Meta) => boolean = () => true): boolean {
  const alive = liveMembers(state.gossip).flatMap(({ id, status, meta }) =>
    status === 'alive' && isAble(meta) ? id : [],
  );
  return rendezvousRank('spec', alive, state.identity.id) === 0;
}

/** True if a live member holds this slot. */
export function isHeld(state: NodeState, slot: number): boolean {
  for (const member of liveMembers(state.gossip)) {
    if (member.meta.slotLaunch.slot === slot && isLive(member)) return true;
  }
  return false;
}

/**
 * True if every slot has a healthy node that does not drain.
 * @param withSelf whether this node counts
 */
export function everySlotServes(state: NodeState, withSelf = false): boolean {
  const serving = new Set<number>();
  for (const { id, meta } of liveMembers(state.gossip)) {
    if ((withSelf || id !== state.identity.id) && meta.workload === 'healthy' && meta.leaving === null)
      serving.add(meta.slotLaunch.slot);
  }
  for (const slot of slotsOf(state.spec)) if (!serving.has(slot)) return false;
  return true;
}

type HealthFacts = Pick<NodeState, 'workloads' | 'targets' | 'phase' | 'spec' | 'replicas' | 'release'>;

/** The health that this node reports to its peers. The failure of a node on trial is no failure of the service. */
export function ownHealth(state: HealthFacts): Meta['workload'] {
  const health = workloadHealth(state);
  return state.release.isOnTrial && health !== 'stopped' ? 'starting' : health;
}

/** The health of all workloads that should run here. A node without workloads is healthy. */
export function workloadHealth(state: HealthFacts): Meta['workload'] {
  // This runs in every step, so it creates no lists.
  let worst: Meta['workload'] = 'healthy';
  for (const [name, { status }] of state.workloads) {
    if ((status.health === 'healthy' && !failsAtBalancer(state, name)) || !isDue(state, name)) continue;
    if (status.health === 'healthy' || status.health === 'unhealthy') return 'unhealthy';
    if (status.health === 'stopped' && state.phase !== 'serving') worst = 'stopped';
    else if (worst === 'healthy') worst = 'starting';
  }
  if (worst !== 'healthy' || state.phase !== 'serving') return worst;
  const registered = state.targets.every(
    (t) => t.state === 'registered' || !isDue(state, t.workload) || !isRequested(state, t),
  );
  return registered ? 'healthy' : 'starting';
}

/** True if a process of a workload may still run. */
export function workloadsRunning(state: NodeState): boolean {
  return [...state.workloads.values()].some((w) => w.started && w.status.health !== 'stopped');
}

/** The number of tasks on this node. */
export function runningTasks({ spec, workloads }: NodeState): number {
  const name = spec.workloads.find(({ kind }) => kind === 'tasks')?.name;
  return name === undefined ? 0 : (workloads.get(name)?.status.inFlight ?? 0);
}
