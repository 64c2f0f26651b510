/** Reads and writes the pins of one execution's submission, and reports what it has used: see core/tasks/versions/pins.ts. */
import { createHash } from 'node:crypto';
import { classify, isConflict, isNotFound } from '@synkti/aws/errors';
import { isTemporary } from '@synkti/aws/retry';
import type { Transfer } from '@synkti/aws/transfer';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import {
  MAX_PINS_TEXT,
  type Pins,
  parsePins,
  pinSetOf,
  pinsKey,
  pinsPrefix,
  previousPinSetsOf,
  RENEW_PINS_MS,
  type Subject,
  usedVersionsKey,
  writeVersions,
} from '@synkti/core/tasks/versions/pins';
import {
  compareVersions,
  continuedVersionNotes,
  mixedVersionNotes,
  type Versions,
} from '@synkti/core/tasks/versions/versions';
import { messageOf } from '@synkti/core/text/error-message';
import type { Log } from '../../base/log.ts';

/** Identifies the pins of one setup, one tag of an image, or one model. */
export interface PinTarget {
  readonly subject: Subject;
  /** All that decides what is resolved, such as the digest and the command of a setup. */
  readonly source: string;
}

export interface PinStoreOptions {
  readonly spec: TaskSpec;
  readonly fencingToken: number;
  readonly transfer: Pick<Transfer, 'get' | 'put' | 'list'>;
  readonly note: (text: string) => void;
  readonly log: Log['write'];
}

/** Returns the first 32 hexadecimal digits of a text's SHA-256 digest. */
export const shortDigest = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32);

/** S3 kept failing. The task is not to blame. */
export class PinsUnavailable extends Error {}

class UnreadablePins extends Error {}

const MAX_PREVIOUS = 20;

export class PinStore {
  readonly #options: PinStoreOptions;
  /** The pins that this execution uses, by their keys. */
  readonly #inUse = new Map<string, Pins>();

  constructor(options: PinStoreOptions) {
    this.#options = options;
  }

  /** Returns the stored pins, or null if no execution has created them yet. @throws PinsUnavailable */
  read(target: PinTarget, signal: AbortSignal): Promise<Pins | null> {
    return this.#orNote(this.#get(this.#keyOf(target), signal), null, signal);
  }

  /** Returns the pins that the continued task had for the very same source. @throws PinsUnavailable */
  async readPrevious({ subject, source }: PinTarget, signal: AbortSignal): Promise<Pins | null> {
    for (const set of previousPinSetsOf(this.#options.spec)) {
      const pins = await this.#orNote(this.#get(pinsKey(set, subject, shortDigest(source)), signal), null, signal);
      if (pins !== null) return pins;
    }
    return null;
  }

  /** Stores the pins unless another execution was first. Returns those that count. @throws PinsUnavailable */
  create(target: PinTarget, pins: Pins, signal: AbortSignal): Promise<Pins> {
    return this.#orNote(this.#create(target, pins, signal), pins, signal);
  }

  /**
   * Notes how the execution's versions differ from the pins, and uploads their list. It never rejects.
   * @param cause says why they can differ, in whole sentences
   */
  async report(target: PinTarget, pins: Pins, versions: Versions, cause: string, signal: AbortSignal): Promise<void> {
    const { spec, fencingToken, note } = this.#options;
    const mixed = mixedVersionNotes(compareVersions(pins.versions, versions), cause);
    const notes = [...(pins.notes ?? []), ...mixed];
    notes.forEach(note);
    this.#inUse.set(this.#keyOf(target), pins);
    const body = writeVersions({ versions, isChanged: mixed.length > 0, notes });
    const key = usedVersionsKey(spec, fencingToken, target.subject, shortDigest(body));
    await this.#put(key, body, signal).catch(this.#warn);
    await this.renew(signal);
  }

  /** Writes those pins again that could otherwise expire while the work goes on. It never rejects. */
  async renew(signal: AbortSignal): Promise<void> {
    for (const [key, pins] of this.#inUse) {
      if (pins.storedMs === undefined || Date.now() - pins.storedMs < RENEW_PINS_MS) continue;
      const renewed = { ...pins, storedMs: Date.now() };
      await this.#put(key, writeVersions(renewed), signal).then(() => this.#inUse.set(key, renewed), this.#warn);
    }
  }

  async #create(target: PinTarget, resolved: Pins, signal: AbortSignal): Promise<Pins> {
    const key = this.#keyOf(target);
    const pins = { ...resolved, notes: await this.#continuedNotes(target, resolved, signal), storedMs: Date.now() };
    try {
      await this.#put(key, writeVersions(pins), signal, true);
      return pins;
    } catch (error) {
      if (!isConflict(classify(error))) throw error;
      // S3 also reports a conflict while the other write is still in progress.
      return (await this.#get(key, signal)) ?? this.#create(target, resolved, signal);
    }
  }

  /**
   * Returns notes on how the versions differ from those of the continued task. Its source can differ, because the user
   * may have edited the requirements.
   */
  async #continuedNotes(target: PinTarget, { versions }: Pins, signal: AbortSignal): Promise<string[]> {
    const { spec, transfer } = this.#options;
    for (const set of previousPinSetsOf(spec)) {
      const { objects } = await transfer.list(null, pinsPrefix(set, target.subject), null, signal);
      const same = objects.filter(({ key }) => key === pinsKey(set, target.subject, shortDigest(target.source)));
      const candidates = same.length > 0 ? same : objects.slice(0, MAX_PREVIOUS);
      const all = await Promise.all(candidates.map(({ key }) => this.#get(key, signal)));
      // A task file can have several setups, of which the most similar one is meant.
      const [changes] = all
        .flatMap((old) => (old === null ? [] : [compareVersions(old.versions, versions)]))
        .sort((a, b) => a.length - b.length);
      if (changes !== undefined) return continuedVersionNotes(changes, spec.continues?.id ?? set);
    }
    return [];
  }

  #keyOf({ subject, source }: PinTarget): string {
    return pinsKey(pinSetOf(this.#options.spec), subject, shortDigest(source));
  }

  async #get(key: string, signal: AbortSignal): Promise<Pins | null> {
    const chunks = await this.#options.transfer
      .get({ bucket: null, key }, null, MAX_PINS_TEXT, signal)
      .catch((error) => (isNotFound(classify(error)) ? null : Promise.reject(error)));
    if (chunks === null) return null;
    const parsed = parsePins(Buffer.concat(chunks).toString('utf8'));
    if (parsed.ok) return parsed.value;
    throw new UnreadablePins(parsed.error);
  }

  #put(key: string, body: string, signal: AbortSignal, isNew = false): Promise<void> {
    return this.#options.transfer.put(key, Buffer.from(body), { signal, contentType: 'application/json', isNew });
  }

  /**
   * Returns the result of a request, or after a permanent error adds a note and returns `fallback`. An outage of S3
   * must not change versions, so it throws `PinsUnavailable`, which ends the execution.
   */
  async #orNote<T>(request: Promise<T>, fallback: T, signal: AbortSignal): Promise<T> {
    try {
      return await request;
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof UnreadablePins) && isTemporary(error))
        throw new PinsUnavailable(`cannot reach the list of the task's versions: ${messageOf(error)}`);
      this.#options.note(`The node cannot keep the versions of earlier executions: ${messageOf(error)}`);
      return fallback;
    }
  }

  readonly #warn = (error: unknown): void =>
    this.#options.log('warn', 'task-log-not-saved', { task: taskKey(this.#options.spec), why: messageOf(error) });
}
