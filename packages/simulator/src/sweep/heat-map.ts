import { countText } from '@synkti/core/text/format';
import { embeddedFile } from '@synkti/embedded';
import { sweepConclusionOf } from '../report/conclusion.ts';
import { conclusionHtml, escaped, pageHtml, policiesHtml } from '../report/page.ts';
import type { HeatMapData } from '../report/page-data.ts';
import { VERSION } from '../version.ts';
import type { Grid } from './grid.ts';
import type { ScenarioResult } from './sweep.ts';

/** The page of a larger sweep has only the savings. With all metrics, browsers could not open it. */
const MAX_DETAILED = 10_000;

/**
 * Creates a self-contained page with the results of a parameter sweep: a table for a selected policy and metric. Each cell
 * shows its value as a number and as a color.
 */
export function heatMapHtml(grid: Grid, results: readonly ScenarioResult[], scenarios: number): string {
  const isLarge = results.length > MAX_DETAILED;
  const conclusion = sweepConclusionOf(grid, results);
  const data: HeatMapData = {
    own: conclusion.own,
    titles: TITLES,
    axes: grid.axes.map((axis) => ({ name: axis.name, labels: axis.values.map((value) => value.label) })),
    results: results.map((result) => ({
      labels: result.labels,
      policies: Object.fromEntries(
        result.policies.map((policy) => [
          policy.policy,
          {
            savedPercent: policy.savedPercent.mean,
            ...Object.fromEntries(isLarge ? [] : Object.entries(policy.metrics).map(([key, { mean }]) => [key, mean])),
          },
        ]),
      ),
    })),
  };
  const partly = results.length < scenarios ? ` (${results.length} complete)` : '';
  const body = `<h1>${escaped(grid.name)}</h1>
<p>${countText(scenarios, 'scenario')}${partly}. Each value is the mean of all runs.</p>
${conclusionHtml(conclusion)}
<p><label>Policy <select id="policy"></select></label> <label>Metric <select id="metric"></select></label></p>
<p id="legend"><span id="low"></span> <span id="scale"></span> <span id="high"></span></p>
<div class="wide"><table id="map"></table></div>
${policiesHtml(conclusion)}
<details><summary>Options of all scenarios</summary><pre>${escaped(JSON.stringify(grid.base, null, 2))}</pre></details>
<p class="soft">Synkti ${VERSION}</p>`;
  const scripts = [embeddedFile('sim-heat-map.js')];
  return pageHtml({ title: `Synkti sweep: ${grid.name}`, body, data: { data }, scripts, style: STYLE });
}

/** Other metrics get their names as titles: `spotUsd` becomes "Spot ($)". */
const TITLES: Readonly<Record<string, string>> = {
  savedPercent: 'Saved against the baseline (%)',
  completed: 'Completed tasks',
  meanFlowHours: 'Mean time from submission to completion (h)',
  meanReady: 'Mean number of ready replicas',
  turns: 'Changes between growing and shrinking',
};

const STYLE = `
#scale { display: inline-block; width: 120px; height: 12px; background: linear-gradient(to right, hsl(205 70% 94%), hsl(205 70% 32%)); }
#map td, #map th { padding: 3px 6px; border: 1px solid var(--bg); }
#map th { position: static; font-weight: 600; }
#map th.axis { color: var(--soft); font-weight: 400; }
#map th.axis[colspan] { text-align: right; }
#map th.value { text-align: center; background: var(--card); }
#map td.cell { text-align: right; position: static; }
select { max-width: 100%; font: inherit; color: inherit; background: var(--card); border: 1px solid var(--line); border-radius: 6px; padding: 2px 6px; }
`;
