/**
 * If many gates wait for one array, a write to each of them for each member that ends would be quadratic. Nodes instead
 * note these members in one object, the array's progress, and tell the gates once, when the whole array is done:
 *
 *     tasks/logs/progress/<ID of the array>.json
 *
 * The gates remain the truth, and the progress only holds endings that they have yet to learn. If it is lost, or if nodes
 * do not know it, the reconciler finds the same endings in the records. It expires with the logs.
 */

import type { StoredObject } from '../../cloud/store-calls.ts';
import { FORMAT } from '../../formats.ts';
import type { Result } from '../../result.ts';
import type { ReadBy, Readers } from '../../spec/field.ts';
import { HOUR_MS } from '../../units.ts';
import { memberId } from '../queue/arrays/member-id.ts';
import { BOUNDS, readBounded } from '../queue/fields.ts';
import { LOGS } from '../queue/keys.ts';
import { type Change, type StoreScript, update } from '../queue/store/store-script.ts';
import { readGates } from './advance.ts';
import type { Endings, MemberEnding } from './decide.ts';
import { type GateEntry, MAX_GATE_BYTES } from './gate.ts';
import { indexesIn, rangesOf, readRanges, subtract } from './ranges.ts';

/** This many gates cost no more than the progress would. */
export const MAX_GATES_TOLD_AT_ONCE = 2;
/**
 * The ID of a task is free again after its record has expired, which takes at least a day. A progress starts over well
 * before that, so its endings never count for a later task with the same ID. The reconciler tells the gates sooner.
 */
const MAX_AGE_MS = 12 * HOUR_MS;
/** Each run can stand for 100,000 members. Beyond this, nodes tell the gates at once. */
const MAX_RUNS = 10;

const DONE = { run: (field) => field.integer(1, BOUNDS.run), indexes: readRanges } satisfies Readers;
const PROGRESS = {
  /** No ending was noted before this time. */
  startedMs: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  /** The members that are done, by their run. */
  done: (field) => field.list(0, MAX_RUNS).map((entry) => entry.fields(DONE)),
} satisfies Readers;

interface Progress extends ReadBy<typeof PROGRESS> {}

export const progressKey = (array: string): string => `${LOGS}progress/${array}.json`;

export const parseProgress = (text: string): Result<Progress> =>
  readBounded('progress of an array', text, MAX_GATE_BYTES, (field) => {
    field.format(FORMAT.arrayProgress);
    return field.fields(PROGRESS);
  });

export interface ProgressOptions {
  readonly wallMs: number;
}

/**
 * Returns what the gates must learn now. If many gates wait for an array, they learn of its successes only when all
 * members are done. `isFinished` is false if a request failed. The call must then be repeated with the same endings.
 */
export function* endingsToTell(
  gates: readonly GateEntry[],
  { ofTask, ofArray }: Endings,
  options: ProgressOptions,
): StoreScript<{ readonly endings: Endings; readonly isFinished: boolean }> {
  const told = new Map(ofArray);
  let isFinished = true;
  for (const [array, members] of ofArray) {
    const waiting = gates.filter(({ awaited }) => awaited?.includes(array));
    if (waiting.length === 0 || !members.some(({ isDone }) => isDone)) continue;
    const successes = yield* successesToTell(array, members, waiting, options);
    isFinished &&= successes !== null;
    // The array's own gate must still learn that the members have ended.
    told.set(array, [...(successes ?? []), ...members.map((member) => ({ ...member, isDone: false }))]);
  }
  return { endings: { ofTask, ofArray: told }, isFinished };
}

/** Returns null if a request failed. */
function* successesToTell(
  array: string,
  members: readonly MemberEnding[],
  waiting: readonly GateEntry[],
  { wallMs }: ProgressOptions,
): StoreScript<readonly MemberEnding[] | null> {
  const isShared = waiting.length > MAX_GATES_TOLD_AT_ONCE;
  const note = (stored: StoredObject | null): Change<Progress> => {
    const parsed = stored === null ? null : parseProgress(stored.body);
    const isCurrent = parsed?.ok === true && Math.abs(wallMs - parsed.value.startedMs) < MAX_AGE_MS;
    const result = withMembers(isCurrent ? parsed.value : { startedMs: Math.floor(wallMs), done: [] }, members);
    const body = JSON.stringify({ format: FORMAT.arrayProgress, ...result });
    return isShared && parsed?.ok !== false && parseProgress(body).ok ? { body, result } : { result };
  };
  const noted = yield* update(progressKey(array), note);
  if (noted === null) return null;
  const { done } = noted.result;
  if (noted.body !== undefined) {
    // All of these gates wait for the whole array, so the oldest stands for all. A new gate may still be catching up.
    const oldest = waiting.reduce((a, b) => (b.submittedMs < a.submittedMs ? b : a));
    const read = yield* readGates([oldest.key]);
    if (read === null) return null;
    const awaited = read.flatMap(({ gate }) => gate.batches).flatMap((batch) => batch.awaited);
    const isWaiting = awaited.some(
      ({ id, run, indexes = [] }) =>
        id === array &&
        done.reduce((left, one) => (one.run >= run ? subtract(left, one.indexes) : left), indexes).length > 0,
    );
    if (isWaiting) return [];
  }
  return done.flatMap(({ run, indexes }) =>
    indexesIn(indexes).map((index) => ({ id: memberId(array, index), run, index, isDone: true })),
  );
}

function withMembers(progress: Progress, members: readonly MemberEnding[]): Progress {
  const byRun = new Map(progress.done.map(({ run, indexes }) => [run, indexesIn(indexes)]));
  for (const { run, index } of members.filter(({ isDone }) => isDone)) {
    if (byRun.get(run)?.push(index) === undefined) byRun.set(run, [index]);
  }
  return { ...progress, done: [...byRun].map(([run, indexes]) => ({ run, indexes: rangesOf(indexes) })) };
}
