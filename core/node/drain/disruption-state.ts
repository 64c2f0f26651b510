/** The state of the voluntary disruptions that a node carries out or waits for. */
import type { UnsafeCause, VoluntaryDisruption } from '../../safety/check.ts';
import type { MonoMs } from '../../time.ts';

/** One node's part in a rolling update: see rolling-update.ts. */
export interface RollingUpdate {
  readonly targetRevision: string;
  /** The version of the spec when the update started, or when it halted. A newer spec resumes a halted update. */
  readonly specVersion: number;
  /** How many slots could be updated at once when this one started. */
  readonly batchSize: number;
  /** True from when EC2 refuses the launch until the node has given up its place in the batch. */
  readonly isRefused?: true;
  readonly startedMs: MonoMs;
  /** The instance ID of the replacement that the node last waited for, or null if it has not waited for one. */
  readonly replacementId: string | null;
  /** When that replacement must be healthy, or `NEVER` while no timeout runs. */
  readonly deadlineMs: MonoMs;
  /** The instance ID of the last replacement that has been healthy. */
  readonly healthyId?: string;
  readonly isHalted: boolean;
  /** How often the update has halted, and when and why it last did. A rollback keeps this while it tries again. */
  readonly lastHalt?: { readonly count: number; readonly atMs: MonoMs; readonly reason: string } | undefined;
  /** The number of replacements that ended while they booted. */
  readonly lostReplacements: number;
  /** The zone of the first replacement that failed. The next one starts in another zone. */
  readonly failedZone?: string;
}

/** A voluntary disruption that the node wants to start but must not: see safety.ts. */
export interface BlockedDisruption {
  /** The type `update` stands for a rolling update that has halted, and `rebalance` for an early replacement. */
  readonly type: VoluntaryDisruption['type'] | 'update' | 'rebalance';
  /**
   * Either the result of the safety check, or one of these:
   * - `paused`: the policy has paused voluntary disruptions.
   * - `on-demand-request`: a task needs this on-demand node.
   * - `stopped`: the update has halted.
   * - `tasks`: the node waits for tasks that cannot move, or for its successor to fetch their inputs.
   * - `backoff`: the earlier nodes of the slot were replaced early too.
   * - `limit`: the limit on launches leaves no room for the replacement.
   */
  readonly cause: UnsafeCause | 'paused' | 'on-demand-request' | 'stopped' | 'tasks' | 'backoff' | 'limit';
  /** One sentence for the operator. */
  readonly reason: string;
  /** When a disruption of this type was first blocked. A change of the cause does not reset it. */
  readonly sinceMs: MonoMs;
  /** Until when the verdict stands, or `NEVER` if it is made anew in every step. */
  readonly recheckMs: MonoMs;
  /** When the block was last logged, or null if it has not been. */
  readonly loggedMs: MonoMs | null;
  /** The last step that found the disruption blocked. */
  readonly stepNumber: number;
}

/** A node has released its idle replacement, and owes its slot another one: see postponed-replacement.ts. */
export interface Postponement {
  /** The revision that the spec asked for at the release. */
  readonly revision: string;
  /** When the node gives up on the next replacement and takes tasks again, or `NEVER` while the launch is postponed. */
  readonly cordonEndMs: MonoMs;
}

/** A planned move's wait for a package index: see tasks.ts. It outlasts the replacements that are released meanwhile. */
export interface IndexWait {
  readonly sinceMs: MonoMs;
  /** The last step in which the move waited. */
  readonly stepNumber: number;
  /** The last release of an idle replacement. It is absent if there has been none. */
  readonly release?: {
    readonly count: number;
    /** When the next replacement is due. */
    readonly retryMs: MonoMs;
    /** The node's `newestTaskAt` at the release. */
    readonly newestTaskAt: number;
  };
}

/** A voluntary drain's wait for tasks that cannot move: see tasks.ts. */
export interface TaskWait {
  readonly sinceMs: MonoMs;
  /** The last step in which the node still wanted to drain. */
  readonly stepNumber: number;
}
