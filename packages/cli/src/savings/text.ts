/** Prints savings: a summary, a table by day, a table by pool, and what the figures omit. */

import { openCluster } from '@synkti/client';
import { type DaySums, type PoolSums, readSavings, type Saved, type Sums } from '@synkti/client/prices';
import { wrap } from '@synkti/client/terminal';
import { isLoopback } from '@synkti/core/loopback';
import { countText, shortZone, usdText } from '@synkti/core/text/format';
import { DAY_MS } from '@synkti/core/units';
import type { ClusterFlags, Colors } from '../flags.ts';
import { printResult, withSession } from '../session.ts';
import { type Column, paragraphs, tableLines, terminalWidth } from '../table.ts';

/** @param days including today */
export const showSavings = (flags: ClusterFlags, days: number, onDemand: ReadonlyMap<string, number>): Promise<void> =>
  withSession(flags, async (session) => {
    const { region, colors } = session;
    const { spec } = await openCluster(flags, session);
    const fromMs = (Math.floor(Date.now() / DAY_MS) - days + 1) * DAY_MS;
    const saved = await readSavings(session, spec, { fromMs, onDemand });
    // Only an endpoint on loopback counts as an emulator, because others can be those of AWS, for example in a VPC.
    const emulatedPrices = session.endpoint !== null && isLoopback(session.endpoint);
    printResult(session, { cluster: spec.cluster, region, ...saved, ...(emulatedPrices && { emulatedPrices }) }, () =>
      savingsText(saved, spec.cluster, { width: terminalWidth(), colors, region, emulatedPrices }),
    );
  });

export interface TextOptions {
  readonly width: number;
  readonly colors: Colors;
  readonly region: string;
  /** True if the spot prices come from an emulator. */
  readonly emulatedPrices?: boolean;
}

export function savingsText(saved: Saved, cluster: string, options: TextOptions): string {
  const { width, colors, region } = options;
  const head = wrap(
    headline(saved, options.emulatedPrices === true ? `${cluster}, at emulated prices` : cluster),
    width,
  );
  head[0] = colors.bold(head[0] ?? '');
  const day: Column<DaySums> = { head: 'DAY (UTC)', value: (row) => row.day };
  const pool: Column<PoolSums> = {
    head: 'POOL',
    value: (row) => `${row.instanceType} ${shortZone(row.zone, region)}`,
  };
  const tables =
    saved.nodes === 0
      ? []
      : [
          tableLines(saved.days, [day, ...sumColumns(colors)], width, colors),
          tableLines(saved.pools, [pool, ...sumColumns(colors)], width, colors),
        ];
  const remarks = notes(saved).flatMap((text) => wrap(text, width));
  const missing = gaps(saved).flatMap((text) => wrap(text, width).map((line) => colors.yellow(line)));
  return paragraphs([head, ...tables, remarks.map((line) => colors.dim(line)), missing]);
}

function headline({ total, nodes, fromMs, toMs }: Saved, cluster: string): string {
  const span = `${dayOf(fromMs)} to ${dayOf(toMs)}`;
  if (nodes === 0) return `${cluster}, ${span}: no nodes found.`;
  const paid = total.paidUsd === null ? 'an unknown amount' : usdText(total.paidUsd);
  const had = `${cluster}, ${span}: ${paid} paid for ${hoursText(total.hours)} hours of ${countText(nodes, 'node')}`;
  const { savedUsd, savedPercent, onDemandUsd, comparedPaidUsd } = total;
  if (savedUsd === null || onDemandUsd === null) return `${had}. The savings are unknown without on-demand prices.`;
  // On-demand nodes would have had no overlap and no redone work, so counting those hours would overstate the savings.
  const fair = onDemandUsd - (total.overlapUsd ?? 0) - (total.redoneUsd ?? 0);
  const percent = savedPercent === null ? '' : ` (${savedPercent.toFixed(1)}%)`;
  const versus = savedUsd < 0 ? `${usdText(-savedUsd)} more` : `${usdText(savedUsd)}${percent} less`;
  const would = `${versus} than on-demand, which costs ${usdText(fair)}.`;
  if (!isPartial(total)) return `${had}, ${would}`;
  return `${had}. On-demand prices are known for ${usdText(comparedPaidUsd ?? 0)} of it: ${would}`;
}

/** True if some of the cost has no on-demand price for a comparison. */
const isPartial = ({ paidUsd, comparedPaidUsd, savedUsd }: Sums): boolean =>
  savedUsd !== null && (paidUsd ?? 0) - (comparedPaidUsd ?? 0) > 1e-9;

