import type { ErrorSeries } from '../../cloud/calls.ts';
import type { ReleaseRecord } from '../../release/record.ts';
import type { MonoMs, WallMs } from '../../time.ts';
import { LONG_AGO } from '../step.ts';
import type { RolloutWatch } from './rollout-state.ts';

/** This node's part in proving a new version: see release.ts. */
export class ReleaseProgress {
  /** The last valid release record that this node read or wrote, or null if there is none. */
  record: ReleaseRecord | null;
  /** What the last call found in S3, or null if the record must be read before the next write. */
  stored: {
    readonly etag: string | null;
    /** True if the object is missing or unreadable. */
    readonly isLost: boolean;
  } | null = null;
  /** When a periodic read of the record was last due. */
  lastPollMs = LONG_AGO;
  /** The version of the spec when the record was last read. `synkti avoid-zone` announces its change with a new one. */
  readAtSpecVersion: number;
  /** When the next call may be sent after one has failed. */
  retryMs = LONG_AGO;
  /** True once the node needs no trial, or has passed it. From then on, it always reports its real health. */
  isAdmitted = false;
  /** True while the node reports `starting` to its peers, because its version has not proved itself. */
  isOnTrial = false;
  /** When both the agent's and the load balancer's checks began to pass, or null if one fails or no proof is needed. */
  passingSinceMs: MonoMs | null = null;
  /** When this node found that it runs the spec's version without a proof, or null if that is not the case. */
  unprovenSinceMs: MonoMs | null = null;
  /** The newest generation that this node launched to try a version, or 0 if it launched none. */
  trialGeneration = 0;
  /** The revision that this generation was to try. */
  trialRevision = '';
  /** The end of a failing workload's log, which goes into the release record, or null if none was requested. */
  output: LogTail | null = null;
  /** The last fallback that this node has seen fail to start, or null if there is none: see failed-starts.ts. */
  failedStart: { readonly revision: string; readonly atMs: WallMs } | null = null;
  /** True if that has happened on this node. */
  hasFailedToStart = false;
  /** True once this node has written its version into a tag, because it is healthy but can never pass its trial. */
  hasReportedVersion = false;
  /** Since when the release record names this node's slot for a trial, or null if it does not: see room.ts. */
  namedSinceMs: MonoMs | null = null;
  /** True if this node leaves so that the quota has room for its replacement. It then does not launch that itself. */
  hasMadeRoom = false;
  /** True if this node's version was deployed with `replacesInPlace`. */
  cameInPlace = false;
  /** False if EC2 listed no other running node when this agent started. */
  expectsPeers = true;
  /** What this node has seen of the rollout, or null if the cluster has neither a bake time nor alarms. */
  watch: RolloutWatch | null = null;
  /** The last counts of server errors that this node has read, or null if it has needed none: see error-counts.ts. */
  errors: ErrorReading | null = null;
  /** Why the calls for them fail, and since when, or null if the last one has succeeded. */
  errorsFailure: { readonly text: string; readonly sinceMs: MonoMs } | null = null;
  /** When the next such call may be sent. */
  errorsDueMs = LONG_AGO;
  /** The time of the last reading by which this node has judged a rollout, or null if there is none. */
  errorsJudgedMs: WallMs | null = null;
  /** Why this node's new AMI has failed by its server errors, or null if it has not. */
  imageFailure: string | null = null;

  constructor(record: ReleaseRecord | null, specVersion: number) {
    this.readAtSpecVersion = specVersion;
    this.record = record;
  }
}

export interface ErrorReading {
  readonly series: readonly ErrorSeries[];
  /** The time that the series cover. */
  readonly fromMs: WallMs;
  readonly untilMs: WallMs;
  /** When the call was sent. */
  readonly atMs: WallMs;
  /** When a target group last had targets outside the cluster, or null if this node has seen none. */
  readonly sharedUntilMs: WallMs | null;
}

interface LogTail {
  readonly workload: string;
  readonly requestedMs: MonoMs;
  /** The last lines of the log, or null until the host has sent them. */
  readonly lines: readonly string[] | null;
}
