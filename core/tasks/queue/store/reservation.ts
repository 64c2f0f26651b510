/**
 * A reservation says that a command is adding tasks with these IDs to the queue. The key of an open object contains the
 * time of its submission, so S3 would accept two objects for one run. aws/tasks/reserve.ts has the protocol that prevents it.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MIB } from '../../../units.ts';
import { parentArrayId } from '../arrays/arrays.ts';
import { withoutIndex } from '../arrays/member-id.ts';
import { readBounded, taskId } from '../fields.ts';
import type { TaskSpec } from '../task.ts';

/** Each renewal sends the IDs again, and must be quick on a slow link too. */
const MAX_IDS = 2_000;

const RESERVATION = {
  /** The IDs of tasks and arrays. If this is absent, all IDs are reserved. If it is empty, the reservation is revoked. */
  ids: optional((field) => field.list(0, MAX_IDS).map(taskId)),
  /** This gives each renewal another ETag. */
  renewals: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

export interface Reservation extends ReadBy<typeof RESERVATION> {}

export const REVOKED: Reservation = { ids: [], renewals: 0 };

/** A retried member reserves its whole array, because the members of a throttled array must share one gate. */
export function reservationFor(tasks: readonly TaskSpec[]): Reservation {
  const ids = [...new Set(tasks.map((task) => parentArrayId(task) ?? task.id))];
  return { ...(ids.length <= MAX_IDS && { ids }), renewals: 0 };
}

export const writeReservation = (reservation: Reservation): string =>
  JSON.stringify({ format: FORMAT.reservation, ...reservation });

export const parseReservation = (text: string): Result<Reservation> =>
  readBounded('reservation', text, MIB, (field) => {
    field.format(FORMAT.reservation);
    return field.fields(RESERVATION);
  });

/** True if both can stand for the same task. The single task `a-1` competes with the array `a`, but not with `a-2`. */
export function compete({ ids: a }: Reservation, { ids: b }: Reservation): boolean {
  if (a?.length === 0 || b?.length === 0) return false;
  return a === undefined || b === undefined || covers(new Set(a), b) || covers(new Set(b), a);
}

const covers = (names: ReadonlySet<string>, ids: readonly string[]): boolean =>
  ids.some((id) => names.has(id) || names.has(withoutIndex(id)));
