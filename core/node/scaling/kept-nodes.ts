/** Finds the nodes that stay only for tasks that cannot move, so that `synkti status` can name such a task. */
import { PAYBACK_MS, type TaskDemand } from '../../scaling/demand.ts';
import type { LiveNode } from '../../scaling/layout.ts';
import { fitInOne, smallerThanNode } from '../../scaling/oversized.ts';
import type { Catalog } from '../../sizes/node-sizes.ts';
import type { KeptNode } from '../../spec/spec.ts';
import type { Writable } from '../access.ts';
import type { Step } from '../step.ts';

/** Every node reads the size record, so it names only this many. */
const MAX_KEPT_NODES = 10;

/** A node counts if its slot is closed, or if it has been oversized for longer than a short task takes. */
export function findKeptNodes(
  { spec, scaling }: Writable<'scaling'>,
  {
    catalog,
    nodes,
    demand,
  }: { readonly catalog: Catalog; readonly nodes: readonly LiveNode[]; readonly demand: TaskDemand },
  closedSlots: readonly number[],
  { nowMs }: Step,
): KeptNode[] {
  const tasksByNode = new Map(nodes.map(({ id }): [string, TaskDemand['running'][number][]] => [id, []]));
  for (const task of demand.running) tasksByNode.get(task.node)?.push(task);
  const before = scaling.oversizedSince;
  scaling.oversizedSince = new Map();
  const kept: KeptNode[] = [];
  for (const { id: node, slot, isLeaving, ...launched } of nodes) {
    const tasks = tasksByNode.get(node) ?? [];
    const task = tasks.find(({ isMovable }) => !isMovable)?.id;
    if (task === undefined || isLeaving) continue;
    const needs = tasks.map(({ need }) => need);
    const isOversized = catalog.isMixed && fitInOne(smallerThanNode(catalog, spec, slot, launched), needs);
    const sinceMs = (isOversized ? before.get(node) : undefined) ?? nowMs;
    if (isOversized) scaling.oversizedSince.set(node, sinceMs);
    if (closedSlots.includes(slot) || nowMs - sinceMs >= PAYBACK_MS) kept.push({ node, task });
  }
  return kept.sort((a, b) => (a.node < b.node ? -1 : 1)).slice(0, MAX_KEPT_NODES);
}
