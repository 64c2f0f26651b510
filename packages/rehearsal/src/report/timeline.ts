import type { Evidence, Timeline } from '@synkti/client/checks';
import type { BrokenInvariant } from '../checks/invariants.ts';
import type { SpreadFacts } from '../checks/spread.ts';
import type { WorkloadFacts } from '../checks/stops.ts';
import type { LagFacts } from '../checks/waits.ts';
import type { JobFacts } from '../job/job-facts.ts';
import type { AnswerFacts } from '../llm/facts.ts';
import type { StackFacts } from '../stack/facts.ts';
import type { TaskFacts } from '../tasks/facts.ts';
import type { JobTaskFacts } from '../tasks/own/facts.ts';

/** A timeline with the data that only a rehearsal has. */
export interface RehearsalTimeline extends Timeline {
  /** False if the cluster has only a task queue, so that the loss of an idle node tests no program. */
  readonly hasWorkers?: boolean;
  /** The end of the service's log, with a heading. It is empty if the service has printed nothing. */
  readonly serviceLog?: readonly string[];
  /** Absent if the rehearsal has no stack. */
  readonly stack?: StackFacts;
  /** Absent if the rehearsal has no tasks. */
  readonly tasks?: TaskFacts;
  /** Absent if the rehearsal has no language model. */
  readonly answers?: AnswerFacts;
  /** Absent if the logs of the agents were not read. */
  readonly workloads?: WorkloadFacts;
  /** Absent if the cluster does not balance its zones, or was upgraded. */
  readonly spread?: SpreadFacts;
  /** Absent without `--run`. */
  readonly job?: JobFacts;
  /** Absent unless that job has submitted tasks. */
  readonly jobTasks?: JobTaskFacts;
  /** Absent if the logs were not read. */
  readonly brokenInvariants?: readonly BrokenInvariant[];
  /** Absent if the lag was not measured. */
  readonly lag?: LagFacts;
}

export interface RehearsalEvidence extends Evidence {
  readonly timeline: RehearsalTimeline;
}
