/**
 * Makes a deployment wait until the spec's version has proved itself, which means that a node has run it and stayed
 * healthy. The agents decide that and write the result to the release record (core/release). This file polls the
 * record. With a bake time or alarms, the deployment then waits for the result of the rollout, which they write too.
 *
 * It also handles the cases in which no agent can write a result: no node starts with the version, or none finishes
 * booting.
 */
import type { NodeView } from '../cloud/calls.ts';
import type { AnyCall } from '../cloud/fallback-calls.ts';
import { call, conditionalUpdate, type Decision, now, pause, type Script } from '../cloud/script.ts';
import { invariant } from '../invariant.ts';
import { NODE_TIMINGS } from '../node/timings.ts';
import { isMachineCurrent } from '../release/drift.ts';
import { isLimitedToFirstBatch, metricsWaitMs } from '../release/first-batch.ts';
import { isOutdatedNode } from '../release/node-versions.ts';
import { pinsText } from '../release/pins.ts';
import {
  isProofOf,
  lastTrial,
  type ProvenVersion,
  parseReleaseOrNull,
  type ReleaseRecord,
  releaseState,
  type Trial,
  trialText,
} from '../release/record.ts';
import { describeRollout, isRestored, type RolloutSummary } from '../release/rollout.ts';
import { TOO_MANY_ERRORS } from '../release/server-errors.ts';
import { lacksTrialNode, mustBeTried } from '../release/untried.ts';
import { resized, sizedSpec, sizeText } from '../scaling/size.ts';
import { withoutPlan } from '../scaling/slot-plan.ts';
import { readSize } from '../scaling/stored-size.ts';
import { failedBoots, hasFailedToBoot, isBootOverdue, isLiveNode, isServing } from '../slots/nodes.ts';
import { deployedSpecVersion } from '../spec/commands.ts';
import { rejectsErrors, requiresAlarms } from '../spec/deployment.ts';
import { trialTimeoutMs } from '../spec/policy.ts';
import { isCurrent, workloadsDigest } from '../spec/revision.ts';
import { isPaused, runsTasks, type Spec } from '../spec/spec.ts';
import { countText, elapsedText } from '../text/format.ts';
import { printable } from '../text/printable.ts';
import { after, earliest, type MonoMs, type WallMs } from '../time.ts';
import { MINUTE_MS, SECOND_MS } from '../units.ts';
import type { ClusterSnapshot } from './action.ts';
import { type ClusterLocation, readCluster } from './cluster-snapshot.ts';
import { quoteConsole } from './consoles.ts';
import { ADVICE_BY_END_REASON, CLOCK_SKEW_MS, fillEmptySlots } from './deployment.ts';
import { limitWaitText } from './limit-wait.ts';
import { bakedText, IGNORE_ERRORS, OUT_OF_TIME, STALLED, unusedAlarmsText } from './rollout-wait.ts';
import { explainUntried, waitsForLimit } from './untried.ts';

/** Explains to the user why a version has not proved itself. */
interface Problem {
  readonly text: string;
  /** The last lines of the workload's log, if a node has reported any. */
  readonly log: readonly string[];
  /** True if an agent has reported the problem. Otherwise, the text is a guess from the state of the nodes. */
  readonly isReported?: true;
  /** Further lines that say what to do. */
  readonly advice?: readonly string[];
}

/** Where the version stands. A verdict is logged as it is, so its field names are part of the log format. */
export type Verdict =
  | { readonly state: 'proven'; readonly text: string }
  /** No node could be launched to try the version, so it must not replace the former one. */
  | { readonly state: 'refused'; readonly text: string }
  /** The version was not tested or has not baked, through no fault of its own. The deployment succeeds anyway. */
  | { readonly state: 'untried'; readonly text: string }
  /** `isLate` is true if the version has failed its rollout, and not its trial. */
  | ({ readonly state: 'failed'; readonly isLate?: true } & Problem)
  /** The version has proved itself, and is replacing nodes or baking. The text is the result if the wait ends here. */
  | { readonly state: 'rolling'; readonly text: string; readonly alarmError: string | null; readonly isIdle: boolean }
  /** There is no result yet: a node is still trying the version, or the cluster could not be read. */
  | ({ readonly state: 'pending' } & Problem)
  /** No node runs the version yet. `isIdle` is false while another node boots or drains, which delays the update. */
  | { readonly state: 'queued'; readonly isIdle: boolean };

export const UNTRIED =
  'No node has stayed healthy with this version yet, because none could start with it. Usually, capacity or quota is missing. The agents keep trying. To follow them, run: synkti status.';

