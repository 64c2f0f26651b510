import { sumOf } from '@synkti/core/sum';
import { countText } from '@synkti/core/text/format';
import { HOUR_MS } from '@synkti/core/units';
import type { SimulationReport } from '../campaign/simulate.ts';
import type { Picture } from '../campaign/unit.ts';
import { conclusionOf } from './conclusion.ts';
import { COLORS, DASHES, nth, SERIES } from './page.ts';
import type { Chart } from './page-data.ts';

/** Charts of the events in the first run. */

const MAX_POOLS = 5;
const MAX_ROWS = 120;
const INTERRUPTION_MARKER = { symbol: 'x', size: 9, color: COLORS.vermilion } as const;

export function priceChart(report: SimulationReport): Chart | null {
  const pools = report.picture?.prices.slice(0, MAX_POOLS) ?? [];
  if (pools.length === 0) return null;
  const recorded =
    pools.every((pool) => pool.hazard.every((h) => h === 0 || h === 1)) && report.options.traces.length > 0;
  const data = pools.flatMap((pool, i) => {
    const hours = pool.usdPerHour.map((_, k) => (k * pool.stepMs) / HOUR_MS);
    const line = { color: nth(SERIES, i), dash: nth(DASHES, i), width: 1.6, ...(recorded ? { shape: 'hv' } : {}) };
    const shared = { type: 'scatter', mode: 'lines', name: pool.pool, x: hours, line, legendgroup: pool.pool };
    return [
      { ...shared, y: pool.usdPerHour },
      { ...shared, y: pool.hazard, yaxis: 'y2', showlegend: false },
    ];
  });
  const marks = interruptionMarks(report, pools);
  const market = `First run${report.options.traces.length > 0 ? '. In the lower chart, 1 means that the recording had no capacity' : ''}.`;
  return {
    id: 'prices',
    title: 'Price and interruption risk over time',
    note: marks === null ? market : `${market} ${marks.note}`,
    data: marks === null ? data : [...data, marks.series],
    layout: {
      xaxis: { title: { text: 'hours' }, anchor: 'y2' },
      yaxis: { title: { text: 'USD/h' }, hoverformat: '.4f', domain: [0.56, 1], rangemode: 'tozero' },
      yaxis2: {
        title: { text: recorded ? 'no capacity' : 'interruptions/h' },
        hoverformat: '.3~f',
        domain: [0, 0.44],
        rangemode: 'tozero',
      },
    },
    heightPx: 440,
  };
}

/** A series of markers, with the sentences that explain it. */
interface Marks {
  readonly series: object;
  readonly note: string;
}

/**
 * Marks the interruptions of one policy on the price lines, because each policy has its own instances. It takes Synkti's
 * policy if that had any. Interruptions in one step of a line share a marker, which limits the size of the page.
 * Returns null if the run recorded none. Only simulations of many tasks record their instances.
 */
function interruptionMarks(report: SimulationReport, pools: Picture['prices']): Marks | null {
  const affected = (report.picture?.timelines ?? [])
    .map(({ policy, timeline }) => ({ policy, lost: timeline.instances.filter((instance) => instance.interrupted) }))
    .filter(({ lost }) => lost.length > 0);
  const { own } = conclusionOf(report);
  const shown = affected.find(({ policy }) => policy === own) ?? affected[0];
  if (shown === undefined) return null;
  const points = pools.flatMap(({ pool, stepMs, usdPerHour }) => {
    const steps = shown.lost.filter((one) => one.pool === pool).map(({ toMs }) => Math.floor(toMs / stepMs));
    return usdPerHour
      .map((usd, k) => ({ hours: (k * stepMs) / HOUR_MS, usd, count: steps.filter((step) => step === k).length }))
      .filter(({ count }) => count > 0);
  });
  const marked = sumOf(points, ({ count }) => count);
  const outside = shown.lost.length - marked;
  const omitted = outside > 0 ? ` It had ${outside} more at times or in pools that the chart does not show.` : '';
  return {
    series: {
      type: 'scatter',
      mode: 'markers',
      name: 'interrupted',
      x: points.map(({ hours }) => hours),
      y: points.map(({ usd }) => usd),
      text: points.map(({ count }) => countText(count, 'interruption')),
      hovertemplate: '%{text} after about %{x:.1f} h<extra></extra>',
      marker: INTERRUPTION_MARKER,
    },
    note: `Crosses mark ${countText(marked, 'interruption')} of ${shown.policy}, and one cross can stand for several.${omitted}`,
  };
}

