/** Reads a recorded workload. docs/figures.md describes the format. */
import { NO_RESOURCES, type Resources } from '@synkti/core/hardware/resources';
import { randomBetween, randomInt, seededRng } from '@synkti/core/rng';
import { tasksFrom } from '@synkti/core/tasks/queue/submission';
import { wallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { computing } from '../../dst/world/program.ts';
import { lowestPrice } from './prices.ts';

export interface TraceTask {
  readonly submitMs: number;
  readonly workMs: number;
  readonly need: Resources;
  /** What the task costs in the bound, in dollars per hour. */
  readonly price: number;
  /** The positions of the tasks that must end first. */
  readonly after: readonly number[];
}

export class BadInput extends Error {}

const COLUMNS = ['submit_s', 'run_s', 'cpus', 'memory_mib', 'after'] as const;
const HEADER = COLUMNS.join(',');

export const idOf = (row: number): string => `row${row}`;

/** The line of a task file. It has neither a checkpoint nor an expected time, because a trace does not tell them. */
export const lineOf = ({ workMs, need, after }: TraceTask, row: number): object => ({
  id: idOf(row),
  command: computing(workMs),
  cpus: need.cpus,
  memory: `${need.memoryMiB}MiB`,
  after: after.map(idOf),
});

/** @throws BadInput */
export function parseTrace(text: string, file: string): TraceTask[] {
  // Trimming also removes a byte order mark and carriage returns.
  const lines = text.split('\n').map((line, i) => ({ place: `${file}:${i + 1}`, line: line.trim() }));
  const [header, ...rows] = lines.filter(({ line }) => line !== '' && !line.startsWith('#'));
  if (header !== undefined && header.line.replaceAll(' ', '') !== HEADER) {
    throw new BadInput(`${header.place}: Expected the header ${HEADER}.`);
  }
  if (rows.length === 0) throw new BadInput(`${file} has no tasks.`);
  const tasks: TraceTask[] = [];
  for (const { place, line } of rows) {
    const task = parseRow(line, tasks);
    if (typeof task === 'string') throw new BadInput(`${place}: ${task}`);
    tasks.push(task);
  }
  if (tasks.every(({ workMs }) => workMs === 0)) throw new BadInput(`${file} has no task that takes any time.`);
  // A log may count its time from any moment.
  const firstMs = tasks.reduce((first, { submitMs }) => Math.min(first, submitMs), Number.POSITIVE_INFINITY);
  return tasks.map((task) => ({ ...task, submitMs: task.submitMs - firstMs }));
}

/** Returns the task, or a text with the problem. */
function parseRow(line: string, earlier: readonly TraceTask[]): TraceTask | string {
  const cells = line.split(',').map((cell) => cell.trim());
  if (cells.length < 4 || cells.length > 5) return `Expected ${HEADER}, but found ${cells.length} columns.`;
  const numbers = cells.slice(0, 4).map((cell) => (/^[\d.]/.test(cell) ? Number(cell) : Number.NaN));
  const wrong = numbers.findIndex((value) => !Number.isFinite(value));
  if (wrong >= 0) return `${COLUMNS[wrong]} must be a number that is not negative, but is "${cells[wrong]}".`;
  const [submitS = 0, runS = 0, cpus = 0, memoryMiB = 0] = numbers;
  const need = { ...NO_RESOURCES, cpus, memoryMiB: Math.ceil(memoryMiB) };
  const price = lowestPrice(need);
  if (!Number.isFinite(price)) return `No type of the cluster holds ${cpus} vCPUs and ${memoryMiB} MiB.`;

  const names = cells[4]?.match(/\S+/g) ?? [];
  const stray = names.find((name) => !/^\d+$/.test(name));
  if (stray !== undefined) return `after must have row numbers, but has "${stray}".`;
  const after = [...new Set(names.map(Number))];
  const later = after.find((row) => row >= earlier.length);
  if (later !== undefined) {
    return `Row ${earlier.length} waits for row ${later}. A task can wait only for earlier rows, so that there is no cycle.`;
  }
  // The command line refuses to wait for a task that has not been submitted.
  const submitMs = Math.max(Math.round(submitS * SECOND_MS), ...after.map((row) => earlier[row]?.submitMs ?? 0));
  const task = { submitMs, workMs: Math.round(runS * SECOND_MS), need, price, after };
  const unused = (): never => {
    throw new Error('The tasks of a trace have IDs, and neither variables nor folders.');
  };
  const context = { wallMs: wallMs(0), arrays: new Map(), newId: unused, variable: unused, pack: unused };
  const submitted = tasksFrom([lineOf(task, earlier.length)], context);
  return submitted.ok ? task : submitted.error.replace('Task 1: ', '');
}

/** Returns a trace with 40 tasks of mixed sizes that arrive within two hours, and a last one that waits for all of them. */
export function generatedTrace(): string {
  const rng = seededRng('trace');
  const rows = Array.from({ length: 40 }, (_, row) => {
    const cpus = 2 ** randomInt(rng, 5);
    return `${row * 180},${Math.round(randomBetween(rng, 60, 1_800))},${cpus},${cpus * 1024 * (1 + randomInt(rng, 6))},`;
  });
  return [HEADER, ...rows, `0,300,1,1024,${[...rows.keys()].join(' ')}`].join('\n');
}
