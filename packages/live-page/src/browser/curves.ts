/** Draws the curves of a task or a sweep with uPlot, and the list from which the user picks a task of a sweep. */
import uPlot from 'uplot';
import type { ChartCard, CurvesCard, RunCard } from '../task-cards.ts';
import { drawCommands } from './commands.ts';
import { append, appendButton, element, type ItemView, KeyedList, setText } from './dom.ts';
import { drawState } from './task-table.ts';

const HEIGHT = 220;
const COLORS = ['#2f7ed8', '#e8710a', '#1e9e6a', '#d6409f', '#8e6bd9', '#a38a00', '#0aa2b5', '#e5484d', '#8d8d8d'];
const DASHES = [[], [7, 4], [2, 3], [10, 3, 2, 3]];
/** Values that span more than this factor get a logarithmic axis, so that a diverged run does not flatten the others. */
const LINEAR_SPAN = 1_000;

let card: CurvesCard = { charts: [], runs: [], note: '' };
let picked: string | null = null;
const hidden = new Set<string>();
let drawnCommands = '';

const charts = new KeyedList<ChartCard>(element('charts'), createChart);
const runs = new KeyedList<RunCard>(element('runs'), createRun);

const placeOf = (task: string): number =>
  Math.max(
    0,
    card.runs.findIndex(({ id }) => id === task),
  );
const colorOf = (task: string): string => COLORS[placeOf(task) % COLORS.length] ?? '';
const dashOf = (task: string): number[] => DASHES[Math.floor(placeOf(task) / COLORS.length) % DASHES.length] ?? [];
const styleOf = (name: string): string => getComputedStyle(document.body).getPropertyValue(name);

function shortText(value: number, digits: number): string {
  const rounded = Number(value.toPrecision(digits));
  return rounded !== 0 && Math.abs(Math.log10(Math.abs(rounded)) - 1) > 4.5 ? rounded.toExponential() : String(rounded);
}

export function drawCurves(next = card): void {
  card = next;
  const run = card.runs.find(({ id }) => id === picked);
  picked = run?.id ?? null;
  element('curves').hidden = card.charts.length + card.runs.length === 0;
  element('curves-legend').hidden = card.charts.length === 0;
  setText(element('curves-note'), card.note);
  runs.draw(card.runs);
  charts.draw(card.charts);
  const json = JSON.stringify(run?.commands ?? []);
  if (json !== drawnCommands) drawCommands(element('run-commands'), run?.commands ?? []);
  drawnCommands = json;
  element('run').hidden = run === undefined;
  setText(element('run-link'), `Open ${picked}`);
  element<HTMLAnchorElement>('run-link').hash = `task=${picked}`;
}

function pick(task: string | null): void {
  picked = task;
  drawCurves();
}

function createRun({ id }: RunCard): ItemView<RunCard> {
  const root = append(element('runs'), 'li');
  const box = append(root, 'input');
  Object.assign(box, { type: 'checkbox', checked: !hidden.has(id), ariaLabel: `Draw ${id}` });
  box.addEventListener('change', () => {
    hidden[box.checked ? 'delete' : 'add'](id);
    drawCurves();
  });
  const button = appendButton(root);
  button.addEventListener('click', () => pick(picked === id ? null : id));
  const [swatch, , state, text] = [
    append(button, 'i'),
    append(button, 'b', id),
    append(button, 'span'),
    append(button, 'small'),
  ];
  return {
    root,
    update(run) {
      swatch.style.borderTop = `3px ${dashOf(id).length === 0 ? 'solid' : 'dashed'} ${colorOf(id)}`;
      button.setAttribute('aria-pressed', String(picked === id));
      drawState(state, run.state);
      setText(text, run.text);
    },
  };
}

/** The chart gets converted values, because the logarithmic axis of uPlot takes neither zero nor all magnitudes. */
function scaleOf(values: readonly number[]) {
  const sizes = values.map(Math.abs).sort((a, b) => a - b);
  const [median = 0, largest = 0] = [sizes[sizes.length >> 1], sizes.at(-1)];
  if (values.every((value) => value > 0) && largest > LINEAR_SPAN * (sizes[0] ?? 0))
    return { isLog: true, to: Math.log10, from: (y: number) => 10 ** y };
  if (largest > LINEAR_SPAN ** 2 * Math.max(1, Math.min(median, LINEAR_SPAN)))
    return { isLog: true, to: Math.asinh, from: Math.sinh };
  return { isLog: false, to: Number, from: Number };
}

function rangeOf(values: readonly number[], margin: number): uPlot.Range.MinMax {
  const [low = 0, high = 0] = values.reduce(
    ([a, b], one) => [Math.min(a ?? one, one), Math.max(b ?? one, one)],
    [] as number[],
  );
  // uPlot finds no ticks for a range that is tiny beside its values.
  const room = Math.max(
    (high - low) * margin,
    Math.abs(high) * 1e-6,
    high === low ? Math.min(1, Math.abs(high)) / 2 : 0,
    1e-12,
  );
  return [low - room, high + room];
}

