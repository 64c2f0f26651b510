/** Draws the steps of one incident below the timeline, each with its time and an explanation. */
import { SECOND_MS } from '@synkti/core/units';
import { type IncidentCard, STEPS, type StepLine, type StepName } from '../picture.ts';
import { append, element, KeyedList, setText } from './dom.ts';
import { numberText, secondsText } from './format.ts';
import { allNodes } from './nodes.ts';
import { parts } from './state.ts';
import type { Tour } from './tour.ts';

interface StepRow {
  readonly id: number | 'result';
  readonly name: string;
  readonly isDone: boolean;
  readonly time: string;
  readonly explanation: string;
}

const AFTER_TOUR = 'Now press K on another node. It fails without notice, and its peers replace it.';

/** Only the lost node itself can take these steps. */
const OWN_STEPS: readonly StepName[] = ['drained and stopped', 'tasks stopped', 'workloads stopped'];

const list = new KeyedList<StepRow & { readonly isCurrent: boolean }>(element('steps'), () => {
  const item = append(element('steps'), 'li');
  const name = append(item, 'b');
  const time = append(item, 'time');
  const explanation = append(item, 'small');
  return {
    root: item,
    update(row) {
      item.className = (row.isDone ? 'done' : 'todo') + (row.isCurrent ? ' current' : '');
      setText(name, row.name);
      setText(time, row.time);
      setText(explanation, row.explanation);
    },
  };
});

export function drawSteps(incident: IncidentCard | null, tour: Tour | null): void {
  const { acts, stage } = parts.head;
  const trouble = incident === null && tour === null ? troubleText() : null;
  // Without an incident, the section invites the user to cause one, if that is possible.
  element('story').hidden = incident === null && tour === null && trouble === null && (!acts || stage === 'booting');
  element('story').classList.toggle('tour', tour !== null);
  element('steps').setAttribute('aria-live', tour === null ? 'off' : 'polite');
  setText(element('story-title'), trouble ?? titleText(incident, tour));
  const rows = incident === null ? [] : listRows(incident, tour);
  const currentIndex = tour === null ? -1 : rows.filter(({ isDone }) => isDone).length - 1;
  list.draw(rows.map((row, index) => ({ ...row, isCurrent: index === currentIndex })));
}

/** A service can fail without the loss of a node. Returns null if nothing is wrong. */
function troubleText(): string | null {
  const failed = parts.traffic?.failed ?? 0;
  const isDown = parts.issues?.some(({ level }) => level === 'down') === true;
  if (failed === 0 && !isDown) return null;
  const requests = failed === 0 ? '' : `, but ${numberText(failed)} ${failed === 1 ? 'request' : 'requests'} failed`;
  return `No node was lost${requests}.${isDown ? ' The list of issues says what is down, and how to see why.' : ''}`;
}

function titleText(incident: IncidentCard | null, tour: Tour | null): string {
  if (tour !== null) return `Tour. ${incident?.title ?? 'EC2 interrupts a node.'}`;
  return incident?.title ?? 'No node was lost yet. Take the tour, or select a node to interrupt it.';
}

function listRows(incident: IncidentCard, tour: Tour | null): StepRow[] {
  const node = [...allNodes()].find(({ card }) => card.id === incident.node)?.card;
  const isGone = node === undefined || node.condition === 'dead' || node.condition === 'ended';
  const rows = incident.steps.map((step, id): StepRow => {
    const { name, afterMs } = step;
    if (afterMs !== null && (tour === null || tour.hasRevealed(id))) {
      return { id, name, isDone: true, time: timeText(step, afterMs), explanation: step.explanation ?? STEPS[name] };
    }
    if (tour !== null) return { id, name, isDone: false, time: '', explanation: '' };
    if (isGone && OWN_STEPS.includes(name))
      return {
        id,
        name,
        isDone: false,
        time: 'not reported',
        explanation: 'The node ended before it reported this step.',
      };
    return { id, name, isDone: false, time: 'not yet', explanation: STEPS[name] };
  });
  if (tour === null || parts.traffic === null) return rows;
  const isDone = tour.isFinished(incident);
  const name = isDone ? tour.recordResult(parts.traffic) : 'result';
  return [...rows, { id: 'result', name, isDone, time: '', explanation: isDone ? AFTER_TOUR : '' }];
}

function timeText({ about, budgetMs, tookMs, timedOut }: StepLine, afterMs: number): string {
  const time = about ? `~ ${Math.round(afterMs / SECOND_MS)} s` : secondsText(afterMs);
  if (budgetMs === null) return time;
  if (timedOut) return `${time}, at its limit`;
  return `${time}${tookMs === undefined ? '' : `, took ${secondsText(tookMs)}`} of ${secondsText(budgetMs)}`;
}
