/**
 * How busy the nodes are, on its way to the dashboard. The cost must not grow with the cluster, so only one node calls AWS:
 *
 *     1. The reconciler of a cluster with a dashboard keeps an object in the bucket fresh (fallback/dashboard.ts).
 *     2. The node that polls the spec finds it, and asks each peer for its figures. Gossip would send them to all nodes.
 *     3. A node measures itself for as long as it is asked.
 *     4. The polling node writes all replies to one object, from which the reconciler makes the metrics.
 *
 * If the boot script said that there is a dashboard, adding one would replace all nodes.
 */
import { FORMAT } from './formats.ts';
import { isObject, jsonIn } from './text/json.ts';
import { MINUTE_MS } from './units.ts';

export const DASHBOARD_KEY = 'slots/dashboard.json';
export const UTILIZATION_KEY = 'slots/utilization.json';
/** The message with which the polling node asks a peer. */
export const UTILIZATION_REQUEST = '{"type":"utilization"}';

/** An older object means that the dashboard is gone. The reconciler runs at least every five minutes. */
const DASHBOARD_AGE_MS = 30 * MINUTE_MS;
/** An older report is of nodes that have left, or that cannot reach S3. */
const REPORT_AGE_MS = 5 * MINUTE_MS;
/** A larger cluster reports this many evenly spaced ranks, which keeps the highest value and nearly keeps the mean. */
const MAX_VALUES = 50;

type Resource = 'cpu' | 'memory' | 'gpu';
type PerResource<T> = Readonly<Record<Resource, T>>;

/** Percentages of one node. A value is null if the node cannot measure it. */
export type Utilization = PerResource<number | null>;

const perResource = <T>(valueFor: (resource: Resource) => T): PerResource<T> => ({
  cpu: valueFor('cpu'),
  memory: valueFor('memory'),
  gpu: valueFor('gpu'),
});

/** Combines a node's samples. For memory, the peak counts, because a single one can end a program. */
export const summarize = (samples: readonly Utilization[]): Utilization =>
  perResource((resource) => {
    const values = samples.flatMap((sample) => sample[resource] ?? []);
    if (values.length === 0) return null;
    const value = resource === 'memory' ? Math.max(...values) : values.reduce((a, b) => a + b) / values.length;
    return Math.min(100, Math.max(0, Math.round(value)));
  });

const isPercent = (value: unknown): value is number => typeof value === 'number' && value >= 0 && value <= 100;

/** Reads a peer's reply. */
export function utilizationIn(reply: string | null): Utilization {
  const json = jsonIn(reply ?? '');
  return perResource((resource) => (isObject(json) && isPercent(json[resource]) ? json[resource] : null));
}

/** The content of a stored object, or an empty one if it is missing, damaged, or older than `maxAgeMs`. */
export function freshObjectIn(
  text: string | null,
  wallMs: number,
  maxAgeMs: number,
): Readonly<Record<string, unknown>> {
  const json = jsonIn(text ?? '');
  const isFresh = isObject(json) && json.format === FORMAT.dashboard && Math.abs(wallMs - Number(json.atMs)) < maxAgeMs;
  return isFresh ? json : {};
}

export const hasDashboard = (text: string | null, wallMs: number): boolean =>
  'atMs' in freshObjectIn(text, wallMs, DASHBOARD_AGE_MS);

export function reportText(nodes: readonly Utilization[], wallMs: number): string {
  const values = perResource((resource) => {
    const sorted = nodes.flatMap((node) => node[resource] ?? []).sort((a, b) => a - b);
    const step = (sorted.length - 1) / (MAX_VALUES - 1);
    return step <= 1 ? sorted : Array.from({ length: MAX_VALUES }, (_, rank) => sorted[Math.round(rank * step)]);
  });
  return JSON.stringify({ format: FORMAT.dashboard, atMs: Math.round(wallMs), ...values });
}

/** A node has written the report, so anything but a limited number of percentages is left out. */
export function reportIn(text: string | null, wallMs: number): PerResource<readonly number[]> {
  const json = freshObjectIn(text, wallMs, REPORT_AGE_MS);
  return perResource((resource) => [json[resource]].flat().filter(isPercent).slice(0, MAX_VALUES));
}
