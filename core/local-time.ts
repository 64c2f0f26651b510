/** Converts a time to the day and the minute of a time zone, with the time zone database of the JavaScript runtime. */
import type { WallMs } from './time.ts';

export interface LocalTime {
  /** 0 is Sunday. */
  readonly day: number;
  /** The minutes since midnight that a clock on the wall shows. */
  readonly minute: number;
}

const DAYS = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'];
const DAY_MINUTES = 1_440;
/** 1 January 1970 was a Thursday. */
const FIRST_DAY = 4;

/** A node asks every second, and creating a format is slow. */
const formats = new Map<string, Intl.DateTimeFormat>();

/** @throws RangeError for an unknown time zone */
function formatOf(timeZone: string): Intl.DateTimeFormat {
  const parts = { weekday: 'short', hour: 'numeric', minute: 'numeric', hourCycle: 'h23' } as const;
  const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('en-US', { timeZone, ...parts });
  formats.set(timeZone, format);
  return format;
}

export function isTimeZone(name: string): boolean {
  try {
    formatOf(name);
    return true;
  } catch {
    return false;
  }
}

/** @param timeZone absent for UTC, which needs no database in the agent's memory */
export function localTime(wallMs: WallMs, timeZone?: string): LocalTime {
  if (timeZone === undefined) {
    const minutes = Math.floor(wallMs / 60_000);
    return { day: (Math.floor(minutes / DAY_MINUTES) + FIRST_DAY) % 7, minute: minutes % DAY_MINUTES };
  }
  const parts = formatOf(timeZone).formatToParts(wallMs);
  const part = (name: string): string => parts.find(({ type }) => type === name)?.value ?? '';
  return { day: DAYS.indexOf(part('weekday')), minute: 60 * Number(part('hour')) + Number(part('minute')) };
}
