/** What a worker knows about an outage of S3. running/outlast.ts explains the protocol. */
import type { MonoMs } from '../../../time.ts';

export interface Outage {
  /** The requests that have failed since S3 last worked, or null if there are none. */
  failures: FailedRequests | null;
  /** When S3 last worked, or null if it never has for this process. */
  workedMs: MonoMs | null;
  /** Since when this node tells its peers that it lacks S3, or null if it does not. */
  lostSinceMs: MonoMs | null;
  /** When it stopped doing so, or else when S3 first worked. It is null before that. */
  regainedMs: MonoMs | null;
  /** When this node last sent a probe, or S3 last answered a write. It is null before the first of either. */
  probedMs: MonoMs | null;
  /** The latest time span in which all peers have confirmed that they lack S3 too, or null if there has been none. */
  shared: SharedOutage | null;
  /** The nodes that may be running although gossip does not reach them, by instance ID, and since when. */
  readonly missingNodes: Map<string, MonoMs>;
  /** When this node last asked EC2 for the cluster's nodes, or null if it has to ask at once. */
  nodesAskedMs: MonoMs | null;
}

interface FailedRequests {
  /** When the first of them was sent. */
  readonly sinceMs: MonoMs;
  /** S3 can serve reads while it fails writes, so after a failed write only another write shows that it works. */
  readonly includeWrite: boolean;
}

interface SharedOutage {
  readonly sinceMs: MonoMs;
  /** When a confirmation ended, or null while all of them hold. */
  readonly endedMs: MonoMs | null;
}

export const noOutage = (): Outage => ({
  failures: null,
  workedMs: null,
  lostSinceMs: null,
  regainedMs: null,
  probedMs: null,
  shared: null,
  missingNodes: new Map(),
  nodesAskedMs: null,
});
