/**
 * A deployment waits until the version in the spec has proved itself. The agents decide that, and write it to the
 * release record. This file also covers the cases in which no agent can write: no node starts, or none boots.
 */
import type { NodeView } from '../cloud.js';
import { NODE_TIMINGS } from '../node/timings.js';
import { type ReleaseRecord, releaseIn, releaseState, type Trial } from '../release/record.js';
import { failedBoots, isBootOverdue, isLiveNode, isServing } from '../slots/nodes.js';
import { isTemplateCurrent, workloadsDigest } from '../spec/revision.js';
import { isPaused, type Spec } from '../spec/spec.js';
import { countText, elapsedText } from '../text/format.js';
import { printable } from '../text/printable.js';
import type { MonoMs, WallMs } from '../time.js';
import type { ClusterData } from './action.js';
import { type Cluster, readCluster } from './cluster-snapshot.js';
import { CLOCKS_DIFFER_MS, FIXES } from './deployment.js';
import { call, now, pause, type Script } from './script.js';

export type Verdict =
  /** `untried`: the deployment succeeds without a proof, for a reason that is not the fault of the version. */
  | { readonly state: 'proven' | 'untried'; readonly text: string }
  | { readonly state: 'failed'; readonly text: string; readonly log: readonly string[] }
  /** `text` says what is missing. */
  | { readonly state: 'pending'; readonly text: string; readonly log: readonly string[] }
  /** No node runs the version yet. `isIdle`: no other node boots or drains either, which would delay the update. */
  | { readonly state: 'queued'; readonly isIdle: boolean };

export interface Seen extends ClusterData {
  readonly record: ReleaseRecord | null;
}

/** In polls of the spec: how long agents get to launch a node with the new version, and to report on it. */
const PATIENCE_POLLS = 10;

/** The nodes that this deployment gave the version of the spec, including those that have ended. */
function nodesOnTrial({ spec, nodes, specChangedMs }: Seen, hasFormer: boolean): readonly NodeView[] {
  return nodes.filter(
    (node) =>
      isTemplateCurrent({ ...node, templateVersion: node.templateVersion ?? null }, spec.launch) &&
      (!hasFormer || node.trial === workloadsDigest(spec)) &&
      (isLiveNode(node) || node.launchTimeMs >= specChangedMs - CLOCKS_DIFFER_MS),
  );
}

/** @param idleMs how long the deployment has seen no live node with the version, and no node that boots or drains */
export function judge(seen: Seen, idleMs: number, wallMs: WallMs): Verdict {
  const { spec } = seen;
  if (spec.desired === 0) return { state: 'untried', text: 'The cluster has no nodes, so none has run this version.' };
  const release = releaseState(spec, seen.record);
  if (release.state === 'proven') {
    return { state: 'proven', text: `This version has proved itself on ${release.version.instanceId}.` };
  }
  if (release.state === 'failed') return { state: 'failed', ...problemOf(release.trial) };
  if (isPaused(spec.policy, wallMs)) {
    return { state: 'untried', text: 'This version has not proved itself yet, because the cluster is paused.' };
  }
  const nodes = nodesOnTrial(seen, release.former !== null);
  const live = nodes.filter(isLiveNode);
  const unbooted = failedBoots(nodes);
  const patienceMs = PATIENCE_POLLS * NODE_TIMINGS[spec.gossip.preset].specPollMs;
  const known = release.trial === null ? null : problemOf(release.trial);
  const hasReported = live.some(({ phase = null }) => phase !== null);
  const slots = unbooted.map(({ slotLaunch }) => slotLaunch?.slot);
  const failsRepeatedly = !hasReported && new Set(slots).size < slots.length;
  const isIdle = live.length === 0 && seen.nodes.filter(isLiveNode).every(isServing);
  const isOver = isIdle && idleMs >= patienceMs;
  if (failsRepeatedly || (unbooted.length > 0 && isOver)) {
    return { state: 'failed', ...(known ?? { text: unbootedText(unbooted), log: [] }) };
  }
  if (isOver) return { state: 'untried', text: UNTRIED };
  if (live.length === 0) return { state: 'queued', isIdle };
  const problem = known ?? { text: `The agent of ${live[0]?.instanceId} has reported nothing.`, log: [] };
  const limitMs = 2 * spec.policy.bootTimeoutMs + patienceMs;
  // A node that ran before the deployment gets the same time as a new one.
  const isOverdue = (node: NodeView): boolean =>
    wallMs - seen.specChangedMs > limitMs && isBootOverdue(node, { bootTimeoutMs: limitMs }, wallMs);
  if (!live.every(isOverdue)) return { state: 'pending', ...problem };
  return { ...problem, state: 'failed', text: `It had ${elapsedText(limitMs)}. ${problem.text}` };
}

