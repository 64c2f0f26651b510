/**
 * The scripts that run while CloudFormation creates, updates, or deletes a cluster. They launch its first nodes,
 * terminate its last ones, and empty its bucket. lambda/lifecycle.ts runs them, and stack.ts turns their results into
 * responses for CloudFormation.
 */
import type { CloudError, NodeView } from '../cloud/calls.ts';
import { call, callAll, now, pause, type Script } from '../cloud/script.ts';
import { type FillAction, type FillOptions, type FillResult, fillSlots } from '../launches/fill.ts';
import { NODE_TIMINGS } from '../node/timings.ts';
import { bySlot, findNodes, isHolder, isLiveNode, nextSlotLaunch } from '../slots/nodes.ts';
import { type Spec, slotsOf, ssmJson } from '../spec/spec.ts';
import { isObject, jsonIn } from '../text/json.ts';
import { after, type MonoMs, type WallMs } from '../time.ts';
import { SECOND_MS } from '../units.ts';
import type { ClusterSnapshot } from './action.ts';
import type { ClusterLocation } from './cluster-snapshot.ts';
import { quoteConsole } from './consoles.ts';

/** Launches a node for every empty slot. Stack updates do this too, because the cluster may have no running agent. */
export function* fillEmptySlots(
  { spec, nodes }: Pick<ClusterSnapshot, 'spec' | 'nodes'>,
  options: FillOptions,
): Script<readonly FillResult[]> {
  const actions: FillAction[] = [];
  const nodesIn = bySlot(nodes);
  for (const slot of slotsOf(spec)) {
    if (nodesIn(slot).some(isHolder)) continue;
    actions.push({ type: 'fill', slotLaunch: nextSlotLaunch(slot, nodesIn(slot)), kind: 'required' });
  }
  return yield* fillSlots(actions, spec, { ...options, nodes });
}

/**
 * Runs a script, but abandons it and returns null if the cluster's deletion begins. It checks for that after each of
 * the script's waits. When CloudFormation cancels a resource, it does not stop the resource's function, so a launch
 * that is waiting for capacity could otherwise succeed after the deletion.
 */
export function* untilDeleted<T>(script: Script<T>, parameter: string): Script<T | null> {
  let step = script.next();
  while (step.done !== true) {
    const outcomes = yield step.value;
    if (step.value.some(({ op }) => op === 'wait') && (yield* isBeingDeleted(parameter))) return null;
    step = script.next(outcomes);
  }
  return step.value;
}

/** A deletion first scales the spec to zero, and later removes it. */
function* isBeingDeleted(parameter: string): Script<boolean> {
  const stored = yield* call({ op: 'readSpecParameter', parameter });
  if (!stored.ok) return stored.error.kind === 'not-found';
  return specWithoutSlots(stored.value.text, stored.value.version) === null;
}

/** Matches the state reason codes that say nothing about the cluster's settings: EC2 or a user ended the node. */
const EXTERNAL_END_REASON = /^Server\.(Spot|InsufficientInstanceCapacity)|^Client\.UserInitiated/;

/** The allowance for clock skew when a launch time from EC2 is compared with a time from another source. */
export const CLOCK_SKEW_MS = 5 * SECOND_MS;

/** Advice for the user, by the state reason code of a node that failed to start. */
export const ADVICE_BY_END_REASON: Readonly<Record<string, string>> = {
  'Client.InternalError':
    'Usually, a customer managed key encrypts the volumes by default. Set machine.volumeKey to this key.',
  'Client.InvalidKMSKey.InvalidState':
    'EC2 cannot use the key of the volumes. If it is the default key of EBS, set machine.volumeKey to it. Check that the key is enabled, and that its policy allows the roles of EC2 Spot and EC2 Fleet.',
  'Client.VolumeLimitExceeded':
    'Request a higher EBS quota, or reduce machine.rootVolumeSize, capacity.maxTaskDisk, or the --disk of tasks.',
  'Client.InstanceInitiatedShutdown':
    'The boot script failed. Set machine.keepBrokenNodes and read the console output.',
};

/**
 * EC2 can accept a launch and terminate the instance seconds later, for example if it cannot use the volume's key. This
 * script waits briefly and checks whether that has left the cluster without any node.
 *
 * Returns the message with which the deployment should fail, or null if there is no reason to fail.
 *
 * @param sinceMs when the deployment started to launch nodes
 * @param untilMs when to stop waiting for the consoles of the nodes
 */
