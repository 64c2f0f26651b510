/** The latest data from the server, which all parts of the page read. The nodes are in nodes.ts. */
import type { PictureParts } from '../picture.ts';

/** The page draws nothing before the first picture, which replaces all of these values. */
export const parts: PictureParts = {
  head: {
    title: '',
    stage: 'booting',
    stageText: '',
    desired: 0,
    serving: 0,
    spot: 0,
    onDemand: 0,
    partitioned: false,
    acts: false,
    commands: [],
    figures: [],
  },
  issues: null,
  zones: [],
  traffic: null,
  axis: null,
  tasks: null,
  board: null,
  incidents: [],
  lines: [],
};

export function updateParts(changed: Partial<PictureParts>): void {
  Object.assign(parts, changed);
}

/** How far the server's clock is ahead of the browser's. */
let clockSkewMs = 0;

export function syncClock(serverMs: number): void {
  clockSkewMs = serverMs - Date.now();
}

let pausedAtMs: number | null = null;

export function pauseClock(isPaused: boolean): void {
  pausedAtMs = isPaused ? serverNowMs() : null;
}

/** Estimates the server's wall clock, to which all timestamps in the data refer. */
export const serverNowMs = (): number => pausedAtMs ?? Date.now() + clockSkewMs;