function sumColumns(colors: Colors): Column<Sums>[] {
  const usd = (of: (row: Sums) => number | null) => (row: Sums) => {
    const value = of(row);
    return value === null ? '' : usdText(value);
  };
  const less = (of: (row: Sums) => number | null) => (row: Sums) => {
    const value = of(row);
    return value === null || value === 0 ? '' : usdText(-value).replace('$-', '-$');
  };
  return [
    { head: 'HOURS', dropOrder: 2, value: ({ hours }) => hoursText(hours), right: true },
    {
      head: 'ON-DEMAND HOURS',
      from: 110,
      value: ({ onDemandHours }) => (onDemandHours === 0 ? '' : hoursText(onDemandHours)),
      right: true,
    },
    { head: 'PAID', value: usd(({ paidUsd }) => paidUsd), right: true },
    { head: 'ALL ON-DEMAND', dropOrder: 1, value: usd(({ onDemandUsd }) => onDemandUsd), right: true },
    { head: 'OVERLAP', dropOrder: 4, value: less(({ overlapUsd }) => overlapUsd), right: true },
    { head: 'REDONE', dropOrder: 3, value: less(({ redoneUsd }) => redoneUsd), right: true },
    {
      head: 'SAVED',
      value: ({ savedUsd }) => (savedUsd === null ? '' : usdText(savedUsd).replace('$-', '-$')),
      style: (text, { savedUsd }) => ((savedUsd ?? 0) < 0 ? colors.red(text) : text),
      right: true,
    },
    {
      head: '%',
      value: ({ savedPercent }) => (savedPercent === null ? '' : savedPercent.toFixed(0)),
      right: true,
    },
  ];
}

/** Explains the figures. */
function notes({ total, cheapest, nodes }: Saved): string[] {
  if (nodes === 0) return [];
  const lines: string[] = [];
  if (total.savedUsd !== null) {
    lines.push(
      isPartial(total)
        ? 'Saved = on-demand cost - overlap - redone work - paid, per instance type with a known on-demand price. Paid includes all types.'
        : 'Saved = on-demand cost - overlap - redone work - paid, per instance type.',
    );
  }
  if ((total.overlapUsd ?? 0) + (total.redoneUsd ?? 0) > 0) {
    lines.push(
      'The on-demand cost in the first line is lower than in the tables, because on-demand nodes would have had no overlap and no redone work.',
    );
  }
  const { overlapHours, redoneHours, freeHours, paidUsd } = total;
  const parts = [
    overlapHours > 0 ? `${hoursText(overlapHours)} hours with two nodes in a slot` : null,
    redoneHours > 0 ? `${hoursText(redoneHours)} hours of redone task work` : null,
    freeHours > 0
      ? `${hoursText(freeHours)} hours without charge, because EC2 interrupted the node in its first hour`
      : null,
  ].filter((part) => part !== null);
  if (parts.length > 0) lines.push(`The hours include: ${parts.join('; ')}.`);
  if (cheapest !== null && paidUsd !== null) {
    const versus = cheapest.usd - paidUsd;
    const what = versus < 0 ? `${usdText(-versus)} more` : `${usdText(versus)} less`;
    lines.push(
      `Compared with on-demand nodes of the cheapest type in the spec, ${cheapest.instanceType} (${usdText(cheapest.usd)}), you paid ${what}.`,
    );
  }
  lines.push('Instances only, at list prices, without volumes, traffic, addresses, discounts, or taxes.');
  return lines;
}

/** Lists data that is missing from the figures. */
function gaps(saved: Saved): string[] {
  const { withoutStart, withoutEnd, withoutSpotPrice, withoutOnDemandPrice, unreadable, leftOut, unseen } = saved;
  const lines: string[] = [];
  const listed = (ids: readonly string[]): string =>
    ids.length > MAX_LISTED
      ? `${ids.slice(0, MAX_LISTED).join(', ')} and ${ids.length - MAX_LISTED} more`
      : ids.join(', ');
  if (withoutStart.length > 0) {
    lines.push(`Omitted: ${countText(withoutStart.length, 'node')} without a launch record (${listed(withoutStart)}).`);
  }
  if (withoutEnd.length > 0) {
    lines.push(`Omitted: ${countText(withoutEnd.length, 'node')} with a launch record only (${listed(withoutEnd)}).`);
  }
  for (const { pool, hours } of withoutSpotPrice) {
    lines.push(`Omitted: ${hoursText(hours)} hours on ${pool}, because EC2 has no spot price.`);
  }
  if (withoutOnDemandPrice.length > 0) {
    lines.push(
      `No on-demand price is known for ${listed(withoutOnDemandPrice)}. Use --on-demand-price TYPE=USD or --on-demand-prices FILE.`,
    );
  }
  if (saved.lostSilently > 0) {
    lines.push(
      `${countText(saved.lostSilently, 'task execution')} ended with a node failure. Of their redone work, only the part before the last lease renewal is known and included.`,
    );
  }
  if (leftOut > 0)
    lines.push(`Omitted: the ${countText(leftOut, 'oldest report', 'oldest reports')}. Use fewer --days.`);
  for (const key of unreadable) lines.push(`Skipped ${key}: not a valid incident report.`);
  for (const { what, why } of unseen) lines.push(`Cannot read ${what}. ${why}`);
  return lines;
}

const MAX_LISTED = 5;

const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

/** Rehearsals last only minutes, so show more digits. */
const hoursText = (hours: number): string =>
  hours >= 100 ? hours.toFixed(0) : hours >= 1 ? hours.toFixed(1) : hours.toFixed(3);
