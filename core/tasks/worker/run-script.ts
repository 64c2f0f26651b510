/** Runs the scripts of queue/store/store-script.ts in a worker. */

import type { StoreOutcome } from '../../cloud/store-calls.ts';
import type { StoreScript } from '../queue/store/store-script.ts';
import type { ReadonlyState } from './access.ts';
import { callStore } from './requests.ts';
import type { RequestPurpose } from './state.ts';

export function runScript<T>(
  state: ReadonlyState,
  script: StoreScript<T>,
  onEnd: (result: T) => void,
  kind: RequestPurpose['kind'] = 'other',
): void {
  const resume = (previous: readonly StoreOutcome[]): void => {
    const step = script.next(previous);
    if (step.done) {
      onEnd(step.value);
      return;
    }
    const outcomes: StoreOutcome[] = [];
    let pending = step.value.length;
    for (const [i, call] of step.value.entries()) {
      callStore(state, { kind }, call, (outcome) => {
        outcomes[i] = outcome;
        if (--pending === 0) resume(outcomes);
      });
    }
  };
  resume([]);
}
