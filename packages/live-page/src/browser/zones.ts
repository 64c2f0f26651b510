/** Draws a section for each availability zone. nodes.ts fills the sections with tiles. */
import { requestAction } from './connection.ts';
import { append, appendButton, element, setText } from './dom.ts';
import { parts } from './state.ts';

interface ZoneView {
  readonly section: HTMLElement;
  readonly pools: HTMLElement;
  /** Reclaims the zone's spot capacity, or restores it. */
  readonly button: HTMLButtonElement;
  readonly tileList: HTMLElement;
  isReclaimed: boolean;
}

const views = new Map<string, ZoneView>();

/** Returns the list that holds a zone's tiles, or undefined if the page does not show the zone. */
export const tileList = (zone: string): HTMLElement | undefined => views.get(zone)?.tileList;

export const tileLists = (): HTMLElement[] => [...views.values()].map((view) => view.tileList);

export function drawZones(): void {
  const names = new Set(parts.zones.map(({ name }) => name));
  for (const [name, view] of views) {
    if (names.has(name)) continue;
    view.section.remove();
    views.delete(name);
  }
  for (const { name, pools, reclaimed } of parts.zones) {
    const view = views.get(name) ?? createZone(name);
    view.isReclaimed = reclaimed;
    view.section.classList.toggle('reclaimed', reclaimed);
    setText(view.pools, reclaimed ? 'no spot capacity' : pools.join(', '));
    setText(view.button, reclaimed ? 'Restore' : 'Reclaim');
    const label = reclaimed ? `Restore spot capacity in ${name}` : `Reclaim all spot nodes in ${name}`;
    view.button.setAttribute('aria-label', label);
  }
}

function createZone(name: string): ZoneView {
  const section = append(element('zones'), 'section', '', 'zone');
  const row = append(section, 'div', '', 'row');
  const title = append(row, 'h3', name);
  title.id = `zone-${name}`;
  section.setAttribute('aria-labelledby', title.id);
  const view: ZoneView = {
    section,
    pools: append(title, 'small'),
    button: appendButton(row, '', 'reclaim'),
    tileList: append(section, 'ul'),
    isReclaimed: false,
  };
  view.button.hidden = !parts.head.acts;
  view.button.addEventListener('click', () =>
    requestAction({ act: view.isReclaimed ? 'give-back' : 'reclaim-zone', zone: name }),
  );
  views.set(name, view);
  return view;
}
