/**
 * The script of a sweep's page. It draws a table of the selected policy and metric, with one cell per scenario. The first
 * half of the sweep's axes forms the rows, and the second half forms the columns.
 */
import type { HeatMapAxis, HeatMapData } from '../report/page-data.ts';
import { element, pageData } from './dom.ts';

/** One label for each of several axes. */
type Labels = readonly string[];

const UNITS: Readonly<Record<string, string>> = {
  usd: '($)',
  percent: '(%)',
  hours: '(h)',
  seconds: '(s)',
  ms: '(ms)',
};

const { axes, results, own, titles } = pageData<HeatMapData>('data');
const rowAxes = axes.slice(0, Math.ceil(axes.length / 2));
const columnAxes = axes.slice(rowAxes.length);
const policiesByScenario = new Map(results.map(({ labels, policies }) => [JSON.stringify(labels), policies]));
const policySelect = element<HTMLSelectElement>('policy');
const metricSelect = element<HTMLSelectElement>('metric');

/** Returns every combination of the axes' labels. The last axis changes fastest. */
function combinations(someAxes: readonly HeatMapAxis[]): Labels[] {
  return someAxes.reduce<Labels[]>(
    (prefixes, { labels }) => prefixes.flatMap((prefix) => labels.map((label) => [...prefix, label])),
    [[]],
  );
}

/** A metric without a title gets one from its name: `spotUsd` becomes "Spot ($)". */
function metricTitle(metric: string): string {
  const words = metric.replace(/[A-Z][a-z]+/g, (word) => ` ${UNITS[word.toLowerCase()] ?? word.toLowerCase()}`);
  return titles[metric] ?? words.charAt(0).toUpperCase() + words.slice(1);
}

function valueText(value: number): string {
  if (Math.abs(value) >= 100) return value.toFixed(0);
  return value.toFixed(Math.abs(value) >= 1 ? 1 : 2);
}

function fillSelects(): void {
  const policies = new Set<string>();
  const metrics = new Set<string>();
  for (const result of results) {
    for (const [policy, values] of Object.entries(result.policies)) {
      policies.add(policy);
      for (const metric of Object.keys(values)) metrics.add(metric);
    }
  }
  for (const policy of policies) policySelect.add(new Option(policy === own ? `${policy} (Synkti)` : policy, policy));
  for (const metric of metrics) metricSelect.add(new Option(metricTitle(metric), metric));
  policySelect.value = own ?? [...policies].at(-1) ?? '';
}

/** Returns null if the scenario has no result yet, or no value for the selected metric. */
function selectedValue(row: Labels, column: Labels): number | null {
  const policies = policiesByScenario.get(JSON.stringify([...row, ...column]));
  return policies?.[policySelect.value]?.[metricSelect.value] ?? null;
}

function heading(text: string, properties: { colSpan?: number; className?: string } = {}): HTMLTableCellElement {
  return Object.assign(document.createElement('th'), { textContent: text }, properties);
}

function drawHeadings(table: HTMLTableElement, columns: readonly Labels[]): void {
  for (const [axisIndex, { name }] of columnAxes.entries()) {
    const row = table.insertRow();
    row.append(heading(name, { colSpan: rowAxes.length, className: 'axis' }));
    // One heading spans all columns that share its label.
    const colSpan = combinations(columnAxes.slice(axisIndex + 1)).length;
    for (const [index, labels] of columns.entries()) {
      if (index % colSpan === 0) row.append(heading(labels[axisIndex] ?? '', { colSpan, className: 'value' }));
    }
  }
  table.insertRow().append(...rowAxes.map(({ name }) => heading(name, { className: 'axis' })));
}

/** Higher values get a darker background. */
function drawCell(cell: HTMLTableCellElement, value: number | null, lowest: number, highest: number): void {
  cell.className = 'cell';
  if (value === null) return;
  const fraction = highest > lowest ? (value - lowest) / (highest - lowest) : 0.5;
  const lightness = 94 - 62 * fraction;
  cell.textContent = valueText(value);
  cell.style.background = `hsl(205 70% ${lightness}%)`;
  cell.style.color = lightness > 45 ? '#10202e' : '#ffffff';
}

function draw(): void {
  const rows = combinations(rowAxes);
  const columns = combinations(columnAxes);
  const values = rows.flatMap((row) => columns.flatMap((column) => selectedValue(row, column) ?? []));
  // A large sweep has more values than `Math.min` accepts as arguments.
  const lowest = values.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
  const highest = values.reduce((a, b) => Math.max(a, b), Number.NEGATIVE_INFINITY);
  element('legend').hidden = values.length === 0;
  element('low').textContent = valueText(lowest);
  element('high').textContent = valueText(highest);

  const table = element<HTMLTableElement>('map');
  table.replaceChildren();
  drawHeadings(table, columns);
  for (const row of rows) {
    const tableRow = table.insertRow();
    tableRow.append(...row.map((label) => heading(label)));
    for (const column of columns) drawCell(tableRow.insertCell(), selectedValue(row, column), lowest, highest);
  }
  // Tests wait for this attribute.
  document.documentElement.dataset.drawn = String(values.length);
}

fillSelects();
policySelect.addEventListener('change', draw);
metricSelect.addEventListener('change', draw);
draw();
