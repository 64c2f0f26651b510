/** The scenarios of rehearsals without actions in flags. Those with random times and slots depend only on the seed. */
import { randomBetween, shuffled } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';
import { type Action, inOrder, type PlannedAction } from './plan.ts';
import { HUNG_BEFORE_MS } from './script.ts';

/** Time from the end of a notice until the next interruption in the same slot. The replacement should serve by then. */
const REST_MS = 12_000;

const allSlots = (nodes: number): number[] => Array.from({ length: nodes }, (_, slot) => slot);

/** Selects random slots for an action, but none that an earlier action still affects. */
function slotPicker(nodes: number, rng: Rng): (atMs: number, count: number, affectedMs: number) => number[] {
  const freeFrom = new Map<number, number>();
  return (atMs, count, affectedMs) => {
    const free = allSlots(nodes).filter((slot) => (freeFrom.get(slot) ?? 0) <= atMs);
    const slots = shuffled(rng, free).slice(0, count);
    for (const slot of slots) freeFrom.set(slot, atMs + affectedMs);
    return slots.sort((a, b) => a - b);
  };
}

/**
 * The default scenario: a busy spot market. It has single interruptions, one pair at the same time (real interruptions often
 * come in groups), and one rebalance recommendation. The times suit a notice of 20 s, and longer notices stretch them.
 */
export function marketPlan(nodes: number, noticeMs: number, announced: boolean, rng: Rng): PlannedAction[] {
  const stretch = Math.max(1, noticeMs / 20_000);
  const pickSlots = slotPicker(nodes, rng);
  // Interrupt at most half of the nodes at the same time, so that the others can serve.
  const waves = [
    [3, 1, 'interrupt'],
    [11, nodes >= 4 ? 2 : 1, 'interrupt'],
    [26, 1, 'interrupt'],
    [17, 1, 'rebalance'],
  ] as const;
  const acts = waves.flatMap(([second, count, type]): PlannedAction[] => {
    const atMs = Math.round(stretch * 1_000 * (second + randomBetween(rng, 0, 2)));
    const slots = pickSlots(atMs, count, noticeMs + REST_MS);
    if (slots.length === 0) return [];
    return [{ atMs, act: type === 'rebalance' ? { type, slots } : { type, slots, announced } }];
  });
  return inOrder(acts);
}

/** Time from the end of a notice until the next interruption in the same slot. The replacement should run tasks by then. */
const TASKS_REST_MS = 10_000;
/** Average time between two actions. */
const EVERY_MS = 7_000;
const FIRST_MS = 3_000;

/** Half of the actions are interruptions with a notice, as in production. A pair happens at the same time. */
const WAVES = ['interrupt', 'pause', 'interrupt-pair', 'kill', 'interrupt', 'interrupt-pair'] as const;

/**
 * The default scenario for tasks: regular interruptions, some node failures, and some nodes that are suspended past their leases.
 *
 * @param forMs expected run time of all tasks
 */
export function tasksPlan(
  nodes: number,
  noticeMs: number,
  announced: boolean,
  leaseMs: number,
  forMs: number,
  rng: Rng,
): PlannedAction[] {
  const pickSlots = slotPicker(nodes, rng);
  const acts: PlannedAction[] = [];
  // Twice the lease, so that another node runs the tasks when this node resumes.
  const lastsMs = 2 * leaseMs;
  let nextMs = FIRST_MS;
  for (let n = 0; nextMs < forMs; n++) {
    const wave = WAVES[n % WAVES.length];
    const atMs = Math.round(nextMs);
    const count = wave === 'interrupt-pair' && nodes >= 4 ? 2 : 1;
    const slots = pickSlots(atMs, count, (wave === 'pause' ? lastsMs : noticeMs) + TASKS_REST_MS);
    const act: Action =
      wave === 'pause'
        ? { type: 'pause', slots, lastsMs }
        : wave === 'kill'
          ? { type: 'kill', slots }
          : { type: 'interrupt', slots, announced };
    if (slots.length > 0) acts.push({ atMs, act });
    nextMs += randomBetween(rng, 0.7, 1.3) * EVERY_MS;
  }
  return acts;
}

/** Time between two claims for the same place on a node: start, archive, and next claim. */
const BETWEEN_MS = 1_500;

/** Expected run time of all tasks without interruptions. */
export const estimateMs = (tasks: number, places: number, lengthMs: number, chainMs = 0): number =>
  Math.max(chainMs, Math.ceil(tasks / Math.max(1, places)) * (lengthMs + BETWEEN_MS));

/** For a language model: half of the nodes are interrupted, and another one fails without notice. */
export function llmPlan(nodes: number, announced: boolean): readonly PlannedAction[] {
  const half = allSlots(Math.floor(nodes / 2));
  return [
    ...(half.length === 0 ? [] : [{ atMs: 5_000, act: { type: 'interrupt', slots: half, announced } as const }]),
    ...(nodes < 3 ? [] : [{ atMs: 12_000, act: { type: 'kill', slots: [nodes - 1] } as const }]),
  ];
}

/** Deploys the current app over the former one. A rollback follows when all nodes run it. */
export const DEPLOYMENT: PlannedAction = { atMs: 2_000, act: { type: 'deploy', app: 'current' } };
/** Times of interruptions during the deployment. The update of a node takes about 10 s. */
const DURING_UPDATE_MS = [10_000, 27_000];

/** The default interruptions during a deployment. */
export const interruptionsDuring = (nodes: number, announced: boolean, rng: Rng): PlannedAction[] =>
  shuffled(rng, allSlots(nodes))
    .slice(0, DURING_UPDATE_MS.length)
    .map((slot, n) => ({ atMs: DURING_UPDATE_MS[n] ?? 0, act: { type: 'interrupt', slots: [slot], announced } }));

/**
 * The default scenario of a stack. EC2 interrupts one node, whose agent handles it. Another node's agent hangs before its
 * interruption, so that the fallback functions must act. The scenario is short because the deletion of the stack takes time.
 */
export function stackPlan(nodes: number, announced: boolean, rng: Rng): PlannedAction[] {
  const slots = shuffled(rng, allSlots(nodes));
  const [taken, hung] = [slots.slice(0, 1), slots.slice(1, 2)];
  return [
    { atMs: 1_000, act: { type: 'interrupt', slots: taken, announced } } as const,
    { atMs: 1_500, act: { type: 'kill-agent', slots: hung } } as const,
    { atMs: 1_500 + HUNG_BEFORE_MS, act: { type: 'interrupt', slots: hung, announced } } as const,
  ].filter(({ act }) => act.slots.length > 0);
}
