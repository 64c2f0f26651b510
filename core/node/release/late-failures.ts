/**
 * Decides whether a version fails after its proof. Each node with the version reports the failures of its own workloads
 * to the rollout (release/rollout.ts). The list outlives the nodes, so a node and its replacement count as two.
 *
 * One node can be sick, and one zone can be broken. So the version fails only if it keeps failing on a share of its
 * nodes, at least two, and not just in one zone. Interruptions and shortages report nothing.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import type { Meta } from '../../gossip/member.ts';
import type { RolloutEvent } from '../../release/rollout-events.ts';
import { MAX_FAILURES, type NodeFailure, type Rollout } from '../../release/rollout-format.ts';
import { isCurrent } from '../../spec/revision.ts';
import { sumOf } from '../../sum.ts';
import { countText } from '../../text/format.ts';
import { after } from '../../time.ts';
import type { ReadonlyState } from '../access.ts';
import { failsAtLoadBalancer } from '../health/targets.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { Step } from '../step.ts';
import type { HealthHistory, RolloutWatch } from './rollout-state.ts';
import { type Finding, MAX_EXITS } from './trial.ts';

const FAILING_SHARE = 1 / 3;
const MIN_FAILING_NODES = 2;
/** A large cluster must not wait until a third of it is down. */
const MAX_FAILING_NODES = 10;
/** A workload on one node gets no second node if it recovers each time, or if repairs are off. That node then decides. */
const MAX_FAILURES_ALONE = 3;
/** The first failures start the bake time again, so that it sees them repeat. A limit lets a large cluster finish. */
const MAX_BAKE_RESTARTS = 3;

/** Follows the health of this node's workloads. Returns the report of one that is failing now, or null. */
export function trackFailures(state: ReadonlyState, watch: RolloutWatch, step: Step): NodeFailure | null {
  let failing: { readonly workload: string; readonly isLasting: boolean } | null = null;
  for (const [workload, { status, isRestartable, stopRequested }] of state.workloads) {
    if (stopRequested || !shouldRunHere(state, workload)) {
      watch.histories.delete(workload);
      continue;
    }
    const history = watch.histories.get(workload) ?? newHistory(step);
    watch.histories.set(workload, history);
    if (status.health === 'healthy' && !failsAtLoadBalancer(state, workload)) {
      history.wasHealthy = true;
      history.healthySinceMs ??= step.nowMs;
      continue;
    }
    // A task worker that has worked fails only if it cannot reach the queue, which says nothing about the version.
    if (history.wasHealthy && !isRestartable) continue;
    if (isSharedWithFormerVersion(state)) {
      watch.histories.set(workload, { ...newHistory(step), wasHealthy: history.wasHealthy, failedMs: step.nowMs });
      continue;
    }
    noteFailure(state, watch, history, step);
    const isLasting = isFailureLasting(state, history, status.exits ?? 0, step);
    // Only a workload that runs on every node shows whether a failure is limited to one zone, so a replica must not hide it.
    if (failing !== null && runsEverywhere(state.spec, failing.workload) && !runsEverywhere(state.spec, workload))
      continue;
    if (isLasting || (history.wasHealthy && failing === null)) failing = { workload, isLasting };
  }
  if (failing === null) return null;
  const { id: instanceId, zone } = state.identity;
  const count = Math.min(watch.failureCount, MAX_FAILURES_ALONE);
  return { instanceId, zone, workload: failing.workload, count, keepsFailing: failing.isLasting || count > 1 };
}

const newHistory = ({ nowMs }: Step): HealthHistory => ({
  startedMs: nowMs,
  wasHealthy: false,
  healthySinceMs: null,
  failedMs: null,
});

/** A workload in a crash loop looks healthy for moments. If those ended a failure, it would never count as lasting. */
function noteFailure({ timings }: ReadonlyState, watch: RolloutWatch, history: HealthHistory, step: Step): void {
  const { healthySinceMs, failedMs } = history;
  history.healthySinceMs = null;
  if (healthySinceMs === null || (failedMs !== null && step.nowMs - healthySinceMs < timings.provingMs)) return;
  history.failedMs = step.nowMs;
  watch.failureCount++;
}

