/** Sizes the first nodes of a cluster that starts from zero, from the tasks at the head of its queue. */
import { MAX_PLANNED_TASKS, taskNeed } from '../scaling/demand.js';
import { catalogOf, scaledTasks } from '../scaling/node-sizes.js';
import { slotRange } from '../scaling/scaler.js';
import { createSizer, stepSizer } from '../scaling/sizer.js';
import type { SlotPlan } from '../scaling/slot-plan.js';
import type { Spec } from '../spec/spec.js';
import { namedTypes, whyNoType } from '../tasks/node-types.js';
import { parseArrayPart } from '../tasks/queue/arrays.js';
import { OPEN, parseArrayKey } from '../tasks/queue/keys.js';
import { parseTaskSpec } from '../tasks/queue/parse.js';
import type { TaskSpec } from '../tasks/queue/task.js';
import { call, callAll, now, type Script } from './script.js';

/** The first agent reads the rest of the queue, so this only has to be quick. */
const MAX_READS = 50;
const MAX_OBJECT_BYTES = 1024 * 1024;

/** The first open tasks. */
export interface QueueHead {
  readonly tasks: readonly TaskSpec[];
  /** False if the queue may have other tasks, which were not listed or could not be read. */
  readonly isComplete: boolean;
}

export const UNREAD_QUEUE: QueueHead = { tasks: [], isComplete: false };

/** True if no allowed type holds any task of the queue, so that a node would only cost money. */
export function isHopeless(spec: Spec, { tasks, isComplete }: QueueHead): boolean {
  const types = namedTypes([...new Set(spec.launch.pools.map(({ instanceType }) => instanceType))]);
  if (!isComplete || types === null) return false;
  const allowed = { types, memoryMiB: scaledTasks(spec)?.memoryMiB ?? null, totalVCpuMax: spec.scaling?.totalVCpuMax };
  return [...new Set(tasks)].every((task) => whyNoType(task, allowed, spec.cluster) !== null);
}

/** Returns null if the sizes of the cluster's types are unknown. Tasks that cannot be read count only by their number. */
export function* planFirstSlots(spec: Spec, scalerSlots: number, head: QueueHead): Script<SlotPlan | null> {
  const catalog = catalogOf(spec);
  if (catalog === null || spec.scaling === undefined) return null;
  const demand = { waiting: head.tasks.slice(0, MAX_PLANNED_TASKS).map(taskNeed), running: [] };
  const { nowMs, wallMs } = yield* now();
  const range = slotRange(spec.scaling, wallMs);
  // A task that cannot be read here still needs a node, whose agent then reads it.
  const limits = { scalerSlots, slotRange: { ...range, min: Math.max(head.isComplete ? 0 : 1, range.min) } };
  return stepSizer(
    createSizer(),
    { spec, catalog, nodes: [], demand, demandSeenMs: nowMs, ...limits, removable: [] },
    nowMs,
  );
}

export function* readQueueHead(bucket: string): Script<QueueHead> {
  const page = yield* call({ op: 'findObjects', bucket, prefix: OPEN, after: OPEN, limit: MAX_READS });
  if (!page.ok) return UNREAD_QUEUE;
  const reads = page.value.objects.map(
    ({ key }) => ({ op: 'readObject', bucket, key, maxBytes: MAX_OBJECT_BYTES }) as const,
  );
  const responses = yield* callAll(reads);
  const found = responses.map(({ call: { key }, outcome }) =>
    outcome.ok && outcome.value !== null ? tasksIn(key, outcome.value) : null,
  );
  const tasks = found.flatMap((some) => some ?? []);
  const isRead = !page.value.more && !found.includes(null);
  return { tasks, isComplete: isRead && tasks.length > 0 && tasks.length <= MAX_PLANNED_TASKS };
}

/** Returns null if the object is invalid, or needs a feature that this release lacks. */
function tasksIn(key: string, body: string): TaskSpec[] | null {
  if (parseArrayKey(key) === null) {
    const task = parseTaskSpec(body);
    return task.ok ? [task.value] : null;
  }
  const part = parseArrayPart(body);
  return part.ok ? part.value.open.map(() => part.value.task) : null;
}
