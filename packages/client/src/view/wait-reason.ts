/**
 * Explains why a task waits, from what a client can read. Nodes do not record why they pass over a task, so this
 * follows the way that it has to go: a type must hold it, a limit must allow the node, EC2 must launch the node, and
 * the node must have room.
 */

import { isPendingVerification, type LaunchRefusal } from '@synkti/core/cloud/calls';
import { hasGpus } from '@synkti/core/hardware/gpu-models';
import { type InstanceSize, instanceSize, isKnown, unknownSize } from '@synkti/core/hardware/instance-sizes';
import type { Resources } from '@synkti/core/hardware/resources';
import type { Need } from '@synkti/core/scaling/demand';
import { fitInOne, smallerSizes } from '@synkti/core/scaling/oversized';
import { findRefusal, withKnownMix, withoutSpotRefusals } from '@synkti/core/scaling/refused-sizes';
import { slotRange } from '@synkti/core/scaling/scaler';
import { offerOf, requestsMetBy, whyNot } from '@synkti/core/sizes/fit';
import { catalogOf, isSameSize, mostVCpusOfNode, sizesHolding, withoutRequests } from '@synkti/core/sizes/node-sizes';
import { describeRefusedSize, isSpotQuota, lacksQuota, refusalText, sizeWords } from '@synkti/core/slots/refusal';
import type { RefusalCause } from '@synkti/core/spec/obstacles';
import { DISTRUST_MS } from '@synkti/core/spec/obstacles';
import { type Spec, slotsOf } from '@synkti/core/spec/spec';
import { type Blockage, blockageText } from '@synkti/core/tasks/gates/blockage';
import { limitingBase } from '@synkti/core/tasks/on-demand-offer';
import { lacksCriu } from '@synkti/core/tasks/suspend/failure';
import { WORKER_TIMINGS } from '@synkti/core/tasks/worker/timings';
import { countText, elapsedText, several, timeText } from '@synkti/core/text/format';
import { wallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';

export interface WaitReason {
  readonly kind:
    | 'after'
    | 'array-limit'
    | 'cannot-run'
    | 'quota'
    | 'no-capacity'
    | 'launch-failed'
    | 'launching'
    | 'limit'
    | 'no-room'
    | 'suspect'
    | 'next'
    | 'unknown';
  /** One or more sentences, with the way out if there is one. */
  readonly text: string;
  /** True if the task will probably not start until a person changes something. */
  readonly needsAction: boolean;
  /** By how much the task misses its deadline if it starts now. This is absent if it is still in time. */
  readonly lateMs?: number;
}

export interface WaitingTask {
  /** Null if the task's spec was not read. */
  readonly need: Need | null;
  /** Why a submission would refuse the task today, as the end of a sentence, or null if it would not. */
  readonly unfit: string | null;
  readonly waitedMs: number;
  /** The number of waiting tasks that come before it in the queue. */
  readonly ahead: number;
  /** True if the task needs a node of its own, because it may be what crashes nodes. */
  readonly isSuspect?: boolean | undefined;
  /** This is present for a task with `suspend`. `imageType` is the instance type that made its image, if it has one. */
  readonly suspend?: { readonly imageType: string | null } | undefined;
}

export interface SlotFacts {
  /** The state of the slot's node. A draining node takes no tasks, so its slot counts as empty. */
  readonly state: 'serving' | 'starting' | 'empty';
  /** The size of the node, or of the one that is to be launched. Null if it is unknown. */
  readonly size: InstanceSize | null;
  /** Why EC2 refused the last launch, or null if it did not. */
  readonly refusal: LaunchRefusal | null;
  /** True if the slot has no serving node, because its last one, or those of other slots, did not become healthy. */
  readonly failsToStart?: boolean;
  /** True if the node is On-Demand, or if the one that is to be launched must be. */
  readonly isOnDemand?: boolean;
}

export interface WaitFacts {
  /** The spec with what the size record adds, if the reader may see that. */
  readonly spec: Spec;
  /** Null if the reader may not see the nodes. */
  readonly slots: readonly SlotFacts[] | null;
  /** The number of running tasks. */
  readonly running: number;
  /** How many of them have a node to themselves. This is absent if the leases were not read. */
  readonly runningAlone?: number;
  /** The number of nodes that run them, or null if the leases were not read. */
  readonly busyNodes: number | null;
  readonly nowMs: number;
}

/** A node with room takes a new task within this time. */
const PICKUP_MS = 10 * SECOND_MS;

const reason = (kind: WaitReason['kind'], text: string, needsAction = false): WaitReason => ({
  kind,
  text,
  needsAction,
});

export const whyBlocked = (blockage: Blockage): WaitReason =>
  reason(blockage.after.length > 0 ? 'after' : 'array-limit', blockageText(blockage), blockage.obstacle !== null);

export function whyWaiting(task: WaitingTask, facts: WaitFacts): WaitReason {
  if (task.suspend !== undefined && task.unfit === null && lacksCriu(facts.spec, facts.nowMs)) {
    const text =
      'It has suspend, but CRIU works on no node, so no node is kept for it. For the cause, search the logs for criu-fails. Then deploy a new bundle from: synkti bundle-criu';
    return reason('cannot-run', text, true);
  }
  const forNode = whyWaitingForNode(task, facts);
  const isOnDemand = task.need?.onDemand === true && task.unfit === null;
  const usual = isOnDemand ? { ...forNode, text: `It waits for an On-Demand node. ${forNode.text}` } : forNode;
  const found = task.isSuspect === true ? asSuspect(usual, facts) : usual;
  const cpuWaitMs = facts.spec.workloads.find((workload) => workload.kind === 'tasks')?.suspend?.cpuWaitMs;
  if (task.suspend === undefined || cpuWaitMs === undefined || found.needsAction) return found;
  const { imageType } = task.suspend;
  const needs =
    imageType !== null && task.waitedMs < cpuWaitMs
      ? `Its image needs a CPU like that of ${imageType}. In ${elapsedText(cpuWaitMs - task.waitedMs)}, it starts over on any node.`
      : 'Only a node on which CRIU works takes it.';
  return { ...found, text: `${found.text}${found.text.endsWith('.') ? '' : '.'} ${needs}` };
}

const SUSPECT =
  'Its nodes have failed without a notice, and it may be the cause, so it needs a node that runs no other task.';

/** A node that has room is not enough for a suspect. All other obstacles apply to it as to any task. */
function asSuspect(usual: WaitReason, facts: WaitFacts): WaitReason {
  const lacksRoom = !usual.needsAction && ['next', 'no-room', 'limit'].includes(usual.kind);
  if (!lacksRoom) return { ...usual, text: `${SUSPECT} ${usual.text}` };
  const limit = limitText(facts, facts.slots?.length ?? facts.busyNodes ?? 0);
  return reason('suspect', `${SUSPECT} Such tasks take turns.${limit === null ? '' : ` ${limit}`}`);
}

function whyWaitingForNode(task: WaitingTask, facts: WaitFacts): WaitReason {
  const { spec, slots } = facts;
  if (task.unfit !== null) return reason('cannot-run', `It cannot start: it ${task.unfit}`, true);
  const holds = (size: InstanceSize | null): boolean => canHold(spec, size, task.need);
  const beyond = beyondVCpuLimit(facts, holds);
  if (beyond !== null) return reason('limit', beyond, true);
  if (slots === null) return withoutNodes(task, facts);

  const ofKind = slots.filter(({ isOnDemand }) => isOnDemand || !task.need?.onDemand);
  const suitable = ofKind.filter(({ size }) => holds(size));
  const serving = suitable.filter(({ state }) => state === 'serving').length;
  if (serving > 0 && task.ahead === 0 && task.waitedMs < PICKUP_MS) {
    return reason('next', 'It is next. A node with room takes it within seconds.');
  }
  const limit = baseLimitText(facts, task.need) ?? limitText(facts, slots.length);
  // The sizer drops a slot that EC2 refuses, so the reason can outlive all slots of that size.
  const hasNode = suitable.some(({ state }) => state !== 'empty');
  const isRetried = suitable.length > 0;
  const counted = task.need?.hasDeadline && !isRetried ? { ...facts, spec: withoutSpotRefusals(spec) } : facts;
  const refused = hasNode ? null : refusedSizeReason(counted, task.need, isRetried);
  if (refused !== null) return refused;
  const launch = launchReason(facts, suitable);
  if (serving === 0 && launch?.kind === 'launching' && suitable.some(({ failsToStart }) => failsToStart)) {
    return reason(
      'launching',
      'New nodes do not become healthy, and the cluster keeps trying. For the cause, run: synkti status',
    );
  }
  // A limit is not what holds back a node that EC2 refuses.
  if (launch !== null)
    return limit === null || launch.kind !== 'launching' ? launch : { ...launch, text: `${launch.text} ${limit}` };
  if (serving === 0) {
    return (
      withoutSuitableType(spec, holds) ??
      smallerNodeRefused(facts, task.need) ??
      withoutSuitableNode(spec, slots.length, limit, task.need, ofKind.length)
    );
  }
  const saving = savingReason(task, facts, suitable);
  if (saving !== null) return saving;
  if (facts.running === 0) {
    const text =
      'No task runs, so a node should take one within seconds. If none does, the nodes may be unable to reach S3. To check, run: synkti logs';
    return reason('next', text);
  }
  const kind = task.need?.onDemand ? 'On-Demand node' : 'node';
  const nodes = serving < ofKind.length ? `${kind} of sufficient size` : kind;
  // Without reading the leases, a task that has just ended looks like a running one, so the count would be too high.
  const full = `No ${nodes} has room${facts.busyNodes === null ? '.' : `: ${loadText(task, facts)}`}`;
  return limit === null ? reason('no-room', full) : reason('limit', `${full} ${limit}`);
}

/** Returns the reason if a rule for short tasks or for oversized nodes may hold the task back, while no limit does. */
function savingReason(
  { need, waitedMs }: WaitingTask,
  { spec, running }: WaitFacts,
  suitable: readonly SlotFacts[],
): WaitReason | null {
  const catalog = catalogOf(spec);
  // Nodes drop both rules once a task has waited this long, so they no longer explain its wait.
  const isOverdue = waitedMs >= WORKER_TIMINGS[spec.gossip.preset].starvationMs;
  if (need === null || catalog?.isMixed !== true || spec.sizeLimit !== undefined || isOverdue) return null;
  if (need.shortRunMs !== undefined && running > 0) {
    return reason('next', 'It is expected to be short, so it follows other tasks instead of getting a new node.');
  }
  const hasOversized = catalog.sizes.some(
    ({ instance, price }) =>
      suitable.some(({ size }) => size !== null && isSameSize(withoutRequests(size), instance)) &&
      fitInOne(smallerSizes(catalog, price), [need]),
  );
  const text =
    'No node of a suitable size has taken it. A much larger node would have to stay for it, because it has no checkpoints and may be long. It gets a smaller node, or a large one with room if the limits allow no other.';
  return need.mayBlockScaleIn && hasOversized ? reason('no-room', text) : null;
}

/**
 * Compares only the hardware, because any size can be On-Demand. Unknown memory counts as enough. Whether a cluster without
 * GPU types may run a task is for a submission to say.
 */
function canHold({ workloads, launch }: Spec, size: InstanceSize | null, need: Resources | null): boolean {
  if (size === null || need === null) return true;
  if (!isKnown(size)) return need.cpus <= size.vCpus;
  const missing = whyNot({ ...need, onDemand: undefined }, offerOf(size, workloads));
  return missing === null || (missing.startsWith('gpu') && !launch.pools.some((pool) => hasGpus(pool.instanceType)));
}

/** Returns the size of a new node of this type with the largest disk, or null if it is unknown. */
function largestOfType({ launch }: Spec, instanceType: string): InstanceSize | null {
  const size = instanceSize(instanceType);
  return size && { ...size, ...requestsMetBy({ instanceType, diskGiB: launch.maxTaskDiskGiB }) };
}

/**
 * Returns the reason if EC2 has lately refused every size that holds the task.
 * @param isRetried true if a slot asks for such a size
 */
function refusedSizeReason({ spec, nowMs }: WaitFacts, need: Resources | null, isRetried: boolean): WaitReason | null {
  const catalog = catalogOf(spec);
  if (catalog === null) return null;
  const sizes = (need === null ? catalog.sizes : sizesHolding(catalog, need)).map(({ instance }) => instance);
  const refusals = sizes.map((size) => findRefusal(spec, size, DISTRUST_MS, nowMs));
  const [refusal] = refusals;
  if (refusal === undefined || refusals.includes(undefined)) return null;
  const least = sizeWords(sizes.reduce((a, b) => (b.vCpus < a.vCpus ? b : a)));
  const text = refusalText({ ...describeRefusedSize(spec, refusal), isRetried });
  return refusalReason(refusal, `It needs a node with at least ${least}. ${text}`);
}

/** A quota that refuses the node of a slot also refuses larger ones, even if the sizer has not asked for them yet. */
function smallerNodeRefused(facts: WaitFacts, need: Resources | null): WaitReason | null {
  const atMs = wallMs(facts.nowMs);
  const refusedSizes = (facts.slots ?? []).flatMap(({ size, refusal }) =>
    size !== null && refusal?.kind === 'quota' && !(need?.onDemand && isSpotQuota(refusal))
      ? { ...refusal, size, sinceMs: atMs, atMs }
      : [],
  );
  return refusedSizeReason({ ...facts, spec: { ...facts.spec, refusedSizes } }, need, false);
}

function refusalReason(cause: RefusalCause, text: string): WaitReason {
  const { kind } = cause;
  if (kind === 'capacity') return reason('no-capacity', text, lacksQuota(cause));
  return reason(kind === 'quota' ? 'quota' : 'launch-failed', text, !isPendingVerification(cause));
}

function beyondVCpuLimit({ spec, nowMs }: WaitFacts, holds: (size: InstanceSize | null) => boolean): string | null {
  const { scaling, launch } = spec;
  const sizes = launch.pools.map(({ instanceType }) => largestOfType(spec, instanceType)).filter(holds);
  if (scaling?.totalVCpuMax === undefined || sizes.length === 0) return null;
  const limit = scaling.totalVCpuMax;
  const least = Math.min(...sizes.map((size) => size?.vCpus ?? 0));
  const problem = `It cannot start: the smallest node that holds it has ${least} vCPUs, but capacity.totalVCpuMax is ${limit}`;
  if (least > limit) return `${problem}. Raise the limit, or request less.`;
  const catalog = catalogOf(spec);
  const { min } = slotRange(scaling, wallMs(nowMs));
  const left = catalog === null ? limit : mostVCpusOfNode(catalog, { min, vCpus: limit });
  if (least <= left) return null;
  return `${problem}, and the minimum of ${min} nodes leaves ${left} for one node. Raise the limit, lower the minimum, or request less.`;
}

function launchReason({ spec, nowMs }: WaitFacts, slots: readonly SlotFacts[]): WaitReason | null {
  const pending = slots.filter(({ state }) => state !== 'serving');
  if (pending.length === 0) return null;
  const refusals = pending.flatMap(({ state, size, refusal }) =>
    state === 'empty' && refusal !== null ? withKnownMix(spec, size, refusal, nowMs) : [],
  );
  // A lack of capacity passes by itself, so it must not hide a refusal that the user has to act on.
  const refusal = refusals.find(({ kind }) => kind !== 'capacity') ?? refusals.find(lacksQuota) ?? refusals[0];
  const launching = pending.length - refusals.length;
  const progress = `${launching === 1 ? 'A node is' : `${launching} nodes are`} being launched.`;
  if (refusal === undefined) return reason('launching', progress);
  // The refusal comes last, because its text can end with a command that the user will paste.
  const text = `${launching === 0 ? '' : `${progress} `}${refusalText(refusal)}`;
  return refusalReason(refusal, text);
}

const followsQueue = ({ scaling }: Spec): boolean => scaling?.targets.some(({ metric }) => metric === 'tasks') === true;

/** Names the limit that keeps the cluster from growing. Returns null if it may grow, or if it never does. */
function limitText({ spec: { scaling, sizeLimit }, slots, nowMs }: WaitFacts, nodes: number): string | null {
  if (scaling === undefined) return null;
  const { pin, max, totalVCpuMax } = scaling;
  if (pin !== undefined && pin.untilMs > nowMs) {
    return `"synkti scale" holds the cluster at ${countText(pin.desired, 'node')} until ${timeText(pin.untilMs)} UTC.`;
  }
  if (sizeLimit === 'totalVCpuMax' && totalVCpuMax !== undefined) {
    return `Another node would exceed the limit of ${totalVCpuMax} vCPUs. To allow more, raise capacity.totalVCpuMax.`;
  }
  if (sizeLimit !== 'max' && nodes < max) return null;
  const missing = slots?.filter(({ state }) => state === 'empty').length ?? 0;
  const counted = missing === 0 ? '' : `, counting ${missing} that it is still trying to launch`;
  return `The cluster is at its limit of ${countText(max, 'node')}${counted}. To allow more, raise capacity.max.`;
}

/** Names the On-Demand base if the task can use no other nodes, and the cluster has all of them. */
function baseLimitText({ spec }: Pick<WaitFacts, 'spec'>, need: Resources | null): string | null {
  const base = need?.onDemand ? limitingBase(spec) : null;
  if (base === null || [...slotsOf(spec)].filter((slot) => slot < base.nodes).length < base.nodes) return null;
  return `The cluster ${base.cause}, so only its base of ${countText(base.nodes, 'node')} is kept On-Demand. To allow more, raise capacity.onDemandBase, which takes effect as nodes are replaced.`;
}

/** A submission accepts a task that needs almost all the memory of a node, but no launch is planned for it. */
function withoutSuitableType(spec: Spec, holds: (size: InstanceSize | null) => boolean): WaitReason | null {
  // The sizer gives an unknown type the vCPUs that its name suggests.
  const sizeOf = (type: string): InstanceSize | null =>
    largestOfType(spec, type) ?? (catalogOf(spec) === null ? null : unknownSize(type));
  if (spec.launch.pools.some(({ instanceType }) => holds(sizeOf(instanceType)))) return null;
  const text =
    'No instance type of the cluster is certain to have room for it. Request less, or deploy the cluster with larger types.';
  return reason('cannot-run', text, true);
}

/** @param ofKind the number of On-Demand nodes, if the task needs one */
function withoutSuitableNode(
  spec: Spec,
  nodes: number,
  limit: string | null,
  need?: Resources | null,
  ofKind = nodes,
): WaitReason {
  const requests = [need?.gpuModels && 'its GPU model', need?.diskGiB && 'its disk'].filter(Boolean).join(' and ');
  const unsuitable = `No ${need?.onDemand ? 'On-Demand ' : ''}node of the cluster ${requests && `has ${requests} and `}is large enough for it.`;
  const lack = nodes === 0 ? 'The cluster has no nodes.' : ofKind === 0 ? 'All nodes are Spot.' : unsuitable;
  // A base that was raised later keeps its Spot nodes, and the cluster may add no other On-Demand node.
  const hasSpotBase = nodes > 0 && ofKind === 0 && baseLimitText({ spec }, need ?? null) !== null;
  if (limit !== null && !hasSpotBase) return reason('limit', `${lack} ${limit}`, nodes === 0);
  if (followsQueue(spec) && !hasSpotBase) {
    // S3 sends the events of a new bucket only after some minutes. Until then, the reconciler's schedule starts the cluster.
    const delay = nodes === 0 ? ' Just after its first deployment, that can take five minutes.' : '';
    return reason('launching', `${lack} The cluster is about to add one.${delay} If it does not, run: synkti doctor`);
  }
  if (nodes === 0) {
    // A deletion starts by scaling the cluster to zero.
    const text = `${lack} It is being deleted, or was scaled to zero. If it was scaled, run: synkti scale 1`;
    return reason('limit', text, true);
  }
  if (ofKind === 0) {
    const text = `${lack} A node of capacity.onDemandBase becomes On-Demand when it is replaced. To do that now, run: synkti replace 0`;
    return reason('limit', text, true);
  }
  if (need?.gpuModels !== undefined) {
    const text = `${lack} Accept more models with --gpus, or use Scaling.queue, which launches nodes that fit.`;
    return reason('cannot-run', text, true);
  }
  const types = several([...new Set(spec.launch.pools.map(({ instanceType }) => instanceType))].sort(), 3);
  const fix = `Request less, remove the small types from the cluster (${types}), or use Scaling.queue, which launches nodes that fit.`;
  return reason('cannot-run', `${lack} ${fix}`, true);
}

function loadText({ ahead }: WaitingTask, { running, runningAlone = 0 }: WaitFacts): string {
  const alone = runningAlone === 0 ? '' : ` (${runningAlone} alone on a node, after nodes have failed)`;
  const runs = running === 0 ? 'no task runs' : `${countText(running, 'task runs', 'tasks run')}${alone}`;
  return ahead === 0 ? `${runs}.` : `${runs}, and ${countText(ahead, 'is', 'are')} ahead in the queue.`;
}

/** The leases still show how many nodes are busy. */
function withoutNodes(task: WaitingTask, facts: WaitFacts): WaitReason {
  const { spec, busyNodes } = facts;
  const most = spec.scaling?.max ?? spec.desired;
  if (most === 0) return withoutSuitableNode(spec, 0, limitText(facts, 0));
  if ((busyNodes ?? 0) < most) {
    const text = `In the cluster, ${loadText(task, facts)} You may not read its nodes and launches. For the reason, ask an operator to run: synkti status`;
    return reason('unknown', text);
  }
  const full = `All nodes are busy: ${loadText(task, facts)}`;
  const limit = limitText(facts, most);
  return limit === null ? reason('no-room', full) : reason('limit', `${full} ${limit}`);
}