export const ROLLED_BACK =
  'CloudFormation has rolled the stack back. To see which nodes run this version, run: synkti status.';

export interface WaitOptions {
  readonly cluster: ClusterLocation;
  readonly stackId: string;
  /** When to stop waiting and return the latest verdict, even if it is not final. */
  readonly untilMs: MonoMs;
  /** True if no further stage follows. */
  readonly isLast: boolean;
  /** True if the deployment could not launch a single node. */
  readonly hasNoNodes: boolean;
}

/** The pause between two checks, as a fraction of the interval at which agents poll the spec. */
const PAUSE_IN_SPEC_POLLS = 0.1;
const PAUSE_WITHOUT_SPEC_MS = 5 * SECOND_MS;

const specPollMs = ({ gossip }: Spec): number => NODE_TIMINGS[gossip.preset].specPollMs;

/** The time for which a held node outlasts a stage, so that the next stage can extend it. */
const HOLD_BEYOND_STAGE_MS = 5 * MINUTE_MS;
/** How long a stage tries to launch the held node. The reconciler continues afterwards. */
const HELD_LAUNCH_MS = MINUTE_MS;

/** Polls until there is a final verdict. A rollback does not wait, because the stack would be stuck if it failed. */
export function* awaitProof(options: WaitOptions): Script<Verdict> {
  const wait: Wait = { heldSpec: null };
  const verdict = yield* poll(options, wait);
  const isOver = options.isLast || !['rolling', 'pending', 'queued'].includes(verdict.state);
  if (isOver && wait.heldSpec !== null) yield* holdNode(wait.heldSpec, undefined);
  return verdict;
}

interface Wait {
  /** The spec for which this stage holds a node, or null if it holds none. */
  heldSpec: Spec | null;
}

function* poll({ cluster, stackId, untilMs, isLast, hasNoNodes }: WaitOptions, wait: Wait): Script<Verdict> {
  let lastBusyMs = (yield* now()).nowMs;
  let specChangedMs: WallMs | null = null;
  let specVersion: number | null = null;
  let rolling: Verdict | null = null;
  for (;;) {
    if ((yield* isDeploying(stackId)) === false) return { state: 'untried', text: ROLLED_BACK };
    const snapshot = yield* readCluster(cluster);
    const stored = snapshot.ok ? yield* call({ op: 'readRelease', bucket: snapshot.value.spec.bucket }) : snapshot;
    const { nowMs, wallMs } = yield* now();
    const pauseMs = snapshot.ok ? PAUSE_IN_SPEC_POLLS * specPollMs(snapshot.value.spec) : PAUSE_WITHOUT_SPEC_MS;
    const isLastPoll = nowMs + pauseMs >= untilMs;
    let verdict: Verdict;
    if (snapshot.ok && stored.ok) {
      // Keep the first value, because the snapshot's time also moves whenever the cluster scales.
      specChangedMs ??= snapshot.value.specChangedMs;
      const facts = { ...snapshot.value, specChangedMs, record: parseReleaseOrNull(stored.value) };
      specVersion ??= deployedSpecVersion(facts.spec);
      // Waiting would not help, and no other version is at stake.
      if (hasNoNodes && facts.record?.proven == null) return { state: 'untried', text: UNTRIED };
      verdict = recordedFailure(facts, specVersion) ?? judgeVersion(facts, nowMs - lastBusyMs, wallMs);
      if (verdict.state !== 'failed') yield* keepTrialNode(facts, untilMs, wait);
      else if (facts.spec.scaling?.heldUntilMs !== undefined) wait.heldSpec = facts.spec;
      if (verdict.state === 'failed') return { ...verdict, text: yield* withConsole(verdict, facts, untilMs) };
      const hasRunOut = verdict.state === 'queued' && isLast && isLastPoll && mustGetNode(facts);
      if (verdict.state === 'refused' || hasRunOut)
        return { state: 'refused', text: yield* explainUntried(facts, wallMs) };
      if (verdict.state === 'proven') return { ...verdict, text: verdict.text + pinsText(facts.record?.proven ?? {}) };
      rolling = verdict.state === 'rolling' ? verdict : null;
    } else if (rolling !== null) {
      // An outage must not fail a version that has proved itself.
      verdict = rolling;
    } else {
      const reason = stored.ok ? '' : `${stored.error.code}: ${stored.error.message}`;
      verdict = { state: 'pending', text: `Cannot read the cluster: ${reason}`, log: [] };
    }
    if (verdict.state === 'untried' || isLastPoll) return verdict;
    if (!('isIdle' in verdict && verdict.isIdle)) lastBusyMs = nowMs;
    yield* pause(pauseMs);
  }
}

