/** The texts in which `synkti tasks show` and `--continue` describe the values of options. */
import { showSpan, timeText } from '../../../../text/format.ts';
import { shellWord } from '../../../../text/split-command.ts';
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '../../../../units.ts';
import { carriedText, sourceOf } from '../../continuation/continuation.ts';
import { isOfRelease } from '../../files/run-layout.ts';
import type { TaskSpec } from '../../task.ts';

export const computation = (ms: number | null = null): string | null =>
  ms === null ? null : `${showSpan(ms)} of computation`;

export function timeLimitText({ timeLimitMs, timeLimitFor }: TaskSpec): string | null {
  const text = computation(timeLimitMs);
  return text !== null && timeLimitFor === 'kept-work' ? `${text}, without lost work` : text;
}

export function deadlineText({ deadline }: TaskSpec, nowMs: number): string | null {
  if (deadline === null) return null;
  const leftMs = deadline.atMs - nowMs;
  return `${timeText(deadline.atMs)} UTC, ${leftMs > 0 ? `in ${showSpan(leftMs)}` : 'past'}`;
}

export function checkpointText({ checkpoint, suspend }: TaskSpec): string | null {
  if (checkpoint === null) return null;
  const when = checkpoint.intervalMs === null ? 'on request' : `every ${showSpan(checkpoint.intervalMs)}`;
  const pauses = checkpoint.pause === true ? ', with pauses' : '';
  const resumes = checkpoint.resume === undefined ? '' : `; resumes from ${checkpoint.resume.pattern}`;
  const what = checkpoint.isAutomatic === true ? 'what the program saves' : checkpoint.folder;
  if (suspend !== true) return `${what}, ${when} and after an interruption notice${pauses}${resumes}`;
  return `its memory and files, ${checkpoint.intervalMs === null ? '' : `${when} and `}after an interruption notice`;
}

export function continuesText(spec: TaskSpec): string | null {
  const { continues } = spec;
  const source = sourceOf(spec);
  if (continues === undefined) return null;
  if (source === null) return `${continues.id}, but starts from the beginning`;
  return continues.carried === undefined
    ? `from the last checkpoint of ${source.id}`
    : `${source.id}, which ${carriedText(continues)}`;
}

export const words = (list: readonly string[] = []): string | null =>
  list.length === 0 ? null : list.map(shellWord).join(' ');
export const usersFiles = (paths: readonly string[]): string[] => paths.filter((path) => !isOfRelease(path)).sort();
export const size = (mib: number): string | null =>
  mib === 0 ? null : mib % 1024 === 0 ? `${mib / 1024}GiB` : `${mib}MiB`;

export function span(ms: number | null = null): string | null {
  if (ms === null) return null;
  const units = Object.entries({ h: HOUR_MS, m: MINUTE_MS, s: SECOND_MS });
  const [unit, unitMs] = units.find(([, one]) => ms >= one && ms % one === 0) ?? ['ms', 1];
  return `${ms / unitMs}${unit}`;
}
