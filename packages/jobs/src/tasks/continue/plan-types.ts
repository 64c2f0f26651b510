/** What the planning of `submit --continue` needs and returns. */

import type { Transfer } from '@synkti/aws/transfer';
import type { Difference } from '@synkti/core/tasks/continuation/differences';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { HashedData } from '../data/local-data.ts';
import type { KeptWaitOptions } from '../download/kept-files.ts';
import type { TaskQueue } from '../named-tasks.ts';
import type { NewerWork } from './newer-work.ts';
import type { Origin } from './origins.ts';

/** The queue and the bucket from which the planning reads the old tasks. */
export interface ContinuationQueue extends TaskQueue {
  readonly transfer: Pick<Transfer, 'get'>;
  /** With this, the plan waits for the last save of a task that has just been canceled. */
  readonly waiting?: KeptWaitOptions;
}

/**
 * Members of an array that are carried over: their counterparts in the old array are done, so nodes copy the results
 * instead of running them. They wait neither for other tasks nor for a turn.
 */
export interface CarriedPart {
  readonly task: TaskSpec;
  readonly indexes: readonly number[];
}

/** How a submitted task or array relates to the one that it continues. */
export interface Comparison {
  readonly id: string;
  readonly name: string;
  readonly differences: readonly Difference[];
  /** The carried members that ran before the last run of the predecessor `cause`. */
  readonly outdated?: { readonly ids: readonly string[]; readonly cause: string } | undefined;
  /** The other tasks that have continued the old one. */
  readonly newer: readonly NewerWork[];
}

export interface Continuations {
  /** The submitted tasks, with their sources. */
  readonly tasks: readonly TaskSpec[];
  readonly carried: readonly CarriedPart[];
  /** Sentences that tell the user what continues, and what does not. */
  readonly notes: readonly string[];
  readonly comparisons: readonly Comparison[];
  /** The local data to upload, with the times that these tasks need. */
  readonly data: readonly HashedData[];
}

/** The plan for one task or array. */
export interface ContinuationPlan extends Pick<Continuations, 'carried' | 'notes'>, Pick<Comparison, 'outdated'> {
  readonly task: TaskSpec;
  /** The runs whose checkpoints or results it takes over. */
  readonly kept: readonly Origin[];
  readonly members: readonly Difference[];
}
