import type { NodeView } from '../cloud.js';
import type { SlotLaunch } from '../slots/slot-generation.js';
import type { Spec } from '../spec/spec.js';
import type { WallMs } from '../time.js';
import type { Orphan } from './port.js';

/** Actions are idempotent because agents and functions can run them at the same time. */
export type FallbackAction =
  /** Deregisters the node from every target group in the spec. */
  | { readonly type: 'deregister'; readonly instanceId: string }
  /** Deregisters a live node when another one serves. The `interrupted` ones do not count. */
  | { readonly type: 'release'; readonly instanceId: string; readonly interrupted: ReadonlySet<string> }
  /**
   * Launches a node for a slot generation.
   *
   * - `required`: retry until success
   * - `best-effort`: try once
   * - `return`: try once, and only on spot
   *
   * `isTrial`: launches the newest version, although it has not proved itself.
   */
  | {
      readonly type: 'fill';
      readonly slotLaunch: SlotLaunch;
      readonly kind: 'required' | 'best-effort' | 'return';
      readonly isTrial?: true;
    }
  /** Requests a drain from the node's agent. */
  | { readonly type: 'drain'; readonly instanceId: string }
  | { readonly type: 'end'; readonly instanceId: string; readonly why: TerminationReason }
  | { readonly type: 'delete-orphan'; readonly orphan: Orphan }
  | { readonly type: 'report'; readonly key: string; readonly body: string };

export type TerminationReason =
  /** Another node has the same slot generation and priority. */
  | 'duplicate'
  /** A node of a newer generation has served for long enough. */
  | 'superseded'
  /** The slot is beyond the desired number. */
  | 'scale-in'
  /** The node runs but was never ready to serve. */
  | 'never-served'
  /** EC2's status checks fail. */
  | 'impaired'
  /** The node is stopped, and its slot has another node. */
  | 'stopped'
  /** The node has the cluster's tags but no slot. */
  | 'no-slot'
  /** The cluster is being deleted. */
  | 'deleted';

/** A cluster as a function has read it. Several events of one call share it. */
export interface ClusterData {
  readonly spec: Spec;
  readonly specChangedMs: WallMs;
  /** The cluster's instances, including terminated ones. */
  readonly nodes: readonly NodeView[];
  /** Instances that EC2 interrupts at the same time. Their state tags can be out of date. */
  readonly interrupted?: ReadonlySet<string>;
}

/** The input for all decisions of the fallback functions. */
export interface ClusterState extends ClusterData {
  readonly wallMs: WallMs;
}

export interface FallbackDecision {
  /** Whether an action is needed. `why` is a short code for logs and metrics. */
  readonly needed: boolean;
  readonly why: string;
  readonly actions: readonly FallbackAction[];
}

export const notNeeded = (why: string): FallbackDecision => ({ needed: false, why, actions: [] });
