/** States in a few sentences what a simulation or a sweep shows. Each figure comes from the results. */
import { countText } from '@synkti/core/text/format';
import type { PolicyReport, SimulationReport } from '../campaign/simulate.ts';
import { pairedDifference } from '../campaign/stats.ts';
import { type Grid, scenariosOf } from '../sweep/grid.ts';
import type { ScenarioResult } from '../sweep/sweep.ts';
import { guideOf, OWN_POLICY, ownRowOf, type PolicyGuide } from './policies.ts';

export interface Conclusion {
  /** The policy that stands for Synkti's defaults, or null if it was not simulated. */
  readonly own: string | null;
  readonly sentences: readonly string[];
  readonly policies: readonly (PolicyGuide & { readonly policy: string })[];
}

type Options = Parameters<typeof guideOf>[1];

const guidesOf = (policies: readonly string[], options: Options): Conclusion['policies'] =>
  policies.map((policy) => ({ policy, ...(guideOf(policy, options) ?? { does: 'Your own policy', option: null }) }));

const missingText = ({ workload }: Options): string =>
  `No policy here stands for Synkti's defaults. To compare with them, add the policy ${OWN_POLICY[workload]}.`;

const savedText = (percent: number): string => `${Math.abs(percent).toFixed(1)}% ${percent < 0 ? 'more' : 'less'}`;

export function conclusionOf(report: SimulationReport): Conclusion {
  const { options, baseline } = report;
  const policies = guidesOf(options.policies, options);
  const row = ownRowOf(options.policies, options, options.traces.length > 0);
  const own = report.policies.find(({ policy }) => policy === row?.policy);
  if (row === null || own === undefined) return { own: null, sentences: [missingText(options)], policies };
  const saving = own.policy === baseline ? '' : `, ${savedText(own.savedPercent.mean)} than ${baseline}`;
  const result = `In this model, it costs $${(own.metrics.costUsd?.mean ?? 0).toFixed(2)}${saving}, and ${qualityOf(own, report)}.`;
  return { own: own.policy, sentences: [row.text, result, ...comparisonsOf(own, report)], policies };
}

/** A cheap policy can be a bad one, so each cost stands beside this. */
function qualityOf({ metrics }: PolicyReport, { options }: SimulationReport): string {
  const mean = (key: string, digits: number, factor = 1): number =>
    Number((factor * (metrics[key]?.mean ?? 0)).toFixed(digits));
  switch (options.workload) {
    case 'tasks':
      return `completes ${mean('completed', 1)} of ${countText(options.tasks, 'task')} with ${mean('lostHours', 2)} hours of lost work`;
    case 'job':
      return `misses ${mean('missed', 1, 100)}% of the deadlines`;
    case 'service':
      return `has all replicas ${mean('availabilityPercent', 2)}% of the time`;
    case 'scaling':
      return `drops ${mean('droppedPercent', 3)}% of the requests`;
  }
}

/** Compares the costs run by run, because all policies of a run have the same market. */
function comparisonsOf(own: PolicyReport, report: SimulationReport): string[] {
  const others = report.policies.filter((one) => one !== own && one.policy !== 'omniscient');
  if (others.length === 0) return [];
  if (own.costs.length < 2) return ['One run cannot show whether the policies differ. Raise --runs.'];
  const compared = others.map((other) => ({ other, ...pairedDifference(other.costs, own.costs) }));
  const alike = compared.filter(({ mean, ci95 }) => Math.abs(mean) <= (ci95 ?? 0)).map(({ other }) => other.policy);
  const [cheapest] = compared.filter(({ mean, ci95 }) => -mean > (ci95 ?? 0)).sort((a, b) => a.mean - b.mean);
  return [
    cheapest === undefined
      ? 'No other policy that a cluster could follow is measurably cheaper.'
      : `The cheapest policy, ${cheapest.other.policy}, costs $${(-cheapest.mean).toFixed(2)} less, and ${qualityOf(cheapest.other, report)}.`,
    ...(alike.length === 0 ? [] : [`The difference from ${alike.join(', ')} is within the noise of the runs.`]),
  ];
}

export function sweepConclusionOf(grid: Grid, results: readonly ScenarioResult[]): Conclusion {
  const scenarios = scenariosOf(grid);
  const guides = new Map<string, Conclusion['policies'][number]>();
  const rows = results.flatMap(({ index, labels, baseline, policies }) => {
    const options = scenarios[index]?.options;
    if (options === undefined) return [];
    for (const one of guidesOf(options.policies, options)) {
      const isSame = (guides.get(one.policy) ?? one).option === one.option;
      // An axis can change the numbers in an option.
      guides.set(one.policy, isSame ? one : { ...one, option: one.option?.replace(/[\d.]*\d/g, 'N') ?? null });
    }
    const row = ownRowOf(options.policies, options, false);
    const saved = policies.find(({ policy }) => policy === row?.policy)?.savedPercent.mean;
    return row === null || saved === undefined ? [] : [{ ...row, labels, baseline, saved }];
  });
  const policies = [...guides.values()];
  const sorted = rows.filter(({ policy, baseline }) => policy !== baseline).sort((a, b) => a.saved - b.saved);
  const [worst, best, options] = [sorted[0], sorted.at(-1), scenarios[0]?.options];
  const texts = [...new Set(rows.map(({ text }) => text))];
  const own = rows[0]?.policy ?? null;
  if (results.length === 0 || options === undefined) return { own, sentences: [], policies };
  if (own === null) return { own, sentences: [missingText(options)], policies };
  if (worst === undefined || best === undefined) {
    return {
      own,
      sentences: [...texts, 'It is the baseline, so it has no savings. Add another policy as the baseline.'],
      policies,
    };
  }
  const end = ({ saved, baseline, labels }: typeof best): string =>
    `${savedText(saved)} than ${baseline} (${grid.axes.map(({ name }, a) => `${name} ${labels[a]}`).join(', ')})`;
  const range =
    best === worst ? `It costs ${end(best)}.` : `At best, it costs ${end(best)}. At worst, it costs ${end(worst)}.`;
  return { own, sentences: [...texts, range, ...strongestAxis(grid, sorted)], policies };
}

/** Names the axis whose values differ most in their mean savings. */
function strongestAxis(
  { axes }: Grid,
  rows: readonly { readonly labels: readonly string[]; readonly saved: number }[],
): string[] {
  const spreads = axes.map(({ name }, a) => {
    const sums = new Map<string | undefined, readonly [sum: number, count: number]>();
    for (const { labels, saved } of rows) {
      const [sum, count] = sums.get(labels[a]) ?? [0, 0];
      sums.set(labels[a], [sum + saved, count + 1]);
    }
    const means = [...sums.values()].map(([sum, count]) => sum / count);
    return { name, points: Math.max(...means) - Math.min(...means) };
  });
  const [first, second] = spreads.sort((a, b) => b.points - a.points);
  if (first === undefined || second === undefined || first.points === 0) return [];
  return [`The axis "${first.name}" changes the mean savings most, by ${first.points.toFixed(1)} percentage points.`];
}
