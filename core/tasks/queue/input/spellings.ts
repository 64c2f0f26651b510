/**
 * Says how a task's options were read, if their spelling has a second reading that the user may have meant. Such input
 * is valid, and programs rely on it, so it gets a note and no error. Each note names a spelling that leaves no doubt.
 */

import type { Field } from '../../../spec/field.ts';
import { countText, several, show } from '../../../text/format.ts';
import { showDuration } from '../../../text/values.ts';
import { HOUR_MS } from '../../../units.ts';
import { isLocalPath } from '../data/data-urls.ts';
import type { TaskInput } from './task-options.ts';
import { readDuration } from './units.ts';

/** @param written the task as the user wrote it, and `task` is what its readers have made of that */
export function spellingNotes(written: Field, task: TaskInput): string[] {
  const durations = ['expected', 'timeLimit', 'suspendInterval', 'stopTimeout'].map((key) => written.at(key));
  const checkpoint = written.at('checkpoint');
  if (!checkpoint.absent && typeof checkpoint.json === 'object') durations.push(checkpoint.at('interval'));
  return [
    arrayNote(String(written.at('array').json), task.array?.indexes ?? []),
    ...durations.map(durationNote),
    ...['disk', 'memory', 'gpuMemory'].map((key) => thousandsNote(written.at(key))),
    ...Object.entries(task.each ?? {}).map(([name, values]) => {
      const slip = findSlip(values);
      return slip && `the sweep's variable ${name} has ${slip}.`;
    }),
    ...Object.entries(task.env).map(([name, value]) => variableNote(name, value)),
    folderNote('output', task.output),
    folderNote('checkpoint', task.checkpoint?.folder),
    ...task.data.map(dataNote),
    commandNote(task.command ?? []),
  ].filter((note) => note !== null);
}

/** Many languages write a thousand as 1.000. Eighths such as 1.125 are more likely meant as fractions. */
function thousandsNote({ json }: Field): string | null {
  const [written, amount = '', unit] =
    /^([1-9]\d{0,2}\.(?![16]25|[38]75)\d{3}) ?([a-z]+)$/i.exec(String(json).trim()) ?? [];
  if (written === undefined) return null;
  return `the size ${written} means ${Number(amount)} ${unit}, because the period is a decimal point. For thousands, write ${amount.replace('.', '')}${unit}.`;
}

function arrayNote(text: string, indexes: readonly number[]): string | null {
  const [list = ''] = text.split('%');
  const [first = 0] = indexes;
  const has = `the array ${list} has ${countText(indexes.length, 'task')}`;
  if (/^\d+$/.test(list) && first > 1)
    return `${has}, with the index ${first}. For ${first} tasks, write 0-${first - 1}.`;
  // A list such as 100,200 is no number, because it would exceed the highest index.
  if (/\d,0\d\d(?!\d)|^(\d+-)?\d\d?,\d{3}(:\d+)?$|^\d\d?,\d{3}-\d\d?,\d{3}$/.test(list)) {
    return `${has}, because a comma separates indexes: ${several(indexes.map(String))}. Write thousands without a comma.`;
  }
  if (/(^|[,-])0\d/.test(list))
    return `the array ${list} has indexes without leading zeros: ${several(indexes.map(String), 3)}.`;
  return null;
}

function durationNote(field: Field): string | null {
  const text = typeof field.json === 'string' ? field.json.trim() : '';
  const [, days, hours] = /^(\d+)-(\d+(?::\d+)?)$/.exec(text) ?? [];
  const [, whole, minutes] = /^(\d+)\.(?!25|50)([0-5][05]) ?h$/.exec(text) ?? [];
  if (days === undefined && (whole === undefined || minutes === '00')) return null;
  const read = `the time ${text} means ${hoursText(readDuration(field))}`;
  return days === undefined
    ? `${read}, because it has a decimal point. For ${Number(minutes)} minutes, write ${whole}h${minutes}m.`
    : `${read}, because it is DAYS-HOURS as in Slurm, not a range. For hours, write ${hours?.replace(':', 'h')}${hours?.includes(':') ? 'm' : 'h'}.`;
}

