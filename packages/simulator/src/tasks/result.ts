import { sum } from '@synkti/core/sum';
import { HOUR_MS } from '@synkti/core/units';

/** Results of one policy in one run, in USD and hours. */
const NOTHING = {
  costUsd: 0,
  spotUsd: 0,
  onDemandUsd: 0,
  /** Parts of the cost: start, with tasks, and without tasks. */
  bootUsd: 0,
  busyUsd: 0,
  idleUsd: 0,
  /** Not charged because AWS interrupted the instance in its first hour. It is not part of the cost. */
  forgivenUsd: 0,
  /** Cost by the accounting of the original prototype, for comparison. */
  perTaskUsd: 0,
  completed: 0,
  unfinished: 0,
  instances: 0,
  onDemandInstances: 0,
  /** Interrupted spot instances, and tasks that had to move. */
  interruptions: 0,
  displaced: 0,
  migratedDirectly: 0,
  finishedInNotice: 0,
  fullCheckpoints: 0,
  partialCheckpoints: 0,
  restarts: 0,
  lostHours: 0,
  /** Total time between a notice and the continuation of a task, over all moved tasks. */
  outageHours: 0,
  waitedHours: 0,
  meanFlowHours: 0,
  p99FlowHours: 0,
  /** Mean of (completion - arrival) / length. */
  meanSlowdown: 0,
  /** Time when the last task completed. */
  makespanHours: 0,
};

export type TaskResult = typeof NOTHING;

export const emptyResult = (): TaskResult => ({ ...NOTHING });

/** Adds the final data of each task: length, time from arrival to completion (-1: unfinished), and waiting times. */
export function summarize(
  result: TaskResult,
  lengthMs: Float64Array,
  flowMs: Float64Array,
  waitedMs: Float64Array,
): void {
  const flows: number[] = [];
  let slowdown = 0;
  let waited = 0;
  flowMs.forEach((flow, task) => {
    waited += waitedMs[task] as number;
    if (flow === -1) return;
    flows.push(flow);
    slowdown += flow / (lengthMs[task] as number);
  });
  result.unfinished = flowMs.length - flows.length;
  result.waitedHours = waited / HOUR_MS;
  if (flows.length === 0) return;
  flows.sort((a, b) => a - b);
  result.meanFlowHours = sum(flows) / flows.length / HOUR_MS;
  result.p99FlowHours = (flows[Math.ceil(flows.length * 0.99) - 1] as number) / HOUR_MS;
  result.meanSlowdown = slowdown / flows.length;
}

/** Events of one run, for charts. */
export interface Timeline {
  readonly instances: InstanceSpan[];
  readonly tasks: TaskSpan[];
}

interface InstanceSpan {
  readonly id: number;
  readonly kind: 'spot' | 'on-demand';
  readonly pool: string;
  readonly fromMs: number;
  readonly readyMs: number;
  readonly toMs: number;
  readonly interrupted: boolean;
}

interface TaskSpan {
  readonly task: number;
  readonly instance: number;
  readonly fromMs: number;
  readonly toMs: number;
  readonly end: 'done' | 'interrupted';
}
