/** The script of a simulation's report. It draws the charts, and redraws them when the color scheme or width changes. */
import type { Chart } from '../report/page-data.ts';
import { pageData } from './dom.ts';

/** The page includes Plotly before this script. */
declare const Plotly: { react(id: string, data: readonly object[], layout: object, config: object): unknown };

interface Colors {
  readonly text: string;
  readonly line: string;
  readonly grid: string;
  readonly background: string;
}

/** The parts of a chart's layout that this script extends. */
interface OwnLayout {
  readonly legend?: object;
  readonly xaxis?: AxisLayout;
  readonly yaxis?: AxisLayout;
  readonly yaxis2?: AxisLayout;
}

interface AxisLayout {
  readonly title?: object;
}

const charts = pageData<readonly Chart[]>('charts');
const darkScheme = matchMedia('(prefers-color-scheme: dark)');
const narrowScreen = matchMedia('(max-width: 600px)');

/** Plotly does not understand CSS variables, so it needs their current values. */
function readColors(): Colors {
  const style = getComputedStyle(document.documentElement);
  const color = (variable: string): string => style.getPropertyValue(variable).trim();
  return { text: color('--fg'), line: color('--soft'), grid: color('--line'), background: color('--bg') };
}

function axisLayout(colors: Colors, own: AxisLayout = {}): object {
  return {
    gridcolor: colors.grid,
    zerolinecolor: colors.line,
    linecolor: colors.line,
    automargin: true,
    hoverformat: ',.2f',
    ...own,
    title: own.title && { ...own.title, font: { size: 12 } },
  };
}

function chartLayout({ layout, heightPx }: Chart, colors: Colors, isNarrow: boolean): object {
  const { legend, xaxis, yaxis, yaxis2 } = layout as OwnLayout;
  const margin = { l: isNarrow ? 40 : 60, r: isNarrow ? 12 : 24, t: 16, b: 48 };
  const plotHeightPx = Math.max(80, heightPx - margin.t - margin.b);
  return {
    ...layout,
    height: heightPx,
    autosize: true,
    paper_bgcolor: colors.background,
    plot_bgcolor: colors.background,
    font: { color: colors.text, size: isNarrow ? 12 : 13 },
    margin,
    dragmode: isNarrow ? false : 'zoom',
    // The legend is 64 px below the plot. Plotly takes its position as a fraction of the plot's height.
    legend: { orientation: 'h', y: -64 / plotHeightPx, yanchor: 'top', ...legend },
    xaxis: axisLayout(colors, xaxis),
    yaxis: axisLayout(colors, yaxis),
    ...(yaxis2 && { yaxis2: axisLayout(colors, yaxis2) }),
  };
}

function draw(): void {
  const colors = readColors();
  const isNarrow = narrowScreen.matches;
  for (const chart of charts) {
    const displayModeBar = isNarrow ? false : 'hover';
    // By default, Plotly has a button that uploads the chart and its data to its makers.
    const config = { responsive: true, displaylogo: false, showSendToCloud: false, displayModeBar };
    Plotly.react(chart.id, chart.data, chartLayout(chart, colors, isNarrow), config);
  }
  // Tests wait for this attribute.
  document.documentElement.dataset.drawn = String(charts.length);
}

draw();
darkScheme.addEventListener('change', draw);
narrowScreen.addEventListener('change', draw);
