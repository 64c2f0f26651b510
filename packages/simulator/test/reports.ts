/** Small simulations of each kind, with their HTML reports. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { SimulateOptions } from '../src/campaign/options.ts';
import { simulate } from '../src/campaign/simulate.ts';
import { parseTrace } from '../src/market/trace.ts';
import { reportHtml } from '../src/report/html.ts';

export const plotly = readFileSync(createRequire(import.meta.url).resolve('plotly.js-basic-dist-min'), 'utf8');

export const data = Array.from({ length: 400 }, (_, i) => (Math.floor(i / 23) % 2 === 0 ? 1 : 0));
export const trace = (name: string) => parseTrace(name, JSON.stringify({ metadata: { gap_seconds: 600 }, data }));
export const kinds: readonly Partial<SimulateOptions>[] = [
  { workload: 'tasks', tasks: 30, duration: 24, preemptionRate: 0.3 },
  { workload: 'job', traces: [trace('one'), trace('two')], workHours: 8, deadlineHours: 10 },
  { workload: 'service', duration: 12, zones: 3 },
  { workload: 'scaling', load: { name: 'steps.csv', rates: Array.from({ length: 900 }, (_, s) => 50 + s / 10) } },
];
export const render = async (options: Partial<SimulateOptions>) => {
  const report = await simulate({ ...options, runs: 3, withTimeline: true });
  return { report, html: reportHtml(report, plotly) };
};
