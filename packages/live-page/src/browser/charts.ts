/**
 * Draws the timeline's three charts as SVG paths. In their coordinates, x is the index of a sample, and y runs from 0 at
 * the top to 100 at the bottom.
 */
import { MINUTE_MS } from '@synkti/core/units';
import { element } from './dom.ts';
import { numberText } from './format.ts';
import { parts } from './state.ts';

/** A null sample is unknown, and leaves a gap in the chart. */
type Samples = readonly (number | null)[];

const AREA_HEIGHT = 94;
/** With more samples than this, bars become wider than one sample, so that a single failure stays visible. */
const MAX_BARS = 150;

export function drawCharts(): void {
  const { axis, head } = parts;
  element('axis').hidden = axis === null;
  if (axis === null) return;
  const width = (axis.endMs - axis.startMs) / axis.everyMs;
  const drawChart = (id: string, paths: readonly string[], label: string): void => {
    const svg = element<SVGElement>(id);
    svg.setAttribute('viewBox', `0 0 ${width} 100`);
    svg.setAttribute('aria-label', label);
    for (const [index, path] of paths.entries()) svg.children[index]?.setAttribute('d', path);
  };

  const healthy = known(axis.healthy);
  const healthyPaths = areaPaths(axis.healthy, Math.max(head.desired, ...healthy), 'steps');
  drawChart('healthy', healthyPaths, `healthy nodes, at least ${Math.min(...healthy)}`);

  const peakRate = Math.max(0, ...known(axis.requests));
  const requestsPaths = areaPaths(axis.requests, 1.1 * Math.max(1, peakRate), 'lines');
  drawChart('requests', requestsPaths, `requests per second, up to ${numberText(peakRate)}`);

  const failing = axis.failed.filter((count) => count > 0).length;
  const unit = axis.everyMs < MINUTE_MS ? 'seconds' : 'minutes';
  drawChart(
    'failures',
    [barsPath(axis.failed, width)],
    `requests failed in ${failing} of ${axis.failed.length} ${unit}`,
  );
}

const known = (samples: Samples): number[] => samples.filter((sample) => sample !== null);

/**
 * Returns the paths of the area, of its upper edge, and of the gaps between known samples. An outline of the whole area
 * would fall to zero at each gap, like an outage.
 */
function areaPaths(samples: Samples, maximum: number, shape: 'steps' | 'lines'): string[] {
  let [area, line, gaps] = ['', '', ''];
  /** Where the last known sample ends. */
  let endX: number | null = null;
  for (const [x, sample] of samples.entries()) {
    if (sample === null) continue;
    const y = (100 - (AREA_HEIGHT * sample) / maximum).toFixed(1);
    const startsRun = x !== endX;
    const edge = shape === 'steps' || startsRun ? `V${y}H${x + 1}` : `L${x + 1} ${y}`;
    area += `${startsRun ? `M${x} 100` : ''}${edge}${(samples[x + 1] ?? null) === null ? 'V100z' : ''}`;
    line += `${startsRun ? `M${x} ${y}` : ''}${edge}`;
    if (startsRun && endX !== null) gaps += `M${endX} 0H${x}V100H${endX}z`;
    endX = x + 1;
  }
  return [area, line, gaps];
}

/** Returns a path with a bar for each count above zero. Even the lowest bar fills 40% of the height. */
function barsPath(counts: readonly number[], chartWidth: number): string {
  const maximum = Math.max(1, ...counts);
  const barWidth = Math.max(1, chartWidth / MAX_BARS);
  const bar = (count: number, x: number): string =>
    count === 0 ? '' : `M${x} 100V${(60 - (60 * count) / maximum).toFixed(0)}h${barWidth}V100z`;
  return counts.map(bar).join('');
}
