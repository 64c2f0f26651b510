/**
 * Minimum-cost flow from tasks to hosts by successive shortest paths (R. Busacker, P. Gowen, 1960). The node prices of
 * J. Edmonds and R. Karp (1972) permit Dijkstra's algorithm. A task whose best host is full can displace another task
 * to a third host if this reduces the cost. The k-th task of a host costs k - 1 times the crowding cost. This is
 * convex, so each path keeps the flow at its minimum cost.
 *
 * The result is exact if every task needs one slot of a host. With memory sizes it is a heuristic, because a path
 * contains only steps that the sizes permit. The flow takes the place of the Kuhn-Munkres (Hungarian) algorithm, which
 * gives each host only one task.
 */
import type { Layout } from './layout.ts';
import { firstLeast } from './layout.ts';
import { numberArray } from './numbers.ts';

/** The maximum number of steps in all searches. After that, tasks are placed only on hosts with room. */
const BUDGET = 2_500_000;

/** Places the remaining tasks in the specified order. */
export function flowIn(layout: Layout, order: readonly number[]): void {
  const search = new Search(layout);
  /** Sizes that fit on no host. Larger ones do not fit either. */
  const refused: { readonly memory: number; readonly gpu: number }[] = [];
  const { memory, gpu } = layout.problem;
  for (const i of order) {
    const size = { memory: memory[i] as number, gpu: gpu[i] as number };
    if (refused.some((one) => one.memory <= size.memory && one.gpu <= size.gpu)) continue;
    if (!search.place(i) && search.anywhere(i) && refused.length < 64) refused.push(size);
  }
}

class Search {
  readonly #layout: Layout;
  readonly #price: number[];
  /** The distance from the task to each host. NaN marks final ones, because no comparison selects it. */
  readonly #distance: number[];
  /** The task that would move to a host, and the host that it would leave. -1: it is the new task. */
  readonly #comes: Int32Array;
  readonly #from: Int32Array;
  #endPrice = 0;
  #budget = BUDGET;

  constructor(layout: Layout) {
    const { hosts } = layout.problem;
    this.#layout = layout;
    this.#price = numberArray(hosts, 0);
    this.#distance = numberArray(hosts, 0);
    this.#comes = new Int32Array(hosts);
    this.#from = new Int32Array(hosts);
  }

  /** Checks if any host could run the task when it is empty. */
  anywhere(i: number): boolean {
    const { cost, hosts } = this.#layout.problem;
    for (let j = 0; j < hosts; j++) if (cost[i * hosts + j] !== Number.POSITIVE_INFINITY) return true;
    return false;
  }

  place(task: number): boolean {
    const layout = this.#layout;
    const { cost, hosts, crowdMs } = layout.problem;
    const price = this.#price;
    const distance = this.#distance;
    const done: number[] = [];
    const final: number[] = [];
    let end = -1;
    let endDistance = Number.POSITIVE_INFINITY;
    distance.fill(Number.POSITIVE_INFINITY);
    this.#reach(task, -1, Number.NEGATIVE_INFINITY, 0, endDistance);
    for (;;) {
      const j = firstLeast(distance, endDistance);
      this.#budget -= hosts;
      if (j === -1) break;
      const least = distance[j] as number;
      distance[j] = Number.NaN;
      done.push(j);
      final.push(least);
      const comes = this.#comes[j] as number;
      if (layout.fits(comes, j)) {
        const d = least + Math.max(0, (layout.count[j] as number) * crowdMs + (price[j] as number) - this.#endPrice);
        if (d < endDistance) {
          endDistance = d;
          end = j;
        }
      }
      if (this.#budget <= 0) continue;
      // Check which tasks can move to other hosts if `comes` replaces them here.
      for (const k of layout.on[j] as readonly number[]) {
        if (!layout.fits(comes, j, k)) continue;
        this.#budget -= hosts;
        this.#reach(k, j, least, least - (cost[k * hosts + j] as number) + (price[j] as number), endDistance);
      }
    }
    if (end === -1) return false;
    // Only differences between prices matter. So lower the prices of the near hosts instead of raising almost all
    // others.
    for (let n = 0; n < done.length; n++) {
      const j = done[n] as number;
      price[j] = (price[j] as number) + (final[n] as number) - endDistance;
    }
    this.#follow(end);
    return true;
  }

  /**
   * Updates the hosts to which `task` has a shorter path. Its length is `base` plus the cost on the host, and at least
   * `least`.
   */
  #reach(task: number, from: number, least: number, base: number, below: number): void {
    const { cost, hosts } = this.#layout.problem;
    const price = this.#price;
    const distance = this.#distance;
    const row = task * hosts;
    for (let j = 0; j < hosts; j++) {
      let d = base + (cost[row + j] as number) - (price[j] as number);
      if (d < least) d = least;
      if (d < below && d < (distance[j] as number)) {
        distance[j] = d;
        this.#comes[j] = task;
        this.#from[j] = from;
      }
    }
  }

  /** Applies the path from its end to its start, so that there is room for each task. */
  #follow(end: number): void {
    const layout = this.#layout;
    const moves: { readonly task: number; readonly to: number }[] = [];
    for (let j = end; j !== -1; j = this.#from[j] as number) moves.push({ task: this.#comes[j] as number, to: j });
    for (const { task } of moves) if (layout.hostOf[task] !== -1) layout.remove(task);
    for (const { task, to } of moves) layout.put(task, to);
  }
}
