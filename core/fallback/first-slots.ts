/** Sizes the first nodes of a cluster that starts from zero, from the tasks at the head of its queue. */
import type { Resources } from '../resources.js';
import { MAX_PLANNED_TASKS, taskNeed } from '../scaling/demand.js';
import { catalogOf } from '../scaling/node-sizes.js';
import { slotRange } from '../scaling/scaler.js';
import { createSizer, stepSizer } from '../scaling/sizer.js';
import type { SlotPlan } from '../scaling/slot-plan.js';
import type { Spec } from '../spec/spec.js';
import { parseArrayPart } from '../tasks/queue/arrays.js';
import { OPEN, parseArrayKey } from '../tasks/queue/keys.js';
import { parseTaskSpec } from '../tasks/queue/parse.js';
import { call, callAll, now, type Script } from './script.js';

/** The first agent reads the rest of the queue, so this only has to be quick. */
const MAX_READS = 50;
const MAX_OBJECT_BYTES = 1024 * 1024;

/** Returns null if the sizes of the cluster's types are unknown. Tasks that cannot be read count only by their number. */
export function* planFirstSlots(spec: Spec, scalerSlots: number): Script<SlotPlan | null> {
  const catalog = catalogOf(spec);
  if (catalog === null || spec.scaling === undefined) return null;
  const demand = { waiting: yield* readNeeds(spec.bucket), running: [] };
  const { nowMs, wallMs } = yield* now();
  const range = slotRange(spec.scaling, wallMs);
  // A task that cannot be read here still needs a node, whose agent then reads it.
  const limits = { scalerSlots, slotRange: { ...range, min: Math.max(1, range.min) } };
  return stepSizer(
    createSizer(),
    { spec, catalog, nodes: [], demand, demandSeenMs: nowMs, ...limits, removable: [] },
    nowMs,
  );
}

function* readNeeds(bucket: string): Script<Resources[]> {
  const page = yield* call({ op: 'findObjects', bucket, prefix: OPEN, after: OPEN, limit: MAX_READS });
  if (!page.ok) return [];
  const reads = page.value.objects.map(
    ({ key }) => ({ op: 'readObject', bucket, key, maxBytes: MAX_OBJECT_BYTES }) as const,
  );
  const responses = yield* callAll(reads);
  return responses
    .flatMap(({ call: { key }, outcome }) => (outcome.ok && outcome.value !== null ? needsIn(key, outcome.value) : []))
    .slice(0, MAX_PLANNED_TASKS);
}

function needsIn(key: string, body: string): Resources[] {
  if (parseArrayKey(key) === null) {
    const task = parseTaskSpec(body);
    return task.ok ? [taskNeed(task.value)] : [];
  }
  const part = parseArrayPart(body);
  return part.ok ? part.value.open.map(() => taskNeed(part.value.task)) : [];
}
