import type { CloudCall } from '../cloud/calls.ts';
import type { AnyOutcome } from '../cloud/fallback-calls.ts';
import type { ClockCall, CloudScript } from '../cloud/script.ts';

/** A script that a node runs: see script.ts. */
export interface RunningScript<T> {
  readonly next: CloudScript<T>['next'];
  /** The calls that it waits for. */
  calls: readonly (CloudCall | ClockCall)[];
  /** Their outcomes so far. A call that has been sent, but has none yet, has null. */
  outcomes: (AnyOutcome | null | undefined)[];
}
