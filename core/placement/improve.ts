/**
 * Improves a placement by local search. It first places additional tasks, and then reduces the cost: it moves one task,
 * swaps two, or moves one so that another can replace it. Each step improves the placement, and a budget limits the
 * number of checks.
 */
import type { Layout } from './layout.ts';
import { firstLeast, largestFirst } from './layout.ts';
import { numberArray } from './numbers.ts';

/** The maximum number of changes that are checked. */
const BUDGET = 1_500_000;

export function improve(layout: Layout): void {
  const budget = { left: BUDGET };
  const least = leastOf(layout);
  for (let better = true; better && budget.left > 0;) {
    better = false;
    if (placeMore(layout, budget)) better = true;
    if (moveOne(layout, least, budget)) better = true;
    if (swapTwo(layout, least, budget)) better = true;
    if (!better) better = pushOn(layout, budget);
  }
}

/** Returns the minimum cost of each task. */
function leastOf({ problem: { tasks, hosts, cost } }: Layout): number[] {
  const least = numberArray(tasks, 0);
  for (let i = 0; i < tasks; i++) {
    const row = cost.slice(i * hosts, (i + 1) * hosts);
    least[i] = row[firstLeast(row, Number.POSITIVE_INFINITY)] ?? Number.POSITIVE_INFINITY;
  }
  return least;
}

interface Budget {
  left: number;
}

/** Places a task that has no host. If necessary, it moves another task to a different host. */
function placeMore(layout: Layout, budget: Budget): boolean {
  const { hosts } = layout.problem;
  let better = false;
  for (const i of largestFirst(layout)) {
    let best = { cost: Number.POSITIVE_INFINITY, j: -1, k: -1, to: -1 };
    for (let j = 0; j < hosts && budget.left > 0; j++) {
      budget.left--;
      if (layout.fits(i, j)) {
        const cost = layout.added(i, j);
        if (cost < best.cost) best = { cost, j, k: -1, to: -1 };
        continue;
      }
      for (const k of layout.on[j] as number[]) {
        if (!layout.fits(i, j, k)) continue;
        const to = cheapestBut(layout, k, j, budget);
        if (to === -1) continue;
        const cost = layout.added(i, j, k) - layout.added(k, j) + layout.added(k, to);
        if (cost < best.cost) best = { cost, j, k, to };
      }
    }
    if (best.j === -1) continue;
    if (best.k !== -1) move(layout, best.k, best.to);
    layout.put(i, best.j);
    better = true;
  }
  return better;
}

function moveOne(layout: Layout, least: readonly number[], budget: Budget): boolean {
  let better = false;
  for (let i = 0; i < layout.problem.tasks; i++) {
    const from = layout.hostOf[i] as number;
    if (from === -1 || layout.added(i, from) === least[i]) continue;
    const to = cheapestBut(layout, i, from, budget, layout.added(i, from));
    if (to === -1) continue;
    move(layout, i, to);
    better = true;
  }
  return better;
}

/** Swaps two tasks. One of them can be without a host. */
function swapTwo(layout: Layout, least: readonly number[], budget: Budget): boolean {
  const { tasks } = layout.problem;
  let better = false;
  for (let i = 0; i < tasks && budget.left > 0; i++) {
    const home = layout.hostOf[i] as number;
    if (home === -1) continue;
    // If this task already has its minimum cost, only the other one can gain.
    const content = layout.added(i, home) === least[i];
    if (content && layout.placed === tasks) continue;
    budget.left -= tasks;
    for (
      let k = cheaperSwap(layout, least, i, 0, content);
      k !== -1;
      k = cheaperSwap(layout, least, i, k + 1, content)
    ) {
      const [a, b] = [layout.hostOf[i] as number, layout.hostOf[k] as number];
      if (!layout.fits(k, a, i) || (b !== -1 && !layout.fits(i, b, k))) continue;
      if (swapIfBetter(layout, i, a, k, b)) better = true;
    }
  }
  return better;
}

/** Returns the next task from `k` on whose swap reduces the total cost, without regard to room, or -1. */
function cheaperSwap(layout: Layout, least: readonly number[], i: number, from: number, content: boolean): number {
  const { tasks, hosts, cost } = layout.problem;
  const { hostOf } = layout;
  const a = hostOf[i] as number;
  if (a === -1) return -1;
  const row = i * hosts;
  const own = cost[row + a] as number;
  for (let k = from; k < tasks; k++) {
    const b = hostOf[k] as number;
    if (a === b || k === i || (content && b !== -1)) continue;
    // Crowding does not change, so only this cost matters.
    const gain = b === -1 ? own : own + (cost[k * hosts + b] as number) - (cost[row + b] as number);
    // The minimum cost is in the cache, unlike the cost on the host.
    if ((least[k] as number) >= gain) continue;
    if ((cost[k * hosts + a] as number) < gain) return k;
  }
  return -1;
}

function swapIfBetter(layout: Layout, i: number, a: number, k: number, b: number): boolean {
  const before = layout.cost;
  layout.remove(i);
  if (b !== -1) layout.remove(k);
  layout.put(k, a);
  if (b !== -1) layout.put(i, b);
  if (layout.cost < before) return true;
  layout.remove(k);
  if (b !== -1) layout.remove(i);
  layout.put(i, a);
  if (b !== -1) layout.put(k, b);
  return false;
}

/** Moves a task to a full host, and moves the displaced task to another one. */
function pushOn(layout: Layout, budget: Budget): boolean {
  const { tasks, hosts } = layout.problem;
  for (let i = 0; i < tasks; i++) {
    const from = layout.hostOf[i] as number;
    if (from === -1) continue;
    const now = layout.added(i, from);
    for (let j = 0; j < hosts; j++) {
      if (budget.left-- <= 0) return false;
      if (j === from || layout.fits(i, j) || layout.count[j] === 0) continue;
      for (const k of [...(layout.on[j] as number[])]) {
        if (!layout.fits(i, j, k)) continue;
        const gain = now + layout.added(k, j) - layout.added(i, j, k);
        if (gain <= 0) continue;
        const before = layout.cost;
        layout.remove(i);
        const to = cheapestBut(layout, k, j, budget);
        if (to !== -1) {
          move(layout, k, to);
          layout.put(i, j);
          if (layout.cost < before) return true;
          layout.remove(i);
          move(layout, k, j);
        }
        layout.put(i, from);
      }
    }
  }
  return false;
}

/**
 * Returns the cheapest host with room, except the specified one, if the cost is less than `below`. Otherwise returns
 * -1.
 */
function cheapestBut(layout: Layout, i: number, but: number, budget: Budget, below = Number.POSITIVE_INFINITY): number {
  const { cost, hosts } = layout.problem;
  let best = -1;
  let least = below;
  budget.left -= hosts;
  const row = i * hosts;
  for (let j = 0; j < hosts; j++) {
    // Other tasks on the host can only increase the cost.
    if ((cost[row + j] as number) >= least || j === but || !layout.fits(i, j)) continue;
    const added = layout.added(i, j);
    if (added >= least) continue;
    least = added;
    best = j;
  }
  return best;
}

function move(layout: Layout, i: number, to: number): void {
  layout.remove(i);
  layout.put(i, to);
}
