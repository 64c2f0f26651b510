/** Draws the list of incidents and their summary, and decides which incident's steps the page shows. */
import { type IncidentCard, MAX_INCIDENTS } from '../picture.ts';
import { append, appendButton, element, KeyedList, setText } from './dom.ts';
import { numberText, secondsText } from './format.ts';
import { incidentClasses, isOver, outcomeText } from './incident-text.ts';
import { Markers } from './markers.ts';
import { allNodes } from './nodes.ts';
import { parts, serverNowMs } from './state.ts';
import { drawSteps } from './steps.ts';
import { Tour } from './tour.ts';

/** The incident whose steps the page shows. */
let selected: IncidentCard | null = null;
/** The incident that the user clicked, and all that the page knew then. A new one ends the choice. */
let pick: { readonly id: string; readonly known: readonly string[] } | null = null;
/** The incident that the page chose by itself. The page stays with it until it is over. */
let followedId: string | null = null;
let tour: Tour | null = null;

export const markers = new Markers(pickIncident);

const list = new KeyedList<IncidentCard>(element('incidents'), ({ id }) => {
  const item = append(element('incidents'), 'li');
  const button = appendButton(item);
  const title = append(button, 'span');
  const outcome = append(button, 'small');
  button.addEventListener('click', () => pickIncident(id));
  return {
    root: item,
    update(incident) {
      button.className = incidentClasses(incident);
      button.setAttribute('aria-pressed', String(id === selected?.id));
      setText(title, incident.title);
      setText(outcome, outcomeText(incident));
    },
  };
});

export function drawIncidents(): void {
  const { incidents } = parts;
  selected = chooseIncident();
  element('none').hidden = incidents.length > 0;
  setText(element('lost'), incidentCountText());
  const replaced = incidents.every(isOver) ? 'all' : incidents.filter(isOver).length;
  setText(element('replaced'), incidents.length === 0 ? '' : `(${replaced} replaced)`);
  list.draw(incidents);
  markers.draw(selected?.id ?? null);
  drawResult();
  for (const { tile, card } of allNodes()) tile.classList.toggle('selected', card.id === selected?.node);
}

/** Prefers the tour's incident, then the one that the user clicked, then the oldest open one, and then the newest. */
function chooseIncident(): IncidentCard | null {
  const { incidents } = parts;
  const [newest] = incidents;
  // A finished tour stays on the page until the next incident.
  if (tour?.isFinished(selected) && newest?.id !== selected?.id) tour = null;
  if (tour !== null) return tour.findIncident();
  if (incidents.some(({ id }) => pick?.known.includes(id) === false)) [pick, followedId] = [null, null];
  const picked = incidents.find(({ id }) => id === pick?.id);
  if (picked !== undefined) return picked;
  const followed = incidents.find(({ id }) => id === followedId);
  if (followed !== undefined && !isOver(followed)) return followed;
  const next = incidents.findLast((incident) => !isOver(incident)) ?? followed ?? newest ?? null;
  followedId = next?.id ?? null;
  return next;
}

/** The server sends only the latest incidents, so a full list means that there may be more. */
function incidentCountText(): string {
  const count = parts.incidents.length;
  return count >= MAX_INCIDENTS ? `${count}+` : String(count);
}

/** Draws the parts that also depend on the traffic. */
export function drawResult(): void {
  drawSummary();
  drawSteps(selected, tour);
}

/** Draws the timeline's title, which states the result so far. */
function drawSummary(): void {
  const { incidents, head, traffic } = parts;
  const [singular, plural] = head.acts ? ['node lost', 'nodes lost'] : ['incident', 'incidents'];
  const nodes =
    incidents.length === 0
      ? `${head.serving} of ${head.desired} nodes serve`
      : `${incidentCountText()} ${incidents.length === 1 ? singular : plural}`;
  const requests =
    traffic === null ? '' : `, ${numberText(traffic.failed)} of ${numberText(traffic.sent)} requests failed`;
  setText(element('axis-title'), nodes + requests);
}

/** Advances the tour if its next step is due, and updates the clock of the selected incident. */
export function tickIncident(): void {
  if (selected !== null && tour?.advance(selected)) drawTourChange();
  if (selected === null) return;
  const clock = isOver(selected) ? outcomeText(selected) : secondsText(serverNowMs() - selected.atMs);
  setText(element('story-clock'), tour === null ? clock : '');
}

function pickIncident(id: string): void {
  pick = { id, known: parts.incidents.map((incident) => incident.id) };
  endTour();
}

const isTourRunning = (): boolean => tour !== null && !tour.isFinished(selected);

export async function toggleTour(): Promise<void> {
  if (isTourRunning()) return endTour();
  const started = await Tour.start();
  if (started === null) return;
  tour = started;
  drawTourChange();
  element('story').scrollIntoView({ block: 'nearest' });
}

function endTour(): void {
  tour = null;
  drawTourChange();
}

function drawTourChange(): void {
  drawIncidents();
  setText(element('tour'), isTourRunning() ? 'End the tour' : 'Take the one-minute tour');
}
