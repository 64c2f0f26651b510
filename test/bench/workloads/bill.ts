/** The arithmetic of the benchmark: the lower bound, and the parts of a bill. All amounts are in dollars. */
import { HOUR_MS } from '@synkti/core/units';
import { ADDRESS_AND_VOLUME, GET, PUT_OR_LIST } from './prices.ts';
import type { TraceTask } from './trace.ts';

export const PARTS = {
  work: 'work (the bound)',
  boots: 'boots',
  idle: 'idle nodes',
  unused: 'unused room',
  repeated: 'repeated work',
  attached: 'addresses and volumes',
  requests: 'S3 requests',
} as const;

export type Bill = Record<keyof typeof PARTS, number>;

export interface Execution {
  readonly task: TraceTask;
  readonly fromMs: number;
  readonly toMs: number;
  /** True if the task had to start again. */
  readonly isLost: boolean;
}

export interface NodeLife {
  readonly hourlyPrice: number;
  readonly launchedMs: number;
  /** When it could first run a program, after its boot and the preparation of the project. */
  readonly readyMs: number;
  readonly endedMs: number;
  readonly executions: readonly Execution[];
}

export interface Requests {
  readonly putsAndLists: number;
  readonly gets: number;
}

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export const totalOf = (bill: Bill): number => sum(Object.values(bill));

/** Each task pays only its share of its cheapest type, while it runs. */
export const boundOf = (tasks: readonly TraceTask[]): number =>
  sum(tasks.map(({ price, workMs }) => (price * workMs) / HOUR_MS));

/** The time in which at least one task ran. */
function busyMsOf(executions: readonly Execution[]): number {
  let [busyMs, untilMs] = [0, 0];
  for (const { fromMs, toMs } of executions.toSorted((a, b) => a.fromMs - b.fromMs)) {
    busyMs += Math.max(0, toMs - Math.max(fromMs, untilMs));
    untilMs = Math.max(untilMs, toMs);
  }
  return busyMs;
}

/**
 * A node is paid for from its launch to its end, also if EC2 would waive an interrupted first hour. Work has the price that
 * it has in the bound. Whatever a busy node costs beyond that is unused room.
 */
export function billOf(nodes: readonly NodeLife[], { putsAndLists, gets }: Requests): Bill {
  const requests = putsAndLists * PUT_OR_LIST + gets * GET;
  const bill = { work: 0, boots: 0, idle: 0, unused: 0, repeated: 0, attached: 0, requests };
  for (const { hourlyPrice, launchedMs, readyMs, endedMs, executions } of nodes) {
    const busyMs = busyMsOf(executions);
    bill.boots += (hourlyPrice * (readyMs - launchedMs)) / HOUR_MS;
    bill.idle += (hourlyPrice * (endedMs - readyMs - busyMs)) / HOUR_MS;
    bill.unused += (hourlyPrice * busyMs) / HOUR_MS;
    bill.attached += (ADDRESS_AND_VOLUME * (endedMs - launchedMs)) / HOUR_MS;
    for (const { task, fromMs, toMs, isLost } of executions) {
      const dollars = (task.price * (toMs - fromMs)) / HOUR_MS;
      bill[isLost ? 'repeated' : 'work'] += dollars;
      bill.unused -= dollars;
    }
  }
  return bill;
}
