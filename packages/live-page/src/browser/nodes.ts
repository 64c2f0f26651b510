/**
 * Draws a tile for each node, and tracks which node is selected. Only the tiles of changed nodes are updated, so idle
 * nodes cost nothing. The Tab key stops at one tile, and the arrow keys reach the others (a roving tabindex).
 */
import { SECOND_MS } from '@synkti/core/units';
import type { Condition, NodeCard } from '../picture.ts';
import { append, appendButton, element, setText } from './dom.ts';
import { drawDetails } from './node-details.ts';
import { serverNowMs } from './state.ts';
import { tileList, tileLists } from './zones.ts';

export interface NodeView {
  card: NodeCard;
  readonly item: HTMLLIElement;
  readonly tile: HTMLButtonElement;
  readonly slot: HTMLElement;
  readonly generation: HTMLElement;
  /** Shows the node's state, or the countdown after an interruption notice. */
  readonly note: HTMLElement;
}

/** Larger clusters get smaller tiles. */
const MAX_LARGE_TILES = 40;

const CONDITION_TEXTS: Partial<Record<Condition, string>> = {
  unwell: 'unhealthy',
  dead: 'failed',
  ending: 'terminating',
  ended: 'terminated',
};

const views = new Map<string, NodeView>();
let selected: NodeView | null = null;

export const allNodes = (): NodeView[] => [...views.values()];

export const selectedNode = (): NodeView | null => selected;

/** Returns the node whose tile is or contains this element. */
export function nodeAt(target: EventTarget | null): NodeView | undefined {
  const id = target instanceof Element ? target.closest<HTMLElement>('.node')?.dataset.id : undefined;
  return id === undefined ? undefined : views.get(id);
}

export function drawNode(card: NodeCard): void {
  const view = views.get(card.id) ?? createNode(card);
  view.card = card;
  const { tile } = view;
  // The style sheet selects tiles by these attributes.
  tile.dataset.c = card.condition;
  tile.dataset.m = card.capacityType;
  tile.dataset.x = (card.cutOff ? 'cut ' : '') + (card.atRisk ? 'risk' : '');
  tile.setAttribute('aria-label', card.label);
  tile.title = card.label;
  const dot = card.slotLabel.indexOf('.');
  setText(view.slot, dot < 0 ? card.slotLabel : card.slotLabel.slice(0, dot));
  setText(view.generation, dot < 0 ? '' : card.slotLabel.slice(dot));
  if (card.deadlineMs === null) setText(view.note, noteText(card));
}

function createNode(card: NodeCard): NodeView {
  const item = document.createElement('li');
  const tile = appendButton(item, '', 'node');
  tile.dataset.id = card.id;
  tile.tabIndex = -1;
  tile.setAttribute('aria-pressed', 'false');
  append(tile, 'span', '', 'mark').setAttribute('aria-hidden', 'true');
  const name = append(tile, 'b');
  const view = {
    card,
    item,
    tile,
    slot: append(name, 'i'),
    generation: append(name, 'span'),
    note: append(tile, 'small'),
  };
  views.set(card.id, view);
  tileList(card.zone)?.append(item);
  return view;
}

function noteText({ hung, cutOff, condition, pool }: NodeCard): string {
  if (hung) return 'agent hangs';
  if (cutOff) return 'disconnected';
  return condition === 'serving' ? pool : (CONDITION_TEXTS[condition] ?? condition);
}

/** Updates the seconds that remain for each node with an interruption notice. */
export function drawCountdowns(): void {
  const nowMs = serverNowMs();
  for (const { card, note } of views.values()) {
    if (card.deadlineMs !== null) setText(note, `${Math.max(0, Math.ceil((card.deadlineMs - nowMs) / SECOND_MS))} s`);
  }
}

/** Removes a node's tile. If it had the focus, another node of the same slot gets it, or else the first node. */
export function removeNode(id: string): void {
  const view = views.get(id);
  if (view === undefined) return;
  const hadFocus = document.activeElement === view.tile;
  views.delete(id);
  view.item.remove();
  if (selected === view) selectNode(null);
  if (!hadFocus) return;
  const others = allNodes();
  const next = others.find(({ card }) => card.slot === view.card.slot) ?? others[0];
  if (next !== undefined) focusTile(next.tile);
}

/** Sorts the tiles of each zone, chooses their size, and makes sure that the Tab key reaches one of them. */
export function arrangeTiles(): void {
  for (const list of tileLists()) sortTiles(list);
  element('zones').classList.toggle('dense', views.size > MAX_LARGE_TILES);
  if (document.querySelector('.node[tabindex="0"]') !== null) return;
  const first = document.querySelector<HTMLElement>('.node');
  if (first !== null) first.tabIndex = 0;
}

function sortTiles(list: HTMLElement): void {
  const current = [...list.children].flatMap((item) => nodeAt(item.firstChild) ?? []);
  const sorted = [...current].sort(bySlot);
  if (current.every((view, index) => view === sorted[index])) return;
  // An element loses the focus when it moves.
  const focused = document.activeElement;
  list.append(...sorted.map(({ item }) => item));
  if (focused !== document.activeElement && focused instanceof HTMLElement) focused.focus({ preventScroll: true });
}

/** Nodes without a slot come last. */
function bySlot({ card: a }: NodeView, { card: b }: NodeView): number {
  const last = Number.MAX_SAFE_INTEGER;
  return (a.slot ?? last) - (b.slot ?? last) || (a.id < b.id ? -1 : 1);
}

/** Makes this tile the only one at which the Tab key stops. */
export function setTabStop(tile: HTMLElement): void {
  for (const other of document.querySelectorAll<HTMLElement>('.node[tabindex="0"]')) other.tabIndex = -1;
  tile.tabIndex = 0;
}

export function focusTile(tile: HTMLElement): void {
  setTabStop(tile);
  tile.focus();
}

/** Opens the details of a node. Null closes them. */
export function selectNode(view: NodeView | null): void {
  selected?.tile.setAttribute('aria-pressed', 'false');
  selected = view;
  element('detail').hidden = view === null;
  if (view === null) return;
  view.tile.setAttribute('aria-pressed', 'true');
  drawDetails(view.card);
}
