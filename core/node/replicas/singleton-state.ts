import type { MonoMs, WallMs } from '../../time.ts';
import { LONG_AGO } from '../step.ts';

/** A singleton's lock, as it is stored in S3. */
export interface StoredLock {
  /** The instance ID of the holder, or null if the lock is free. */
  readonly holder: string | null;
  /** The ETag for the next conditional write, or null if the object does not exist. */
  readonly etag: string | null;
  /** When the object was last written, or null if that is unknown. */
  readonly changedMs: WallMs | null;
}

/** What a node knows about a workload that must never run twice: see singletons.ts and singleton-lock.ts. */
export class Singleton {
  readonly name: string;
  /** The last step in which this node was ready to start the workload, and therefore asked for the lock. */
  lockRequestStep = -1;
  /** True from a successful write of the lock until this node begins to release it. */
  holdsLock = false;
  /**
   * True if an earlier agent process on this node took the lock, and so may have left a container running. Starting the
   * workload takes that container over and clears this flag.
   */
  isInherited = false;
  /** True while the lock may name this node: before the first read, and after a write with an unclear result. */
  mayBeHolder = true;
  /** True once this agent process has tried to write the lock. A lock that names the node is then not inherited. */
  hasWritten = false;
  /** The lock as this node last read or wrote it, or null if it must be read again. */
  stored: StoredLock | null = null;
  /**
   * The ETag of a lock whose holder has ended according to EC2, so that it may be taken. A stopped holder that starts
   * again writes the lock anew, so the verdict applies to this one version only.
   */
  abandonedEtag: string | null = null;
  /** The last unreachable holder that this node has logged, so that each is logged once. */
  loggedHolder: string | null = null;
  /** When this node last read the lock. */
  lastReadMs = LONG_AGO;
  /** When it last asked EC2 about the holder. */
  lastHolderCheckMs = LONG_AGO;
  /** When the next call may be sent after a failed write. */
  retryMs = LONG_AGO;
  /** When this node last stopped the workload so that another node could start it. */
  handedOverMs = LONG_AGO;
  /** When the workload became healthy on a node of the newest version, or null if it is healthy on no such node. */
  healthyOnNewestSinceMs: MonoMs | null = null;
  /** True if that has lasted long enough to prove the version. */
  isProven = false;

  constructor(name: string) {
    this.name = name;
  }
}
