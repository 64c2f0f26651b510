/** A planned change: its plan, and its progress. */

import type { Safety } from '../view/safety.ts';
import type { ClusterView } from '../view/view.ts';

/** Progress of an action, from the current state of the cluster. */
export interface Progress {
  readonly done: boolean;
  readonly text: string;
  /** The action cannot complete, and the text says why. */
  readonly hasFailed?: boolean;
  /** Increases as the action advances, for example with each replaced node. */
  readonly step?: number;
  /** The action waits on purpose, for a time that has its own limit. */
  readonly isHeld?: boolean;
  /** For the JSON output. */
  readonly facts?: object;
}

/**
 * Progress towards a state in which nodes serve. If a target group cannot be read, failing nodes count as serving, so
 * the change is not reported as done until their health is known.
 */
export const servingProgress = (done: boolean, text: string, { unknownHealth }: ClusterView): Progress =>
  unknownHealth === null ? { done, text } : { done: false, text: `${text} ${unknownHealth}` };

export interface ActionPlan {
  /** `Drain i-0123 in slot 3 of cluster "web"`. */
  readonly title: string;
  /** The effects, in order. */
  readonly steps: readonly string[];
  readonly safety: Safety;
  readonly undo: string;
  /** Useful facts that do not prevent the action. */
  readonly notes: readonly string[];
  /** Why there is nothing to do. Null: there is something to do. */
  readonly nothing: string | null;
  /**
   * Performs the action and reports each completed step in a sentence. An action that evaluates itself returns its
   * result, and its progress is not watched afterwards.
   */
  carryOut(did: (text: string) => void, context: ActionContext): Promise<ActionResult | undefined>;
  /** Absent: the action completes immediately. */
  progress?(view: ClusterView): Progress;
  /** Without `--timeout`, the wait ends only after this time without a new step. Absent: the default timeout applies. */
  readonly patienceMs?: number;
}

/** For actions that take long. */
export interface ActionContext {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  readonly say: (text: string) => void;
  readonly readView: () => Promise<ClusterView>;
}

export interface ActionResult {
  readonly code: number;
  /** For the JSON output. */
  readonly facts: object;
}
