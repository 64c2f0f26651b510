/** Combines the results of several seeds, and prints them. */
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { type Bill, PARTS, sum, totalOf } from './bill.ts';
import type { Result } from './play.ts';

/** The means of all seeds, and the percentiles of all their waits together. */
export interface Summary {
  readonly bill: Bill;
  readonly medianWaitMs: number;
  readonly p95WaitMs: number;
  readonly endMs: number;
  readonly launches: number;
}

const PART_NAMES = Object.keys(PARTS) as (keyof Bill)[];

export function summarize(results: readonly Result[]): Summary {
  const mean = (read: (result: Result) => number): number => sum(results.map(read)) / results.length;
  const waitsMs = results.flatMap((result) => result.waitsMs).sort((a, b) => a - b);
  const percentile = (share: number): number => waitsMs[Math.ceil(share * waitsMs.length) - 1] ?? Number.NaN;
  return {
    bill: Object.fromEntries(PART_NAMES.map((part) => [part, mean(({ bill }) => bill[part])])) as Bill,
    medianWaitMs: percentile(0.5),
    p95WaitMs: percentile(0.95),
    endMs: mean(({ endMs }) => endMs),
    launches: mean(({ launches }) => launches),
  };
}

export const dollars = (amount: number): string => `$${amount.toFixed(amount < 10 ? 3 : 2)}`;
const seconds = (ms: number): string => `${(ms / SECOND_MS).toFixed(0)} s`;

/** Has one column for each summary. */
export function tableOf(bound: number, columns: ReadonlyMap<string, Summary>): string[] {
  const line = (label: string, cells: readonly string[]): string =>
    label.padEnd(26) + cells.map((cell) => cell.padStart(18)).join('');
  const row = (label: string, cell: (summary: Summary) => string): string =>
    line(label, [...columns.values()].map(cell));
  const share = (amount: number, bill: Bill): string =>
    `${(amount / bound).toFixed(2)} ${((100 * amount) / totalOf(bill)).toFixed(0).padStart(3)}%`;
  return [
    line('', [...columns.keys()]),
    row('Bill', ({ bill }) => dollars(totalOf(bill))),
    row('Times the bound', ({ bill }) => share(totalOf(bill), bill)),
    ...PART_NAMES.map((part) => row(`  ${PARTS[part]}`, ({ bill }) => share(bill[part], bill))),
    row('Median wait', ({ medianWaitMs }) => seconds(medianWaitMs)),
    row('95th percentile', ({ p95WaitMs }) => seconds(p95WaitMs)),
    row('Last task ends after', ({ endMs }) => `${(endMs / MINUTE_MS).toFixed(0)} min`),
    row('Launches', ({ launches }) => launches.toFixed(0)),
  ];
}