/** Starts a node in a service that has none, or keeps the one that an earlier stage has started. */
function* keepTrialNode(facts: ReleaseFacts, untilMs: MonoMs, wait: Wait): Script<void> {
  const { nowMs, wallMs } = yield* now();
  const isInherited = wait.heldSpec === null && wallMs < (facts.spec.scaling?.heldUntilMs ?? 0);
  if (!isInherited && !lacksTrialNode(facts.spec, facts.record, wallMs)) return;
  const spec = yield* holdNode(facts.spec, after(wallMs, Math.round(untilMs - nowMs) + HOLD_BEYOND_STAGE_MS));
  wait.heldSpec = spec ?? wait.heldSpec;
  if (spec === null || isInherited) return;
  const launchUntilMs = earliest(untilMs, after(nowMs, HELD_LAUNCH_MS));
  yield* fillEmptySlots({ ...facts, spec }, { untilMs: launchUntilMs, configRetryMs: 0, launchedBy: 'lifecycle' });
}

/** Returns false if CloudFormation is rolling the stack back or deleting it, and null if its status is unknown. */
export function* isDeploying(stackId: string): Script<boolean | null> {
  const status = yield* call({ op: 'readStackStatus', stackId });
  return status.ok ? !/ROLLBACK|DELETE/.test(status.value) : null;
}

interface ReleaseFacts extends ClusterSnapshot {
  readonly record: ReleaseRecord | null;
}

/** How long agents get to launch a node with the new version, or to report on it, counted in polls of the spec. */
const GRACE_IN_SPEC_POLLS = 10;

/**
 * Finds a failure of this deployment, even if a command has given the version another try, or the nodes have left.
 * @param specVersion the version of the spec that the deployment has written
 */
function recordedFailure({ spec, record }: ReleaseFacts, specVersion: number): Verdict | null {
  const trial = lastTrial(spec, record);
  const isOwn =
    trial?.hasFailed && trial.specVersion >= Math.min(specVersion, spec.version) && isCurrent(trial.revision, spec);
  if (!isOwn || isProofOf(spec, record?.proven)) return null;
  const problem = {
    ...describeTrialProblem(trial),
    ...(trial.reason.startsWith(TOO_MANY_ERRORS) && { advice: IGNORE_ERRORS }),
  };
  const rollout = describeRollout(spec, record);
  if (rollout?.phase !== 'failed' || rollout.isPast) return { state: 'failed', ...problem };
  return { state: 'failed', isLate: true, ...problem, text: problem.text + unusedAlarmsText(rollout) };
}

/** Adds the report of a node that could not start to the text of a failure. Without a report, the text stays as it is. */
function* withConsole({ text, isReported }: Problem, facts: ReleaseFacts, untilMs: MonoMs): Script<string> {
  const { spec, record } = facts;
  const release = releaseState(spec, record);
  const nodes = nodesOnTrial(facts, release.state !== 'proven' && release.former !== null);
  const unbooted = nodes.filter(hasFailedToBoot);
  const trial = lastTrial(spec, record);
  if (trial === null || !isReported) {
    const silent = unbooted.length > 0 ? unbooted : nodes.filter((node) => isLiveNode(node) && node.phase == null);
    // The text only guesses the cause, so the report replaces it.
    return (yield* quoteConsole(silent, spec, untilMs)) ?? text;
  }
  // An agent has found the cause on a node that did start.
  if (trial.instanceId !== null && !unbooted.some(({ instanceId }) => instanceId === trial.instanceId)) return text;
  const quotation = yield* quoteConsole(unbooted, spec, untilMs);
  return quotation === null ? text : `${text} ${quotation}`;
}

/** True if the spec has returned to an earlier version, but all nodes still run another one. */
function isRestoredWithoutNode({ spec, record, nodes }: ReleaseFacts): boolean {
  const live = nodes.filter(isLiveNode);
  const hasVersion = (node: NodeView): boolean => isServing(node) && !isOutdatedNode(node, spec, record);
  return isRestored(spec, record) && live.some((node) => isOutdatedNode(node, spec, record)) && !live.some(hasVersion);
}

/** True if the deployment fails unless a node can be launched with its version. */
const mustGetNode = (facts: ReleaseFacts): boolean =>
  mustBeTried(facts.spec, facts.record) || isRestoredWithoutNode(facts);

const NO_NODES = 'The cluster has no nodes, so none has run this version.';
const CUT_SHORT = 'The cluster has scaled to zero, so the version is judged when it runs again.';

