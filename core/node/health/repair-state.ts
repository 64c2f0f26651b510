import type { MonoMs, WallMs } from '../../time.ts';
import { LONG_AGO } from '../step.ts';
import { type CanaryState, SharedFailureState } from './canary-state.ts';

/** This node's part in repairing unhealthy workloads: see repair.ts. */
export class RepairState {
  /** The history of each workload that has been healthy on this node, by name. */
  readonly histories = new Map<string, WorkloadHistory>();
  /** True if the node served under an earlier agent process. Its state tag keeps the reconciler from replacing it. */
  hasServedBefore = false;
  /** True once `hasServedBefore` is certain, because EC2 has had time to show all tags of an earlier process. */
  isPastKnown = false;
  /** True while the node is being replaced because restarts did not help. */
  isReplacing = false;
  /** True while the node launches its own replacement: for that reason, or because it is alone in its slot on trial. */
  wantsReplacement = false;
  /** When this node, while on trial, lost the older node in its slot, or null if that is not the case. */
  aloneSinceMs: MonoMs | null = null;
  /** When this node last saw that most nodes were unhealthy, which points to a cause outside of this node. */
  lastSharedFailureMs = LONG_AGO;
  readonly shared = new SharedFailureState();
  canary: CanaryState = { phase: 'none' };
}

/** One moment on both clocks: monotonic time for timeouts, and wall time for the repair tag. */
interface Moment {
  readonly nowMs: MonoMs;
  readonly wallMs: WallMs;
}

export interface WorkloadHistory {
  /** How long the workload took to become healthy for the first time. */
  readonly firstStartDurationMs: number;
  /** When the program was last started again, or null if it has become healthy since. */
  loadingSinceMs: MonoMs | null;
  /** When the workload became unhealthy, or null if it is healthy. */
  unhealthySince: Moment | null;
  /** The number of consecutive exits in the host's last report. */
  exits: number;
  /** When those exits became a crash loop, or null if there is none. */
  crashLoopSinceMs: MonoMs | null;
  /** How often the node has restarted the workload. */
  restarts: number;
  /** How many of these restarts followed each other closely. */
  consecutiveRestarts: number;
  lastRestart: Moment | null;
}
