/** The two places in which the page reports on itself: a notice that its data is stale, and a temporary message. */
import { element, setText } from './dom.ts';
import { parts, pauseClock } from './state.ts';

const TOAST_MS = 6_000;
let toastTimer: number | undefined;

/**
 * While the data is stale, a notice stays in view, the colors turn gray, and the clocks stop.
 *
 * @param problem why no updates arrive. Null: they arrive, although the server's own data may be stale.
 */
export function showConnection(problem: string | null): void {
  const { stage, stageText } = parts.head;
  const reason = problem ?? (stage === 'trouble' || stage === 'over' ? stageText : null);
  setText(element('stale'), reason === null ? '' : `This page is not live. ${reason}`);
  document.body.classList.toggle('stale', reason !== null);
  pauseClock(reason !== null);
}

/** Shows a message for a few seconds. Screen readers announce it. */
export function showToast(text: string): void {
  const toast = element('said');
  setText(toast, text);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => setText(toast, ''), TOAST_MS);
}
