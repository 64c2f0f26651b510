/**
 * Starts this node's voluntary replacement, such as its return to Spot or its renewal. Once per interval, the node asks
 * itself whether it may be due. Only then does it call AWS: see launches/turn.ts.
 */
import type { NodeView } from '../../cloud/calls.ts';
import { slotLabel } from '../../cloud/slot-generation.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { ON_DEMAND_AT_LEAST_MS, type ZoneFacts } from '../../launches/candidates.ts';
import { lastError, type TurnResult, takeTurn } from '../../launches/turn.ts';
import { isCandidate, occupancyOf } from '../../launches/voluntary.ts';
import { hash32 } from '../../rng.ts';
import { type MonoMs, wallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { trackLaunchDenial } from '../peers/own-tags.ts';
import { isSizeOutdated } from '../scaling/size-record.ts';
import { advanceScript, startScript } from '../script.ts';
import type { Step } from '../step.ts';

/** The nodes that wait for the same turn wake up about this far apart, so that few of them list the cluster. */
const SPREAD_MS = 200;

export function reconcileTurn(state: Writable<'turn' | 'launchDenied' | 'counters' | 'calls'>, step: Step): void {
  if ('dueMs' in state.turn) {
    if (state.phase !== 'serving' || step.scheduleIfFuture(state.turn.dueMs)) return;
    const { spec, newestSpec, scaling, identity } = state;
    if (newestSpec.version > spec.version || isSizeOutdated(state)) return;
    const cluster = { spec, specChangedMs: wallMs(Math.max(spec.changedMs ?? 0, scaling.record?.change.atMs ?? 0)) };
    const agent = { instanceId: identity.id, slotLaunch: identity.slotLaunch };
    state.turn = mayBeDue(state, cluster, step)
      ? startScript(takeTurn(agent, cluster))
      : waitFor(spec.policy.reconcileMs, state, step);
  }
  if ('dueMs' in state.turn) return;
  const result = advanceScript(state, state.turn, step);
  if (result === null) return;
  reportAttempt(state, result, step);
  state.turn = waitFor(result.waitMs, state, step);
}

function waitFor(
  waitMs: number,
  { spec: { desired, policy }, identity }: ReadonlyState,
  step: Step,
): { dueMs: MonoMs } {
  const spreadMs = Math.min(desired * SPREAD_MS, policy.reconcileMs / 10);
  const offsetMs = hash32(identity.id) % Math.max(1, Math.ceil(spreadMs));
  return { dueMs: step.wakeIn(Math.min(waitMs, policy.reconcileMs) + offsetMs) };
}

/**
 * Looks for candidates among the members. Gossip does not say how old they are or what they were launched with, so each counts
 * as being like this node. That errs on the side of a look at EC2, and so does an age that is too high.
 */
function mayBeDue(state: ReadonlyState, cluster: Pick<ZoneFacts, 'spec' | 'specChangedMs'>, step: Step): boolean {
  const { identity, spec } = state;
  const nowMs = awsTimeMs(state, step);
  const like = {
    state: 'running',
    statusOk: null,
    privateIp: null,
    launchTimeMs: (state.launchTimeMs ?? nowMs - (step.nowMs - state.startedMs)) - ON_DEMAND_AT_LEAST_MS,
    templateVersion: identity.templateVersion,
    templateDigest: identity.templateDigest ?? null,
  } as const;
  const live = liveMembers(state.gossip)
    .filter(({ meta }) => meta.leaving === null)
    .map(({ id, meta: { slotLaunch, zone, instanceType, lifecycle, diskGiB = 0 } }): NodeView => {
      const onDemandWish = id === identity.id ? state.onDemand.wish : null;
      return { ...like, instanceId: id, slotLaunch, zone, instanceType, lifecycle, diskGiB, onDemandWish };
    });
  // EC2 lists a node that has failed as running, so only gossip shows that its slot is empty.
  const { awaited, isComplete } = occupancyOf(spec, live);
  const facts = { ...cluster, spec: awaited, wholeSpec: spec, release: state.release.record, wallMs: nowMs };
  return isComplete && isCandidate(identity.id, { ...facts, nodes: [], live });
}

function reportAttempt(
  state: Writable<'launchDenied' | 'counters'>,
  { action, filled = [] }: TurnResult,
  step: Step,
): void {
  if (action === undefined) return;
  const launched = filled.flatMap(({ instanceId }) => instanceId ?? []);
  const error = lastError(filled);
  state.counters.replacementsLaunched += launched.length;
  if (error !== null || launched.length > 0) trackLaunchDenial(state, error, step);
  step.log(error === null ? 'info' : 'warn', 'voluntary-replacement', {
    reason: action.reason ?? null,
    slotLabel: slotLabel(action.slotLaunch),
    launched: launched.join(' ') || null,
    error: error?.code ?? null,
    message: error?.message ?? null,
  });
}
