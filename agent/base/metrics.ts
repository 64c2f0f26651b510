/**
 * Renders metrics in the Prometheus text format 0.0.4. A client library would take 4 MB of an idle agent's 64 MB. No
 * label may contain the ID of a peer or an incident, so that each metric has only a few series.
 */

export interface Sample {
  /** The name without the prefix `synkti_`. A name that ends in `_total` is a counter, and any other is a gauge. */
  readonly name: string;
  readonly help: string;
  /** The name of the metric's only label, or null if it has a single unlabeled value. */
  readonly label: string | null;
  /** The value of each series, under the value of its label. */
  readonly values: Readonly<Record<string, number>>;
}

/** @param values a single value, or one for each value of the label */
export const sample = (
  name: string,
  help: string,
  values: number | Readonly<Record<string, number>>,
  label: string | null = null,
): Sample => ({ name, help, label, values: typeof values === 'number' ? { '': values } : values });

export const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** Further series of a metric are left out. */
const MAX_SERIES = 100;

export function renderMetrics(samples: readonly Sample[]): string {
  const lines: string[] = [];
  for (const { name, help, label, values } of samples) {
    const metric = `synkti_${name}`;
    lines.push(`# HELP ${metric} ${escapeHelp(help)}`);
    lines.push(`# TYPE ${metric} ${name.endsWith('_total') ? 'counter' : 'gauge'}`);
    for (const [labelValue, value] of Object.entries(values).slice(0, MAX_SERIES)) {
      const labels = label === null ? '' : `{${label}="${escapeLabel(labelValue)}"}`;
      lines.push(`${metric}${labels} ${formatNumber(value)}`);
    }
  }
  return `${lines.join('\n')}\n`;
}

const escapeHelp = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');

const escapeLabel = (text: string): string => escapeHelp(text).replaceAll('"', '\\"');

function formatNumber(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf';
  return value === Number.NEGATIVE_INFINITY ? '-Inf' : String(value);
}
