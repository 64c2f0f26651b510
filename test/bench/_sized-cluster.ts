/**
 * Plays a batch of tasks on a modelled cluster in simulated time. The scaler, the sizer, and the choice of instance types
 * are the real ones. Workers are modelled: each takes the largest waiting tasks that fit, within one step.
 */
import { dominantShare, fits, type Resources, subtract } from '../../core/resources.js';
import { type Catalog, catalogOf, type NodeSize, typesOfSlot } from '../../core/scaling/node-sizes.js';
import { createScaler, sizeFromZero, stepScaler } from '../../core/scaling/scaler.js';
import { sizedSpec } from '../../core/scaling/size.js';
import { createSizer, stepSizer } from '../../core/scaling/sizer.js';
import { type Spec, slotsOf } from '../../core/spec/spec.js';
import { monoMs, type Rng, wallMs } from '../../core/time.js';
import { HOUR_MS } from '../../core/units.js';

const STEP_MS = 10_000;
const POLL_MS = 30_000;
const BOOT_MS = 90_000;
/** A task that moves loses this time for its checkpoint and its restore. */
const MOVE_MS = 60_000;
const MEAN_LIFE_MS = 20 * HOUR_MS;

export interface BatchTask {
  readonly atMs: number;
  readonly need: Resources;
  readonly workMs: number;
  readonly isMovable: boolean;
}

interface Run {
  readonly task: BatchTask;
  leftMs: number;
  hasStarted: boolean;
}

interface Node {
  readonly id: string;
  readonly slot: number;
  readonly instanceType: string;
  readonly size: NodeSize;
  readonly readyMs: number;
  runs: Run[];
}

/** On-Demand prices in us-east-1, in dollars per vCPU and hour. Spot prices have about the same ratios. */
const PRICE_PER_VCPU: Readonly<Record<string, number>> = { c6i: 0.0425, m6i: 0.048, r6i: 0.063 };

export const priceOf = (instanceType: string, { instance }: NodeSize): number =>
  (PRICE_PER_VCPU[instanceType.slice(0, 3)] ?? Number.NaN) * instance.vCpus;

/** Returns the cost in dollars, and each task's time until its first start. */
export function playBatch(deployed: Spec, tasks: readonly BatchTask[], rng: Rng): { cost: number; waitsMs: number[] } {
  const catalog = catalogOf(deployed) as Catalog;
  const scaling = deployed.scaling as NonNullable<Spec['scaling']>;
  const arrivals = tasks.toSorted((a, b) => b.atMs - a.atMs);
  const waitsMs: number[] = [];
  let spec = sizedSpec(deployed, null);
  let [scaler, sizer] = [createScaler(), createSizer()];
  let nodes: Node[] = [];
  let waiting: Run[] = [];
  let cost = 0;
  for (let nowMs = 0; arrivals.length + waiting.length + nodes.length > 0; nowMs += STEP_MS) {
    while ((arrivals.at(-1)?.atMs ?? Number.POSITIVE_INFINITY) <= nowMs) {
      const task = arrivals.pop() as BatchTask;
      waiting.push({ task, leftMs: task.workMs, hasStarted: false });
    }
    const slots = slotsOf(spec);
    nodes = nodes.filter((node) => {
      cost += (priceOf(node.instanceType, node.size) * STEP_MS) / HOUR_MS;
      for (const run of node.runs) run.leftMs -= STEP_MS;
      node.runs = node.runs.filter(({ leftMs }) => leftMs > 0);
      const mayLeave = !slots.has(node.slot) && node.runs.every(({ task }) => task.isMovable);
      if (!mayLeave && rng.next() >= STEP_MS / MEAN_LIFE_MS) return true;
      for (const run of node.runs) run.leftMs = run.task.isMovable ? run.leftMs + MOVE_MS : run.task.workMs;
      waiting = [...node.runs, ...waiting];
      // The node is paid for until its tasks have left.
      if (node.runs.length > 0) cost += (priceOf(node.instanceType, node.size) * BOOT_MS) / HOUR_MS;
      return false;
    });
    const ready = nodes.filter(({ readyMs }) => readyMs <= nowMs);
    for (const node of waiting.length === 0 ? [] : ready) {
      if (slots.has(node.slot) && !spec.closedSlots?.includes(node.slot)) waiting = claim(node, waiting);
      for (const run of node.runs) {
        if (!run.hasStarted) waitsMs.push(nowMs - run.task.atMs);
        run.hasStarted = true;
      }
    }

    const running = ready.flatMap(({ id, runs }) => runs.map(({ task }) => ({ ...task, node: id })));
    const open = running.length + waiting.length;
    const ctx = { nowMs: monoMs(nowMs), wallMs: wallMs(nowMs) };
    // Without a node, only the reconciler decides, and only if the cluster has no slots.
    if (ready.length === 0) [scaler, sizer] = [createScaler(), createSizer()];
    // While no task waits, one decision for each poll is enough, which makes a simulated week fast.
    const isDue = waiting.length > 0 || nowMs % POLL_MS === 0;
    if (isDue && (ready.length > 0 || (spec.desired === 0 && open > 0))) {
      const view = { scaling, desired: spec.desired, loads: [[open]], unreported: 0, headroom: 0 };
      const resize = ready.length === 0 ? sizeFromZero(scaling, open, ctx.wallMs) : stepScaler(scaler, view, ctx);
      const demand = { waiting: waiting.map(({ task }) => task.need), running };
      const demandSeenMs = monoMs(nowMs - (nowMs % POLL_MS));
      const limits = { scalerSlots: resize?.desired ?? spec.desired, slotRange: scaling, removable: [] };
      const live = ready.map((node) => ({ ...node, isLeaving: false }));
      spec = sizedSpec(
        deployed,
        stepSizer(sizer, { spec, catalog, nodes: live, demand, demandSeenMs, ...limits }, ctx.nowMs),
      );
    }
    for (const slot of slotsOf(spec)) {
      if (nodes.some((node) => node.slot === slot)) continue;
      // EC2 is assumed to choose the cheapest type of the first request.
      const types = typesOfSlot(spec, slot)?.[0] ?? [...catalog.byType.keys()];
      const offers = types.map((instanceType) => ({
        instanceType,
        size: catalog.byType.get(instanceType) as NodeSize,
      }));
      const [cheapest] = offers.sort((a, b) => priceOf(a.instanceType, a.size) - priceOf(b.instanceType, b.size));
      if (cheapest) nodes.push({ ...cheapest, id: `${slot} ${nowMs}`, slot, readyMs: nowMs + BOOT_MS, runs: [] });
    }
  }
  return { cost, waitsMs };
}

/** Starts tasks on the node, and returns those that still wait. */
function claim(node: Node, waiting: readonly Run[]): Run[] {
  const { capacity } = node.size;
  const share = ({ task }: Run): number => dominantShare(task.need, capacity);
  let free = node.runs.reduce((rest, { task }) => subtract(rest, task.need), capacity);
  for (const run of waiting.filter(({ task }) => fits(task.need, free)).sort((a, b) => share(b) - share(a))) {
    if (!fits(run.task.need, free)) continue;
    node.runs.push(run);
    free = subtract(free, run.task.need);
  }
  return waiting.filter((run) => !node.runs.includes(run));
}