/** @param idleMs how long the cluster has had no live node with the version, and no node that is booting or draining */
function judgeVersion(facts: ReleaseFacts, idleMs: number, wallMs: WallMs): Verdict {
  const { spec } = facts;
  const release = releaseState(spec, facts.record);
  const last = describeRollout(spec, facts.record);
  const rollout = last?.isPast === false ? last : null;
  const graceMs = GRACE_IN_SPEC_POLLS * specPollMs(spec);
  const needsTrial = mustGetNode(facts);
  if (spec.desired === 0 && !lacksTrialNode(facts.spec, facts.record, wallMs))
    return { state: 'untried', text: rollout && rollout.phase !== 'baked' ? CUT_SHORT : NO_NODES };
  if (release.state === 'proven' && isRestoredWithoutNode(facts)) {
    const isIdle = facts.nodes.filter(isLiveNode).every(isServing);
    return isIdle && idleMs >= graceMs ? { state: 'refused', text: '' } : { state: 'queued', isIdle };
  }
  if (release.state === 'proven') return judgeRollout(facts, rollout, release.version, { idleMs, graceMs, wallMs });
  if (isPaused(spec.policy, wallMs) && !needsTrial) {
    return {
      state: 'untried',
      text: 'No node has stayed healthy with this version yet, because the cluster is paused.',
    };
  }

  // The agents have not reached a result, so the rest is inferred from the nodes.
  const trialNodes = nodesOnTrial(facts, release.former !== null);
  const live = trialNodes.filter(isLiveNode);
  const unbooted = failedBoots(trialNodes);
  const reportedProblem = release.trial === null ? null : describeTrialProblem(release.trial);
  const isIdle = live.length === 0 && facts.nodes.filter(isLiveNode).every(isServing);
  const hasStalled = isIdle && idleMs >= graceMs;
  if (failsToBootRepeatedly(unbooted, live) || (unbooted.length > 0 && hasStalled)) {
    return { state: 'failed', ...(reportedProblem ?? describeFailedBoots(unbooted)) };
  }
  // The version has failed once, and no node could give it a second chance.
  if (hasStalled && release.trial?.firstFailure) return { state: 'failed', ...describeTrialProblem(release.trial) };
  if (hasStalled && needsTrial) return { state: 'refused', text: '' };
  if (hasStalled) return { state: 'untried', text: waitsForLimit(facts) ? limitWaitText(spec, facts.nodes) : UNTRIED };
  if (live.length === 0) return { state: 'queued', isIdle };

  const problem = reportedProblem ?? { text: `The agent of ${live[0]?.instanceId} has reported nothing.`, log: [] };
  const limitMs = 2 * trialTimeoutMs(spec.policy) + graceMs;
  // The limit also counts from the spec change, so that a node that was already running gets as long as a new one.
  const isOverdue = (node: NodeView): boolean =>
    wallMs - facts.specChangedMs > limitMs && isBootOverdue(node, { bootTimeoutMs: limitMs }, wallMs);
  if (!live.every(isOverdue)) return { state: 'pending', ...problem };
  return { ...problem, state: 'failed', text: `It had ${elapsedText(limitMs)}. ${problem.text}` };
}

/** @param rollout null if the version needs none */
function judgeRollout(
  { spec, nodes, record }: ReleaseFacts,
  rollout: RolloutSummary | null,
  proof: ProvenVersion,
  { idleMs, graceMs, wallMs }: { readonly idleMs: number; readonly graceMs: number; readonly wallMs: WallMs },
): Verdict {
  const unused = unusedAlarmsText(rollout);
  if (rollout?.phase === 'replacing' || rollout?.phase === 'baking') {
    // A full quota or a long task can hold up the other nodes for hours. Only an app with its own bake time waits for that.
    const mayGiveUp = spec.deployment?.isBakeTimeDefault === true && rollout.phase === 'replacing';
    const waitsForMetrics = rollout.waitingSinceMs !== null && isLimitedToFirstBatch(spec, record, wallMs);
    const isIdle = mayGiveUp && !waitsForMetrics && nodes.filter(isLiveNode).every(isServing);
    const metricsMs = rejectsErrors(spec) ? metricsWaitMs(spec) : 0;
    const waitsForTasks = runsTasks(spec) && wallMs - proof.atMs >= rollout.bakeTimeMs + graceMs + metricsMs;
    // Without old nodes, only a sick one delays the bake time. Its repair can take a restart and a boot.
    const live = nodes.filter(isLiveNode);
    const awaitsRepair = live.length > 0 && !live.some((node) => isOutdatedNode(node, spec, record));
    const patienceMs = graceMs + (awaitsRepair ? 2 * spec.policy.bootTimeoutMs : 0);
    if ((isIdle && idleMs >= patienceMs) || (mayGiveUp && waitsForTasks))
      return { state: 'untried', text: STALLED + unused };
    const alarmError = requiresAlarms(spec) ? rollout.alarmError : null;
    return { state: 'rolling', text: OUT_OF_TIME + unused, alarmError, isIdle };
  }
  if (rollout?.phase === 'baked') return { state: 'proven', text: bakedText(rollout) + unused };
  const text = `This version has stayed healthy on ${proof.instanceId}.`;
  return rollout?.phase === 'dropped' ? { state: 'untried', text } : { state: 'proven', text };
}

