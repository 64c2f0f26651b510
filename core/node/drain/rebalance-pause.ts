/** A node's part in the backoff of early replacements: see slots/rebalance-pause.ts. */
import { elapsedText } from '../../text/format.js';
import { after } from '../../time.js';
import type { ReadonlyState, Writable } from '../access.js';
import type { Step } from '../step.js';
import { blockDisruption } from './safety.js';

export const isEarlyReplacementPaused = ({ startedMs, rebalancePauseMs }: ReadonlyState, step: Step): boolean =>
  step.scheduleIfFuture(after(startedMs, rebalancePauseMs));

export function reportRebalancePause(state: Writable<'blockedDisruption'>, step: Step): void {
  if (state.phase !== 'serving' || !state.wantsEarlyReplacement || !isEarlyReplacementPaused(state, step)) return;
  const reason = `New nodes of its slot keep getting rebalance recommendations, so early replacements back off until the node has run for ${elapsedText(state.rebalancePauseMs)}.`;
  blockDisruption(state, 'rebalance', 'backoff', reason, step);
}
