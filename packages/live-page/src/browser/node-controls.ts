/** Lets the user select nodes and act on them, with the mouse or the keyboard. */
import { type NodeAction, requestAction } from './connection.ts';
import { append, appendButton, element } from './dom.ts';
import { focusTile, nodeAt, selectedNode, selectNode, setTabStop } from './nodes.ts';
import { parts } from './state.ts';

const NODE_ACTIONS: readonly { readonly act: NodeAction; readonly label: string; readonly key: string }[] = [
  { act: 'interrupt', label: 'Interrupt', key: 'i' },
  { act: 'kill', label: 'Kill', key: 'k' },
  { act: 'cut-off', label: 'Disconnect', key: 'c' },
  { act: 'hang', label: 'Suspend its agent', key: 'h' },
];
const RECLAIM_ZONE_KEY = 'z';

/** Tiles whose vertical positions differ by less than this are in the same row. */
const SAME_ROW_PX = 4;
/** Vertical distance counts more than horizontal distance, so that the arrow keys prefer the next row. */
const VERTICAL_WEIGHT = 3;

export function installNodeControls(): void {
  const zones = element('zones');
  zones.addEventListener('keydown', handleTileKey);
  zones.addEventListener('click', ({ target }) => {
    const node = nodeAt(target);
    if (node === undefined) return;
    setTabStop(node.tile);
    selectNode(node === selectedNode() ? null : node);
  });
  zones.addEventListener('focusin', ({ target }) => {
    const node = nodeAt(target);
    if (node !== undefined) setTabStop(node.tile);
  });
  document.addEventListener('keydown', ({ key }) => {
    if (key === 'Escape') closeDetails();
  });
  element('close').addEventListener('click', closeDetails);
  for (const { act, label, key } of NODE_ACTIONS) {
    const button = appendButton(element('acts'));
    append(button, 'span', label);
    append(button, 'kbd', key.toUpperCase()).setAttribute('aria-hidden', 'true');
    button.addEventListener('click', () => {
      const node = selectedNode();
      if (node !== null) void requestAction({ act, node: node.card.id });
    });
  }
}

function closeDetails(): void {
  const node = selectedNode();
  selectNode(null);
  node?.tile.focus();
}

function handleTileKey(event: KeyboardEvent): void {
  const node = nodeAt(event.target);
  if (node === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
  if (/^(Arrow|Home|End)/.test(event.key)) {
    event.preventDefault();
    const next = nextTile(node.tile, event.key);
    if (next !== undefined) focusTile(next);
    return;
  }
  if (event.repeat || !parts.head.acts) return;
  const pressed = event.key.toLowerCase();
  const action = NODE_ACTIONS.find(({ key }) => key === pressed);
  if (action !== undefined) void requestAction({ act: action.act, node: node.card.id });
  else if (pressed === RECLAIM_ZONE_KEY) void requestAction({ act: 'reclaim-zone', zone: node.card.zone });
}

/** Returns the tile to which a navigation key leads, or undefined at the edge. */
function nextTile(from: HTMLElement, key: string): HTMLElement | undefined {
  const tiles = [...document.querySelectorAll<HTMLElement>('.node')];
  switch (key) {
    case 'ArrowRight':
      return tiles[tiles.indexOf(from) + 1];
    case 'ArrowLeft':
      return tiles[tiles.indexOf(from) - 1];
    case 'Home':
      return tiles[0];
    case 'End':
      return tiles.at(-1);
    default:
      return nearestTile(tiles, from, key === 'ArrowDown' ? 'below' : 'above');
  }
}

function nearestTile(
  tiles: readonly HTMLElement[],
  from: HTMLElement,
  side: 'above' | 'below',
): HTMLElement | undefined {
  const origin = from.getBoundingClientRect();
  let nearest: HTMLElement | undefined;
  let shortest = Number.POSITIVE_INFINITY;
  for (const tile of tiles) {
    const { top, left } = tile.getBoundingClientRect();
    const vertical = side === 'below' ? top - origin.top : origin.top - top;
    const distance = vertical * VERTICAL_WEIGHT + Math.abs(left - origin.left);
    if (vertical < SAME_ROW_PX || distance >= shortest) continue;
    nearest = tile;
    shortest = distance;
  }
  return nearest;
}