export function* detectFailedLaunch(spec: Spec, sinceMs: WallMs, untilMs: MonoMs): Script<string | null> {
  yield* pause(NODE_TIMINGS[spec.gossip.preset].launchSettleMs);
  const listing = yield* call(findNodes(spec));
  if (!listing.ok || listing.value.some(isLiveNode)) return null;
  const newNodes = listing.value.filter(({ launchTimeMs }) => launchTimeMs >= sinceMs - CLOCK_SKEW_MS);
  const code = newNodes
    .map(({ endReason }) => endReason ?? '')
    .find((reason) => reason !== '' && !EXTERNAL_END_REASON.test(reason));
  if (code === undefined) return null;
  const advice = (yield* quoteConsole(newNodes, spec, untilMs)) ?? ADVICE_BY_END_REASON[code] ?? '';
  const [nodes, their] =
    newNodes.length === 1 ? ['the new node', 'its'] : [`all ${newNodes.length} new nodes`, 'their'];
  return `EC2 terminated ${nodes} immediately after ${their} launch: ${code}. ${advice}`.trimEnd();
}

/** The pause between two checks for remaining nodes or orphans. */
const REMOVAL_POLL_MS = 5 * SECOND_MS;
/** The time that agents need to deregister once they have read the new spec. */
const DEREGISTER_MS = 15 * SECOND_MS;

interface ClusterToRemove extends ClusterLocation {
  readonly clusterUid: string;
}

export interface RemovalResult {
  /** The IDs of the instances that still exist, or null if EC2 never returned a list. */
  readonly remaining: readonly string[] | null;
  readonly error: CloudError | null;
}

/**
 * Removes all nodes of a cluster:
 *
 *     1. Scale the spec to zero. Otherwise agents and functions would replace each node that is terminated.
 *     2. Give the agents time to read that spec and drain.
 *     3. Terminate the remaining nodes, and repeat until EC2 has listed none for a while. It lists new nodes late.
 *     4. Delete the volumes and snapshots that the nodes left behind.
 *
 * @param spec the current spec, or null if it cannot be read. In that case, the nodes get no time to drain.
 */
export function* removeAllNodes(cluster: ClusterToRemove, spec: Spec | null, untilMs: MonoMs): Script<RemovalResult> {
  const graceMs = spec === null || spec.desired === 0 ? 0 : NODE_TIMINGS[spec.gossip.preset].specPollMs + DEREGISTER_MS;
  const terminateFromMs = after((yield* now()).nowMs, graceMs);
  const { visibleMs } = NODE_TIMINGS[spec?.gossip.preset ?? 'lan'];
  let isScaledToZero = false;
  let emptySinceMs: MonoMs | null = null;
  let remaining: readonly string[] | null = null;
  let error: CloudError | null = null;
  while ((yield* now()).nowMs < untilMs) {
    error = isScaledToZero ? null : yield* scaleToZero(cluster.parameter);
    isScaledToZero ||= error === null;
    const listing = yield* call(findNodes({ cluster: cluster.name, clusterUid: cluster.clusterUid }));
    if (listing.ok) {
      const { nowMs } = yield* now();
      const nodes = listing.value.filter(({ state }) => state !== 'terminated');
      remaining = nodes.map(({ instanceId }) => instanceId);
      // An empty list means nothing while the spec still asks for nodes, because a function can launch more.
      if (nodes.length > 0 || !isScaledToZero) emptySinceMs = null;
      else emptySinceMs ??= nowMs;
      if (emptySinceMs !== null && nowMs - emptySinceMs >= visibleMs) {
        return { remaining, error: yield* removeOrphans(cluster, untilMs) };
      }
      if (nowMs >= terminateFromMs) error = (yield* terminateNodes(nodes)) ?? error;
    } else {
      error = listing.error;
      // Retrying would not help.
      if (error.kind === 'configuration') return { remaining, error };
    }
    yield* pause(REMOVAL_POLL_MS);
  }
  if (remaining?.length === 0) {
    error ??= outOfTime(`EC2 must list no nodes for ${visibleMs / SECOND_MS} s, because it lists new nodes late.`);
  }
  return { remaining, error };
}

/** Terminates the nodes that are not shutting down already. Returns the last error, or null. */
function* terminateNodes(nodes: readonly NodeView[]): Script<CloudError | null> {
  const calls = nodes
    .filter(({ state }) => state !== 'shutting-down')
    .map(({ instanceId }) => ({ op: 'terminate', instanceId }) as const);
  let error: CloudError | null = null;
  for (const { outcome } of yield* callAll(calls)) if (!outcome.ok) error = outcome.error;
  return error;
}

