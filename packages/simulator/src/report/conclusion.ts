/** States in a few sentences what a simulation or a sweep shows. Each figure comes from the results. */
import { countText } from '@synkti/core/text/format';
import type { SimulateOptions } from '../campaign/options.ts';
import type { PolicyReport, SimulationReport } from '../campaign/simulate.ts';
import { pairedDifference } from '../campaign/stats.ts';
import { type Grid, scenariosOf } from '../sweep/grid.ts';
import type { ScenarioResult } from '../sweep/sweep.ts';
import { guideOf, ownRowOf, type PolicyGuide } from './policies.ts';

export interface Conclusion {
  /** The policy that stands for Synkti's defaults, or null if it was not simulated. */
  readonly own: string | null;
  readonly sentences: readonly string[];
  readonly policies: readonly (PolicyGuide & { readonly policy: string })[];
}

type Options = Parameters<typeof guideOf>[1];

const guidesOf = (policies: readonly string[], options: Options): Conclusion['policies'] =>
  policies.map((policy) => ({ policy, ...(guideOf(policy, options) ?? { does: 'Your own policy', option: null }) }));

const MISSING = "No policy here stands for Synkti's defaults. To compare with them, add the policy synkti.";

const savedText = (percent: number): string => `${Math.abs(percent).toFixed(1)}% ${percent < 0 ? 'more' : 'less'}`;

export function conclusionOf(report: SimulationReport): Conclusion {
  const { options, baseline } = report;
  const policies = guidesOf(options.policies, options);
  const row = ownRowOf(options.policies, options);
  const own = report.policies.find(({ policy }) => policy === row?.policy);
  if (row === null || own === undefined) return { own: null, sentences: [MISSING], policies };
  const saving = own.policy === baseline ? '' : `, ${savedText(own.savedPercent.mean)} than ${baseline}`;
  const result = `In this model, it costs $${(own.metrics.costUsd?.mean ?? 0).toFixed(2)}${saving}, and ${qualityOf(own, options)}.`;
  return { own: own.policy, sentences: [row.text, result, ...comparisonsOf(own, report)], policies };
}

type Figures = Pick<PolicyReport, 'metrics'>;

/** A cheap policy can be a bad one, so each cost stands beside this. */
function qualityOf({ metrics }: Figures, { workload, tasks }: Pick<SimulateOptions, 'workload' | 'tasks'>): string {
  const mean = (key: string, digits: number, factor = 1): number =>
    Number((factor * (metrics[key]?.mean ?? 0)).toFixed(digits));
  switch (workload) {
    case 'tasks':
      return `completes ${mean('completed', 1)} of ${countText(tasks, 'task')} with a slowdown of ${mean('meanSlowdown', 4)} and ${mean('lostHours', 2)} hours of lost work`;
    case 'job':
      return `finishes after ${mean('finishedHours', 1)} hours, with ${mean('missed', 1, 100)}% of the deadlines missed`;
    case 'service':
      return `has all replicas ${mean('availabilityPercent', 2)}% of the time, with ${mean('droppedPercent', 3)}% of the requests dropped`;
    case 'scaling':
      return `drops ${mean('droppedPercent', 3)}% of the requests, with a p99 of ${mean('p99Ms', 0)} ms`;
  }
}

/**
 * Names the policy that shows what the saving costs: the baseline, or for the scaling the fastest. The costs are compared run by run,
 * because all policies of a run have the same market.
 */
function comparisonsOf(own: PolicyReport, { policies, baseline, options }: SimulationReport): string[] {
  const others = policies.filter((one) => one !== own && one.policy !== 'omniscient');
  const compared = others.map((other) => ({ other, ...pairedDifference(other.costs, own.costs) }));
  const describe = (role: string, { other, mean }: (typeof compared)[number]): string =>
    `The ${role}, ${other.policy}, costs $${Math.abs(mean).toFixed(2)} ${mean < 0 ? 'less' : 'more'} than ${own.policy}, and ${qualityOf(other, options)}.`;
  const p99Ms = ({ metrics }: Figures): number => metrics.p99Ms?.mean ?? Number.NaN;
  const [fastest] = compared
    .filter(({ other }) => p99Ms(other) < p99Ms(own))
    .sort((a, b) => p99Ms(a.other) - p99Ms(b.other));
  const [cheapest] = compared.filter(({ mean }) => mean < 0).sort((a, b) => a.mean - b.mean);
  const reference = compared.find(({ other }) => other.policy === baseline);
  const alike = compared.filter(({ mean, ci95 }) => Math.abs(mean) <= (ci95 ?? 0)).map(({ other }) => other.policy);
  const apart = policies.some(({ policy }) => policy === 'omniscient') ? ' apart from omniscient' : '';
  return [
    reference && reference !== cheapest && reference !== fastest && describe('baseline', reference),
    fastest && describe('fastest policy', fastest),
    cheapest
      ? describe(`cheapest policy${apart}`, cheapest)
      : others.length > 0 && `No other policy${apart} costs less.`,
    others.length > 0 && own.costs.length < 2
      ? 'One run cannot show whether the policies differ. Raise --runs.'
      : alike.length > 0 &&
        `The difference in cost between ${own.policy} and ${alike.join(', ')} is within the noise of the runs.`,
  ].filter((sentence) => typeof sentence === 'string');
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
    const row = ownRowOf(options.policies, options);
    const found = policies.find(({ policy }) => policy === row?.policy);
    if (row === null || found === undefined) return [];
    return [{ ...row, labels, baseline, saved: found.savedPercent.mean, quality: qualityOf(found, options) }];
  });
  const policies = [...guides.values()];
  const sorted = rows.filter(({ policy, baseline }) => policy !== baseline).sort((a, b) => a.saved - b.saved);
  const [worst, best, options] = [sorted[0], sorted.at(-1), scenarios[0]?.options];
  const texts = [...new Set(rows.map(({ text }) => text))];
  const own = rows[0]?.policy ?? null;
  if (results.length === 0 || options === undefined) return { own, sentences: [], policies };
  if (own === null) return { own, sentences: [MISSING], policies };
  if (worst === undefined || best === undefined) {
    return {
      own,
      sentences: [...texts, 'It is the baseline, so it has no savings. Add another policy as the baseline.'],
      policies,
    };
  }
  const end = ({ saved, baseline, labels, quality }: typeof best): string =>
    `${savedText(saved)} than ${baseline} (${grid.axes.map(({ name }, a) => `${name} ${labels[a]}`).join(', ')}), and ${quality}`;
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