/** A series of horizontal lines. Null separates them. */
function lines(name: string, color: string, width: number) {
  const x: (number | null)[] = [];
  const y: (number | string | null)[] = [];
  return {
    series: { type: 'scatter', mode: 'lines', name, x, y, hoverinfo: 'skip', line: { color, width } },
    add(row: number | string, fromMs: number, toMs: number): void {
      if (toMs <= fromMs) return;
      // A line that is shorter than a pixel is not drawn, so one that continues the last one extends it.
      if (y.at(-2) === row && x.at(-2) === fromMs / HOUR_MS) x.splice(-2, 1, toMs / HOUR_MS);
      else {
        x.push(fromMs / HOUR_MS, toMs / HOUR_MS, null);
        y.push(row, row, null);
      }
    },
  };
}

/** One chart for Synkti's row, and one for the first other policy that is not the baseline. */
export function taskTimelines(report: SimulationReport): Chart[] {
  const all = report.picture?.timelines ?? [];
  const { own } = conclusionOf(report);
  const other = all.find(({ policy }) => policy !== own && (policy !== report.baseline || all.length === 1));
  const wanted = [all.find(({ policy }) => policy === own), other].filter((one) => one !== undefined);
  return wanted.map(({ policy, timeline }, index) => {
    const instances = [...timeline.instances].sort((a, b) => a.fromMs - b.fromMs || a.id - b.id).slice(0, MAX_ROWS);
    const rows = new Map(instances.map((instance, row) => [instance.id, row]));
    const spot = lines('spot instance', COLORS.sky, 9);
    const onDemand = lines('on-demand instance', COLORS.orange, 9);
    const starting = lines('starting up', COLORS.grey, 9);
    const tasks = lines('task', COLORS.blue, 1);
    instances.forEach(({ kind, fromMs, readyMs, toMs }, row) => {
      (kind === 'spot' ? spot : onDemand).add(row, fromMs, toMs);
      starting.add(row, fromMs, readyMs);
    });
    const packed = new Map<number, number>();
    for (const { instance, fromMs, toMs } of timeline.tasks) {
      const row = rows.get(instance);
      if (row === undefined) continue;
      const n = packed.get(instance) ?? 0;
      packed.set(instance, n + 1);
      tasks.add(row - 0.32 + (n % 9) * 0.08, fromMs, toMs);
    }
    const lost = instances.filter((instance) => instance.interrupted);
    const interrupted = {
      type: 'scatter',
      mode: 'markers',
      name: 'interrupted',
      x: lost.map((instance) => instance.toMs / HOUR_MS),
      y: lost.map((instance) => rows.get(instance.id)),
      text: lost.map((instance) => `instance ${instance.id}, ${instance.pool}`),
      hovertemplate: '%{text}: interrupted after %{x:.2f} h<extra></extra>',
      marker: INTERRUPTION_MARKER,
    };
    const cut = timeline.instances.length - instances.length;
    return {
      id: `timeline-${index}`,
      title: `Instances and tasks: ${policy}`,
      note: `First run, one row per instance${cut > 0 ? `, without the last ${cut}` : ''}. Thin lines are tasks.`,
      data: [spot.series, onDemand.series, starting.series, tasks.series, interrupted].filter(({ x }) => x.length > 0),
      layout: {
        xaxis: { title: { text: 'hours' } },
        yaxis: { title: { text: 'instance' }, autorange: 'reversed', showgrid: false, zeroline: false },
      },
      heightPx: Math.min(1000, 200 + instances.length * 14),
    };
  });
}

export function jobTimeline(report: SimulationReport): Chart | null {
  const picture = report.picture;
  if (picture === null || picture.capacity === null || picture.jobs.length === 0) return null;
  const { tickMs, zones } = picture.capacity;
  const rows = ['capacity', ...picture.jobs.map((job) => job.policy)];
  const available = lines('spot available', COLORS.green, 7);
  zones[0]?.forEach((_, tick) => {
    if (zones.some((zone) => zone[tick] === 1)) available.add('capacity', tick * tickMs, (tick + 1) * tickMs);
  });
  const spot = lines('on spot', COLORS.sky, 14);
  const onDemand = lines('on-demand', COLORS.orange, 5);
  for (const { policy, segments } of picture.jobs) {
    for (const { placement, fromMs, toMs } of segments) {
      if (placement.kind !== 'idle') (placement.kind === 'spot' ? spot : onDemand).add(policy, fromMs, toMs);
    }
  }
  return {
    id: 'job',
    title: 'The first job, by policy',
    note: 'Thick lines: spot. Thin lines: on-demand. No line: idle or complete.',
    data: [available.series, spot.series, onDemand.series],
    layout: {
      xaxis: { title: { text: 'hours' } },
      yaxis: { type: 'category', categoryorder: 'array', categoryarray: [...rows].reverse(), automargin: true },
    },
    heightPx: 150 + rows.length * 40,
  };
}
