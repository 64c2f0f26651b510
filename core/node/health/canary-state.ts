/** What a node knows about canaries: see shared-failure.ts for the sick node's part, and canary.ts for the new node's. */
import type { PublishedTurn } from '../../gossip/member.ts';
import type { MonoMs } from '../../time.ts';
import { LONG_AGO } from '../step.ts';

/** A sick node's place in the queue for a canary. `nextTurn` of shared-failure.ts has the transitions. */
export type Turn =
  /** The node neither needs a canary nor holds others back. */
  | { readonly phase: 'none' }
  /** It needs a canary. */
  | { readonly phase: 'wait'; readonly sinceMs: MonoMs }
  /** It has requested one. */
  | { readonly phase: 'try'; readonly sinceMs: MonoMs; readonly hasLaunched: boolean }
  /** Its canary has failed, so the whole cluster backs off. */
  | { readonly phase: 'pause' };

/** A new node's life as a canary. `nextCanaryState` of canary.ts has the transitions. */
export type CanaryState =
  /** The node has never been a canary. */
  | { readonly phase: 'none' }
  /** It is under test. */
  | { readonly phase: 'test' }
  /** It has failed the test, and drains. */
  | { readonly phase: 'failed' }
  /** It has the slot, with or without the whole test. If it falls ill too, that counts as a failed canary. */
  | { readonly phase: 'probation'; readonly sinceMs: MonoMs; readonly hasPassed: boolean }
  /** It is a node like any other. */
  | { readonly phase: 'over' };

export interface Illness {
  readonly workload: string;
  readonly sinceMs: MonoMs;
  /** True if nodes in other zones have been unhealthy too, so that this node's zone is not the cause. */
  readonly spansZones: boolean;
}

export class SharedFailureState {
  turn: Turn = { phase: 'none' };
  /** The workload that fails here as on most nodes, or null if there is none. */
  illness: Illness | null = null;
  /** Since when that workload, or without one the node, has been healthy, or null if it is not. */
  healthySinceMs: MonoMs | null = null;
  /** See {@link PublishedTurn}. */
  failures = 0;
  /** The end of the pause after this node's last failed canary, or `LONG_AGO` if none has failed in this illness. */
  pauseEndMs = LONG_AGO;
  /** The zones in which a canary of any slot has failed in this illness. */
  failedZones: readonly string[] = [];
  /** The instance IDs of the failed canaries that gossip still shows. Each must count only once. */
  seenCanaries: readonly string[] = [];
}

interface Roles {
  readonly shared: Readonly<SharedFailureState>;
  readonly canary: CanaryState;
}

export const isCanary = ({ repair: { canary } }: { readonly repair: Roles }): boolean =>
  canary.phase === 'test' || canary.phase === 'failed';

export function publishedTurn({ shared: { turn, failures }, canary }: Roles): PublishedTurn | undefined {
  if (turn.phase !== 'none') return { phase: turn.phase, failures };
  return canary.phase === 'probation' && canary.hasPassed ? { phase: 'pass', failures: 0 } : undefined;
}
