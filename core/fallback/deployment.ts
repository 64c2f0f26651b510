/** Launches the first nodes of a cluster, terminates its last ones, and empties its bucket. */
import type { CloudError, NodeView } from '../cloud.js';
import { NODE_TIMINGS } from '../node/timings.js';
import { bySlot, findNodes, isHolder, isLiveNode, nextSlotLaunch } from '../slots/nodes.js';
import { type Spec, slotsOf, ssmJson } from '../spec/spec.js';
import { isObject, jsonIn } from '../text/json.js';
import { after, type MonoMs, type WallMs } from '../time.js';
import type { Cluster } from './cluster-snapshot.js';
import { type FillAction, type Filled, type FillOptions, fillSlots } from './fill.js';
import { call, callAll, now, pause, type Script } from './script.js';

/**
 * Fills the empty slots. A stack update does this for new slots, too, because the cluster may have no running agent.
 */
export function* fillEmptySlots(
  seen: { readonly spec: Spec; readonly nodes: readonly NodeView[] },
  options: FillOptions,
): Script<readonly Filled[]> {
  const actions: FillAction[] = [];
  const nodesOf = bySlot(seen.nodes);
  for (const slot of slotsOf(seen.spec)) {
    if (nodesOf(slot).some(isHolder)) continue;
    actions.push({ type: 'fill', slotLaunch: nextSlotLaunch(slot, nodesOf(slot)), kind: 'required' });
  }
  return yield* fillSlots(actions, seen.spec, options);
}

/**
 * Runs a script until the deletion of the cluster begins, and returns null in that case. CloudFormation does not stop
 * the function of a resource that it cancels. Launches that wait for capacity would otherwise outlast the deletion.
 */
export function* untilDeleted<T>(script: Script<T>, parameter: string): Script<T | null> {
  let step = script.next();
  while (step.done !== true) {
    const reply = yield step.value;
    if (step.value.type === 'wait') {
      const read = yield* call({ op: 'readSpecParameter', parameter });
      if (read.ok ? emptySpec(read.value.text, read.value.version) === null : read.error.kind === 'not-found')
        return null;
    }
    step = script.next(reply);
  }
  return step.value;
}

/** The pause between two reads of the remaining nodes. */
const READ_AGAIN_MS = 5_000;
/** The time that agents need to deregister after they read the spec. */
const LEAVE_MS = 15_000;

export interface Removed {
  /** The remaining instances. Null: EC2 could not list them. */
  readonly left: readonly string[] | null;
  readonly error: CloudError | null;
}

/**
 * Terminates every node of a cluster and repeats this until none is left. Agents and functions would replace terminated
 * nodes. So it first sets the desired number to zero, and then agents drain their nodes and launch none.
 *
 * @param spec null if it no longer exists, so that its desired number needs no change
 */
export function* removeAll(
  cluster: Cluster & { readonly clusterUid: string },
  spec: Spec | null,
  untilMs: MonoMs,
): Script<Removed> {
  const timeoutMs = spec === null || spec.desired === 0 ? 0 : NODE_TIMINGS[spec.gossip.preset].specPollMs + LEAVE_MS;
  const endFromMs = after((yield* now()).nowMs, timeoutMs);
  // EC2 may not list the latest node yet.
  const { visibleMs } = NODE_TIMINGS[spec?.gossip.preset ?? 'lan'];
  let isScaled = false;
  let quietSinceMs: MonoMs | null = null;
  let left: readonly string[] | null = null;
  let error: CloudError | null = null;
  while ((yield* now()).nowMs < untilMs) {
    error = isScaled ? null : yield* scaleToZero(cluster.parameter);
    isScaled ||= error === null;
    const listing = yield* call(findNodes({ cluster: cluster.name, clusterUid: cluster.clusterUid }));
    if (listing.ok) {
      const { nowMs } = yield* now();
      const there = listing.value.filter(({ state }) => state !== 'terminated');
      left = there.map(({ instanceId }) => instanceId);
      // While the spec requests nodes, functions can launch more.
      if (there.length > 0 || !isScaled) quietSinceMs = null;
      else quietSinceMs ??= nowMs;
      if (quietSinceMs !== null && nowMs - quietSinceMs >= visibleMs) {
        return { left, error: yield* removeOrphans(cluster, untilMs) };
      }
      const toEnd = there.filter(({ state }) => state !== 'shutting-down');
      if (nowMs >= endFromMs) {
        const ended = yield* callAll(toEnd.map(({ instanceId }) => ({ op: 'terminate', instanceId }) as const));
        for (const { outcome } of ended) if (!outcome.ok) error = outcome.error;
      }
    } else {
      error = listing.error;
      // Retries cannot fix this problem.
      if (error.kind === 'configuration') return { left, error };
    }
    yield* pause(READ_AGAIN_MS);
  }
  if (left?.length === 0) {
    error ??= outOfTime(`EC2 must list no nodes for ${visibleMs / 1_000} s, because it lists new nodes late.`);
  }
  return { left, error };
}

const outOfTime = (message: string): CloudError => ({ kind: 'unknown', code: 'OutOfTime', message });

