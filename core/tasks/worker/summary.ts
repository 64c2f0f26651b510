/** Summarizes the worker for the agent's status pages, so that the agent does not depend on the layout of its state. */

import type { OpenTasks } from '../../scaling/demand.ts';
import type { MonoMs } from '../../time.ts';
import type { ReadonlyState, ReadonlyTask } from './access.ts';
import type { Survey } from './queue/queue-state.ts';
import type { ProgramStatus } from './running/task-state.ts';
import type { WorkerPhase } from './state.ts';

export interface WorkerSummary {
  readonly phase: WorkerPhase;
  readonly counters: Readonly<Record<string, number>>;
  /** The number of open tasks in the queue. */
  readonly queued: number;
  /** When the last full poll of the queue started, or null before the first one. */
  readonly queueSeenMs: MonoMs | null;
  /** What the open tasks need, if this node surveys that and has done so. */
  readonly survey?: NonNullable<Survey['result']>;
  readonly tasks: readonly TaskSummary[];
}

export interface TaskSummary {
  readonly task: string;
  readonly fencingToken: number;
  readonly program: ProgramStatus;
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
  readonly progress: number | null;
  /** The manifest key of the checkpoint in the task's lease, or null if the lease has none. */
  readonly checkpoint: string | null;
}

export function summarizeWorker(state: ReadonlyState): WorkerSummary {
  const { entries, unreadTasks, isPartial, lastFullPoll } = state.queue;
  return {
    phase: state.phase,
    counters: { ...state.counters },
    queued: isPartial ? lastFullPoll.tasks : entries.length + unreadTasks,
    queueSeenMs: lastFullPoll.startedMs,
    ...(state.role.surveysDemand && state.survey.result !== null && { survey: state.survey.result }),
    tasks: [...state.tasks.values()].map(summarizeTask),
  };
}

/** Returns what the node's scaling needs to know about the queue, or null before the first poll. */
export function openTasksIn({ queued, queueSeenMs, survey }: WorkerSummary): OpenTasks | null {
  return queueSeenMs === null ? null : { count: queued, seenMs: queueSeenMs, ...survey };
}

const summarizeTask = (task: ReadonlyTask): TaskSummary => ({
  task: task.key,
  fencingToken: task.fencingToken,
  program: task.program,
  memoryMiB: task.spec.memoryMiB,
  gpuMemoryMiB: task.spec.gpuMemoryMiB,
  progress: task.saves.progress,
  checkpoint: task.leaseState.lease?.checkpoint?.manifest ?? null,
});
