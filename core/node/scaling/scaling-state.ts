import type { SlotRecord } from '../../cloud/calls.ts';
import { createScaler, type NodeLoad } from '../../scaling/scaler.ts';
import type { SizeRecord } from '../../scaling/size.ts';
import { createSizer } from '../../scaling/sizer.ts';
import type { Offer } from '../../sizes/fit.ts';
import type { MeasuredLoad, Spec } from '../../spec/spec.ts';
import type { MonoMs } from '../../time.ts';
import type { MeasuredUsage } from '../port.ts';
import { LONG_AGO } from '../step.ts';

/** This node's part in scaling with the load: see scaling.ts and size-record.ts. */
export class ScalingState {
  /** The newest size record that this node has adopted, or null if it has none. */
  record: SizeRecord | null = null;
  /** The ETag of the record in S3 at this node's last read or write, or null if it has seen no record there. */
  etag: string | null = null;
  /** When that read or write succeeded, or null before the first one. */
  syncedMs: MonoMs | null = null;
  /** The last spec version with a fixed size, or -1 if none is known. Size records up to that version are ignored. */
  lastFixedSpecVersion = -1;
  /** When the record is read next, or `NEVER` if no read is planned. */
  readDueMs = LONG_AGO;
  /** When the polling node next checks that the record still exists. */
  pollDueMs = LONG_AGO;
  /** The newest revision of the record that this node has heard of, and when it first did. */
  newest: { readonly revision: number; readonly sinceMs: MonoMs };
  /**
   * The slots that the last resize added. No fallback function launches their first nodes, so the agents do not wait.
   */
  addedSlots: ReadonlySet<number> = new Set();
  /** The host's latest measurements. */
  usage: MeasuredUsage = { cpuPercent: null, gpuPercent: null, openTasks: null };
  /** When this node next reports its load or, if it is the deciding node, decides on the size. */
  reportDueMs = LONG_AGO;
  /** When the cluster last lost a spot node, or null if it has lost none since this node started. */
  lastSpotLossMs: MonoMs | null = null;
  /** What this node's worker is told in `WorkerRole.smallerSizes`. It is absent while the worker takes all tasks. */
  smallerSizes: readonly Offer[] | undefined;
  /** The spec from which that list was derived. */
  smallerSizesFor: Spec | null = null;

  // Only the deciding node uses the remaining fields.

  isDecider = false;
  /** When this node last had that role, and the revision of the size record at that time. */
  lastDecision = { atMs: LONG_AGO, revision: 0 };
  scaler = createScaler();
  sizer = createSizer();
  /** Since when each node has been oversized for its tasks, by instance ID: see sizing.ts. */
  oversizedSince = new Map<string, MonoMs>();
  /** The last record of each slot without a node, or null before its first read, and when it is read next. */
  readonly emptySlots = new Map<number, { readonly record: SlotRecord | null; readonly dueMs: MonoMs }>();
  /** The mean load of all nodes, for each scaling target. */
  meanLoads: readonly MeasuredLoad[] = [];
  /** The latest report of each node, by instance ID. */
  readonly reports = new Map<string, LoadReport>();

  constructor(nowMs: MonoMs) {
    this.newest = { revision: 0, sinceMs: nowMs };
  }
}

interface LoadReport {
  /** The number of tasks that run on the node. */
  readonly running: number;
  readonly values: NodeLoad;
  readonly atMs: MonoMs;
}
