/** Formats a forecast as a table with one row per policy, and states its limits. */

import { wrap } from '@synkti/client/terminal';
import { countText, elapsedText, secondsText } from '@synkti/core/text/format';
import { DAY_MS } from '@synkti/core/units';
import type { Estimate } from '@synkti/simulator';
import type { Colors } from '../flags.ts';
import { type Column, paragraphs, tableLines } from '../table.ts';
import { MONTH_HOURS } from './flags.ts';
import type { Assumptions, PolicyForecast, PolicyName } from './forecast.ts';

export interface Forecast extends Assumptions {
  readonly pools: readonly string[];
  /** Type of the on-demand nodes. Null: no on-demand price is known. */
  readonly onDemandType: string | null;
  readonly onDemandUsdPerHour: number | null;
  readonly historyFromMs: number;
  readonly historyToMs: number;
  readonly policies: readonly PolicyForecast[];
  /** Pools without a spot price. */
  readonly unpriced: readonly string[];
  /** Types without an on-demand price. */
  readonly withoutOnDemandPrice: readonly string[];
  readonly problems: readonly string[];
}

const WHAT: Readonly<Record<PolicyName, string>> = {
  'on-demand': 'all nodes on-demand',
  spec: 'each new node in the pool that is cheapest at that time',
  'one-pool': 'all nodes on spot, in the pool that is cheapest at the start',
  even: 'all nodes on spot, spread equally over the cheapest pools',
  'extra-node': 'one more spot node than needed, and on-demand nodes while spot nodes start',
};

/** The JSON output calls Synkti's own policy `spec`, which would tell a reader of the table nothing. */
const policyLabel = (policy: PolicyName): string => (policy === 'spec' ? 'synkti' : policy);

export function forecastText(one: Forecast, title: string, width: number, colors: Colors): string {
  const base = one.onDemandBase === 0 ? '' : ` (${one.onDemandBase} always on-demand)`;
  const head = `${title}: ${countText(one.nodes, 'node')}${base} for ${countText(one.days, 'day')} in ${countText(one.pools.length, 'pool')}, ${countText(one.runs, 'run')}.`;
  const columns: Column<PolicyForecast>[] = [
    { head: 'POLICY', value: ({ policy }) => policyLabel(policy) },
    { head: 'COST', value: ({ costUsd }) => `$${shown(costUsd, 2)}`, right: true },
    {
      head: 'SAVED %',
      value: ({ savedPercent, policy }) =>
        savedPercent === null ? '' : policy === 'on-demand' ? 'baseline' : shown(savedPercent, 1),
      right: true,
    },
    { head: 'INTERRUPTED', dropOrder: 2, value: ({ interruptions }) => shown(interruptions, 1), right: true },
    { head: 'ALL SERVE %', dropOrder: 1, value: ({ availablePercent }) => shown(availablePercent, 3), right: true },
  ];
  const table = tableLines(one.policies, columns, width, colors);
  const what = one.policies.flatMap(({ policy }) => wrap(WHAT[policy], width, policyLabel(policy).padEnd(11)));
  const dim = (texts: readonly string[]): string[] => texts.flatMap((text) => wrap(text, width)).map(colors.dim);
  const missing = gaps(one)
    .flatMap((text) => wrap(text, width))
    .map((line) => colors.yellow(line));
  const top = [...wrap(head, width).map(colors.bold), ...conclusion(one).flatMap((text) => wrap(text, width))];
  return paragraphs([top, table, what.map(colors.dim), dim(notes(one)), missing]);
}

/** EC2 selects pools by capacity as well as by price, so the real cost lies between the cheapest pools and an even spread. */
function conclusion({ policies }: Forecast): string[] {
  const cost = (name: PolicyName): number | undefined => policies.find(({ policy }) => policy === name)?.costUsd.mean;
  const [own, onDemand] = [cost('spec'), cost('on-demand')];
  if (own === undefined) return [];
  const even = cost('even') ?? own;
  const range = even - own < 0.005 ? `about $${own.toFixed(2)}` : `$${own.toFixed(2)} to $${even.toFixed(2)}`;
  const versus = onDemand === undefined ? '' : `, and $${onDemand.toFixed(2)} on-demand`;
  return [`The instances cost ${range} with Synkti${versus}.`];
}

function notes(one: Forecast): string[] {
  const { historyFromMs, historyToMs, interruptionsPerHour, runs, bootMs } = one;
  const span = elapsedText(historyToMs - historyFromMs);
  const monthly = 100 * (1 - Math.exp(-interruptionsPerHour * MONTH_HOURS));
  return [
    `Prices: spot prices of the last ${span}, for instances only. ± is the 95% confidence interval over ${countText(runs, 'run')}.`,
    `Interruptions: an assumed rate of ${interruptionsPerHour.toPrecision(2)} per node and hour (${monthly.toFixed(0)}% of nodes per month), without capacity shortages. Set it with --interruptions. A replacement serves after ${secondsText(bootMs)}.`,
    'Placement: EC2 considers capacity as well as price. Expect a cost between the rows synkti and even.',
  ];
}

function gaps(one: Forecast): string[] {
  const lines = [...one.problems];
  if (one.onDemandUsdPerHour === null) {
    lines.push(
      'No on-demand price is known, so the table omits savings and policies that use on-demand. Add --on-demand-price TYPE=USD.',
    );
  } else if (one.withoutOnDemandPrice.length > 0) {
    lines.push(
      `No on-demand price is known for ${one.withoutOnDemandPrice.join(', ')}. On-demand nodes are of type ${one.onDemandType}.`,
    );
  }
  if (one.unpriced.length > 0) lines.push(`Omitted, because EC2 has no spot price: ${one.unpriced.join(', ')}.`);
  if (one.historyToMs - one.historyFromMs < 7 * DAY_MS) {
    lines.push(
      `The history covers only ${elapsedText(one.historyToMs - one.historyFromMs)}, so the intervals are not reliable.`,
    );
  }
  return lines;
}

function shown({ mean, ci95 }: Estimate, digits: number): string {
  const text = mean.toFixed(digits);
  // All runs had the same result.
  return ci95 === null || ci95 < 0.5 * 10 ** -digits ? text : `${text} ±${ci95.toFixed(digits)}`;
}
