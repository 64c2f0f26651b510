import { PlanCache } from '@synkti/core/deadline/adaptive';
import { SimInputError } from '../error.ts';
import { VERSION } from '../version.ts';
import { type RunControl, runUnits } from './jobs.ts';
import { resolveOptions, type SimulateOptions } from './options.ts';
import { type CustomPolicy, deadlinePolicy, loadPolicy, scalingPolicy, servicePolicy, taskPolicy } from './policies.ts';
import { type Estimate, estimate, pairedDifference } from './stats.ts';
import { groupName, jobGroups, type Picture, type UnitResult, unitCount } from './unit.ts';

/** Results of a simulation. They do not depend on the machine or the time: the same seed gives the same bytes. */
export interface SimulationReport {
  readonly format: 1;
  readonly version: string;
  /** Traces and loads are named but not included. */
  readonly options: Omit<SimulateOptions, 'traces' | 'load' | 'withTimeline' | 'maxZoneSpotPercent'> & {
    /** This is present only with the policy that uses it. */
    readonly maxZoneSpotPercent?: number;
    readonly traces: readonly string[];
    readonly load: string;
  };
  readonly baseline: string;
  readonly policies: readonly PolicyReport[];
  readonly picture: Picture | null;
}

export interface PolicyReport {
  readonly policy: string;
  readonly metrics: Readonly<Record<string, Estimate>>;
  /** Paired differences from the baseline per run, in the unit of each metric. */
  readonly versusBaseline: Readonly<Record<string, Estimate>>;
  /** Savings per run, in percent of the baseline's cost. */
  readonly savedPercent: Estimate;
  /** Job: mean savings per trace. */
  readonly groups: readonly { readonly name: string; readonly savedPercent: Estimate }[];
  /** Cost per run, in order. */
  readonly costs: readonly number[];
}

/** Runs a simulation. @throws SimInputError for invalid options */
export async function simulate(
  given: Partial<SimulateOptions> = {},
  control: Partial<RunControl> = {},
): Promise<SimulationReport> {
  let options = resolveOptions(given);
  const custom = await loadPolicy(options.policyFile);
  if (custom !== null && !options.policies.includes(custom.name)) {
    options = { ...options, policies: [...options.policies, custom.name] };
  }
  checkPolicies(options, custom);
  const baseline = options.baseline ?? (options.policies.includes('ondemand') ? 'ondemand' : options.policies[0]);
  if (baseline === undefined || !options.policies.includes(baseline)) {
    throw new SimInputError(`--baseline ${baseline} is not one of the policies ${options.policies.join(', ')}`);
  }
  const results = await runUnits(options, unitCount(options), { jobs: 1, ...control });
  return summarize(options, baseline, results);
}

/** Rejects unknown and repeated policies before the simulation starts. */
export function checkPolicies(o: SimulateOptions, custom: CustomPolicy | null): void {
  const plans = new PlanCache();
  o.policies.forEach((name, i) => {
    if (o.policies.indexOf(name) !== i) throw new SimInputError(`policy ${name} is listed twice`);
    if (o.workload === 'tasks') taskPolicy(name, o, custom);
    else if (o.workload === 'job') deadlinePolicy(name, o, custom, plans);
    else if (o.workload === 'service') servicePolicy(name, o, custom);
    else scalingPolicy(name, o, custom, 1);
  });
}

function summarize(o: SimulateOptions, baseline: string, results: readonly UnitResult[]): SimulationReport {
  const base = o.policies.indexOf(baseline);
  const policies = o.policies.map((policy, p): PolicyReport => {
    const keys = Object.keys(results[0]?.metrics[p] ?? {});
    const column = (key: string, of = p): number[] => results.map((run) => run.metrics[of]?.[key] ?? 0);
    const costs = column('costUsd');
    const baseCosts = column('costUsd', base);
    const saved = costs.map((cost, i) => 100 * (1 - cost / (baseCosts[i] ?? cost)));
    const byKey = (make: (key: string) => Estimate): Record<string, Estimate> =>
      Object.fromEntries(keys.map((key) => [key, roundEstimate(make(key))]));
    const groups = o.workload === 'job' ? jobGroups(o) : [];
    return {
      policy,
      metrics: byKey((key) => estimate(column(key))),
      versusBaseline: byKey((key) => pairedDifference(column(key), column(key, base))),
      savedPercent: roundEstimate(estimate(saved)),
      groups: groups.map((group, g) => ({
        name: groupName(group),
        savedPercent: roundEstimate(estimate(saved.slice(g * o.runs, (g + 1) * o.runs))),
      })),
      costs: costs.map(round),
    };
  });
  const picture = results.find((run) => run.picture !== null)?.picture ?? null;
  const { withTimeline: _, maxZoneSpotPercent, ...asked } = o;
  const share = o.policies.includes('synkti-capped') && { maxZoneSpotPercent };
  const load = typeof o.load === 'string' ? o.load : o.load.name;
  const named = { ...asked, ...share, load, traces: o.traces.map((trace) => trace.name) };
  return { format: 1, version: VERSION, options: named, baseline, policies, picture };
}

const round = (x: number): number => (Number.isFinite(x) ? Math.round(x * 1e6) / 1e6 : x);

function roundEstimate({ mean, ci95 }: Estimate): Estimate {
  return { mean: round(mean), ci95: ci95 === null ? null : round(ci95) };
}

/** Formats the report as JSON with a final newline, without the events of the first run. */
export function reportJson(report: SimulationReport): string {
  const { picture: _, ...rest } = report;
  return `${JSON.stringify(rest, null, 2)}\n`;
}
