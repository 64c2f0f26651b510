/**
 * Decides whether a program has used its checkpoint, from the run with notices. Its last execution follows a late fault, so
 * a program that resumes has little left to do. A crash says less, because it can rightly lose all saves. Pure.
 */

import { seconds } from '@synkti/client/checks';
import { sumOf } from '@synkti/core/sum';
import { countText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { executionsOf, isEmpty } from '../tasks/own/executions.ts';
import { guideOf, type PlayedRun, runOf, tasksOf } from './facts.ts';
import { type Course, courseOf, keyOf, positionMs, RECORD, type Sighting, seriesOf, type Trace } from './trace.ts';

export interface StartOver {
  /** False if only the time says so, because a slow start or a busy machine looks the same. */
  readonly isClear: boolean;
  /** What was observed, in whole sentences. */
  readonly evidence: string;
}

/** An execution that has taken a smaller share of the whole time has skipped work. */
const RESUMED_SHARE = 0.8;
const WHOLE_SHARE = 0.9;
/** A checkpoint with a smaller share of the steps saves too little to tell. */
const MIN_SAVED_SHARE = 0.2;
/** Faster steps were not computed again, but skipped or replayed from a history. */
const MIN_PACE_SHARE = 0.5;
/** Steps that take less in all, such as the lines of a table, say nothing about a pace. */
const MIN_SPAN_MS = 500;
/** How much faster a run may be than the plain one. */
const MAX_SPEEDUP = 1.5;

interface Steps {
  readonly usual: readonly Sighting[];
  readonly found: readonly Sighting[];
  readonly isRepeated: boolean;
  /** True if it has done the very same first steps again, or exactly as many. A resume that goes astray can take long too. */
  readonly isExact: boolean;
}

const spanMs = (all: readonly Sighting[]): number => (all.at(-1)?.atMs ?? 0) - (all[0]?.atMs ?? 0);

/** Returns the kinds of lines, files, and saves that the program was producing when it saved the last checkpoint. */
function stepsAtSave(course: Course, trace: Trace): Steps[] {
  const earlier = trace.slice(0, -1);
  // A program may print one of its last lines when it resumes too. It cannot have come much further than its time allowed.
  const reachedMs = Math.min(positionMs(course, earlier), MAX_SPEEDUP * sumOf(earlier, ({ ranMs }) => ranMs));
  const savedMs = course.savesMs.length === 0 ? reachedMs : (course.savesMs.findLast((ms) => ms <= reachedMs) ?? 0);
  const kindsOf = (all: readonly Sighting[]): ReadonlyMap<string, readonly Sighting[]> =>
    new Map([...seriesOf(all), ['marker', all.filter(({ kind }) => kind === 'marker')]]);
  const last = kindsOf(trace.at(-1)?.sightings ?? []);
  return [...kindsOf(course.sightings)].flatMap(([name, usual]) => {
    const saved = usual.filter(({ atMs }) => atMs <= savedMs).length;
    const isTelling = saved >= Math.max(2, MIN_SAVED_SHARE * usual.length) && spanMs(usual) >= MIN_SPAN_MS;
    if (!isTelling || (usual.at(-1)?.atMs ?? 0) < savedMs || RECORD.test(usual[0]?.path ?? '')) return [];
    const found = last.get(name) ?? [];
    const isRepeated = found.length > usual.length - saved / 2 && spanMs(found) >= MIN_PACE_SHARE * spanMs(usual);
    const first = new Set(
      usual
        .slice(0, saved / 2)
        .map(keyOf)
        .filter((key) => course.landmarks.has(key)),
    );
    const isExact = found.length === usual.length || found.some((one) => first.has(keyOf(one)));
    return { usual, found, isRepeated, isExact };
  });
}

function stepsText({ usual, found }: Steps): string {
  const { kind, path } = found[0] as Sighting;
  const did = {
    line: `printed ${countText(found.length, 'line')} of its steps`,
    file: `wrote files such as ${printable(path)} ${countText(found.length, 'time')}`,
    marker: `saved ${countText(found.length, 'time')}`,
  }[kind];
  return ` It ${did} again, against ${usual.length} in the plain run.`;
}

/** Returns null if the program has resumed, or had no checkpoint to resume from. */
export function findStartOver(runs: readonly PlayedRun[]): StartOver | null {
  const [guide, notice] = [guideOf(runs), runOf(runs, 'notice')];
  const [usual, last] = [guide, notice].map((run) =>
    tasksOf(run)
      .flatMap((task) => executionsOf(task, []))
      .at(-1),
  );
  if (usual === undefined || last?.end !== 'done' || isEmpty(last.restored)) return null;
  const [course, trace] = [courseOf(guide?.trace ?? []), notice?.trace ?? []];
  const steps = course === null || trace.length < 2 ? [] : stepsAtSave(course, trace);
  const repeated = steps.filter(({ isRepeated }) => isRepeated);
  const share = last.workedMs / usual.workedMs;
  // Without regular saves, the steps may belong to a phase that follows the only save.
  const hasSaves = course !== null && course.savesMs.length > 0;
  const isLikely = steps.length > 0 && repeated.length === steps.length && (hasSaves || share >= WHOLE_SHARE);
  if (!isLikely && (share < RESUMED_SHARE || (steps.length > 0 && repeated.length === 0))) return null;
  const times = `With its last checkpoint, the program ran for ${seconds(last.workedMs)}, against ${seconds(usual.workedMs)} from its start.`;
  const isClear = isLikely && repeated.some(({ isExact }) => isExact);
  return { isClear, evidence: `${times}${repeated[0] === undefined ? '' : stepsText(repeated[0])}` };
}
