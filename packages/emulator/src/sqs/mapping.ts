import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '@synkti/core/text/error-message';
import { compilePattern, type Matcher } from '../events/pattern.ts';
import { isList, isObject, parseJson } from '../json.ts';
import type { Functions, FunctionView } from '../lambda/functions.ts';
import type { Invoked } from '../lambda/sandbox.ts';
import type { Run } from '../run.ts';
import { type Received, systemAttributes } from './model.ts';
import type { Queues } from './queues.ts';

/** Connects a queue to a function, with Lambda's names. */
export interface MappingOptions {
  readonly EventSourceArn: string;
  /** Name or ARN. */
  readonly FunctionName: string;
  /** Default 10. */
  readonly BatchSize?: number | undefined;
  /** Time to collect a batch. Default 0. */
  readonly MaximumBatchingWindowInSeconds?: number | undefined;
  /** With `ReportBatchItemFailures`, the function's response lists the failed messages. */
  readonly FunctionResponseTypes?: readonly string[];
  /** Number of simultaneous batches. Default 2. */
  readonly MaximumConcurrency?: number | undefined;
  readonly Enabled?: boolean | undefined;
  /** Patterns for `{body}`. Messages that match none are deleted. */
  readonly Filters?: readonly string[];
}

const WAIT_MS = 20_000;
/** Pause after a denial or an error, in real ms. */
const PAUSE_MS = 1_000;
const MAX_BATCH = 10_000;

/**
 * Polls a queue for a function. Failed messages stay invisible for the queue's visibility timeout. They are delivered
 * again until the queue's redrive policy applies.
 */
export class EventSourceMapping {
  readonly #options: MappingOptions;
  readonly #run: Run;
  readonly #queues: Queues;
  readonly #functions: Functions;
  readonly #filters: readonly Matcher[];
  readonly #abort = new AbortController();
  readonly #loops: Promise<void>[];

  constructor(options: MappingOptions, run: Run, queues: Queues, functions: Functions) {
    this.#options = options;
    this.#run = run;
    this.#queues = queues;
    this.#functions = functions;
    this.#filters = (options.Filters ?? []).map(compilePattern);
    const loops = options.Enabled === false ? 0 : Math.min(Math.max(options.MaximumConcurrency ?? 2, 1), 10);
    this.#loops = Array.from({ length: loops }, () => this.#poll());
  }

  /** Resolves when no batch is in progress. */
  async close(): Promise<void> {
    this.#abort.abort();
    await Promise.all(this.#loops);
  }

  async #poll(): Promise<void> {
    const { EventSourceArn, FunctionName } = this.#options;
    const { signal } = this.#abort;
    const actions = ['sqs:ReceiveMessage', 'sqs:DeleteMessage', 'sqs:GetQueueAttributes'];
    while (!signal.aborted) {
      try {
        const view = this.#functions.find(FunctionName);
        if (view !== null && this.#functions.isAllowed(view, actions, EventSourceArn)) {
          const batch = await this.#gather(view);
          if (batch.length > 0) await this.#invoke(batch);
          continue;
        }
      } catch (error) {
        if (signal.aborted) return;
        const why = messageOf(error);
        this.#run.trouble(null, `The mapping of ${EventSourceArn} cannot read its queue: ${why}`);
      }
      await sleep(PAUSE_MS, undefined, { signal }).catch(() => {});
    }
  }

  async #gather({ Timeout }: FunctionView): Promise<Received[]> {
    const queues = this.#queues;
    const { signal } = this.#abort;
    const { EventSourceArn, BatchSize = 10, MaximumBatchingWindowInSeconds = 0 } = this.#options;
    const size = Math.min(BatchSize, MAX_BATCH);
    // Must be longer than the function's timeout, regardless of the time scale.
    const visibilityMs = Math.max(queues.visibilityMs(EventSourceArn), (Timeout + 1) * 1_000);
    const receive = (max: number, waitMs: number) =>
      queues.receive(EventSourceArn, { max: Math.min(max, 10), waitMs, visibilityMs, signal });
    const batch: Received[] = [...(await receive(size, WAIT_MS))];
    const until = performance.now() + MaximumBatchingWindowInSeconds * queues.secondMs;
    while (batch.length > 0 && batch.length < size && !signal.aborted) {
      const left = until - performance.now();
      if (left <= 0) break;
      batch.push(...(await receive(size - batch.length, left)));
    }
    return this.#filters.length === 0 ? batch : batch.filter((one) => this.#fits(one));
  }

  /** Lambda deletes messages that no filter matches. */
  #fits(message: Received): boolean {
    const body = parseJson(message.body, message.body);
    if (this.#filters.some((matches) => matches({ body }))) return true;
    this.#queues.deleteMessage(this.#options.EventSourceArn, message.receipt);
    return false;
  }

  async #invoke(batch: readonly Received[]): Promise<void> {
    const queues = this.#queues;
    const { EventSourceArn, FunctionName, FunctionResponseTypes = [] } = this.#options;
    const startedMs = performance.now();
    const event = { Records: batch.map((one) => recordOf(one, EventSourceArn, this.#run.region)) };
    const invoked = await this.#functions.invoke(FunctionName, JSON.stringify(event));
    const failed = failedOf(batch, invoked, FunctionResponseTypes.includes('ReportBatchItemFailures'));
    for (const { id, receipt } of batch) {
      if (!failed.has(id)) queues.deleteMessage(EventSourceArn, receipt);
      else {
        // Keep the message invisible for the rest of the queue's visibility timeout, unless the function changed it.
        const left = queues.visibilityMs(EventSourceArn) - (performance.now() - startedMs);
        this.#release(receipt, Math.max(left, 0));
      }
    }
  }

  #release(receipt: string, visibilityMs: number): void {
    try {
      this.#queues.changeVisibility(this.#options.EventSourceArn, receipt, visibilityMs, false);
    } catch {
      // The message is already visible again, or the queue was deleted.
    }
  }
}

/**
 * Returns the IDs of messages to deliver again. @see
 * https://docs.aws.amazon.com/lambda/latest/dg/services-sqs-errorhandling.html
 */
function failedOf(batch: readonly Received[], invoked: Invoked, reports: boolean): ReadonlySet<string> {
  const all = new Set(batch.map(({ id }) => id));
  if (!invoked.ok) return all;
  if (!reports) return new Set();
  const answer = parseJson(invoked.value === '' ? 'null' : invoked.value);
  if (answer === undefined) return all;
  const list = isObject(answer) ? (answer.batchItemFailures ?? []) : [];
  if (!isList(list)) return all;
  const failed = new Set<string>();
  for (const one of list) {
    const id = isObject(one) ? one.itemIdentifier : undefined;
    // A response with an unknown message ID fails the whole batch.
    if (typeof id !== 'string' || !all.has(id)) return all;
    failed.add(id);
  }
  return failed;
}

function recordOf(message: Received, queueArn: string, region: string): object {
  return {
    messageId: message.id,
    receiptHandle: message.receipt,
    body: message.body,
    attributes: systemAttributes(message),
    messageAttributes: Object.fromEntries(
      Object.entries(message.attributes).map(([name, one]) => [
        name,
        { dataType: one.DataType, stringValue: one.StringValue, binaryValue: one.BinaryValue },
      ]),
    ),
    md5OfBody: createHash('md5').update(message.body).digest('hex'),
    eventSource: 'aws:sqs',
    eventSourceARN: queueArn,
    awsRegion: region,
  };
}
