/**
 * A trace lists what a program has printed and written, and when. The trace of the undisturbed run is a map of the program's
 * work: it shows where the last step begins, and how far another run has come. The running time alone cannot tell that,
 * because it includes each restart, and grows with the load of the machine. Pure.
 */
import { SECOND_MS } from '@synkti/core/units';
import { withoutNumbers } from './fields.ts';

/** A line of the log, a version of a file, or a replacement of the checkpoint marker. */
export interface Sighting {
  readonly kind: 'line' | 'file' | 'marker';
  /** The time since the start of the execution's program. */
  readonly atMs: number;
  /** The path of a file in the working folder. It is empty for the other kinds. */
  readonly path: string;
  /** The line, or the size and a digest of the file. */
  readonly value: string;
}

export interface ExecutionTrace {
  readonly sightings: readonly Sighting[];
  /** How long its program has run. */
  readonly ranMs: number;
  /** True if the program has printed so much that some of its lines are missing. */
  readonly hasGaps?: boolean;
}

/** The executions of a task, in order. */
export type Trace = readonly ExecutionTrace[];

/** What the undisturbed run has shown. */
export interface Course {
  readonly sightings: readonly Sighting[];
  /** The times of the sightings that occur only once, by {@link keyOf}. */
  readonly landmarks: ReadonlyMap<string, number>;
  readonly savesMs: readonly number[];
  readonly endMs: number;
}

/** Logs and the records of experiment trackers have times and IDs, so no two runs have the same. */
export const RECORD = /\.log$|(^|\/)(log\.txt$|events\.out\.tfevents\.|(\.hydra|\.snakemake|wandb)\/)/;
const NUMBER = /[-+]?(?:\d[\d.]*(?:e[-+]?\d+)?|\b(?:inf(?:inity)?|nan|none|null)\b)/gi;
/** A series of this many values shows the steps of a program, and not a single event. */
const MIN_SERIES = 3;
/** Files that are written within this time belong to one save. */
const SAVE_BURST_MS = 100;
/** A fault is played this long before the step ends, or earlier if an earlier notice was slow to reach the program. */
const MIN_LEAD_MS = 500;
const DELAY_MARGIN = 1.5;
/** A shorter phase after the last save is not worth a fault of its own. */
const MIN_FINAL_PHASE_MS = 2 * SECOND_MS;
const FINAL_PHASE_SHARE = 0.7;
/** The late moment of a program that saves only when it is asked to. */
const LATE_SHARE = 0.92;

export const keyOf = ({ kind, path, value }: Sighting): string => `${kind} ${path}\n${value}`;

/** Returns the last version of a line that a program redraws, such as a progress bar. */
export const lastVersionOf = (line: string): string => line.trimEnd().split('\r').at(-1) ?? '';

export const numbersIn = (line: string): number[] => (lastVersionOf(line).match(NUMBER) ?? []).map(Number.parseFloat);

/** Returns a line without its numbers. */
export const shapeOf = (line: string): string => lastVersionOf(line).replace(NUMBER, '#').replace(/\s+/g, '');

/** Groups the lines that have the same words, and the versions of a file. Numbered files count as versions of one. */
export function seriesOf(sightings: readonly Sighting[]): ReadonlyMap<string, readonly Sighting[]> {
  const series = new Map<string, Sighting[]>();
  for (const one of sightings) {
    if (one.kind === 'marker') continue;
    const name = `${one.kind} ${one.kind === 'line' ? shapeOf(one.value) : withoutNumbers(one.path)}`;
    if (!series.get(name)?.push(one)) series.set(name, [one]);
  }
  return series;
}

export const isSeries = (sightings: readonly Sighting[]): boolean => new Set(sightings.map(keyOf)).size >= MIN_SERIES;

/** Returns null if the program has needed a retry, or has left no sign of its work. */
export function courseOf(trace: Trace): Course | null {
  const sightings = trace[0]?.sightings ?? [];
  if (trace.length !== 1 || sightings.length === 0) return null;
  const landmarks = new Map<string, number>();
  const seen = new Set<string>();
  // A resumed program can print a blank line or a rule anywhere.
  for (const one of sightings.filter(({ value }) => /[\p{L}\d]/u.test(value))) {
    if (seen.has(keyOf(one))) landmarks.delete(keyOf(one));
    else landmarks.set(keyOf(one), one.atMs);
    seen.add(keyOf(one));
  }
  const endMs = sightings.reduce((latest, { atMs }) => Math.max(latest, atMs), 1);
  return { sightings, landmarks, savesMs: savesOf(sightings), endMs };
}