function hoursText(ms: number): string {
  const rest = ms % HOUR_MS;
  return `${ms < HOUR_MS ? '' : `${(ms - rest) / HOUR_MS}h`}${rest === 0 && ms > 0 ? '' : showDuration(rest)}`;
}

/** Describes the values of a sweep's variable if they are probably not what the user has meant. */
function findSlip(values: readonly string[]): string | null {
  const [first = ''] = values;
  const listed = `${values.length === 1 ? 'only the value' : 'the values'} ${several(values.map(show))}`;
  if (values.includes('')) return 'an empty value';
  if (isEnclosed(first, values.at(-1) ?? '', values.length))
    return `${listed}. Brackets and quotes are part of a value`;
  if (!first.includes('=') && values.some((value) => /(^|[\s;])[A-Za-z_]\w*=/.test(value))) {
    return `${listed}. For another variable, repeat --each`;
  }
  const padded = values.find((value) => value !== value.trim());
  if (padded !== undefined) return `the value ${show(padded)}, with its spaces`;
  if (values.some((value, at) => /^0\d+$/.test(value) && /^-?(0|[1-9]\d{0,2})$/.test(values[at - 1] ?? ''))) {
    return `${listed}, because each comma starts a value. Write numbers as 0.01 or 1000`;
  }
  if (new Set(values).size < values.length) return 'a value twice, so some tasks are identical';
  const isRange = values.length === 1 ? RANGE.test(first) : values.some((value) => /^(\.\.\.?|…)$/.test(value));
  if (isRange) return `${listed}. Ranges are not expanded, so list each value`;
  if (values.length > 1) return null;
  if (/[\s,;|]/.test(first)) return `${listed}. Separate values by commas, or in a file as the entries of a list`;
  return /[*?]/.test(first) ? `${listed}. Wildcards are not expanded, so list each value` : null;
}

/** Matches `1-5`, `1..5`, `{1..5}`, `0.1:0.5:0.1`, and `range(5)`. */
const RANGE = /^(\{?\d[\d.]{0,20}((-|:|\.\.)\d[\d.]{0,20}){1,2}\}?|range\(\d+\))$/;

/** True if the list was written in the syntax of a program. Values with brackets of their own close them themselves. */
function isEnclosed(first: string, last: string, count: number): boolean {
  if (/^(["']).*\1$/s.test(first)) return true;
  const opener = /^\w*[[({]|^["']/.exec(first)?.[0].at(-1) ?? '';
  const closer = { '[': ']', '(': ')', '{': '}' }[opener] ?? opener;
  if (opener === '' || !last.endsWith(closer)) return false;
  return count === 1 ? opener === '[' : !first.endsWith(closer);
}

/** Slurm's --export takes several variables at once. The note omits the value, which can be a secret. */
function variableNote(name: string, value: string): string | null {
  const other = /^[^=\n]*[, ]([A-Z_][A-Z\d_]{0,40})=[^=]/.exec(value)?.[1];
  return other === undefined
    ? null
    : `the value of ${name} includes "${other}=" and what follows. For another variable, repeat --env.`;
}

function folderNote(option: 'output' | 'checkpoint', folder = ''): string | null {
  const read = `the ${option} ${show(folder)} is one folder with exactly this name`;
  if (/[,*]|^[~$]/.test(folder)) return `${read}. For all files that the task writes, use "." instead.`;
  if (/^(none|false|off|no)$/.test(folder)) return `${read}. For no ${option}, leave out the option.`;
  if (option === 'output') return null;
  if (/^\d+(s|m|min|h)$/.test(folder)) return `${read}. For the time between checkpoints, use --checkpoint-interval.`;
  return null;
}

function dataNote(url: string): string | null {
  if (isLocalPath(url)) return null;
  if (/,(s3:\/\/|task:)/.test(url)) return `the data ${show(url)} is one prefix. For several, repeat --data.`;
  return url.includes('*')
    ? `the data ${show(url)} is read as a literal prefix, because wildcards are not expanded.`
    : null;
}

function commandNote(command: readonly string[]): string | null {
  const operator = command.find((word) => /^(&&|\|\|?|2?>>?|2>&1|<)$/.test(word));
  return operator === undefined
    ? null
    : `the command runs without a shell, so ${operator} is an argument. For a shell, use sh -c '...'.`;
}
