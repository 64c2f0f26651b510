/**
 * Decides which events a deployment causes. A deployment is a change of the spec's version or pools, or another try of a
 * version that has failed:
 *
 *     started -> completed   All nodes have the version, and its bake time is over. Or the cluster has no nodes.
 *           \--> failed      It has failed its trial or its rollout, or was rolled back before it had completed.
 *
 * A completed deployment still fails if its version is rejected later, and a failed one completes if a later try works.
 * One that a newer deployment overtakes has no result. fallback/deployment-watch.ts stores the state between two looks.
 */
import type { NodeView } from '../cloud/calls.ts';
import type { ClusterEvent } from '../cloud/fallback-calls.ts';
import { hash32 } from '../rng.ts';
import { isHolder } from '../slots/nodes.ts';
import { isCurrent, isSameVersion, wantedRevision } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import { printable } from '../text/printable.ts';
import type { WallMs } from '../time.ts';
import { HOUR_MS, MINUTE_MS } from '../units.ts';
import {
  isOutdatedNode,
  type NamedVersion,
  revisionOfNode,
  versionOfProof,
  versionOfSpec,
  workloadsOfNode,
} from './node-versions.ts';
import { formerVersion, hasWorkedBefore, type ReleaseRecord, releaseState, trialText } from './record.ts';
import { rolloutState } from './rollout.ts';
import { lacksTrialNode } from './untried.ts';
import { acceptedVersions, isGood, standingVersion } from './verdicts.ts';

interface DeployedVersion {
  readonly revision: string;
  readonly version: NamedVersion;
}

/** The last deployment, as far as its events have been published. */
export interface WatchedDeployment extends DeployedVersion {
  readonly state: 'started' | 'completed' | 'failed';
  /** When the deployment wrote the spec. Two functions that notice it therefore give its events the same IDs. */
  readonly startedMs: number;
  /** When the spec had last been written, as of the last change of the state. */
  readonly specMs: number;
  /** A digest of the instance types and subnets. */
  readonly pools: number;
  readonly isRollback: boolean;
  /** The version of the deployment before it, which CloudFormation would restore. */
  readonly previous: DeployedVersion | null;
  /**
   * The time until which a stack waits for the result. Until then, the stack's function reports a failure, because it
   * knows what follows.
   */
  readonly awaitedUntilMs?: number | undefined;
}

/** What the lifecycle function knows about the stack's operation. */
export interface StackReport {
  /**
   * The time until which the stack waits for the result. It is absent if the stack does not wait, or no longer does.
   */
  readonly awaitedUntilMs?: number;
  /** Why the operation fails. */
  readonly failure?: string | undefined;
  /** True if CloudFormation restores the previous version after that failure. */
  readonly rollsBack?: boolean;
}

export interface DeploymentFacts {
  readonly spec: Spec;
  readonly nodes: readonly NodeView[];
  readonly record: ReleaseRecord | null;
  readonly wallMs: WallMs;
  /** The stack's operation, or null if the caller is the reconciler. */
  readonly stack: StackReport | null;
}

interface DeploymentUpdate {
  readonly deployment: WatchedDeployment;
  readonly events: readonly ClusterEvent[];
}

/**
 * Returns the deployment's new state, and the events to publish for what has happened since the stored state.
 * @param stored null if no deployment is stored
 */
export function followDeployment(stored: WatchedDeployment | null, facts: DeploymentFacts): DeploymentUpdate {
  const { spec, stack } = facts;
  const specMs = spec.changedMs ?? 0;
  // The caller read the spec before the last deployment.
  if (stored !== null && stored.specMs > specMs) return { deployment: stored, events: [] };
  const isNew = stored === null || startsDeployment(stored, facts);
  const watched = isNew ? newDeployment(stored, facts) : stored;
  const current = stack === null ? watched : { ...watched, awaitedUntilMs: stack.awaitedUntilMs };
  const result = findResult(current, facts);
  const deployment = result === null ? current : { ...current, state: result.state, specMs };
  // A cluster whose stored state is lost has nothing new to report. That of a first deployment may never have been written.
  const isOld = spec.version > 1 || facts.wallMs - specMs > HOUR_MS;
  if (stored === null && stack === null && isOld && deployment.state === 'completed') return { deployment, events: [] };
  const start = isNew
    ? [...(stored === null ? [] : missedResultEvents(stored, current, facts)), startedEvent(current)]
    : [];
  return { deployment, events: result === null ? start : [...start, result.event] };
}

