import type { Obstacle } from '@synkti/core/tasks/gates/blockage';
import type { Lease } from '@synkti/core/tasks/queue/task';
import type { OwnTaskFacts } from './own/facts.ts';

/**
 * Data that a rehearsal of tasks adds to the timeline: submitted tasks, every write to their leases in S3, the final objects
 * in S3, and the progress that executions recorded. The checks use only this data.
 */
export interface TaskFacts {
  /** In the order of submission. */
  readonly tasks: readonly SubmittedTask[];
  /** In the order of S3, with wall-clock times. */
  readonly writes: readonly TaskWrite[];
  /** Final records in the journals of ended tasks and in `failed/`. */
  readonly records: readonly RecordFound[];
  /** Remaining queue objects and unfinished leases at the end, by `id.run`. */
  readonly openLeft: readonly string[];
  readonly leasesLeft: readonly string[];
  /** The tasks that cannot start, each with the task that it waits for in vain. */
  readonly stuck?: ReadonlyMap<string, Obstacle>;
  /** Empty for the user's own tasks, which record no progress. */
  readonly executions: readonly Execution[];
  /** Absent for the example tasks. */
  readonly own?: OwnTaskFacts;
  readonly pauses: readonly Pause[];
  /** Conditional writes of nodes that S3 rejected. */
  readonly refusals: readonly { readonly atMs: number; readonly by: string }[];
  readonly submittedMs: number;
  /** Time when the last task ended. Null: the time limit came first. */
  readonly allEndedMs: number | null;
  /** Longest time to wait for the tasks. */
  readonly limitMs: number;
  readonly leaseMs: number;
  readonly cost: TaskCost;
}

export interface SubmittedTask {
  /** `id.run`. */
  readonly key: string;
  /** Run time without interruptions. Null: unknown. */
  readonly lengthMs: number | null;
  /** Number of steps. Null: not an example task. */
  readonly steps: number | null;
  /** Null: only the task knows its correct result. */
  readonly result: string | null;
  /** Checkpoint interval. Null: no checkpoints. */
  readonly intervalMs: number | null;
}

/** `by`: the instance ID of a node, or `user` for the command line. */
export type TaskWrite = { readonly atMs: number; readonly by: string; readonly task: string } & (
  | {
      readonly type: 'lease';
      readonly state: Lease['state'];
      readonly fencingToken: number;
      readonly holder: string | null;
      readonly nonce: string;
      /** Checkpoint manifest in the lease. */
      readonly checkpoint: string | null;
    }
  /** The lease was deleted because the task was archived. */
  | { readonly type: 'lease-deleted' }
  /** The queue object of the task was deleted. */
  | { readonly type: 'open-deleted' }
  /** Checkpoint files and manifests. The fencing token comes from their keys. */
  | { readonly type: 'checkpoint'; readonly fencingToken: number }
  | { readonly type: 'checkpoint-deleted'; readonly fencingToken: number; readonly manifest: string | null }
);

export interface RecordFound {
  readonly task: string;
  readonly lease: Lease;
}

/** One execution of a task, as the example task records it. */
export interface Execution {
  readonly task: string;
  readonly startedMs: number;
  /** Digest of its last step. */
  readonly endedMs: number;
  /** First step: 0, or the step of the checkpoint. */
  readonly from: number;
  /** Last completed step. */
  readonly to: number;
  /** `torn`: the files of the checkpoint did not match. */
  readonly state: 'running' | 'done' | 'torn';
}

/** A node that was suspended (SIGSTOP to all of its processes) and resumed. */
export interface Pause {
  readonly instanceId: string;
  readonly fromMs: number;
  /** Null: it never resumed. */
  readonly toMs: number | null;
}

/** US dollars, from the prices of the rehearsal's pools. */
export interface TaskCost {
  /** Cost of all instances from the submission until the last task ended. */
  readonly usd: number;
  readonly instanceSeconds: number;
  /** Cost of the desired number of on-demand nodes for the same time. */
  readonly onDemandUsd: number;
}
