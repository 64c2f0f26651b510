/**
 * Finds what an operator does to nodes during a rehearsal, for example with `synkti drain` in the job of `--run`. The
 * checks must not take that for a fault of the cluster. An operator is whoever calls with a user's access keys.
 */

import type { TimelineEvent } from '@synkti/client/checks';
import { isObject, jsonIn } from '@synkti/core/text/json';
import type { EmulatorEvent } from '@synkti/emulator';

type OperatorEvent = Extract<TimelineEvent, { readonly type: 'operator' }>;

/** The script of a command reaches its node within this time, also on a busy machine. */
const COMMAND_MS = 5_000;

/** A call does not name its nodes, so it is matched with its effect by their times. */
export class OperatorWatch {
  #commandMs = Number.NEGATIVE_INFINITY;
  /** The terminations since the last call that asked for some. */
  readonly #terminations: OperatorEvent[] = [];

  observe(event: EmulatorEvent): readonly OperatorEvent[] {
    const atMs: number = event.atMs;
    switch (event.type) {
      case 'machine': {
        const isAsked = event.event.type === 'stop-requested' && atMs - this.#commandMs <= COMMAND_MS;
        return isAsked ? [{ atMs, type: 'operator', instanceId: event.instanceId, did: 'drain' }] : [];
      }
      case 'instance-state':
        if (event.cause === 'user' && event.to === 'shutting-down')
          this.#terminations.push({ atMs, type: 'operator', instanceId: event.instanceId, did: 'terminate' });
        return [];
      case 'call': {
        const { action, principal, status } = event.call;
        const isOperator = principal?.kind === 'user' && status < 400;
        if (action === 'SendCommand' && isOperator) this.#commandMs = atMs;
        const terminations = action === 'TerminateInstances' ? this.#terminations.splice(0) : [];
        return isOperator ? terminations : [];
      }
      case 'object': {
        const { type, key, text } = event.change;
        const record = type === 'put' && key.startsWith('launches/') ? jsonIn(text() ?? '') : null;
        if (!isObject(record) || record.by !== 'operator') return [];
        return [{ atMs, type: 'operator', instanceId: String(record.instanceId), did: 'launch' }];
      }
      default:
        return [];
    }
  }
}
