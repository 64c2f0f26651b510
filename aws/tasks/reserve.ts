/**
 * Lets one command at a time add tasks with an ID. Nodes take no part.
 *
 * A command writes its reservation, and then lists all of them. S3's listings show each completed write, so of two
 * commands at least one sees the other. A command goes on only if it sees no rival. Otherwise, the one with the higher
 * key removes its reservation and waits, while the other keeps its own. So they never wait for each other.
 *
 * The reservation of a dead command expires by its age on S3's clock. A rival revokes it with a conditional write, so
 * either that or a renewal succeeds. A holder sends a write only shortly after a renewal, which also stops a command
 * that wakes up from a long pause. This assumes that a request reaches S3 within `EXPIRY_MS - VALID_MS`, or never.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { RESERVATIONS, reservationKey } from '@synkti/core/tasks/queue/keys';
import {
  compete,
  parseReservation,
  REVOKED,
  type Reservation,
  writeReservation,
} from '@synkti/core/tasks/queue/store/reservation';
import { HOUR_MS, SECOND_MS } from '@synkti/core/units';
import { AwsFailure } from '../explain.ts';
import { inParallel } from '../parallel.ts';
import { updateObject } from './run-script.ts';
import type { QueueStore } from './store.ts';

const EXPIRY_MS = 30 * SECOND_MS;
const RENEW_MS = 5 * SECOND_MS;
/** A holder may send writes for this time after it has sent a renewal that succeeded. */
const VALID_MS = 10 * SECOND_MS;
/** Any command deletes a reservation of this age, because nobody may ever ask for its IDs again. */
const ABANDONED_MS = HOUR_MS;
const MAX_SLOW_RENEWALS = 4;
const POLL_MS = 250;
/** A rival that is alive is usually done within this time, and the user need not know of it. */
const QUIET_WAIT_MS = 3 * SECOND_MS;

export interface ReserveOptions {
  readonly signal: AbortSignal;
  /** The wall clock, which also counts the time in which the machine was suspended. */
  readonly now: () => number;
  /** It may end early or reject once the signal is aborted. */
  readonly sleep?: (ms: number, signal: AbortSignal) => Promise<void>;
  /** This is called once if another command keeps the IDs for more than a moment. */
  readonly onWait?: (() => void) | undefined;
}

export class ReservationLost extends AwsFailure {
  constructor() {
    super('S3 was out of reach for so long that this command has lost the reservation of its IDs. Try again.');
  }
}

export interface Hold {
  /** Its writes throw {@link ReservationLost} once another command has taken over. */
  readonly store: QueueStore;
  /** Ends the renewals, so that the reservation expires. */
  abandon(): void;
  /** It never fails, because a reservation that remains expires. */
  release(): Promise<void>;
}

/** Waits until no other command has one of the IDs. @throws errors of the SDK, and an error after an abort */
export async function reserve(store: QueueStore, wanted: Reservation, options: ReserveOptions): Promise<Hold> {
  const { signal, now, sleep = realSleep } = options;
  const startMs = now();
  const nonce = randomBytes(8).toString('hex');
  const findRivals = rivalFinder(store, wanted);
  let { onWait } = options;
  let own: OwnReservation | null = null;
  try {
    for (let round = 0, isFirstInLine = true; ; round++) {
      signal.throwIfAborted();
      // No key is used twice, so a deletion that arrives late does no harm.
      const key: string = own?.key ?? reservationKey(startMs, nonce, round);
      if (own === null && isFirstInLine) {
        own = new OwnReservation(store, key, wanted, options);
        await own.create();
      }
      const rivals = await findRivals(key);
      if (own !== null && rivals.length === 0) return own;
      isFirstInLine = rivals.every((rival) => rival > key);
      if (!isFirstInLine) {
        await own?.release();
        own = null;
      }
      if (now() - startMs >= QUIET_WAIT_MS) {
        onWait?.();
        onWait = undefined;
      }
      if (rivals.length > 0) await sleep(POLL_MS, signal);
    }
  } catch (error) {
    await own?.release();
    throw error;
  }
}

export const unreserved = (store: QueueStore): Hold => ({ store, abandon() {}, async release() {} });

const realSleep = (ms: number, signal: AbortSignal): Promise<void> => delay(ms, undefined, { signal });

