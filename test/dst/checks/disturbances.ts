/**
 * The time from which the bounds of the checks count. They start again at each change of the world that hits something.
 *
 * Most faults are facts that the checks read, such as a shortage or a sick node, so the bounds keep running during them.
 * The others keep agents from seeing or acting, such as an outage or a partition. The bounds wait for those, but only for
 * as long as one of the nodes that they hit is there.
 */

import type { EventQueue } from '@synkti/testing/event-queue';
import type { Node } from '../world/node.ts';

interface Hold {
  readonly untilMs: number;
  /** Absent: it hits the whole cluster. */
  readonly nodes: readonly Node[] | undefined;
}

export class Disturbances {
  /** Until then, a node asks for On-Demand capacity. */
  pressedUntilMs = Number.NEGATIVE_INFINITY;
  /** When a fault or a command that concerns the whole cluster last began or ended. */
  clusterChangedMs = 0;
  readonly #queue: EventQueue;
  readonly #holds: Hold[] = [];
  #changedMs = 0;

  constructor(queue: EventQueue) {
    this.#queue = queue;
  }

  get lastMs(): number {
    return Math.max(this.#changedMs, this.lastBlindMs);
  }

  /** The last time at which a fault kept agents from seeing or acting. */
  get lastBlindMs(): number {
    const { nowMs } = this.#queue;
    const goneMs = ({ nodes }: Hold): number => Math.max(...(nodes?.map(({ endedMs }) => endedMs ?? nowMs) ?? [nowMs]));
    return Math.max(...this.#holds.map((hold) => Math.min(hold.untilMs, goneMs(hold))));
  }

  /** A fault or a command begins or ends. Without `nodes`, it concerns the whole cluster. */
  onChange(nodes?: readonly Node[]): void {
    if (nodes === undefined) this.clusterChangedMs = this.#queue.nowMs;
    if (nodes?.some(({ endedMs }) => endedMs === null) ?? true) this.#changedMs = this.#queue.nowMs;
  }

  blind(forMs: number, nodes?: readonly Node[]): void {
    this.#holds.push({ untilMs: this.#queue.nowMs + forMs, nodes });
  }
}