/** Returns the nodes that have the spec's version. Ended nodes count only if they were launched for this deployment. */
function nodesOnTrial(
  { spec, nodes, record, specChangedMs }: ReleaseFacts,
  hasFormerVersion: boolean,
): readonly NodeView[] {
  return nodes.filter(
    (node) =>
      isMachineCurrent(node, spec, record) &&
      (!hasFormerVersion || node.trial === workloadsDigest(spec)) &&
      (isLiveNode(node) || node.launchTimeMs >= specChangedMs - CLOCK_SKEW_MS),
  );
}

/**
 * Checks whether the version has failed to boot twice in the same slot, while no live node has got past its boot. A
 * slot's next node avoids the zone of the failed one, whereas the nodes of two slots may have shared a broken zone.
 */
function failsToBootRepeatedly(unbooted: readonly NodeView[], live: readonly NodeView[]): boolean {
  const hasBooted = live.some(({ phase = null }) => phase !== null);
  const slots = unbooted.map(({ slotLaunch }) => slotLaunch?.slot);
  return !hasBooted && new Set(slots).size < slots.length;
}

/** Describes what went wrong in a trial. The texts come from a node, so they are made safe to print. */
export function describeTrialProblem(trial: Trial): Problem {
  return { text: printable(trialText(trial)), log: trial.log.map(printable), isReported: true };
}

const BEFORE_AGENT =
  'Its agent never reported, so the step before may hang: machine.bootCommands, or the download of packages and the agent.';
const WHILE_DOWNLOADING =
  'It last reported that it was downloading images and files. Check their names, and that nodes can reach them.';

/** @param nodes the nodes that ended during their boot, newest first */
function describeFailedBoots(nodes: readonly NodeView[]): Problem {
  invariant(nodes.length > 0, 'A version is only blamed for failed boots if a node failed to boot.');
  const { instanceId, endReason = null, progress = null } = nodes[0] ?? {};
  const lastStep = progress === null ? BEFORE_AGENT : WHILE_DOWNLOADING;
  const advice =
    ADVICE_BY_END_REASON[endReason ?? ''] ?? `The node was not healthy within failover.bootTimeout. ${lastStep}`;
  const text = `${countText(nodes.length, 'node')} ended during the boot (${endReason}). ${advice} For the console: aws ec2 get-console-output --instance-id ${instanceId}`;
  return { text, log: [] };
}

/**
 * Gives a service that its schedule or its queue has emptied one node for the time of a deployment. The size record says
 * until when, and each stage of the wait extends that. So the node also leaves if the deployment's function dies.
 *
 * Returns the spec with its new size, or null if the size record could not be written.
 * @param heldUntilMs undefined to let the node go
 */
function* holdNode(spec: Spec, heldUntilMs: WallMs | undefined): Script<Spec | null> {
  return yield* conditionalUpdate(function* (): Script<Decision<Spec, AnyCall> | null> {
    const stored = yield* readSize(spec);
    if (!stored.ok) return null;
    const { record, etag } = stored.value;
    const current = sizedSpec(spec, record);
    const { wallMs: atMs } = yield* now();
    const change = { cause: 'deployment', load: null, headroom: 0, from: 0, atMs, by: 'lifecycle' } as const;
    const starts = heldUntilMs !== undefined && current.desired === 0;
    const sized = starts ? { ...withoutPlan(record), ...resized(current, 1, []), change } : record;
    if (sized === null) return { result: current };
    const next = { ...sized, heldUntilMs, revision: (record?.revision ?? 0) + 1, specVersion: spec.version };
    return {
      write: { op: 'writeSize', bucket: spec.bucket, body: sizeText(next), etag },
      result: sizedSpec(spec, next),
    };
  });
}
