/**
 * The input and output of the fallback's decisions. decisions.ts and reconcile.ts turn the state of a cluster into
 * actions, and carry-out.ts executes them.
 */

import type { NodeView } from '../cloud/calls.ts';
import type { Orphan } from '../cloud/fallback-calls.ts';
import type { FillAction } from '../launches/fill.ts';
import type { Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';

/** Every action is idempotent, because an agent or another function may do the same thing at the same time. */
export type FallbackAction =
  /** Deregisters the node from every target group in the spec, right away. */
  | { readonly type: 'deregister'; readonly instanceId: string }
  /**
   * Deregisters a live node as soon as another node can take its traffic. The nodes in `interrupted` cannot, because
   * they are about to be reclaimed too. With a `hold`, the node first stays, so that its service keeps its size.
   */
  | {
      readonly type: 'release';
      readonly instanceId: string;
      readonly interrupted: ReadonlySet<string>;
      readonly hold?: Hold;
    }
  | FillAction
  /** Asks the node's agent to drain, through SSM. */
  | { readonly type: 'drain'; readonly instanceId: string }
  /** Terminates the instance. */
  | {
      readonly type: 'end';
      readonly instanceId: string;
      readonly reason: TerminationReason;
      /** The termination that takes this one's place if EC2 refuses it. */
      readonly otherwise?: ActionOfType<'end'>;
    }
  | { readonly type: 'delete-orphan'; readonly orphan: Orphan }
  /** Writes an incident report to the cluster's bucket. */
  | { readonly type: 'report'; readonly key: string; readonly body: string };

/** The times of an interrupted node that waits for its replacement: see hold.ts. */
export interface Hold {
  /** When a node leaves the load balancer at the latest if a peer serves. */
  readonly untilMs: WallMs;
  /** When a working agent has deregistered its node, even if that was the last one. */
  readonly overdueMs: WallMs;
}

/** Selects the actions with one `type`. */
export type ActionOfType<T extends FallbackAction['type']> = Extract<FallbackAction, { readonly type: T }>;

export type TerminationReason =
  /** Another node has the same slot generation and takes precedence. */
  | 'duplicate'
  /** A node of a newer generation has served in the slot for long enough. */
  | 'superseded'
  /** The node is unhealthy, and the older node that it was to replace still works. */
  | 'unhealthy'
  /** The node's task worker has been unable to run tasks for a long time, and the node has no other workload. */
  | 'stuck-worker'
  /** The cluster no longer has the node's slot. */
  | 'scale-in'
  /** The node is running, but it never became ready to serve. */
  | 'never-served'
  /** The node fails EC2's status checks. */
  | 'impaired'
  /** The node is stopped, and its slot has another node or no longer exists. */
  | 'stopped'
  /** The node has the cluster's tags but no slot. */
  | 'no-slot'
  /** The cluster is being deleted. */
  | 'deleted';

/** The cluster as a function read it from AWS. All events in one batch share a snapshot. */
export interface ClusterSnapshot {
  readonly spec: Spec;
  /** When the spec or the size record last changed, whichever is later. */
  readonly specChangedMs: WallMs;
  /** The cluster's instances, including terminated ones that EC2 still lists. */
  readonly nodes: readonly NodeView[];
  /** The instances with an interruption notice in the same batch. Their state tags may not show it yet. */
  readonly interrupted?: ReadonlySet<string>;
}

/** A snapshot and the current time. Every decision of the fallback starts from this. */
export interface ClusterState extends ClusterSnapshot {
  readonly wallMs: WallMs;
}

export interface FallbackDecision {
  /** Whether the function has to step in for an agent. If not, `actions` can still contain routine cleanup. */
  readonly needed: boolean;
  /** A short code for the log, such as `empty-slot`. */
  readonly reason: string;
  readonly actions: readonly FallbackAction[];
  /** If set, the function must get the same event again after this time. */
  readonly recheckInMs?: number;
}

export const notNeeded = (reason: string): FallbackDecision => ({ needed: false, reason, actions: [] });
