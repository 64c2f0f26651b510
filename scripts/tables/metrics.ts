/** Writes the page that lists the cluster's metrics, with the comments of core/metrics.ts as their meanings. */
import { readFileSync } from 'node:fs';
import { METRICS, type MetricName } from '@synkti/core/metrics';

const source = readFileSync(new URL('../../core/metrics.ts', import.meta.url), 'utf8');
const FIRST_OF_DASHBOARD: MetricName = 'OutdatedNodes';

function row(name: MetricName): string {
  const meaning = new RegExp(`/\\*\\* (.*) \\*/\\n +${name}:`).exec(source)?.[1];
  if (meaning === undefined) throw new Error(`Give ${name} a comment of one line in core/metrics.ts.`);
  const { unit, statistic } = METRICS[name];
  return `| \`${name}\` | ${meaning} | ${unit} | ${statistic} |`;
}

const table = (names: readonly MetricName[]): string =>
  ['| Metric | Meaning | Unit | Statistic |', '| --- | --- | --- | --- |', ...names.map(row)].join('\n');

export function metricsPage(): string {
  const names = Object.keys(METRICS) as MetricName[];
  const split = names.indexOf(FIRST_OF_DASHBOARD);
  return `# Metrics in CloudWatch

<!-- scripts/tables.ts generates this page. -->

These metrics are in the namespace \`Synkti\`, with the dimensions \`service\` and \`cluster\`. [The page on events](events.md#metrics) says how old they can be, and how to read them.

${table(names.slice(0, split))}

## Metrics of the dashboard

Only a cluster with \`monitoring: { dashboard: true }\` writes these metrics.

${table(names.slice(split))}
`;
}
