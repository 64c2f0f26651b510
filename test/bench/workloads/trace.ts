/** Reads a recorded workload. docs/figures.md describes the format. */
import { NO_RESOURCES, type Resources } from '../../../core/resources.js';
import { BOUNDS } from '../../../core/tasks/queue/fields.js';
import { SECOND_MS } from '../../../core/units.js';
import { lowestPrice } from './prices.js';

export interface TraceTask {
  readonly submitMs: number;
  readonly workMs: number;
  readonly need: Resources;
  /** The positions of the tasks that must end first. */
  readonly after: readonly number[];
}

export class BadInput extends Error {}

const COLUMNS = ['submit_s', 'run_s', 'cpus', 'memory_mib', 'after'] as const;
const HEADER = COLUMNS.join(',');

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
  if (cpus === 0 || memoryMiB === 0) return 'cpus and memory_mib must be above 0.';
  const need = { ...NO_RESOURCES, cpus, memoryMiB: Math.ceil(memoryMiB) };
  if (!Number.isFinite(lowestPrice(need))) return `No type of the cluster holds ${cpus} vCPUs and ${memoryMiB} MiB.`;

  const names = cells[4]?.match(/\S+/g) ?? [];
  const stray = names.find((name) => !/^\d+$/.test(name));
  if (stray !== undefined) return `after must have row numbers, but has "${stray}".`;
  const after = [...new Set(names.map(Number))];
  const later = after.find((row) => row >= earlier.length);
  if (later !== undefined) {
    return `Row ${earlier.length} waits for row ${later}. A task can wait only for earlier rows, so that there is no cycle.`;
  }
  if (after.length > BOUNDS.after) return `A task can wait for at most ${BOUNDS.after} others.`;
  // The command line refuses to wait for a task that has not been submitted.
  const submitMs = Math.max(Math.round(submitS * SECOND_MS), ...after.map((row) => earlier[row]?.submitMs ?? 0));
  return { submitMs, workMs: Math.round(runS * SECOND_MS), need, after };
}
