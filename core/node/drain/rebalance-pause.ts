/** A node's part in the backoff of early replacements: see slots/rebalance-pause.ts. */
import { elapsedText } from '../../text/format.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { Step } from '../step.ts';
import { blockDisruption } from './safety.ts';

export const isEarlyReplacementPaused = ({ startedMs, rebalancePauseMs }: ReadonlyState, step: Step): boolean =>
  step.scheduleIfFuture(after(startedMs, rebalancePauseMs));

export function reportRebalancePause(state: Writable<'blockedDisruption'>, step: Step): void {
  if (state.phase !== 'serving' || !state.wantsEarlyReplacement || !isEarlyReplacementPaused(state, step)) return;
  const reason = `New nodes of its slot keep getting rebalance recommendations, so early replacements back off until the node has run for ${elapsedText(state.rebalancePauseMs)}.`;
  blockDisruption(state, 'rebalance', 'backoff', reason, step);
}
