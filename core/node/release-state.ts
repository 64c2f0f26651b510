import type { ReleaseRecord } from '../release/record.js';
import { type MonoMs, monoMs, type WallMs } from '../time.js';

const NOW = monoMs(Number.NEGATIVE_INFINITY);

/** This node's part in the proof of a version: see release.ts. */
export class NodeRelease {
  /** The last valid record that this node read or wrote; null: none. */
  record: ReleaseRecord | null;
  /** The object in S3 at the last call; null: unknown. `isLost`: it is missing or unreadable. */
  stored: { readonly etag: string | null; readonly isLost: boolean } | null = null;
  /** When the last read started. */
  readMs = NOW;
  /** After a failed call, the next one waits until then. */
  retryMs = NOW;
  /** The node counts as healthy as soon as its workloads are. Once true, it stays true. */
  isAdmitted = false;
  /** The node reports `starting` until its version has proved itself. */
  isOnTrial = false;
  /** Since when the agent's checks and the load balancer's pass without a break; null: they do not. */
  passingSinceMs: MonoMs | null = null;
  /** Since when this node runs the version of the spec without a proof; null: it does not. */
  unprovenSinceMs: MonoMs | null = null;
  /** Since when a node on trial is the only node in its slot; null: it is not. */
  aloneSinceMs: MonoMs | null = null;
  /** The newest generation that this node has launched to try a version (0: none), and that version. */
  trialGeneration = 0;
  trialRevision = '';
  /** The last lines of a workload's log, and when they were requested. Null lines: the host has not answered yet. */
  output: { readonly workload: string; readonly askedMs: MonoMs; readonly lines: readonly string[] | null } | null =
    null;

  constructor(record: ReleaseRecord | null) {
    this.record = record;
  }
}

/** This node's part in repairs: see repair.ts. */
export class NodeRepair {
  readonly workloads = new Map<string, WorkloadRepair>();
  /** Restarts did not help. */
  isReplacing = false;
  /** The node launches its replacement: for this reason, or because it is on trial and alone in its slot. */
  wantsReplacement = false;
  /** When most nodes were last unhealthy. */
  sharedMs = NOW;
}

/** The history of a workload that has been healthy on this node. */
export interface WorkloadRepair {
  /** The time from the start of the workload until it was first healthy. */
  readonly firstStartMs: number;
  /** When the program was started again, while it has not been healthy since; otherwise null. */
  loadingSinceMs: MonoMs | null;
  /** Null: it is healthy. */
  unhealthySince: { readonly nowMs: MonoMs; readonly wallMs: WallMs } | null;
  /** The exits in its last report. */
  exits: number;
  /** Since when it exits repeatedly; null: it does not. */
  loopingSinceMs: MonoMs | null;
  /** All restarts, and those without a long healthy time between them. */
  restarts: number;
  restartsInRow: number;
  lastRestart: { readonly nowMs: MonoMs; readonly wallMs: WallMs } | null;
}
