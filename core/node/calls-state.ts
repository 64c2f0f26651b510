import type { Outcome } from '../cloud/calls.js';
import type { MonoMs } from '../time.js';
import type { Step } from './step.js';

/** Receives the outcome of a call, in a later step than the one that sent it. */
export type ResponseHandler<State, CallOutcome = Outcome> = (state: State, outcome: CallOutcome, step: Step) => void;

/** Tracks the node's calls to AWS: see calls.ts. */
export class Calls<State> {
  /** The calls that wait for a response, by ID. */
  readonly pending = new Map<number, PendingCall<State>>();
  nextId = 1;
}

interface PendingCall<State> {
  /**
   * What the call is for, such as `spec`. Controllers use this label to avoid sending a second call for the same job.
   */
  readonly purpose: string;
  /** When the node stops waiting, and treats the response as lost. */
  readonly expiresMs: MonoMs;
  readonly onResponse: ResponseHandler<State>;
}