function isFailureLasting(
  { timings, spec }: ReadonlyState,
  history: HealthHistory,
  exits: number,
  step: Step,
): boolean {
  if (history.wasHealthy) return !step.scheduleIfFuture(after(history.failedMs ?? step.nowMs, timings.brokenMs));
  // As in a trial, a workload may exit during its start, for example until another one is ready.
  const limitMs = exits >= MAX_EXITS ? timings.brokenMs : spec.policy.bootTimeoutMs;
  return !step.scheduleIfFuture(after(history.startedMs, limitMs));
}

/** True if most nodes with other versions are unhealthy too, for example because their database is down. */
export function isSharedWithFormerVersion(state: ReadonlyState): boolean {
  const others = stayingNodes(state).filter(({ revision }) => !isCurrent(revision, state.spec));
  const count = (health: Meta['workload']): number => others.filter(({ workload }) => workload === health).length;
  return count('unhealthy') > count('healthy');
}

const stayingNodes = ({ gossip }: ReadonlyState): Meta[] =>
  liveMembers(gossip).flatMap(({ meta }) => (meta.leaving === null ? meta : []));

/** Returns this node's report, or null if that adds nothing. */
export function failureEvent(rollout: Rollout, own: NodeFailure): RolloutEvent | null {
  const known = rollout.failures.find(({ instanceId }) => instanceId === own.instanceId);
  const isNewFailure = own.count > (known?.count ?? 0);
  if (!isNewFailure && (!own.keepsFailing || known?.keepsFailing === true)) return null;
  const others = rollout.failures.filter((other) => other !== known);
  // Single failures get only half of the list. Otherwise they could crowd out the reports that fail the version.
  if (others.length >= (own.keepsFailing ? MAX_FAILURES : MAX_FAILURES / 2)) return null;
  const count = Math.max(own.count, known?.count ?? 0);
  const failures = [...others, { ...own, count, keepsFailing: own.keepsFailing || known?.keepsFailing === true }];
  // A workload that has never been healthy has the count 0, but has failed too.
  const total = sumOf(failures, (one) => Math.max(1, one.count));
  const restartsBakeTime = (isNewFailure || known === undefined) && total <= MAX_BAKE_RESTARTS;
  return { type: 'node-failed', failures, restartsBakeTime };
}

/** Explains why the version has failed, or returns null if it has not. */
export function judgeFailures(state: ReadonlyState, { failures }: Rollout, own: NodeFailure): Finding | null {
  if (!own.keepsFailing) return null;
  const { spec } = state;
  const { workload, instanceId } = own;
  const failing = [own, ...failures.filter((one) => one.keepsFailing && one.instanceId !== instanceId)];
  const nodes = stayingNodes(state).filter(({ revision }) => isCurrent(revision, spec));
  const written = spec.workloads.find(({ name }) => name === workload);
  const hosts = Math.min(spec.desired, (written?.kind !== 'tasks' && written?.replicas) || spec.desired);
  const share = Math.ceil(FAILING_SHARE * Math.min(hosts, nodes.length));
  const isInOneZone =
    runsEverywhere(spec, workload) &&
    failing.every(({ zone }) => zone === own.zone) &&
    nodes.some((node) => node.zone !== own.zone && node.workload === 'healthy');
  const isWidespread = failing.length >= Math.max(MIN_FAILING_NODES, Math.min(MAX_FAILING_NODES, share));
  const failsAlone = hosts === 1 && (own.count >= MAX_FAILURES_ALONE || !spec.policy.repair);
  if (!failsAlone && (!isWidespread || isInOneZone)) return null;
  const { lastExit, exits = 0, failedCheck = null } = state.workloads.get(workload)?.status ?? {};
  const exit = exits > 0 && lastExit ? ` Its last exit: ${lastExit}.` : '';
  const reason = `The workload ${workload} keeps failing on ${countText(failing.length, 'node')} with this version.${exit}`;
  return { hasFailed: true, reason, workload, check: failedCheck, instanceId };
}