const outOfTime = (message: string): CloudError => ({ kind: 'unknown', code: 'OutOfTime', message });

/**
 * Deletes the cluster's image snapshots and leftover volumes, and repeats until none remains. It waits for volumes that
 * are still attached: EC2 can detach one minutes after its node terminated, and by then no reconciler is left to find
 * it.
 */
function* removeOrphans({ name, clusterUid }: ClusterToRemove, untilMs: MonoMs): Script<CloudError | null> {
  for (;;) {
    const listing = yield* call({ op: 'findOrphans', cluster: name, clusterUid, attached: true });
    if (listing.ok && listing.value.length === 0) return null;
    const orphans = listing.ok ? listing.value : [];
    const deletions = yield* callAll(
      orphans.filter(({ attached }) => !attached).map(({ kind, id }) => ({ op: 'deleteOrphan', kind, id }) as const),
    );
    const outcomes = [listing, ...deletions.map(({ outcome }) => outcome)];
    const [error] = outcomes.flatMap((outcome) =>
      outcome.ok || outcome.error.kind === 'not-found' ? [] : outcome.error,
    );
    // Retrying would not help.
    if (error?.kind === 'configuration') return error;
    if ((yield* now()).nowMs >= untilMs) {
      return error ?? outOfTime(`These resources may remain: ${orphans.map(({ id }) => id).join(', ')}`);
    }
    yield* pause(REMOVAL_POLL_MS);
  }
}

/** Sets the spec's desired size to zero. A missing or malformed spec launches no nodes, so it counts as success. */
function* scaleToZero(parameter: string): Script<CloudError | null> {
  const stored = yield* call({ op: 'readSpecParameter', parameter });
  if (!stored.ok) return stored.error.kind === 'not-found' ? null : stored.error;
  const text = specWithoutSlots(stored.value.text, stored.value.version);
  if (text === null) return null;
  const written = yield* call({ op: 'writeSpecParameter', parameter, text });
  return written.ok ? null : written.error;
}

/**
 * Returns the text of a newer version of the spec that has no slots and no automatic scaling. Returns null if the spec
 * is like that already, or is not a JSON object.
 */
export function specWithoutSlots(text: string, parameterVersion: number): string | null {
  const json = jsonIn(text);
  if (!isObject(json)) return null;
  const { scaling, ...rest } = json;
  const { desired, version, policy } = rest;
  if (desired === 0 && scaling === undefined) return null;
  // A deletion does not wait for long requests.
  const hurried = isObject(policy) &&
    typeof policy.hurriedDrainMs === 'number' && { policy: { ...policy, drainMs: policy.hurriedDrainMs } };
  // Readers take the higher of the two versions (`countedSpec`), so the new one must exceed both to count as newer.
  const nextVersion = Math.max(Number.isSafeInteger(version) ? (version as number) : 0, parameterVersion) + 1;
  return ssmJson({ ...rest, ...hurried, desired: 0, version: nextVersion });
}

/** The pause after a temporary error from S3. */
const S3_RETRY_MS = 2 * SECOND_MS;

export interface EmptyBucketResult {
  /** The number of object versions that were deleted. */
  readonly deleted: number;
  /** Why the bucket still has objects, or null if it is empty. */
  readonly error: CloudError | null;
}

/**
 * Deletes every version of every object in a bucket, page by page, because CloudFormation can only delete an empty
 * bucket. It starts no new page after `untilMs`.
 */
export function* emptyBucket(bucket: string, untilMs: MonoMs): Script<EmptyBucketResult> {
  let deleted = 0;
  let error = outOfTime('The bucket has more objects than the function could delete in time.');
  while ((yield* now()).nowMs < untilMs) {
    const listing = yield* call({ op: 'findVersions', bucket });
    const versions = listing.ok ? listing.value : [];
    if (listing.ok && versions.length === 0) return { deleted, error: null };
    const outcome = listing.ok ? yield* call({ op: 'deleteVersions', bucket, versions }) : listing;
    if (outcome.ok) {
      deleted += versions.length;
      continue;
    }
    error = outcome.error;
    // Someone else has already deleted the bucket.
    if (error.code === 'NoSuchBucket') return { deleted, error: null };
    // Retrying would not help.
    if (error.kind === 'configuration') break;
    yield* pause(S3_RETRY_MS);
  }
  return { deleted, error };
}
