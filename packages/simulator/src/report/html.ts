import { countText } from '@synkti/core/text/format';
import { embeddedFile } from '@synkti/embedded';
import type { PolicyReport, SimulationReport } from '../campaign/simulate.ts';
import type { Estimate } from '../campaign/stats.ts';
import { chartsOf } from './charts.ts';
import { conclusionOf } from './conclusion.ts';
import { conclusionHtml, escaped, pageHtml, policiesHtml } from './page.ts';

/**
 * Creates a self-contained page that makes no requests. `plotly` is the source of plotly.js-basic-dist-min.
 */
export function reportHtml(report: SimulationReport, plotly: string): string {
  const charts = chartsOf(report);
  const conclusion = conclusionOf(report);
  const o = report.options;
  const sections = charts.map(
    (chart) =>
      `<section><h2>${escaped(chart.title)}</h2><p class="soft">${escaped(chart.note)}</p>` +
      `<div id="${chart.id}" role="img" aria-label="${escaped(chart.title)}" style="min-height:${chart.heightPx}px"></div></section>`,
  );
  const body = `<h1>Cost of ${countText(o.policies.length, 'policy', 'policies')}</h1>
<p>${escaped(summary(report))}</p>
<p class="soft">Seed ${o.seed}, ${countText(o.runs, 'run')}, Synkti ${escaped(report.version)}. The same seed and options give the same numbers on any machine.</p>
${conclusionHtml(conclusion)}
<div class="wide">${table(report, conclusion.own)}</div>
${policiesHtml(conclusion)}
${sections.join('\n')}
<details><summary>All parameters</summary><pre>${escaped(JSON.stringify(o, null, 2))}</pre></details>`;
  const scripts = [plotly.replaceAll('</script', '<\\/script'), embeddedFile('sim-charts.js')];
  return pageHtml({ title: `Synkti simulation: ${o.workload}, seed ${o.seed}`, body, data: { charts }, scripts });
}

const priceText = (usd: number): string => `$${Number(usd.toFixed(2)) === usd ? usd.toFixed(2) : usd}`;

function summary(report: SimulationReport): string {
  const o = report.options;
  const market =
    o.traces.length > 0
      ? `recorded capacity of ${o.traces.join(', ')}, with On-Demand at ${priceText(o.onDemandPrice)} per hour, and Spot at ${priceText(o.spotPrice)} unless a trace has prices`
      : `a ${o.market === 'ou' ? 'variable' : 'constant'} market of ${countText(o.zones * o.types, 'capacity pool')} with Spot at ${priceText(o.spotPrice)} per hour, ` +
        `On-Demand at ${priceText(o.onDemandPrice)}, and ${o.preemptionRate} interruptions per instance and hour`;
  switch (o.workload) {
    case 'tasks':
      return `${countText(o.tasks, 'task')} over ${countText(o.duration, 'hour')} on ${market}.`;
    case 'job':
      return `A job of ${countText(o.workHours, 'hour')} with a deadline after ${countText(o.deadlineHours, 'hour')}, on ${market}.`;
    case 'service':
      return `A service of ${countText(o.replicas, 'replica')} for ${countText(o.duration, 'hour')} on ${market}.`;
    case 'scaling':
      return `A service that follows the load ${o.load}, on ${market}.`;
  }
}

const ROWS: Readonly<Record<SimulationReport['options']['workload'], readonly (readonly [string, string, number])[]>> =
  {
    tasks: [
      ['cost $', 'costUsd', 2],
      ['done', 'completed', 1],
      ['interrupted', 'interruptions', 1],
      ['lost h', 'lostHours', 2],
      ['slowdown', 'meanSlowdown', 4],
    ],
    job: [
      ['cost $', 'costUsd', 2],
      ['missed', 'missed', 3],
      ['finished h', 'finishedHours', 1],
      ['changeovers', 'changeovers', 1],
    ],
    service: [
      ['cost $', 'costUsd', 2],
      ['available %', 'availabilityPercent', 2],
      ['dropped %', 'droppedPercent', 3],
      ['slow %', 'slowPercent', 3],
    ],
    scaling: [
      ['cost $', 'costUsd', 2],
      ['node-hours', 'nodeHours', 1],
      ['p99 ms', 'p99Ms', 0],
      ['dropped %', 'droppedPercent', 3],
    ],
  };

function table(report: SimulationReport, own: string | null): string {
  const rows = ROWS[report.options.workload];
  const cells = (policy: PolicyReport): string => {
    const saved = policy.policy === report.baseline ? 'baseline' : shown(policy.savedPercent, 1);
    const values = rows.map(([, key, digits]) => `<td>${shown(policy.metrics[key], digits)}</td>`);
    const start =
      policy.policy === own ? `<tr class="own"><td>${escaped(own)} (Synkti)` : `<tr><td>${escaped(policy.policy)}`;
    return `${start}</td><td>${saved}</td>${values.join('')}</tr>`;
  };
  const head = ['policy', 'saved %', ...rows.map(([title]) => title)].map((title) => `<th>${title}</th>`).join('');
  return `<table><thead><tr>${head}</tr></thead><tbody>${report.policies.map(cells).join('')}</tbody></table>`;
}

function shown(value: Estimate | undefined, digits: number): string {
  if (value === undefined) return '';
  return value.ci95 === null
    ? value.mean.toFixed(digits)
    : `${value.mean.toFixed(digits)} ± ${value.ci95.toFixed(digits)}`;
}
