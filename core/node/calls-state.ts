import type { Outcome } from '../cloud/calls.ts';
import type { MonoMs } from '../time.ts';
import type { Step } from './step.ts';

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
