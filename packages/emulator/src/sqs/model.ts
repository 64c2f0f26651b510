import { z } from 'zod';
import { AwsError } from '../wire/error.ts';

/** When messages leave a queue. */
export interface QueueLimits {
  readonly retentionMs: number;
  /** After more receives, a message goes to the dead-letter queue. Infinity: there is none. */
  readonly maxReceives: number;
}

export const messageAttribute = z.strictObject({
  DataType: z.string(),
  StringValue: z.string().optional(),
  BinaryValue: z.string().optional(),
});
export type MessageAttribute = z.output<typeof messageAttribute>;

export interface Message {
  readonly id: string;
  readonly body: string;
  readonly attributes: Readonly<Record<string, MessageAttribute>>;
  readonly sentMs: number;
  readonly firstReceivedMs: number | null;
  readonly receives: number;
}

export interface Received extends Message {
  readonly receipt: string;
}

interface Entry {
  message: Message;
  visibleMs: number;
  /** True when the message was never received and only waits for its delay. */
  delayed: boolean;
  /** A program changed the visibility timeout of the message after its last delivery. */
  changed: boolean;
}

export interface QueueCounts {
  readonly visible: number;
  readonly inFlight: number;
  readonly delayed: number;
}

const MAX_MESSAGES = 100_000;
/** SQS's limit for messages in flight in a standard queue. */
const MAX_IN_FLIGHT = 120_000;

/**
 * The messages of a standard queue. Callers pass the time. Messages are delivered at least once, and are invisible
 * while in flight. After too many receives, they move to the dead-letter queue. After the retention period, they are
 * deleted.
 */
export class QueueModel {
  limits: QueueLimits;
  readonly #entries = new Map<string, Entry>();

  constructor(limits: QueueLimits) {
    this.limits = limits;
  }

  /** @throws AwsError `OverLimit` */
  send(message: Pick<Message, 'id' | 'body' | 'attributes'>, delayMs: number, nowMs: number): void {
    this.#expire(nowMs);
    if (this.#entries.size >= MAX_MESSAGES) {
      throw new AwsError('OverLimit', `The emulator keeps at most ${MAX_MESSAGES} messages in a queue`);
    }
    this.#put({ ...message, sentMs: nowMs, firstReceivedMs: null, receives: 0 }, nowMs + delayMs);
  }

  /** Adds a message from another queue, as a dead letter. It keeps its age. */
  takeOver(message: Message, nowMs: number): void {
    if (this.#entries.size < MAX_MESSAGES) this.#put({ ...message, firstReceivedMs: null, receives: 0 }, nowMs);
  }

  /**
   * Receives messages and makes them invisible. `deadLetters` contains messages with too many receives, which leave the queue.
   * @throws AwsError `OverLimit`
   */
  receive(
    max: number,
    visibilityMs: number,
    nowMs: number,
  ): { readonly messages: readonly Received[]; readonly deadLetters: readonly Message[] } {
    this.#expire(nowMs);
    const messages: Received[] = [];
    const deadLetters: Message[] = [];
    if (this.counts(nowMs).inFlight >= MAX_IN_FLIGHT) throw new AwsError('OverLimit', 'Too many messages in flight');
    for (const [id, entry] of this.#entries) {
      if (messages.length >= max) break;
      if (entry.visibleMs > nowMs) continue;
      if (entry.message.receives >= this.limits.maxReceives) {
        this.#entries.delete(id);
        deadLetters.push(entry.message);
        continue;
      }
      const receives = entry.message.receives + 1;
      entry.message = { ...entry.message, receives, firstReceivedMs: entry.message.firstReceivedMs ?? nowMs };
      entry.visibleMs = nowMs + visibilityMs;
      entry.delayed = false;
      entry.changed = false;
      messages.push({ ...entry.message, receipt: receiptOf(id, receives) });
    }
    return { messages, deadLetters };
  }

  /** An outdated receipt deletes nothing, as may happen in SQS. @throws AwsError */
  delete(receipt: string): boolean {
    const { id, receives } = parse(receipt);
    return this.#entries.get(id)?.message.receives === receives && this.#entries.delete(id);
  }

  /**
   * @param byProgram false: keeps the time that a program has set
   * @throws AwsError when the receipt does not match a message in flight.
   */
  changeVisibility(receipt: string, visibilityMs: number, nowMs: number, byProgram = true): void {
    this.#expire(nowMs);
    const { id, receives } = parse(receipt);
    const entry = this.#entries.get(id);
    if (entry === undefined || entry.message.receives !== receives || entry.visibleMs <= nowMs) {
      throw new AwsError('MessageNotInflight', 'The message referred to is not in flight.');
    }
    if (!byProgram && entry.changed) return;
    entry.visibleMs = nowMs + visibilityMs;
    entry.changed = byProgram;
  }

  purge(): void {
    this.#entries.clear();
  }

  counts(nowMs: number): QueueCounts {
    this.#expire(nowMs);
    const counts = { visible: 0, inFlight: 0, delayed: 0 };
    for (const { visibleMs, delayed } of this.#entries.values()) {
      counts[visibleMs <= nowMs ? 'visible' : delayed ? 'delayed' : 'inFlight']++;
    }
    return counts;
  }

  /** Time at which the next message becomes visible; Infinity when there is none. */
  nextVisibleMs(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const { visibleMs } of this.#entries.values()) if (visibleMs < next) next = visibleMs;
    return next;
  }

  #put(message: Message, visibleMs: number): void {
    this.#entries.set(message.id, { message, visibleMs, delayed: true, changed: false });
  }

  #expire(nowMs: number): void {
    for (const [id, { message }] of this.#entries) {
      if (message.sentMs + this.limits.retentionMs <= nowMs) this.#entries.delete(id);
    }
  }
}

const receiptOf = (id: string, receives: number): string => Buffer.from(`${receives} ${id}`).toString('base64url');

function parse(receipt: string): { readonly id: string; readonly receives: number } {
  const match = /^(\d{1,9}) (.{1,100})$/.exec(Buffer.from(receipt, 'base64url').toString('utf8'));
  if (match === null) throw new AwsError('ReceiptHandleIsInvalid', 'The input receipt handle is invalid.');
  return { receives: Number(match[1]), id: match[2] ?? '' };
}

/** Attributes of a delivery, as SQS and Lambda send them. */
export const systemAttributes = (message: Received): Record<string, string> => ({
  ApproximateReceiveCount: String(message.receives),
  SentTimestamp: String(message.sentMs),
  SenderId: 'AIDACKCEVSQ6C2EXAMPLE',
  ApproximateFirstReceiveTimestamp: String(message.firstReceivedMs ?? message.sentMs),
});
