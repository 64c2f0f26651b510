import { randomUUID } from 'node:crypto';
import { MIB } from '@synkti/core/units';
import { isObject, parseJson } from '../json.ts';
import type { Run } from '../run.ts';
import { AwsError, unsupportedValue } from '../wire/error.ts';
import {
  type Message,
  type MessageAttribute,
  type QueueCounts,
  type QueueLimits,
  QueueModel,
  type Received,
} from './model.ts';

/** Default, minimum, and maximum of the attributes with numbers. */
const NUMBERS = {
  DelaySeconds: [0, 0, 900],
  VisibilityTimeout: [30, 0, 43_200],
  MessageRetentionPeriod: [345_600, 60, 1_209_600],
  ReceiveMessageWaitTimeSeconds: [0, 0, 20],
} as const;

/** The attributes of a queue that the emulator supports. Times are in seconds. */
interface QueueAttributes extends Readonly<Record<keyof typeof NUMBERS, number>> {
  readonly RedrivePolicy: { readonly deadLetterTargetArn: string; readonly maxReceiveCount: number } | null;
}

/** Attributes as in a request, with texts for numbers and JSON. */
type GivenAttributes = { readonly [Name in keyof QueueAttributes]?: unknown };

export const SUPPORTED_ATTRIBUTES: readonly string[] = [...Object.keys(NUMBERS), 'RedrivePolicy'];

export interface Queue {
  readonly name: string;
  readonly arn: string;
  readonly url: string;
  readonly createdMs: number;
  readonly attributes: QueueAttributes;
  readonly tags: Readonly<Record<string, string>>;
}

interface QueueRecord {
  queue: Queue;
  readonly model: QueueModel;
  readonly waiting: Set<() => void>;
}

const MAX_QUEUES = 1_000;
const MAX_BODY = MIB;