function createChart({ name, axis }: ChartCard): ItemView<ChartCard> {
  const root = append(element('charts'), 'figure');
  const caption = append(root, 'figcaption');
  append(caption, 'b', name);
  const [about, box, reading] = [append(caption, 'small'), append(root, 'div'), append(root, 'small', '', 'point')];
  box.role = 'img';
  let [plot, drawn]: [uPlot | null, string] = [null, ''];
  new ResizeObserver(() => plot?.setSize({ width: box.clientWidth, height: HEIGHT })).observe(box);
  return {
    root,
    update(chart) {
      const lines = chart.lines.filter(({ task }) => !hidden.has(task));
      const json = JSON.stringify([lines, picked, card.runs.map(({ id }) => id), styleOf('--line')]);
      if (json === drawn) return;
      drawn = json;
      const values = lines.flatMap(({ y }) => y.filter((value) => typeof value === 'number'));
      const scale = scaleOf(values);
      setText(about, ` by ${axis}${scale.isLog ? ', logarithmic' : ''}`);
      box.ariaLabel = `${name}: ${lines.map(({ task, y }) => `${task} ends at ${y.at(-1)}`).join(', ')}`;
      plot?.destroy();
      plot = lines.length === 0 ? null : createPlot(box, lines, scale, rangeOf(values.map(scale.to), 0.08));
      const shown = plot;
      const point = ({ offsetX, offsetY, type }: MouseEvent): void => {
        const nearest = shown && nearestPoint(shown, lines, scale.to, offsetX, offsetY);
        if (!nearest) return;
        const { task, x, y } = nearest;
        setText(
          reading,
          `${card.runs.length > 0 ? `${task}: ` : ''}${y} at ${axis === 'step' ? `step ${x}` : `${x} s`}`,
        );
        if (type === 'click') pick(task);
      };
      for (const type of ['mousemove', 'click'] as const) plot?.over.addEventListener(type, point);
    },
  };
}

type Lines = ChartCard['lines'];

function createPlot(
  box: HTMLElement,
  lines: Lines,
  scale: ReturnType<typeof scaleOf>,
  range: uPlot.Range.MinMax,
): uPlot {
  const grid = { stroke: styleOf('--line'), width: 1 };
  const axis = { stroke: styleOf('--soft'), grid, ticks: grid };
  const label = (y: number): string => shortText(scale.from(y), scale.isLog ? 2 : 7);
  const series = lines.map(({ task }) => ({
    facets: [{ scale: 'x' }, { scale: 'y' }],
    stroke: colorOf(task),
    pxAlign: 0,
    dash: dashOf(task),
    width: task === picked ? 2.5 : 1.5,
    alpha: picked === null || task === picked ? 1 : 0.3,
  }));
  const options: uPlot.Options = {
    // In this mode, each line has its own steps.
    mode: 2,
    width: box.clientWidth,
    height: HEIGHT,
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: {
        time: false,
        range: rangeOf(
          lines.flatMap(({ x }) => x),
          0.02,
        ),
      },
      y: { range },
    },
    axes: [
      { ...axis, size: 30, space: 70, values: (_, ticks) => ticks.map((x) => shortText(x, 9)) },
      { ...axis, size: 64, values: (_, ticks) => ticks.map(label) },
    ],
    series: [{}, ...series],
    hooks: { draw: [(plot) => drawMarks(plot, lines, scale.to)] },
  };
  const data = lines.map(({ x, y }) => [x, y.map((value) => (typeof value === 'number' ? scale.to(value) : null))]);
  return new uPlot(options, [null, ...data] as unknown as uPlot.AlignedData, box);
}

/** Marks the resumes, the values that are not finite, and the points that no line connects. */
function drawMarks(plot: uPlot, lines: Lines, to: (value: number) => number): void {
  const { ctx, bbox } = plot;
  const size = 12 * devicePixelRatio;
  ctx.save();
  Object.assign(ctx, { font: `bold ${size}px sans-serif`, textAlign: 'center', textBaseline: 'middle' });
  for (const { task, x, y, resumes } of lines) {
    ctx.fillStyle = colorOf(task);
    const mark = (text: string, at: number, top: number): void => ctx.fillText(text, plot.valToPos(at, 'x', true), top);
    for (const at of resumes) {
      ctx.fillRect(plot.valToPos(at, 'x', true), bbox.top, devicePixelRatio, bbox.height);
      mark('▲', at, bbox.top + bbox.height - size / 2);
    }
    for (const [at, value] of y.entries()) {
      if (typeof value !== 'number') mark('✕', x[at] ?? 0, bbox.top - size / 2);
      else if (typeof y[at - 1] !== 'number' && typeof y[at + 1] !== 'number')
        mark('●', x[at] ?? 0, plot.valToPos(to(value), 'y', true));
    }
  }
  ctx.restore();
}

function nearestPoint(plot: uPlot, lines: Lines, to: (value: number) => number, left: number, top: number) {
  const points = lines.flatMap(({ task, x, y }) =>
    y.map((value, at) => {
      const height = typeof value === 'number' ? plot.valToPos(to(value), 'y') : 0;
      return { task, x: x[at], y: value, distance: Math.hypot(plot.valToPos(x[at] ?? 0, 'x') - left, height - top) };
    }),
  );
  return points.reduce((a, b) => (b.distance < a.distance ? b : a));
}