const poolsDigest = ({ launch }: Spec): number =>
  hash32(String(launch.pools.map(({ instanceType, subnetId }) => instanceType + subnetId).sort()));

/** True if the spec has another version or other pools than the stored deployment, or retries it after a failure. */
function startsDeployment(stored: WatchedDeployment, { spec, record }: DeploymentFacts): boolean {
  if (!isCurrent(stored.revision, spec) || stored.pools !== poolsDigest(spec)) return true;
  const hasNewSpec = (spec.changedMs ?? 0) > stored.specMs;
  return stored.state === 'failed' && hasNewSpec && releaseState(spec, record).state !== 'failed';
}

/** Returns the state of a deployment that has just started, and decides whether it is a rollback. */
function newDeployment(stored: WatchedDeployment | null, { spec, record }: DeploymentFacts): WatchedDeployment {
  const specMs = spec.changedMs ?? 0;
  const hasOtherVersion = stored !== null && !isCurrent(stored.revision, spec);
  // A cluster for tasks forgets its versions at zero nodes, so the record alone does not show each rollback.
  const isUndone =
    stored?.state !== 'completed' && stored?.previous != null && isCurrent(stored.previous.revision, spec);
  const hasWorked = standingVersion(spec, record) !== undefined;
  return {
    revision: wantedRevision(spec),
    version: versionOfSpec(spec),
    state: 'started',
    startedMs: specMs,
    specMs,
    pools: poolsDigest(spec),
    isRollback: hasOtherVersion ? hasWorked || isUndone : hasWorked && stored?.state === 'failed',
    previous: stored && { revision: stored.revision, version: stored.version },
  };
}

/** These texts say why a deployment has completed. */
const ALL_NODES = 'All nodes run it.';
const FORMER_IMAGE = 'Older nodes keep their machine image until they are replaced.';
const NO_NODES = 'The cluster has no nodes, so the version is judged when it runs.';

/** A stack that waits has started its trial node in an empty service within this time. */
const TRIAL_NODE_MS = 2 * MINUTE_MS;

interface DeploymentResult {
  readonly state: 'completed' | 'failed';
  readonly event: ClusterEvent;
}

/** Returns the deployment's new result with its event, or null if the deployment stays in its state. */
function findResult(deployment: WatchedDeployment, facts: DeploymentFacts): DeploymentResult | null {
  const { spec, nodes, record, stack, wallMs } = facts;
  const release = releaseState(spec, record);
  // If the nodes of an unchanged version stop working, no deployment is the cause.
  const isOld = deployment.state === 'completed' && hasWorkedBefore(spec, record);
  if (stack?.failure !== undefined || (release.state === 'failed' && !isOld)) {
    const reason = release.state === 'failed' ? trialText(release.trial) : (stack?.failure ?? '');
    const isLeftToStack = stack?.failure === undefined && wallMs < (deployment.awaitedUntilMs ?? 0);
    if (deployment.state === 'failed' || isLeftToStack) return null;
    const rollsBack = stack?.rollsBack === true;
    const former = formerVersion(spec, record);
    const fallback = former && versionOfProof(former);
    const previous = deployment.previous?.version ?? null;
    const target = rollsBack ? (previous ?? fallback) : (fallback ?? previous);
    return { state: 'failed', event: failedEvent(deployment, reason, target, rollsBack) };
  }
  if (deployment.state === 'completed') return null;
  const awaitedMs = Math.max(deployment.awaitedUntilMs ?? 0, deployment.startedMs + TRIAL_NODE_MS);
  if (lacksTrialNode(spec, record, wallMs) && wallMs < awaitedMs) return null;
  if (spec.desired === 0 && deployment.state === 'started')
    return { state: 'completed', event: completedEvent(deployment, NO_NODES) };
  if (!isComplete(facts)) return null;
  const hasFormerImage = (node: NodeView): boolean =>
    isHolder(node) && node.templateDigest != null && node.templateDigest !== spec.launch.templateDigest;
  return {
    state: 'completed',
    event: completedEvent(deployment, nodes.some(hasFormerImage) ? FORMER_IMAGE : ALL_NODES),
  };
}

