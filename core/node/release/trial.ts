/**
 * Explains why the spec's version has not proved itself. release.ts writes the explanation to the release record, where
 * the deployment and the operator find it.
 *
 * A broken zone must not fail a good version. So the first failure is only noted, if another node can try the version in
 * another zone. The second failure is final.
 */

import { liveMembers } from '../../gossip/gossip.ts';
import { lastTrial, MAX_LOG_LINES, releaseState, type Trial } from '../../release/record.ts';
import { MAX_LINE_LENGTH } from '../../release/rollout-format.ts';
import { vacatedSlot } from '../../release/versions.ts';
import { isCurrent, wantedRevision } from '../../spec/revision.ts';
import { countText } from '../../text/format.ts';
import { after, type MonoMs } from '../../time.ts';
import { SECOND_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { describeTargetHealth, findUnconfirmedTarget } from '../health/target-health.ts';
import type { WorkloadState } from '../health/workload-state.ts';
import { hasSeveralZonesToTry } from '../launch/zones.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { Step } from '../step.ts';
import { isOutdatedReplacement } from './rolling-update.ts';

/** A version fails before the boot timeout if a workload has exited this many times in a row. */
export const MAX_EXITS = 3;
/** How long the host has to read a workload's log. The report then goes out without it, because a deployment waits. */
const OUTPUT_TIMEOUT_MS = 3_000;
/** How long the lines of the log are used before they are read again. */
const OUTPUT_MAX_AGE_MS = 10_000;

export type Finding = Pick<Trial, 'hasFailed' | 'reason' | 'workload' | 'check' | 'instanceId'>;

/** The trial that this node should write to the record now, or null if it has nothing to add. */
export function trialToReport(state: Writable<'release'>, step: Step): Trial | null {
  const { spec, release } = state;
  const recorded = releaseState(spec, release.record);
  if (recorded.state !== 'pending') return null;
  const isCandidate = isCurrent(state.revision, spec);
  const finding = isCandidate
    ? (explainImageFailure(state) ?? findOwnProblem(state, release.unprovenSinceMs ?? step.nowMs, step))
    : (explainHaltedUpdate(state) ?? explainRefusal(state, step));
  // As long as the version still has time, the first report is enough.
  if (finding === null || (!finding.hasFailed && recorded.trial !== null)) return null;
  const first = recorded.trial?.firstFailure;
  const isInconclusive = isCandidate && finding.hasFailed && awaitsOtherZone(state, finding, first);
  if (isInconclusive && first !== undefined) return null;
  // Do not overwrite the report of a node with a newer spec. This node will read that spec soon.
  if ((lastTrial(spec, release.record)?.specVersion ?? 0) > spec.version) return null;
  const log = finding.workload === null ? [] : fetchLogTail(state, finding.workload, step);
  if (log === null) return null;
  const trial = { revision: wantedRevision(spec), specVersion: spec.version, ...finding, log, atMs: step.wallMs };
  const { id: instanceId, zone } = state.identity;
  return isInconclusive ? { ...trial, hasFailed: false, firstFailure: { instanceId, zone } } : trial;
}

/** True if this node's failure leaves the verdict to a node in another zone. */
function awaitsOtherZone(state: ReadonlyState, { workload }: Finding, first: Trial['firstFailure']): boolean {
  const { identity, release, spec } = state;
  if (first !== undefined && first.zone !== identity.zone) return false;
  // A second node would be compared with the minutes in which this one has caused errors.
  if (release.imageFailure !== null) return false;
  // The quota has no room for a second node.
  if (vacatedSlot(spec, release.record) !== null) return false;
  // In a first deployment, all nodes run the version.
  const hasPeerElsewhere = liveMembers(state.gossip).some(
    ({ meta }) => meta.zone !== identity.zone && meta.leaving === null && isCurrent(meta.revision, spec),
  );
  // A peer may never get a replica of the workload, and then has no verdict.
  const isEverywhere = workload === null || runsEverywhere(spec, workload);
  if (hasPeerElsewhere && isEverywhere) return true;
  // A replica gets a second trial only if this node makes way, because it stays here otherwise.
  if (!isEverywhere && !isOutdatedReplacement(state)) return false;
  // An update launches one more node. If that starts in the same zone, no other zone had capacity.
  const isFirst = first === undefined || first.instanceId === identity.id;
  return isFirst && release.isOnTrial && hasSeveralZonesToTry(state);
}

const explainImageFailure = ({ release: { imageFailure: reason }, identity }: ReadonlyState): Finding | null =>
  reason === null
    ? null
    : { hasFailed: true, reason: truncate(reason), workload: null, check: null, instanceId: identity.id };

/** Finds the problem of this node's workloads, once it has had `brokenMs` to go away. */
export function findOwnProblem(state: ReadonlyState, sinceMs: MonoMs, step: Step): Finding | null {
  const { timings, spec, identity } = state;
  if (step.scheduleIfFuture(after(sinceMs, timings.brokenMs))) return null;
  const instanceId = identity.id;
  const unhealthy = [...state.workloads].filter(
    ([name, { status }]) => shouldRunHere(state, name) && status.health !== 'healthy',
  );
  for (const [workload, { status }] of unhealthy) {
    const { exits = 0, lastExit, failedCheck = null } = status;
    if (exits < MAX_EXITS) continue;
    const reason = `The workload ${workload} exited ${exits} times in a row${lastExit ? `: ${lastExit}` : ''}.`;
    return { hasFailed: true, reason: truncate(reason), workload, check: failedCheck, instanceId };
  }

  const [firstUnhealthy] = unhealthy;
  const problem = firstUnhealthy === undefined ? findUnreadyTarget(state) : explainUnhealthy(...firstUnhealthy);
  if (problem === null) return null;
  const { workload, check, describe } = problem;
  const { bootTimeoutMs } = spec.policy;
  // A replica can move to this node long after the version did, so it gets the whole timeout from its own start.
  const hasFailed =
    !step.scheduleIfFuture(after(sinceMs, bootTimeoutMs)) &&
    !step.scheduleIfFuture(after(state.workloads.get(workload)?.startedMs ?? sinceMs, bootTimeoutMs));
  const reason = describe(hasFailed ? `within ${countText(Math.round(bootTimeoutMs / SECOND_MS), 'second')}` : 'yet');
  return { hasFailed, reason: truncate(reason), workload, check: check && truncate(check), instanceId };
}

/** A workload that is not ready, but may still become so before the boot timeout. */
interface SlowWorkload {
  readonly workload: string;
  /** The health check that fails, if that is known. */
  readonly check: string | null;
  /** Completes the explanation with a phrase such as "yet" or "within 300 seconds". */
  readonly describe: (when: string) => string;
}

function explainUnhealthy(workload: string, { status }: WorkloadState): SlowWorkload {
  const exit = status.lastExit ? ` Its last exit: ${status.lastExit}.` : '';
  const describe = (when: string): string => `The workload ${workload} has not become healthy ${when}.${exit}`;
  return { workload, check: status.failedCheck ?? null, describe };
}

/** Finds a workload that is healthy for the agent, but is not registered or not healthy at the load balancer. */
function findUnreadyTarget(state: ReadonlyState): SlowWorkload | null {
  const target =
    findUnconfirmedTarget(state) ??
    state.targets.find((candidate) => candidate.state === 'unknown' && shouldRunHere(state, candidate.workload));
  // There is nothing to report before the load balancer's first verdict.
  if (target === undefined || (target.state === 'registered' && target.health === null)) return null;
  const { workload, lastError } = target;
  const answer = lastError === null ? '' : ` AWS answered: ${lastError.message} (${lastError.code})`;
  const describe = (when: string): string =>
    target.state === 'registered'
      ? `The load balancer has not called the workload ${workload} healthy ${when}.`
      : `The node has not registered the workload ${workload} with the load balancer ${when}.${answer}`;
  return { workload, check: describeTargetHealth(target), describe };
}

/** A replacement that does not boot cannot report that itself, so the outdated node that launched it does. */
function explainHaltedUpdate({ update, spec }: ReadonlyState): Finding | null {
  if (update === null || !update.isHalted || update.targetRevision !== wantedRevision(spec)) return null;
  // A newer spec gives the update another try, so an earlier halt must not fail the version.
  if (update.specVersion !== spec.version) return null;
  const reason =
    update.replacementId === null
      ? 'The nodes with this version did not boot. To see why, run: synkti status.'
      : `The node ${update.replacementId} with this version did not become healthy.`;
  return { hasFailed: true, reason, workload: null, check: null, instanceId: update.replacementId };
}

/** EC2's errors for a machine image that does not exist, or that does not fit the template's volumes. */
const REFUSED_IMAGE = /^(InvalidAMIID|InvalidBlockDeviceMapping)/;

/** No other zone and no later attempt helps if EC2 refuses the image. A new image gets some time to become available. */
function explainRefusal({ update, provisionings, identity, timings }: ReadonlyState, step: Step): Finding | null {
  const error = provisionings.get(identity.slotLaunch.slot)?.lastError ?? null;
  if (update === null || update.isHalted || error === null || !REFUSED_IMAGE.test(error.code)) return null;
  if (step.scheduleIfFuture(after(update.startedMs, 2 * timings.provingMs))) return null;
  const reason = truncate(`EC2 refuses to launch this version: ${error.message} (${error.code})`);
  return { hasFailed: true, reason, workload: null, check: null, instanceId: null };
}

/** Returns the last lines of the workload's log, or null while the host is still reading them. */
export function fetchLogTail({ release }: Writable<'release'>, workload: string, step: Step): readonly string[] | null {
  if (release.output?.workload !== workload || step.nowMs - release.output.requestedMs > OUTPUT_MAX_AGE_MS) {
    release.output = { workload, requestedMs: step.nowMs, lines: null };
    step.emit({ type: 'read-output', name: workload });
  }
  const { lines, requestedMs } = release.output;
  return lines ?? (step.scheduleIfFuture(after(requestedMs, OUTPUT_TIMEOUT_MS)) ? null : []);
}

/** Handles the host's response to `read-output`. */
export function handleOutput({ release }: Writable<'release'>, workload: string, text: string): void {
  // The node may have asked for another workload's log in the meantime.
  if (release.output?.workload !== workload) return;
  const lines = text.split(/[\r\n]+/).filter((line) => line.trim() !== '');
  release.output = { ...release.output, lines: lines.slice(-MAX_LOG_LINES).map(truncate) };
}

const truncate = (text: string): string => text.slice(0, MAX_LINE_LENGTH);