/** Without a marker, the saves are the writes of those files that the program writes again and again. */
function savesAmong(sightings: readonly Sighting[], reference: readonly Sighting[]): Sighting[] {
  if (reference.some(({ kind }) => kind === 'marker')) return sightings.filter(({ kind }) => kind === 'marker');
  const usual = seriesOf(reference.filter(({ kind, path }) => kind === 'file' && !RECORD.test(path)));
  return [...seriesOf(sightings)].flatMap(([name, found]) => (isSeries(usual.get(name) ?? []) ? found : []));
}

function savesOf(sightings: readonly Sighting[]): number[] {
  const saves = savesAmong(sightings, sightings);
  const merged: number[] = [];
  for (const atMs of saves.map((one) => one.atMs).sort((a, b) => a - b)) {
    if (atMs - (merged.at(-1) ?? Number.NEGATIVE_INFINITY) >= SAVE_BURST_MS) merged.push(atMs);
  }
  return merged;
}

/** Returns the time at which the undisturbed run had come as far as the last execution of a trace. */
export function positionMs({ landmarks, savesMs }: Course, trace: Trace): number {
  const [firstSaveMs = 0, secondSaveMs = 2 * firstSaveMs] = savesMs;
  const startupMs = Math.max(0, firstSaveMs - (secondSaveMs - firstSaveMs));
  let position = 0;
  for (const { sightings, ranMs } of trace) {
    const resumedMs = savesMs.length === 0 ? position : (savesMs.findLast((atMs) => atMs <= position) ?? 0);
    // Each execution repeats the lines and the files of the program's start, which say nothing about its progress.
    const earliestMs = savesMs.length === 0 ? resumedMs : Math.min(resumedMs, firstSaveMs);
    const timeOf = (one: Sighting): number => landmarks.get(keyOf(one)) ?? -1;
    const known = sightings.findLast((one) => timeOf(one) >= earliestMs);
    if (known !== undefined) position = timeOf(known) + ranMs - known.atMs;
    else position = resumedMs + Math.max(0, ranMs - (resumedMs > 0 ? startupMs : 0));
  }
  return position;
}

/** How a program has taken an earlier notice. */
export interface Reaction {
  /** True if it handles the notice, because it then usually completes and saves its current step. */
  readonly finishesStep: boolean;
  /** The time from the notice to the program's first signal. */
  readonly delayMs: number;
}

const AT_ONCE: Reaction = { finishesStep: false, delayMs: 0 };

export const hasSavedOnce = (course: Course, trace: Trace): boolean =>
  savesAmong(trace[0]?.sightings ?? [], course.sightings).length > 0;

/** Returns false if the last execution had no step left, because its fault came after the last save. */
export const endsWithStep = (course: Course, trace: Trace): boolean =>
  course.savesMs.length === 0 || savesAmong(trace.at(-1)?.sightings ?? [], course.sightings).length > 0;

/**
 * Returns the latest moment for a fault after which the program still has a step to do. Without one, a resumed program
 * would not use its state, and could not overwrite a result.
 */
export function lastStepMs({ savesMs, endMs }: Course, { finishesStep, delayMs }: Reaction = AT_ONCE): number {
  const leadMs = Math.max(MIN_LEAD_MS, DELAY_MARGIN * delayMs);
  const [beforeMs, lastMs] = (finishesStep ? savesMs.slice(0, -1) : savesMs).slice(-2);
  if (beforeMs === undefined || lastMs === undefined) return Math.min(LATE_SHARE * endMs, endMs - leadMs);
  return lastMs - Math.max(leadMs, (lastMs - beforeMs) / 2);
}

/** Returns a moment in the work that follows the last save, such as an evaluation, or null if there is little of it. */
export function finalPhaseMs({ savesMs, endMs }: Course): number | null {
  const lastMs = savesMs.at(-1) ?? endMs;
  return endMs - lastMs < MIN_FINAL_PHASE_MS ? null : lastMs + FINAL_PHASE_SHARE * (endMs - lastMs);
}

/** Returns the shapes of the lines that were printed before the last execution. */
export const printedBefore = (trace: Trace): ReadonlySet<string> =>
  new Set(
    trace
      .slice(0, -1)
      .flatMap(({ sightings }) => sightings.flatMap(({ kind, value }) => (kind === 'line' ? shapeOf(value) : []))),
  );

/**
 * Counts the first lines of the expected ending that a late fault has left to earlier executions. The last execution rightly
 * lacks them, because it does not repeat the steps that were saved.
 */
export function countPrintedEarlier(
  expected: readonly string[],
  lines: readonly string[],
  earlierShapes: ReadonlySet<string>,
): number {
  const shift = lines.length - expected.length;
  const lastMissing = expected.findLastIndex((line, at) => shapeOf(line) !== shapeOf(lines[at + shift] ?? '\0'));
  return lastMissing >= 0 && earlierShapes.has(shapeOf(expected[lastMissing] ?? '')) ? lastMissing + 1 : 0;
}
