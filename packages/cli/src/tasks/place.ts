import type { Spec } from '@synkti/core/spec/spec';
import type { BucketQueue } from '@synkti/jobs';
import type { CommandSession } from '../session.ts';

/** What the subcommands of `synkti tasks` work on that only read the bucket. */
export interface Records extends BucketQueue {
  readonly session: CommandSession;
}

/** What the subcommands work on that need a cluster. */
export interface ClusterQueue extends Records {
  readonly spec: Spec;
}
