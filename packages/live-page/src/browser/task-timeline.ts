/** Draws the executions of a task on one time axis, each in a lane of its own. */
import type { ExecutionCard, TimelineCard } from '../task-cards.ts';
import { append, appendButton, element, KeyedList, setText } from './dom.ts';

interface Lane {
  readonly id: number;
  readonly execution: ExecutionCard;
  /** When the execution before it ended. Null: it is the first. */
  readonly previousEndMs: number | null;
  readonly lengthMs: number;
  readonly isSelected: boolean;
}

let pickExecution: (execution: number) => void;

const lanes = new KeyedList<Lane>(element('execution-list'), ({ id }) => {
  const root = append(element('execution-list'), 'li');
  const button = appendButton(root);
  const label = append(button, 'span', '', 'label');
  append(label, 'b', `Execution ${id} `);
  const pool = append(label, 'small');
  const track = append(button, 'span', '', 'span');
  const outcome = append(button, 'span', '', 'outcome');
  const [end, saved] = [append(outcome, 'b'), append(outcome, 'small')];
  button.addEventListener('click', () => pickExecution(id));
  return {
    root,
    update(lane) {
      const { execution } = lane;
      button.dataset.e = execution.end;
      button.title = execution.hint;
      button.setAttribute('aria-pressed', String(lane.isSelected));
      setText(pool, `${execution.pool} `);
      setText(end, `${execution.endText} `);
      setText(saved, execution.savedText);
      drawTrack(track, lane);
    },
  };
});

function drawTrack(track: HTMLElement, { execution, previousEndMs, lengthMs }: Lane): void {
  const { startMs, endMs, preparingMs, lostMs, checkpointsMs } = execution;
  const percent = (ms: number): string => `${(100 * ms) / lengthMs}%`;
  const place = (className: string, fromMs: number, toMs?: number): void => {
    const { style } = append(track, 's', '', className);
    style.left = percent(fromMs);
    if (toMs !== undefined) style.width = percent(toMs - fromMs);
  };
  track.replaceChildren();
  if (previousEndMs !== null) place('wait', Math.min(previousEndMs, startMs), startMs);
  if (preparingMs > 0) place('preparing', startMs, startMs + preparingMs);
  place('kept', startMs + preparingMs, endMs - lostMs);
  if (lostMs > 0) place('redone', endMs - lostMs, endMs);
  place('end', endMs);
  for (const atMs of checkpointsMs) place('saved', atMs);
}

/** @param selected the execution whose log the page shows */
export function drawTimeline(timeline: TimelineCard, selected: number | null, pick: (execution: number) => void): void {
  const { summary, lengthMs, ticks, executions, notes } = timeline;
  pickExecution = pick;
  setText(element('task-summary'), summary);
  const grid = element('task-grid');
  grid.replaceChildren();
  for (const { atMs, text } of ticks) append(grid, 'span', text).style.left = `${(100 * atMs) / lengthMs}%`;
  lanes.draw(
    executions.map((execution, index) => ({
      id: execution.number,
      execution,
      previousEndMs: executions[index - 1]?.endMs ?? null,
      lengthMs,
      isSelected: execution.number === selected,
    })),
  );
  const list = element('task-notes');
  list.replaceChildren();
  for (const note of notes) append(list, 'li', note);
}
