/** What a node knows about canaries: see shared-failure.ts for the sick node's part, and canary.ts for the new node's. */
import type { Meta } from '../../gossip/member.js';
import type { MonoMs } from '../../time.js';
import { LONG_AGO } from '../step.js';

/** A sick node's place in the queue for a canary, as its gossip record shows it. */
export interface Turn {
  /**
   * - wait: the node needs a canary
   * - try: it has requested one
   * - pause: its canary has failed, so the whole cluster backs off
   */
  readonly phase: 'wait' | 'try' | 'pause';
  /** How many canaries had failed in the cluster when this node's last one did, or 0 if none of its own has. */
  readonly failures: number;
}

/** An entry of the gossip record has room for two digits. */
export const MAX_FAILURES = 99;

/** An entry in the list of cached data, which is the place for new fields: see gossip/codec.ts. */
export const turnEntry = ({ phase, failures }: Turn): string => `canary=${phase}:${failures}`;

/** Returns null for a node that has no turn. Release 0.5.0 never has one, so no node waits for such a peer. */
export function turnOf({ cachedData }: Meta): Turn | null {
  const entry = cachedData.find((text) => text.startsWith('canary='));
  const [, phase, failures] = /^canary=(wait|try|pause):(\d{1,2})$/.exec(entry ?? '') ?? [];
  return phase === undefined ? null : { phase: phase as Turn['phase'], failures: Number(failures) };
}

export class SharedFailureState {
  /** The workload that fails here as on most nodes, and since when, or null if there is none. */
  illness: { readonly workload: string; readonly sinceMs: MonoMs } | null = null;
  /** True if nodes in other zones have been unhealthy during that illness, so that this node's zone is not the cause. */
  spansZones = false;
  /** Since when that workload, or without one the node, has been healthy, or null if it is not. */
  healthySinceMs: MonoMs | null = null;
  /** What the node publishes, or null if it neither needs a canary nor holds others back. */
  turn: Turn | null = null;
  /** Since when the node has needed a canary without a break, or null if it needs none. */
  waitingSinceMs: MonoMs | null = null;
  /** The node's current request for a canary, or null if it has none. */
  attempt: { readonly startedMs: MonoMs; readonly hasLaunched: boolean } | null = null;
  /** See {@link Turn}. */
  failures = 0;
  /** The end of the pause after this node's last failed canary, or `LONG_AGO` if none has failed in this illness. */
  pauseEndMs = LONG_AGO;
  /** True if this node has recently passed as a canary. If it falls ill too, its test was too short to tell. */
  isOnProbation = false;
}

export interface CanaryState {
  /** False once the node has passed its test, or the sick node is gone. */
  readonly isUnderTest: boolean;
  /** The revision that the spec asked for when the test began. */
  readonly wantedRevision: string;
}

export const isCanary = ({ repair }: { readonly repair: { readonly canary: CanaryState | null } }): boolean =>
  repair.canary?.isUnderTest === true;