/** SQS's standard queues. */
export class Queues {
  readonly #run: Run;
  readonly #queues = new Map<string, QueueRecord>();
  #closed = false;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Returns the existing queue when the name and the settings are the same. @throws AwsError */
  create(name: string, attributes: GivenAttributes = {}, tags: Queue['tags'] = {}): Queue {
    if (!/^[\w-]{1,80}$/.test(name)) {
      if (name.endsWith('.fifo')) throw unsupportedValue('QueueName', name, ['standard queues']);
      throw new AwsError(
        'InvalidParameterValue',
        'Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length',
      );
    }
    const settings = read(attributes);
    const known = this.#queues.get(name)?.queue;
    if (known !== undefined) {
      const other = (Object.keys(settings) as (keyof QueueAttributes)[]).find(
        (one) => JSON.stringify(known.attributes[one]) !== JSON.stringify(settings[one]),
      );
      if (other === undefined) return known;
      throw new AwsError(
        'QueueNameExists',
        `A queue already exists with the same name and a different value for attribute ${other}`,
      );
    }
    if (this.#queues.size >= MAX_QUEUES) throw new AwsError('OverLimit', `More than ${MAX_QUEUES} queues`);
    const { region, accountId, clock, endpoint } = this.#run;
    const queue: Queue = {
      name,
      arn: `arn:aws:sqs:${region}:${accountId}:${name}`,
      url: `${endpoint}/${accountId}/${name}`,
      createdMs: clock.wall(),
      attributes: settings,
      tags,
    };
    this.#queues.set(name, { queue, model: new QueueModel(limitsOf(settings)), waiting: new Set() });
    return queue;
  }

  /** @throws AwsError */
  setAttributes(idOrArn: string, attributes: GivenAttributes): Queue {
    const record = this.#record(idOrArn);
    record.queue = { ...record.queue, attributes: read({ ...record.queue.attributes, ...attributes }) };
    record.model.limits = limitsOf(record.queue.attributes);
    return record.queue;
  }

  /** Does nothing when the queue does not exist. */
  delete(idOrArn: string): void {
    const name = nameOf(idOrArn);
    const record = this.#queues.get(name);
    this.#queues.delete(name);
    for (const wake of record?.waiting ?? []) wake();
  }

  /** Finds a queue by name, URL, or ARN; null when it does not exist. */
  find(idOrArn: string): Queue | null {
    return this.#queues.get(nameOf(idOrArn))?.queue ?? null;
  }

  /** @throws AwsError `QueueDoesNotExist` */
  get(idOrArn: string): Queue {
    return this.#record(idOrArn).queue;
  }

  list(): Queue[] {
    return [...this.#queues.values()].map(({ queue }) => queue).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Returns the message's ID. `delaySeconds` overrides the queue's delay. @throws AwsError */
  send(
    idOrArn: string,
    body: string,
    options: {
      readonly delaySeconds?: number | undefined;
      readonly attributes?: Readonly<Record<string, MessageAttribute>> | undefined;
      /** Attributes of the type `String`. */
      readonly texts?: Readonly<Record<string, string>>;
    } = {},
  ): string {
    const record = this.#record(idOrArn);
    if (body.length === 0 || Buffer.byteLength(body) > MAX_BODY) {
      throw new AwsError('InvalidParameterValue', `A message has 1 to ${MAX_BODY} bytes`);
    }
    const seconds = options.delaySeconds ?? record.queue.attributes.DelaySeconds;
    const id = randomUUID();
    const texts = Object.entries(options.texts ?? {}).map(([name, StringValue]) => [
      name,
      { DataType: 'String', StringValue },
    ]);
    const attributes = { ...options.attributes, ...Object.fromEntries(texts) };
    record.model.send({ id, body, attributes }, seconds * this.secondMs, this.#now());
    this.#wake(record);
    return id;
  }

  /**
   * Waits up to `waitSeconds` for a message. `visibilityMs` is in real time and overrides the queue's timeout. @throws
   * AwsError
   */
  async receive(
    idOrArn: string,
    options: {
      readonly max: number;
      readonly waitMs?: number | undefined;
      readonly visibilityMs?: number | undefined;
      readonly signal?: AbortSignal | undefined;
    },
  ): Promise<readonly Received[]> {
    const { waiting, queue } = this.#record(idOrArn);
    const until = this.#now() + (options.waitMs ?? queue.attributes.ReceiveMessageWaitTimeSeconds * 1_000);
    for (;;) {
      // The queue may have been deleted during the wait.
      const record = this.#record(idOrArn);
      const { messages, deadLetters } = record.model.receive(
        options.max,
        options.visibilityMs ?? this.visibilityMs(idOrArn),
        this.#now(),
      );
      for (const message of deadLetters) this.#moveToDeadLetterQueue(record.queue, message);
      const left = until - this.#now();
      if (messages.length > 0 || left <= 0 || this.#closed || options.signal?.aborted === true) return messages;
      await sleepUntilWoken(waiting, Math.min(left, record.model.nextVisibleMs() - this.#now()), options.signal);
    }
  }

  /** @throws AwsError */
  deleteMessage(idOrArn: string, receipt: string): void {
    this.#record(idOrArn).model.delete(receipt);
  }

  /** `visibilityMs` is in real time. See {@link QueueModel.changeVisibility}. @throws AwsError */
  changeVisibility(idOrArn: string, receipt: string, visibilityMs: number, byProgram = true): void {
    const record = this.#record(idOrArn);
    record.model.changeVisibility(receipt, visibilityMs, this.#now(), byProgram);
    this.#wake(record);
  }

  purge(idOrArn: string): void {
    this.#record(idOrArn).model.purge();
  }

  /** @throws AwsError */
  counts(idOrArn: string): QueueCounts {
    return this.#record(idOrArn).model.counts(this.#now());
  }

  /** Returns a queue's visibility timeout in real ms. @throws AwsError */
  visibilityMs(idOrArn: string): number {
    return this.get(idOrArn).attributes.VisibilityTimeout * this.secondMs;
  }

  /** Real ms per second of AWS's settings. */
  get secondMs(): number {
    return 1000 * this.#run.queueScale;
  }

  close(): void {
    this.#closed = true;
    for (const { waiting } of this.#queues.values()) for (const wake of waiting) wake();
  }

  #moveToDeadLetterQueue(from: Queue, message: Message): void {
    const arn = from.attributes.RedrivePolicy?.deadLetterTargetArn ?? '';
    const deadLetterQueue = this.#queues.get(nameOf(arn));
    // A deleted dead-letter queue receives nothing. SQS would keep the message until its retention period ends.
    if (deadLetterQueue === undefined) return;
    deadLetterQueue.model.takeOver(message, this.#now());
    this.#wake(deadLetterQueue);
    this.#run.report({ type: 'dead-letter', from: from.arn, to: arn, messageId: message.id, body: message.body });
  }

  #wake({ waiting }: QueueRecord): void {
    for (const wake of waiting) wake();
  }

  #record(idOrArn: string): QueueRecord {
    const record = this.#queues.get(nameOf(idOrArn));
    if (record === undefined) throw new AwsError('QueueDoesNotExist', 'The specified queue does not exist.');
    return record;
  }

  #now(): number {
    return this.#run.clock.wall();
  }
}

const nameOf = (idOrArn: string): string => idOrArn.split(/[/:]/).at(-1) ?? idOrArn;

const limitsOf = ({ MessageRetentionPeriod, RedrivePolicy }: QueueAttributes): QueueLimits => ({
  // Does not follow the time scale, because a short run must not lose messages with a retention of days.
  retentionMs: MessageRetentionPeriod * 1_000,
  maxReceives: RedrivePolicy?.maxReceiveCount ?? Number.POSITIVE_INFINITY,
});

/** Reads attributes with their defaults. @throws AwsError `InvalidAttributeValue` */
function read(given: GivenAttributes): QueueAttributes {
  const of = (name: keyof typeof NUMBERS): number => {
    const [initial, min, max] = NUMBERS[name];
    return whole(name, given[name] ?? initial, min, max);
  };
  return {
    DelaySeconds: of('DelaySeconds'),
    VisibilityTimeout: of('VisibilityTimeout'),
    MessageRetentionPeriod: of('MessageRetentionPeriod'),
    ReceiveMessageWaitTimeSeconds: of('ReceiveMessageWaitTimeSeconds'),
    RedrivePolicy: redriveIn(given.RedrivePolicy ?? ''),
  };
}

function redriveIn(given: unknown): QueueAttributes['RedrivePolicy'] {
  if (given === '') return null;
  const value = typeof given === 'string' ? parseJson(given) : given;
  const { deadLetterTargetArn, maxReceiveCount } = isObject(value) ? value : {};
  if (typeof deadLetterTargetArn !== 'string' || deadLetterTargetArn === '') {
    throw new AwsError('InvalidAttributeValue', 'RedrivePolicy is not valid');
  }
  return { deadLetterTargetArn, maxReceiveCount: whole('maxReceiveCount', maxReceiveCount, 1, 1_000) };
}

function whole(name: string, value: unknown, min: number, max: number): number {
  const number = value === '' ? Number.NaN : Number(value);
  if (Number.isInteger(number) && number >= min && number <= max) return number;
  throw new AwsError('InvalidAttributeValue', `${name} must be a whole number from ${min} to ${max}`);
}

function sleepUntilWoken(waiting: Set<() => void>, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      waiting.delete(done);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, Math.min(Math.max(Math.ceil(ms), 1), 60_000));
    waiting.add(done);
    signal?.addEventListener('abort', done, { once: true });
  });
}
