import { SECOND_MS } from '@synkti/core/units';

/** Formats a duration such as `1.5 s`. A negative duration appears as zero. */
export const secondsText = (ms: number): string => `${(Math.max(0, ms) / SECOND_MS).toFixed(1)} s`;

/** Formats a number with thousands separators, independently of the browser's language. */
export const numberText = (value: number): string => value.toLocaleString('en');
