/**
 * Leaves the voluntary replacements to the agents (launches/turn.ts). The reconciler stands in only if each of its runs has
 * found the same replacement allowed for two intervals, and nobody has made an attempt in that time.
 *
 * Nothing in EC2 says since when a replacement has been allowed, so the reconciler keeps a note in the bucket. If that is lost,
 * the two intervals start again.
 */
import { call, now, type Script } from '../cloud/script.ts';
import { slotLabel } from '../cloud/slot-generation.ts';
import { FORMAT } from '../formats.ts';
import type { FillAction, FillResult } from '../launches/fill.ts';
import { turnIn, withAttempt, writeTurn } from '../launches/turn.ts';
import type { ReplacementReason } from '../slots/replacement-reasons.ts';
import { type Field, read } from '../spec/field.ts';
import type { Spec } from '../spec/spec.ts';
import type { FallbackAction } from './action.ts';

const NOTE_KEY = 'slots/stand-in.json';
const MAX_NOTE_BYTES = 4_096;

export interface StandIn {
  readonly actions: readonly FallbackAction[];
  /** The replacement that the reconciler starts in place of an agent, or null if there is none. */
  readonly standsInFor: { readonly slot: number; readonly reason: ReplacementReason } | null;
  /** The last attempt of an agent, if it has just failed. It raises the same alarms as one of the reconciler. */
  readonly refusals: readonly FillResult[];
}

const isVoluntary = (action: FallbackAction): action is FillAction & { readonly reason: ReplacementReason } =>
  action.type === 'fill' && action.reason !== undefined;

/** Removes the voluntary replacement from the actions of a run, unless the agents have failed to start it. */
export function* leaveToAgents(actions: readonly FallbackAction[], spec: Spec): Script<StandIn> {
  const { bucket, policy } = spec;
  const waiting = { actions: actions.filter((action) => !isVoluntary(action)), standsInFor: null, refusals: [] };
  const first = actions.find(isVoluntary);
  if (first === undefined) return waiting;
  const stored = yield* call({ op: 'readTurn', bucket });
  const noted = yield* call({ op: 'readObject', bucket, key: NOTE_KEY, maxBytes: MAX_NOTE_BYTES });
  if (!stored.ok || !noted.ok) return waiting;

  const { wallMs } = yield* now();
  const { slotLaunch, reason } = first;
  const turn = turnIn(stored.value);
  /** True for a time since the last run. */
  const isRecent = (atMs: number): boolean => wallMs - atMs < 1.5 * policy.reconcileMs;
  const subjectAfter = (attempts: number): string => `${slotLabel(slotLaunch)} after ${attempts} attempts`;
  const note = read('note', noted.value ?? '', readNote);
  const goesOn = note.ok && note.value.subject === subjectAfter(turn.attempts) && isRecent(note.value.seenMs);
  const sinceMs = goesOn ? note.value.sinceMs : wallMs;
  const isOverdue = wallMs - sinceMs >= 2 * policy.reconcileMs;
  const standsIn = isOverdue && (yield* call(writeTurn(spec, withAttempt(turn), stored.value?.etag ?? null))).ok;

  const next = standsIn
    ? { subject: subjectAfter(turn.attempts + 1), sinceMs: wallMs }
    : { subject: subjectAfter(turn.attempts), sinceMs };
  const body = JSON.stringify({ format: FORMAT.standInNote, ...next, seenMs: wallMs });
  yield* call({ op: 'putObject', bucket, key: NOTE_KEY, body });
  if (standsIn) return { actions, standsInFor: { slot: slotLaunch.slot, reason }, refusals: [] };
  if (turn.failure === null || !isRecent(turn.failure.atMs)) return waiting;
  return { ...waiting, refusals: [{ slotLaunch, instanceId: null, error: turn.failure, optional: true }] };
}

function readNote(field: Field) {
  const time = (one: Field): number => one.number(0, Number.MAX_SAFE_INTEGER);
  return field.fields({ subject: (one) => one.text(/^/, 'a text'), sinceMs: time, seenMs: time });
}
