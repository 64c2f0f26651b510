/** Draws the view of one task: its timeline, its log, and its facts. */
import type { LogCard, TaskDetails } from '../task-cards.js';
import { drawCommands } from './commands.js';
import { append, element, setText } from './dom.js';
import { parts } from './state.js';
import { drawState } from './task-table.js';
import { drawTimeline } from './task-timeline.js';

/** The JSON of the facts and commands on the page. They are drawn only if they change, which keeps a text selection. */
let drawnFacts = '';
let drawnExecution: number | null = null;

/** Shows only the name, until the details arrive. */
export function clearTask(id: string): void {
  setText(element('task-name'), id);
  setText(element('task-reason'), 'Reading the task.');
  for (const part of ['task-state', 'story-of-task', 'task-parts']) element(part).hidden = true;
  drawnExecution = null;
}

export function drawTask(
  { row, facts, timeline, log, commands }: TaskDetails,
  pick: (execution: number) => void,
): void {
  setText(element('task-name'), row.aside === '' ? row.name : `${row.name}, ${row.aside}`);
  drawState(element('task-state'), row.state);
  setText(element('task-reason'), row.reason);
  element('task-reason').classList.toggle('bad', row.state === 'failed');
  for (const part of ['task-state', 'task-parts']) element(part).hidden = false;
  element('story-of-task').hidden = timeline === null;
  if (timeline !== null) drawTimeline(timeline, log?.execution ?? null, pick);
  drawLog(log);

  const json = JSON.stringify([facts, commands]);
  if (json === drawnFacts) return;
  drawnFacts = json;
  const list = element('task-facts');
  list.replaceChildren();
  for (const [name, value] of facts) {
    append(list, 'dt', name);
    append(list, 'dd', value);
  }
  // Commands reach a rehearsal only if it runs with --keep.
  drawCommands(element('task-commands'), parts.head.acts ? [] : commands);
}

/** Follows the end of the log, unless the user has scrolled up. */
function drawLog(log: LogCard | null): void {
  const box = element('output-text');
  const isAtEnd = box.scrollHeight - box.scrollTop - box.clientHeight < box.clientHeight / 10;
  setText(element('output-title'), log === null ? 'Log' : `Log of execution ${log.execution}`);
  setText(element('output-note'), log?.note ?? 'The task has not run yet.');
  setText(element('output-notes'), log?.notes.join('\n') ?? '');
  setText(box, log?.text ?? '');
  box.hidden = box.textContent === '';
  if (isAtEnd || log?.execution !== drawnExecution) box.scrollTop = box.scrollHeight;
  drawnExecution = log?.execution ?? null;
}
