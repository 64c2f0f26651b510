/** Draws a marker for each incident on the timeline, and the vertical lines of incidents and ticks. */
import type { AxisCard, IncidentCard } from '../picture.ts';
import { append, appendButton, element, type ItemView, KeyedList, setText } from './dom.ts';
import { incidentClasses, outcomeText } from './incident-text.ts';
import { parts } from './state.ts';

interface Marker {
  readonly id: string;
  readonly incident: IncidentCard;
  readonly leftPx: number;
  readonly row: number;
}

interface GridLine {
  readonly id: string;
  readonly text: string;
  readonly className: string;
  readonly leftPercent: number;
}

/** The space that a marker needs, including the gap to its neighbors. */
const MARKER_WIDTH_REM = 4.4;
const ROW_HEIGHT_REM = 1.75;
const MAX_ROWS = 4;

export class Markers {
  readonly #lane = element('marks');
  readonly #markers = new KeyedList<Marker>(this.#lane, ({ id }) => this.#createMarker(id));
  readonly #gridLines = new KeyedList<GridLine>(element('grid'), createGridLine);
  readonly #onPick: (incidentId: string) => void;
  #laneWidthPx = 0;
  #selectedId: string | null = null;

  constructor(onPick: (incidentId: string) => void) {
    this.#onPick = onPick;
    this.#lane.addEventListener('keydown', (event) => this.#moveFocus(event));
    new ResizeObserver(([entry]) => {
      this.#laneWidthPx = entry?.contentRect.width ?? 0;
      this.draw();
    }).observe(this.#lane);
  }

  /** @param selectedId the incident whose steps the page shows. By default, it stays the same. */
  draw(selectedId: string | null = this.#selectedId): void {
    this.#selectedId = selectedId;
    const { axis } = parts;
    if (axis === null) return;
    const incidents = parts.incidents
      .filter(({ atMs }) => atMs >= axis.startMs && atMs < axis.endMs)
      .sort((a, b) => a.atMs - b.atMs);
    const markers = placeMarkers(incidents, axis, this.#laneWidthPx);
    const rows = Math.max(1, ...markers.map(({ row }) => row + 1));
    this.#lane.style.height = `${rows * ROW_HEIGHT_REM}rem`;
    this.#markers.draw(markers);
    this.#gridLines.draw([
      ...axis.ticks.map(({ text, atMs }) => ({ id: text, text, className: '', leftPercent: percentAt(axis, atMs) })),
      ...incidents.map(({ id, kind, atMs }) => ({ id, text: '', className: kind, leftPercent: percentAt(axis, atMs) })),
    ]);
    // The Tab key stops at one marker, which is the newest until the user moves to another.
    const newest = this.#lane.lastElementChild;
    if (newest instanceof HTMLElement && this.#lane.querySelector('[tabindex="0"]') === null) newest.tabIndex = 0;
  }

  #createMarker(incidentId: string): ItemView<Marker> {
    const button = appendButton(this.#lane);
    button.tabIndex = -1;
    button.setAttribute('aria-controls', 'story');
    button.addEventListener('click', () => this.#onPick(incidentId));
    const update = ({ incident, leftPx, row }: Marker): void => {
      button.style.left = `${leftPx}px`;
      button.style.top = `${row * ROW_HEIGHT_REM}rem`;
      button.className = incidentClasses(incident);
      setText(button, `${incident.kind === 'silent' ? '✕' : '▲'} slot ${incident.slot}`);
      const label = `${incident.title}, ${outcomeText(incident)}`;
      if (button.title !== label) {
        button.title = label;
        button.setAttribute('aria-label', `${label}. Show its steps.`);
      }
      button.setAttribute('aria-expanded', String(incidentId === this.#selectedId));
    };
    return { root: button, update };
  }

  #moveFocus(event: KeyboardEvent): void {
    const buttons = [...this.#lane.querySelectorAll('button')];
    const index = buttons.indexOf(event.target as HTMLButtonElement);
    const current = buttons[index];
    const next = {
      ArrowLeft: buttons[index - 1],
      ArrowRight: buttons[index + 1],
      Home: buttons[0],
      End: buttons.at(-1),
    }[event.key];
    if (current === undefined || next === undefined) return;
    event.preventDefault();
    current.tabIndex = -1;
    next.tabIndex = 0;
    next.focus();
  }
}

const percentAt = ({ startMs, endMs }: AxisCard, atMs: number): number =>
  Number(((100 * (atMs - startMs)) / (endMs - startMs)).toFixed(2));

/**
 * Puts each marker into the first row in which it overlaps no other. If all rows are taken at its position, it moves to
 * the right, in the row that ends first.
 *
 * @param incidents oldest first
 */
function placeMarkers(incidents: readonly IncidentCard[], axis: AxisCard, laneWidthPx: number): Marker[] {
  const markerWidthPx = MARKER_WIDTH_REM * Number.parseFloat(getComputedStyle(document.documentElement).fontSize);
  const rowEndsPx: number[] = [];
  return incidents.map((incident) => {
    const exactPx = (percentAt(axis, incident.atMs) * laneWidthPx) / 100;
    const wantedPx = Math.max(0, Math.min(exactPx, laneWidthPx - markerWidthPx));
    let row = rowEndsPx.findIndex((endPx) => endPx <= wantedPx);
    if (row < 0) row = rowEndsPx.length < MAX_ROWS ? rowEndsPx.length : rowEndsPx.indexOf(Math.min(...rowEndsPx));
    const leftPx = Math.max(wantedPx, rowEndsPx[row] ?? 0);
    rowEndsPx[row] = leftPx + markerWidthPx;
    return { id: incident.id, incident, leftPx, row };
  });
}

function createGridLine({ text }: GridLine): ItemView<GridLine> {
  const line = append(element('grid'), 'span', text);
  const update = ({ leftPercent, className }: GridLine): void => {
    line.style.left = `${leftPercent}%`;
    line.className = className;
  };
  return { root: line, update };
}