/** Returns a function that lists the keys of the competing reservations, and removes those that have expired. */
function rivalFinder(store: QueueStore, wanted: Reservation): (ownKey: string) => Promise<string[]> {
  const competes = new Map<string, boolean>();
  async function read(key: string): Promise<boolean> {
    const stored = await store.get(key);
    const other = stored === null ? null : parseReservation(stored.body);
    // One that this release cannot read may have any ID.
    const result = other !== null && (!other.ok || compete(wanted, other.value));
    competes.set(key, result);
    return result;
  }
  return async (ownKey) => {
    const { entries, nowMs } = await store.list(RESERVATIONS);
    const rivals = await inParallel(entries, async ({ key, etag, modifiedMs }) => {
      if (key === ownKey) return [];
      const isRival = competes.get(key) ?? (await read(key));
      const isOld = nowMs - modifiedMs > (isRival ? EXPIRY_MS : ABANDONED_MS);
      if (!isOld || !(await store.replace(key, writeReservation(REVOKED), etag))) return isRival ? [key] : [];
      competes.set(key, false);
      await store.remove([key]).catch(() => {});
      return [];
    });
    return rivals.flat();
  };
}

class OwnReservation implements Hold {
  readonly key: string;
  readonly store: QueueStore;
  readonly #plainStore: QueueStore;
  readonly #wanted: Reservation;
  readonly #options: ReserveOptions;
  readonly #ended = new AbortController();
  /** When the last successful write of the reservation was sent. */
  #renewedMs: number;
  #renewals = 0;
  /** The renewal in flight, which all waiting writes share. */
  #renewal: Promise<void> | null = null;
  #isLost = false;

  constructor(store: QueueStore, key: string, wanted: Reservation, options: ReserveOptions) {
    this.key = key;
    this.store = guarded(store, () => this.#confirm());
    this.#plainStore = store;
    this.#wanted = wanted;
    this.#options = options;
    this.#renewedMs = options.now();
  }

  async create(): Promise<void> {
    await this.#plainStore.create(this.key, writeReservation(this.#wanted));
    void this.#keepRenewing();
  }

  abandon(): void {
    this.#ended.abort();
  }

  async release(): Promise<void> {
    this.abandon();
    // A role that may not delete can still give up the IDs.
    await this.#plainStore
      .remove([this.key])
      .catch(() => this.#rewrite(REVOKED))
      .catch(() => {});
  }

  /** A single slow request must not cost the reservation. If a renewal fails, the next write tries again and reports it. */
  async #keepRenewing(): Promise<void> {
    const { sleep = realSleep } = this.#options;
    const { signal } = this.#ended;
    while (!signal.aborted) {
      await sleep(RENEW_MS, signal)
        .then(() => (signal.aborted ? undefined : this.#confirm()))
        .catch(() => {});
    }
  }

  async #confirm(): Promise<void> {
    const ageMs = (): number => Math.abs(this.#options.now() - this.#renewedMs);
    // A renewal whose response has taken long proves nothing about the present.
    for (let tries = 0; !this.#isLost && ageMs() >= (tries === 0 ? RENEW_MS : VALID_MS); tries++) {
      if (tries === MAX_SLOW_RENEWALS) throw new ReservationLost();
      this.#renewal ??= this.#renew().finally(() => {
        this.#renewal = null;
      });
      await this.#renewal;
    }
    if (this.#isLost) throw new ReservationLost();
  }

  async #renew(): Promise<void> {
    const sentMs = await this.#rewrite({ ...this.#wanted, renewals: ++this.#renewals });
    if (sentMs === null) this.#isLost = true;
    else this.#renewedMs = sentMs;
  }

  /** Returns when the write was sent, or null if the reservation has been revoked. */
  #rewrite(next: Reservation): Promise<number | null> {
    return updateObject<number | null>(this.#plainStore, this.key, (stored) =>
      stored === null || stored.body === writeReservation(REVOKED)
        ? { result: null }
        : { body: writeReservation(next), result: this.#options.now() },
    );
  }
}

const guarded = (store: QueueStore, guard: () => Promise<void>): QueueStore => ({
  bucket: store.bucket,
  list: (prefix) => store.list(prefix),
  listSome: (prefix, bound) => store.listSome(prefix, bound),
  get: (key) => store.get(key),
  copy: (key, write, range) => store.copy(key, write, range),
  announce: () => store.announce(),
  create: (key, body) => guard().then(() => store.create(key, body, guard)),
  replace: (key, body, etag) => guard().then(() => store.replace(key, body, etag, guard)),
  remove: (keys) => guard().then(() => store.remove(keys)),
});