/**
 * True if the spec's version is proven, no rollout is in progress, and no slot is held by an outdated node. It is
 * always false for a cluster whose `desired` is 0.
 */
function isComplete({ spec, nodes, record }: DeploymentFacts): boolean {
  const release = releaseState(spec, record);
  const { phase } = rolloutState(spec, record);
  if (release.state !== 'proven' || spec.desired === 0 || (phase !== 'none' && phase !== 'ended')) return false;
  // A node that was launched before the proof, and has not reported its workloads, may have the former ones.
  const isUnknown = (node: NodeView): boolean =>
    workloadsOfNode(node) === null && node.launchTimeMs < release.version.atMs;
  return !nodes.some((node) => isHolder(node) && (isOutdatedNode(node, spec, record) || isUnknown(node)));
}

/** Returns the final event, if any, of a deployment that the next one followed before any function had seen it end. */
function missedResultEvents(
  stored: WatchedDeployment,
  next: WatchedDeployment,
  facts: DeploymentFacts,
): ClusterEvent[] {
  const { nodes, record } = facts;
  if (stored.state === 'failed') return [];
  const trial = record?.trial;
  const target = next.isRollback ? next.version : null;
  const isOwn = trial != null && isSameVersion(trial.revision, stored.revision) && trial.atMs >= stored.startedMs;
  if (isOwn && trial.hasFailed && trial.atMs <= next.startedMs)
    return [failedEvent(stored, trialText(trial), target, next.isRollback, true)];
  if (stored.state === 'completed') return [];
  const hasVersion = (node: NodeView): boolean => isSameVersion(revisionOfNode(node), stored.revision);
  const earlier = nodes.filter((node) => isHolder(node) && node.launchTimeMs < next.startedMs);
  const wasGood = acceptedVersions(record).some((one) => isGood(one) && isSameVersion(one.revision, stored.revision));
  if (wasGood && earlier.length > 0 && earlier.every(hasVersion)) return [completedEvent(stored, ALL_NODES)];
  return next.isRollback ? [failedEvent(stored, 'It was rolled back before it had completed.', target, true)] : [];
}

function deploymentEvent(name: string, deployment: WatchedDeployment, text: string, more: object): ClusterEvent {
  const { version, startedMs, isRollback } = deployment;
  const id = startedMs.toString(36);
  const message = `The ${isRollback ? 'rollback to' : 'deployment of'} ${versionLabel(version)} has ${text}`;
  const startedTime = new Date(startedMs).toISOString();
  const detail = { message, deployment: id, startedTime, deployedVersion: version, isRollback, ...more };
  return { name, id: `${name}-${id}`, detail };
}

const versionLabel = ({ name, images }: NamedVersion): string =>
  `version (${[name, ...images.slice(0, 1)].join(', ')})`;

const startedEvent = (deployment: WatchedDeployment): ClusterEvent =>
  deploymentEvent('DeploymentStarted', deployment, 'started.', {
    previousVersion: deployment.previous?.version ?? null,
  });

const completedEvent = (deployment: WatchedDeployment, reason: string): ClusterEvent =>
  deploymentEvent('DeploymentCompleted', deployment, `completed. ${reason}`, { reason, isTested: reason !== NO_NODES });

/**
 * Builds the `DeploymentFailed` event, whose message also says whether and how the cluster rolls back.
 * @param isReplaced true if a later deployment has already taken its place
 */
function failedEvent(
  deployment: WatchedDeployment,
  cause: string,
  rollbackTo: NamedVersion | null,
  isRollingBack: boolean,
  isReplaced = false,
): ClusterEvent {
  const reason = printable(cause).replace(/\.?$/, '.');
  const target = rollbackTo === null ? null : versionLabel(rollbackTo);
  const byHand =
    target === null
      ? ' There is no version to roll back to. Deploy a corrected one.'
      : ` Nothing rolls it back, so nodes that have it keep it. To roll back, deploy the app of ${target} again.`;
  const outlook = isRollingBack ? ` The cluster rolls back to ${target ?? 'its previous version'}.` : byHand;
  const text = `failed. ${reason}${isReplaced && !isRollingBack ? '' : outlook}`;
  return deploymentEvent('DeploymentFailed', deployment, text, { reason, rollbackTo, isRollingBack });
}
