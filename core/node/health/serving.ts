/**
 * Brings a node into service. It first lists the cluster's instances in EC2, to find its peers and to learn whether it
 * is surplus. It then starts its workloads, and registers them in their target groups once they are healthy.
 */

import { backoffMs } from '../../backoff.ts';
import type { Outcome } from '../../cloud/calls.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { invariant } from '../../invariant.ts';
import { failedStarts, findNodes, inSlot, isHolder, isServing } from '../../slots/nodes.ts';
import { rebalancePauseMs } from '../../slots/rebalance-pause.ts';
import { decideBeforeServing } from '../../slots/surplus.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { type LeaveFields, leave } from '../drain/draining.ts';
import { gossip, seedAddresses } from '../peers/gossiping.ts';
import type { WorkloadStatus } from '../port.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { Step } from '../step.ts';
import { changeRegistration, isInSpec } from './targets.ts';
import { workloadHealth } from './workload-health.ts';

/**
 * Runs the first check of EC2. If that does not succeed in time, the node serves without it, so that an outage of EC2's
 * API cannot keep a slot down. Gossip still shows later whether the node is surplus.
 */
export function reconcileStart(state: Writable<'phase' | 'ec2CheckDueMs' | 'calls'>, step: Step): void {
  if (state.phase !== 'checking') return;
  if (!step.scheduleIfFuture(after(state.startedMs, state.timings.startTimeoutMs))) {
    step.log('warn', 'start-unchecked', {});
    startServing(state, step);
  } else if (!step.scheduleIfFuture(state.ec2CheckDueMs)) {
    checkEc2(state, step);
  }
}

function checkEc2(state: Writable<'calls'>, step: Step): void {
  if (!isCallPending(state, 'start')) sendCall(state, 'start', findNodes(state.spec), handleEc2Check, step);
}

function handleEc2Check(
  state: Writable<
    'ec2CheckDueMs' | 'launchTimeMs' | 'failedStartsBefore' | 'rebalancePauseMs' | 'repair' | 'release' | LeaveFields
  >,
  outcome: Outcome<'findNodes'>,
  step: Step,
): void {
  if (!outcome.ok) {
    state.ec2CheckDueMs = after(step.nowMs, backoffMs(2, step.rng));
    return;
  }
  const { identity, spec } = state;
  state.launchTimeMs ??= outcome.value.find((node) => node.instanceId === identity.id)?.launchTimeMs ?? null;
  const others = outcome.value.filter((node) => node.instanceId !== identity.id && node.state === 'running');
  gossip(state, { type: 'join', seeds: seedAddresses(others, spec.gossip.port) }, step);
  // A partition can hide a node that EC2 lists.
  const intervalMs = others.some(isHolder) ? state.timings.recheckMs : ec2CheckIntervalMs(state, step);
  state.ec2CheckDueMs = after(step.nowMs, intervalMs);
  if (!state.phaseTag.hasServed) {
    state.repair.hasServedBefore ||= outcome.value.some((node) => node.instanceId === identity.id && isServing(node));
    state.repair.isPastKnown = state.repair.hasServedBefore || !isNewAgent(state, step);
  }
  if (state.phase !== 'checking') return;
  state.release.expectsPeers = others.length > 0;
  state.failedStartsBefore = failedStarts(inSlot(identity.slotLaunch.slot, outcome.value)).length;
  state.rebalancePauseMs = rebalancePauseMs(identity.slotLaunch, outcome.value);
  const decision = decideBeforeServing({ id: identity.id, slotLaunch: identity.slotLaunch }, outcome.value);
  startServing(state, step);
  if (decision !== 'stay') leave(state, decision, null, step);
}

/** True while EC2's listings may still lack the launches and tags from before the start of this agent. */
const isNewAgent = ({ startedMs, timings }: ReadonlyState, step: Step): boolean =>
  step.nowMs - startedMs < timings.visibleMs;

/** A cluster with a single node usually has no peers to find, so it checks rarely. */
const ec2CheckIntervalMs = (state: ReadonlyState, step: Step): number =>
  state.spec.desired < 2 && !isNewAgent(state, step) ? state.timings.partitionRecheckMs : state.timings.recheckMs;

