import type { MonoMs } from '../../time.ts';

interface BatchLimit {
  /** The revision to which the refused launch was to update. */
  readonly revision: string;
  readonly size: number;
  /** When the node may try again. */
  readonly retryMs: MonoMs;
}

export class BatchState {
  /** The smaller batch that this node asks for, or null if EC2 has refused none of its launches. */
  limit: BatchLimit | null = null;
  /** The revision that this node launched in a batch before a rollback, or null if it awaits no such node. */
  obsoleteRevision: string | null = null;
}
