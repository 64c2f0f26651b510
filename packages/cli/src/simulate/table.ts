import { textWidth, wrap } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import type { Estimate, PolicyReport, SimulationReport } from '@synkti/simulator';
import pc from 'picocolors';
import { type Column, tableLines, terminalWidth } from '../table.ts';

interface Figure {
  readonly title: string;
  readonly cell: (policy: PolicyReport, report: SimulationReport) => string;
}

const metric = (title: string, key: string, digits: number): Figure => ({
  title,
  cell: (policy) => shown(policy.metrics[key], digits),
});

const saved: Figure = {
  title: 'saved %',
  cell: (policy, report) => (policy.policy === report.baseline ? 'baseline' : shown(policy.savedPercent, 1)),
};

const COLUMNS: Readonly<Record<SimulationReport['options']['workload'], readonly Figure[]>> = {
  tasks: [
    metric('cost $', 'costUsd', 2),
    saved,
    {
      title: 'diff. $',
      cell: (policy, report) => (policy.policy === report.baseline ? '' : shown(policy.versusBaseline.costUsd, 2)),
    },
    metric('done', 'completed', 1),
    metric('interrupted', 'interruptions', 1),
    metric('restarts', 'restarts', 1),
    metric('lost h', 'lostHours', 2),
    metric('mean h', 'meanFlowHours', 2),
    metric('slowdown', 'meanSlowdown', 4),
    metric('idle $', 'idleUsd', 2),
  ],
  job: [
    metric('cost $', 'costUsd', 2),
    saved,
    metric('missed', 'missed', 3),
    metric('finished h', 'finishedHours', 1),
    metric('changeovers', 'changeovers', 1),
    metric('interrupted', 'interruptions', 1),
    metric('spot h', 'spotHours', 1),
    metric('on-demand h', 'onDemandHours', 1),
  ],
  service: [
    metric('cost $', 'costUsd', 2),
    saved,
    metric('available %', 'availabilityPercent', 2),
    metric('dropped %', 'droppedPercent', 3),
    metric('slow %', 'slowPercent', 3),
    metric('interrupted', 'interruptions', 1),
    metric('ready', 'meanReady', 2),
  ],
  scaling: [
    metric('cost $', 'costUsd', 2),
    saved,
    metric('node-hours', 'nodeHours', 0),
    metric('p99 ms', 'p99Ms', 0),
    metric('dropped %', 'droppedPercent', 3),
    metric('overload s', 'overloadedSeconds', 0),
    metric('turns', 'turns', 1),
    metric('interrupted', 'interruptions', 1),
  ],
};

/** Formats means with the half-width of their 95% intervals, one row per policy. */
export function resultTable(report: SimulationReport): string {
  const columns = COLUMNS[report.options.workload].map(({ title, cell }) => ({
    head: title,
    value: (policy: PolicyReport) => cell(policy, report),
  }));
  return tables(report.policies, { head: 'policy', value: ({ policy }) => policy }, columns);
}

/** Formats the savings by trace, for a job on several traces. */
export function groupTable(report: SimulationReport): string | null {
  const groups = report.policies[0]?.groups ?? [];
  if (groups.length < 2) return null;
  const others = report.policies.filter((policy) => policy.policy !== report.baseline);
  const columns = others.map(({ policy, groups: saved }) => ({
    head: policy,
    value: (g: number) => shown(saved[g]?.savedPercent, 1),
  }));
  return tables([...groups.keys()], { head: 'saved %', value: (g) => groups[g]?.name ?? '' }, columns);
}

/** Puts columns that do not fit beside the others into more tables, each with the first column. */
function tables<T>(rows: readonly T[], first: Column<T>, columns: readonly Column<T>[]): string {
  const right = columns.map((column) => ({ ...column, right: true }));
  const width = terminalWidth();
  const linesOf = (some: readonly Column<T>[]): string[] => tableLines(rows, [first, ...some], width, pc);
  const parts: Column<T>[][] = [];
  for (const column of right) {
    const last = parts.at(-1) ?? [];
    const isTooWide = linesOf([...last, column]).some((line) => textWidth(line) > width);
    if (last.length === 0 || isTooWide) parts.push([column]);
    else last.push(column);
  }
  return parts.map((part) => linesOf(part).join('\n')).join('\n\n');
}

function shown(value: Estimate | undefined, digits: number): string {
  if (value === undefined) return '';
  const mean = value.mean.toFixed(digits);
  return value.ci95 === null ? mean : `${mean} ±${value.ci95.toFixed(digits)}`;
}

export function headline(report: SimulationReport): string {
  const o = report.options;
  const market =
    o.traces.length > 0
      ? `${countText(o.traces.length, 'recorded trace')}, on-demand $${o.onDemandPrice}, spot $${o.spotPrice} unless a trace has prices`
      : `${o.market === 'ou' ? 'variable' : 'constant'} market, ${countText(o.zones * o.types, 'pool')}, ` +
        `spot $${o.spotPrice}, on-demand $${o.onDemandPrice}, ${o.preemptionRate} interruptions/h`;
  const what =
    o.workload === 'tasks'
      ? `${countText(o.tasks, 'task')}, ${o.duration} h, ${o.bandwidthGbps} Gbit/s, billed by ${o.billing}`
      : o.workload === 'job'
        ? `${o.workHours} h of work in ${o.deadlineHours} h, changeover ${o.changeoverHours} h`
        : o.workload === 'service'
          ? `${countText(o.replicas, 'replica')}, ${o.duration} h`
          : `load ${o.load}, target ${100 * o.utilization}% of ${o.replicaRate} requests/s per node`;
  const text = `${what}; ${market}; seed ${o.seed}, ${countText(o.runs, 'run')}${o.workload === 'job' ? ' per trace' : ''}`;
  return wrap(text, 80).join('\n');
}
