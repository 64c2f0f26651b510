/** Draws the view of one task: its curves, its timeline, its log, and its facts. */
import type { LogCard, TaskDetails } from '../task-cards.ts';
import { drawCommands } from './commands.ts';
import { drawCurves } from './curves.ts';
import { append, element, setText } from './dom.ts';
import { parts } from './state.ts';
import { drawState } from './task-table.ts';
import { drawTimeline } from './task-timeline.ts';

/** This many characters identify the place in the old log at which the new one starts. */
const OVERLAP_LENGTH = 1_000;

/** The JSON of the facts and commands on the page. They are drawn only if they change, which keeps a text selection. */
let drawnFacts = '';
let drawnExecution: number | null = null;

/** Shows only the name, until the details arrive. */
export function clearTask(id: string): void {
  setText(element('task-name'), id);
  setText(element('task-reason'), 'Reading the task.');
  for (const part of ['task-state', 'story-of-task', 'task-parts']) element(part).hidden = true;
  drawCurves({ charts: [], runs: [], note: '' });
  drawnExecution = null;
}

export function drawTask(
  { row, facts, timeline, log, curves, commands }: TaskDetails,
  pick: (execution: number) => void,
): void {
  setText(element('task-name'), row.aside === '' ? row.name : `${row.name}, ${row.aside}`);
  drawState(element('task-state'), row.state);
  setText(element('task-reason'), row.reason);
  element('task-reason').classList.toggle('bad', row.state === 'failed');
  for (const part of ['task-state', 'task-parts']) element(part).hidden = false;
  element('story-of-task').hidden = timeline === null;
  if (timeline !== null) drawTimeline(timeline, log?.execution ?? null, pick);
  element('output').hidden = row.kind === 'array';
  drawLog(log);
  // Commands reach a rehearsal only if it runs with --keep.
  drawCurves(parts.head.acts ? { ...curves, runs: curves.runs.map((run) => ({ ...run, commands: [] })) } : curves);

  const json = JSON.stringify([facts, commands]);
  if (json === drawnFacts) return;
  drawnFacts = json;
  const list = element('task-facts');
  list.replaceChildren();
  for (const [name, value] of facts) {
    append(list, 'dt', name);
    append(list, 'dd', value);
  }
  drawCommands(element('task-commands'), parts.head.acts ? [] : commands);
}

/** Follows the end of the log, unless the user has scrolled up or has selected some of it. */
function drawLog(log: LogCard | null): void {
  const box = element('output-text');
  const isAtEnd = box.scrollHeight - box.scrollTop - box.clientHeight < box.clientHeight / 10;
  setText(element('output-title'), log === null ? 'Log' : `Log of execution ${log.execution}`);
  setText(element('output-note'), log?.note ?? 'The task has not run yet.');
  setText(element('output-notes'), log?.notes.join('\n') ?? '');
  updateLog(box, log?.text ?? '');
  box.hidden = box.textContent === '';
  const selection = getSelection();
  const isSelected = selection?.isCollapsed === false && box.contains(selection.anchorNode);
  if ((isAtEnd && !isSelected) || log?.execution !== drawnExecution) box.scrollTop = box.scrollHeight;
  drawnExecution = log?.execution ?? null;
}

/** Changes only the ends of the text, which keeps a selection between them. A long log also loses lines at its start. */
function updateLog(box: HTMLElement, text: string): void {
  const node = box.firstChild instanceof Text ? box.firstChild : box.appendChild(new Text());
  if (node.data === text) return;
  node.deleteData(0, Math.max(0, node.data.indexOf(text.slice(0, OVERLAP_LENGTH))));
  const old = node.data;
  let same = 0;
  while (same < old.length && old[same] === text[same]) same++;
  node.replaceData(same, old.length - same, text.slice(same));
}
