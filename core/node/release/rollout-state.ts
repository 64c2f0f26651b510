import type { AlarmView } from '../../cloud/calls.ts';
import type { RolloutEvent } from '../../release/rollout-events.ts';
import type { NodeFailure } from '../../release/rollout-format.ts';
import type { MonoMs, WallMs } from '../../time.ts';
import { LONG_AGO } from '../step.ts';

/** What this node has seen of one rollout: see rollout-watch.ts and late-failures.ts. */
export class RolloutWatch {
  /** Identifies the rollout. */
  readonly key: string;
  /** True if this node is one of those that read the alarms and keep the bake time. */
  isWatcher = false;
  /** When the node next decides that, and makes its calls. */
  dueMs = LONG_AGO;
  /** The last response of CloudWatch, or null if there is none, or if the last call has failed. */
  alarms: AlarmReading | null = null;
  /** Why the calls to CloudWatch fail, and since when, or null if the last one has succeeded. */
  alarmError: { readonly text: string; readonly sinceMs: MonoMs } | null = null;
  /** The last time in which this node has watched the version without a break: see rollout-watch.ts. */
  observed: { readonly fromMs: WallMs; readonly untilMs: WallMs } | null = null;
  /** The failure that this node has seen. It stands even if its cause is over before S3 takes the report. */
  failed: RolloutEvent | null = null;
  /** When this node last saw that a node of the first batch may be on its way, or null before the proof. */
  batchGrewMs: MonoMs | null = null;
  /** True once the metrics have shown this node that the first batch passes. */
  hasBatchPassed = false;
  /** The IDs of the live nodes according to EC2, or null if the node has not just asked for them. */
  listedIds: readonly string[] | null = null;
  /** The health of this node's workloads during the rollout, by their name. */
  readonly histories = new Map<string, HealthHistory>();
  /** How often a workload has failed on this node after it had been healthy. */
  failureCount = 0;
  /** The report of a workload that is failing now, or null if there is none. */
  failure: NodeFailure | null = null;
  /**
   * What the next halt of this node's update, or the present one, means:
   * - resume: the update goes on, because one sick replacement says little
   * - fail: the version fails
   * - wait: the update goes on when the outage is over that the former version has too
   */
  onHalt: 'resume' | 'fail' | 'wait' = 'resume';

  constructor(key: string) {
    this.key = key;
  }
}

export interface AlarmReading {
  readonly names: readonly string[];
  readonly found: readonly AlarmView[];
  /** When the call was sent. */
  readonly atMs: WallMs;
}

export interface HealthHistory {
  /** When the node began to watch the workload. */
  readonly startedMs: MonoMs;
  wasHealthy: boolean;
  /** When the workload last became healthy, or null if it is not. */
  healthySinceMs: MonoMs | null;
  /** When it failed, or null if it has been healthy steadily since then. */
  failedMs: MonoMs | null;
}