export const UNTRIED =
  'This version has not proved itself yet, because no node could start with it. Usually, capacity or quota is missing. The agents keep trying: see synkti status.';

/** Describes the problem of a trial. The texts come from a node, so they can contain any character. */
export function problemOf({ reason, check, log, instanceId }: Trial): { text: string; log: readonly string[] } {
  const where = instanceId === null || reason.includes(instanceId) ? '' : `On ${instanceId}: `;
  const why = check === null || reason.includes(check) ? '' : ` Last health check: ${check}`;
  return { text: printable(`${where}${reason}${why}`), log: log.map(printable) };
}

function unbootedText(nodes: readonly NodeView[]): string {
  const { instanceId, endReason = null } = nodes[0] ?? {};
  const fix = FIXES[endReason ?? ''] ?? 'The node was not healthy within failover.bootTimeout.';
  return `${countText(nodes.length, 'node')} ended during the boot (${endReason}). ${fix} For the console: aws ec2 get-console-output --instance-id ${instanceId}`;
}

/** Returns false if CloudFormation rolls the stack back or deletes it, and null if the status is unknown. */
export function* isDeploying(stackId: string): Script<boolean | null> {
  const status = yield* call({ op: 'readStackStatus', stackId });
  return status.ok ? !/ROLLBACK|DELETE/.test(status.value) : null;
}

export interface WaitOptions {
  readonly cluster: Cluster;
  readonly stackId: string;
  /** The wait returns a pending or queued verdict after this time. */
  readonly untilMs: MonoMs;
}

/** The pause between two reads, in polls of the spec. */
const PAUSE_POLLS = 0.1;
const PAUSE_WITHOUT_SPEC_MS = 5_000;

/** Waits for a verdict. A rollback gets one at once, because the stack would be stuck if the rollback failed. */
export function* awaitProof({ cluster, stackId, untilMs }: WaitOptions): Script<Verdict> {
  let busyMs = (yield* now()).nowMs;
  let specChangedMs: WallMs | null = null;
  for (;;) {
    if ((yield* isDeploying(stackId)) === false) return { state: 'untried', text: ROLLED_BACK };
    const snapshot = yield* readCluster(cluster);
    const stored = snapshot.ok ? yield* call({ op: 'readRelease', bucket: snapshot.spec.bucket }) : snapshot;
    const { nowMs, wallMs } = yield* now();
    let verdict: Verdict;
    if (snapshot.ok && stored.ok) {
      // A later change of the number of nodes also moves this time.
      specChangedMs ??= snapshot.specChangedMs;
      verdict = judge({ ...snapshot, specChangedMs, record: releaseIn(stored.value) }, nowMs - busyMs, wallMs);
    } else {
      const why = stored.ok ? '' : `${stored.error.code}: ${stored.error.message}`;
      verdict = { state: 'pending', text: `Cannot read the cluster: ${why}`, log: [] };
    }
    if (verdict.state !== 'pending' && verdict.state !== 'queued') return verdict;
    if (verdict.state === 'pending' || !verdict.isIdle) busyMs = nowMs;
    const pauseMs = snapshot.ok ? pauseOf(snapshot.spec) : PAUSE_WITHOUT_SPEC_MS;
    if (nowMs + pauseMs >= untilMs) return verdict;
    yield* pause(pauseMs);
  }
}

const pauseOf = ({ gossip }: Spec): number => PAUSE_POLLS * NODE_TIMINGS[gossip.preset].specPollMs;

export const ROLLED_BACK = 'CloudFormation restored this version in a rollback.';
