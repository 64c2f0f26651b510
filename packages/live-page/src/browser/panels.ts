/** Draws the parts of the page that keep no selection: the header, the traffic and task counts, issues, and events. */
import type { FigureCard, TasksCard } from '../picture.ts';
import { append, element, setText } from './dom.ts';
import { numberText } from './format.ts';
import { parts } from './state.ts';

export function drawHeader(): void {
  const { title, stage, stageText, serving, desired, spot, onDemand, partitioned, acts, figures } = parts.head;
  document.title = `Synkti: ${title}`;
  setText(element('title'), title);
  setText(element('stage'), stageText);
  setText(element('serving'), `${serving} of ${desired}`);
  element('serving').classList.toggle('bad', serving < desired && stage !== 'booting');
  element('capacity-box').hidden = spot === null;
  setText(element('capacity'), `${spot} spot`);
  setText(element('on-demand'), onDemand > 0 ? `${onDemand} on-demand` : '');

  // A rehearsal has controls. The page of a cluster in AWS is read-only, and offers commands to copy instead.
  document.body.classList.toggle('reads', !acts);
  for (const id of ['end', 'tour', 'keys-act', 'acts']) element(id).hidden = !acts;
  for (const id of ['keys-read', 'commands']) element(id).hidden = acts;
  for (const id of ['end', 'tour']) element<HTMLButtonElement>(id).disabled = stage === 'booting' || stage === 'over';
  element('heal').hidden = !partitioned;
  drawFigures(figures);
}

/** The JSON of the figures on the page. They change less often than the rest of the header. */
let drawnFigures = '';

function drawFigures(figures: readonly FigureCard[]): void {
  const json = JSON.stringify(figures);
  if (json === drawnFigures) return;
  drawnFigures = json;
  const list = element('figures');
  for (const old of list.querySelectorAll('.figure')) old.remove();
  for (const { name, value, note, bad } of figures) {
    const box = append(list, 'div', '', 'figure');
    append(box, 'dt', name);
    const definition = append(box, 'dd');
    definition.classList.toggle('bad', bad);
    append(definition, 'span', `${value} `);
    append(definition, 'small', note);
  }
}

export function drawTraffic(): void {
  const { traffic } = parts;
  for (const id of ['rate-box', 'failed-box', 'p99-box']) element(id).hidden = traffic === null;
  if (traffic === null) return;
  const { rate, sent, failed, p99Ms, byMinute } = traffic;
  setText(element('rate-name'), byMinute ? `requests/s at ${byMinute.at}` : 'requests/s');
  setText(element('rate'), numberText(rate));
  setText(element('failed'), numberText(failed));
  setText(element('sent'), `of ${numberText(sent)}${byMinute ? ' in the last hour' : ''}`);
  element('failed-box').classList.toggle('bad', failed > 0);
  setText(element('p99'), p99Ms === null ? '-' : `${p99Ms} ms`);
}

export function drawTasks(): void {
  const { tasks } = parts;
  element('tasks-box').hidden = tasks === null;
  if (tasks === null) return;
  const count = (name: Exclude<keyof TasksCard, 'atLeast'>): string =>
    numberText(tasks[name]) + (tasks.atLeast?.includes(name) ? '+' : '');
  const ended = tasks.ended > 0 ? `, ${count('ended')} failed or canceled` : '';
  setText(element('tasks'), `${count('done')} / ${count('submitted')}`);
  setText(element('tasks-rest'), `${count('running')} running, ${count('waiting')} waiting${ended}`);
}

const ISSUE_LABELS = { down: '✕ Down', risk: '! At risk', waiting: '… In progress' } as const;

export function drawIssues(): void {
  const { issues } = parts;
  element('issues-box').hidden = issues === null;
  if (issues === null) return;
  element('well').hidden = issues.length > 0;
  const list = element('issues');
  list.replaceChildren();
  for (const { level, text } of issues) {
    const item = append(list, 'li', '', level);
    append(item, 'b', ISSUE_LABELS[level]);
    append(item, 'span', text);
  }
}

export function drawLog(): void {
  const list = element('log');
  list.replaceChildren();
  for (const { stamp, text, act } of parts.lines) {
    const item = append(list, 'li');
    append(item, 'time', stamp);
    append(item, 'span', text, act ? 'act' : '');
  }
}
