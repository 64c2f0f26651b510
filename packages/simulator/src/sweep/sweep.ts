import { type RunControl, WorkerPool } from '../campaign/jobs.ts';
import { type PolicyReport, type SimulationReport, simulate } from '../campaign/simulate.ts';
import type { Estimate } from '../campaign/stats.ts';
import { VERSION } from '../version.ts';
import type { Grid, Scenario } from './grid.ts';
import { scenariosOf } from './grid.ts';

export interface ScenarioResult {
  readonly index: number;
  readonly labels: readonly string[];
  readonly baseline: string;
  readonly policies: readonly Pick<PolicyReport, 'policy' | 'savedPercent' | 'metrics'>[];
}

/** Stores finished scenarios, so that a canceled sweep can continue. */
export interface SweepStore {
  /** Results of an earlier run of the same sweep. */
  readonly done: ReadonlyMap<number, ScenarioResult>;
  add(result: ScenarioResult): void;
}

/** Runs the scenarios that the store does not have. If the signal aborts, it returns the completed ones. */
export async function sweep(
  grid: Grid,
  store: SweepStore,
  { onProgress, ...control }: RunControl,
): Promise<ScenarioResult[]> {
  const pool = control.jobs > 1 ? new WorkerPool(control.jobs) : undefined;
  try {
    const scenarios = scenariosOf(grid);
    const results = new Map(store.done);
    onProgress?.(results.size, scenarios.length);
    for (const scenario of scenarios) {
      if (control.signal?.aborted === true) break;
      if (results.has(scenario.index)) continue;
      const report = await simulate(scenario.options, { ...control, ...(pool && { pool }) }).catch((error: unknown) => {
        if (control.signal?.aborted === true) return null;
        throw error;
      });
      if (report === null) break;
      const result = resultOf(scenario, report);
      store.add(result);
      results.set(scenario.index, result);
      onProgress?.(results.size, scenarios.length);
    }
    return [...results.values()].sort((a, b) => a.index - b.index);
  } finally {
    await pool?.end();
  }
}

function resultOf(scenario: Scenario, report: SimulationReport): ScenarioResult {
  const policies = report.policies.map(({ policy, savedPercent, metrics }) => ({ policy, savedPercent, metrics }));
  return { index: scenario.index, labels: scenario.labels, baseline: report.baseline, policies };
}

export const sweepJson = (grid: Grid, results: readonly ScenarioResult[]): string =>
  [...jsonParts(grid, results)].join('');

/** The parts of the JSON text. The text of a large sweep is longer than a string can be. */
export function* jsonParts(grid: Grid, results: readonly ScenarioResult[]): Generator<string> {
  const axes = grid.axes.map((axis) => ({ name: axis.name, values: axis.values.map((value) => value.label) }));
  const head = JSON.stringify({ format: 1, version: VERSION, name: grid.name, base: grid.base, axes }, null, 2);
  yield `${head.slice(0, -2)},\n  "scenarios": [`;
  let separator = '\n';
  for (const result of results) {
    yield `${separator}    ${JSON.stringify(result)}`;
    separator = ',\n';
  }
  yield '\n  ]\n}\n';
}

/** One row per scenario and policy, with means and half-widths of the 95% intervals. */
export const sweepCsv = (grid: Grid, results: readonly ScenarioResult[]): string =>
  [...csvParts(grid, results)].join('');

export function* csvParts(grid: Grid, results: readonly ScenarioResult[]): Generator<string> {
  const keys = [...new Set(results.flatMap((r) => r.policies.flatMap((p) => Object.keys(p.metrics))))];
  const head = [...grid.axes.map((axis) => axis.name), 'policy', 'savedPercent', 'savedPercent_ci95'];
  yield csvRow([...head, ...keys.flatMap((key) => [key, `${key}_ci95`])]);
  const pair = (e: Estimate | undefined): string[] => [String(e?.mean ?? ''), String(e?.ci95 ?? '')];
  for (const { labels, policies } of results) {
    const rows = policies.map(({ policy, savedPercent, metrics }) =>
      csvRow([...labels, policy, ...pair(savedPercent), ...keys.flatMap((key) => pair(metrics[key]))]),
    );
    yield rows.join('');
  }
}

const csvRow = (row: readonly string[]): string => `${row.map(csvField).join(',')}\n`;

/** Spreadsheets run a text that starts with one of these characters as a formula, unless an apostrophe precedes it. */
function csvField(text: string): string {
  const safe = /^[=+\-@\t\r]/.test(text) && Number.isNaN(Number(text)) ? `'${text}` : text;
  return /[",\n\r]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

/** A store in memory, for use as a library. */
export function memoryStore(): SweepStore {
  const done = new Map<number, ScenarioResult>();
  return { done, add: (result) => void done.set(result.index, result) };
}