/**
 * Deletes the image snapshots and the volumes that remain after the nodes, and repeats this until none is left. EC2 can
 * detach a volume minutes after the termination of its node, and no later run would find it.
 */
function* removeOrphans(
  { name, clusterUid }: Cluster & { readonly clusterUid: string },
  untilMs: MonoMs,
): Script<CloudError | null> {
  for (;;) {
    const outcome = yield* call({ op: 'findOrphans', cluster: name, clusterUid, attached: true });
    if (outcome.ok && outcome.value.length === 0) return null;
    const found = outcome.ok ? outcome.value : [];
    const answers = yield* callAll(
      found.filter(({ attached }) => !attached).map(({ kind, id }) => ({ op: 'deleteOrphan', kind, id }) as const),
    );
    const outcomes = [outcome, ...answers.map((answer) => answer.outcome)];
    const [error] = outcomes.flatMap((one) => (one.ok || one.error.kind === 'not-found' ? [] : one.error));
    // Retries cannot fix this problem.
    if (error?.kind === 'configuration') return error;
    if ((yield* now()).nowMs >= untilMs) {
      return error ?? outOfTime(`These resources may remain: ${found.map(({ id }) => id).join(', ')}`);
    }
    yield* pause(READ_AGAIN_MS);
  }
}

/** Sets the desired number to zero, unless the spec does not exist or is unreadable. */
function* scaleToZero(parameter: string): Script<CloudError | null> {
  const read = yield* call({ op: 'readSpecParameter', parameter });
  if (!read.ok) return read.error.kind === 'not-found' ? null : read.error;
  const text = emptySpec(read.value.text, read.value.version);
  if (text === null) return null;
  const written = yield* call({ op: 'writeSpecParameter', parameter, text });
  return written.ok ? null : written.error;
}

/** Returns the spec with zero slots and a new version, or null if no change is necessary. */
export function emptySpec(text: string, parameterVersion: number): string | null {
  const json = jsonIn(text);
  if (!isObject(json)) return null;
  const { scaling, ...rest } = json;
  const { desired, version } = rest;
  if (desired === 0 && scaling === undefined) return null;
  const newer = Math.max(Number.isSafeInteger(version) ? (version as number) : 0, parameterVersion) + 1;
  return ssmJson({ ...rest, desired: 0, version: newer });
}

/** EC2 reclaimed the node, or a user terminated it. The cluster's settings are not the cause. */
const NO_MISTAKE = /^Server\.(Spot|InsufficientInstanceCapacity)|^Client\.UserInitiated/;

export const CLOCKS_DIFFER_MS = 5_000;

/** Fixes for the causes that EC2's codes represent. */
export const FIXES: Readonly<Record<string, string>> = {
  'Client.InternalError':
    'Usually, a customer managed key encrypts the volumes by default. Set machine.volumeKey to this key.',
  'Client.VolumeLimitExceeded': 'Request a higher EBS quota, or reduce machine.rootVolumeSize.',
  'Client.InstanceInitiatedShutdown':
    'The boot script failed. Set machine.keepBrokenNodes and read the console output.',
};

/**
 * Detects nodes that EC2 terminates seconds after it accepted their launch. For example, this happens if EC2 cannot use
 * the key of the volume. A deployment therefore checks its new nodes again and fails if the cluster has no running
 * node.
 *
 * Returns the reason why a deployment fails, or null.
 *
 * @param sinceMs when the deployment started to launch nodes
 */
export function* failedLaunch(spec: Spec, sinceMs: WallMs): Script<string | null> {
  yield* pause(NODE_TIMINGS[spec.gossip.preset].launchSettleMs);
  const outcome = yield* call(findNodes(spec));
  if (!outcome.ok || outcome.value.some(isLiveNode)) return null;
  const ended = outcome.value.filter(({ launchTimeMs }) => launchTimeMs >= sinceMs - CLOCKS_DIFFER_MS);
  const code = ended.map(({ endReason }) => endReason ?? '').find((one) => one !== '' && !NO_MISTAKE.test(one));
  if (code === undefined) return null;
  return `EC2 terminated all ${ended.length} new nodes immediately after their launch: ${code}. ${FIXES[code] ?? ''}`.trimEnd();
}

/** The pause after a temporary error. */
const TRY_AGAIN_MS = 2_000;

export interface Emptied {
  /** The number of deleted object versions. */
  readonly deleted: number;
  /** Null: the bucket is empty. */
  readonly error: CloudError | null;
}

/**
 * Empties a bucket before its deletion, because CloudFormation deletes only empty buckets.
 *
 * Deletes every version of every object, page by page, until the bucket is empty.
 *
 * @param untilMs no call starts after this time
 */
export function* emptyBucket(bucket: string, untilMs: MonoMs): Script<Emptied> {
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
    // Another program already deleted the bucket.
    if (error.code === 'NoSuchBucket') return { deleted, error: null };
    // Retries cannot fix this problem.
    if (error.kind === 'configuration') break;
    yield* pause(TRY_AGAIN_MS);
  }
  return { deleted, error };
}