/**
 * True if the workloads have missed the boot timeout, and the first check may have overlooked that the node served under
 * an earlier agent process. Such a node must repair itself, because the reconciler takes it for healthy.
 */
const mustCheckPast = ({ phaseTag, repair, startedMs, spec }: ReadonlyState, step: Step): boolean =>
  !phaseTag.hasServed && !repair.isPastKnown && step.nowMs - startedMs >= spec.policy.bootTimeoutMs;

function startServing(state: Writable<'phase' | 'ec2CheckDueMs'>, step: Step): void {
  invariant(state.phase === 'checking', 'A node starts to serve only once, and never during a drain.');
  state.phase = 'serving';
  state.ec2CheckDueMs = after(step.nowMs, ec2CheckIntervalMs(state, step));
  step.log('info', 'serving', {});
}

/** Starts the workloads that run on every node, and registers all workloads that are ready. */
export function reconcileServing(
  state: Writable<'workloads' | 'targets' | 'calls' | 'failedStartsBefore'>,
  step: Step,
): void {
  if (state.phase !== 'serving') return;
  if (state.failedStartsBefore > 0 && workloadHealth(state) === 'healthy') state.failedStartsBefore = 0;
  // A node without peers checks EC2 again, because all nodes may have started at the same moment. In a cluster with one
  // slot, the only peer can be a standby node or a replacement, which EC2 may list only a minute after its launch.
  const needsCheck = liveMembers(state.gossip).length === 1 || mustCheckPast(state, step);
  if (needsCheck && !step.scheduleIfFuture(state.ec2CheckDueMs)) checkEc2(state, step);
  for (const [name, workload] of state.workloads) {
    if (workload.started || !runsEverywhere(state.spec, name)) continue;
    state.workloads.set(name, { ...workload, started: true });
    step.emit({ type: 'start-workload', name });
  }
  registerReadyTargets(state, step);
}

/** A replica becomes ready on its own, whereas the workloads that run on every node become ready together. */
function registerReadyTargets(state: Writable<'targets' | 'calls'>, step: Step): void {
  const { spec, workloads } = state;
  const isHealthy = (name: string): boolean => workloads.get(name)?.status.health === 'healthy';
  const areAllHealthy = [...workloads.keys()].every((name) => !runsEverywhere(spec, name) || isHealthy(name));
  for (const target of state.targets) {
    const { workload } = target;
    const isReady = runsEverywhere(spec, workload)
      ? areAllHealthy
      : shouldRunHere(state, workload) && isHealthy(workload);
    if (isReady && target.state !== 'registered' && isInSpec(state, target)) {
      changeRegistration(state, target, 'register', step);
    }
  }
}

/** A drain removes the containers and so can free the disk, but its report must still say that the disk was full. */
export function handleDiskReport(state: Writable<'fullDisk'>, fullDisk: string | null, step: Step): void {
  if (state.leaving !== null) return;
  state.fullDisk = fullDisk;
  if (fullDisk !== null) step.log('error', 'disk-full', { path: fullDisk });
}

/** Records the host's report on a workload. A report on an unknown workload is ignored. */
export function handleWorkloadStatus(
  { workloads }: Writable<'workloads'>,
  name: string,
  status: WorkloadStatus,
  { nowMs }: Step,
): void {
  const workload = workloads.get(name);
  if (workload === undefined) return;
  const lastInFlight = requestsLeft(workload.lastInFlight, status);
  const unhealthySinceMs = status.health === 'healthy' ? null : (workload.unhealthySinceMs ?? nowMs);
  workloads.set(name, { ...workload, status, unhealthySinceMs, reportedMs: nowMs, lastInFlight });
}

/** Open connections prove no request. They only leave the last count standing, as when a server stops listening. */
function requestsLeft(
  lastCount: number | null,
  { health, inFlight, countsConnections }: WorkloadStatus,
): number | null {
  if (health === 'stopped' || inFlight === null) return lastCount;
  if (countsConnections !== true) return inFlight;
  return lastCount === 0 ? null : lastCount;
}
