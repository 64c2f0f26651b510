/** Sends one request to the node of a task, and reads the answer: see core/tasks/inspection/protocol.ts. */
import { randomUUID } from 'node:crypto';
import { PutObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import { AwsFailure } from '@synkti/aws/explain';
import { inParallel } from '@synkti/aws/parallel';
import { pause } from '@synkti/aws/pause';
import { etagOf, type QueueStore } from '@synkti/aws/tasks/store';
import { type End, parseFrames, type ReceivedFrame } from '@synkti/core/tasks/inspection/frames';
import {
  answerPrefix,
  bellKey,
  claimKey,
  copyKey,
  MAX_AGE_MS,
  parseRequest,
  type Question,
  RENEW_REQUEST_MS,
  requestPrefix,
  WINDOW_BYTES,
  writeRequest,
} from '@synkti/core/tasks/inspection/protocol';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import { parseLease } from '@synkti/core/tasks/queue/parse';
import { type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { SECOND_MS } from '@synkti/core/units';

/** The bucket through which requests and answers travel, and the signal that cancels them. */
export interface InspectionChannel {
  readonly store: QueueStore;
  readonly client: S3Client;
  readonly signal: AbortSignal;
}

export interface Execution extends Run {
  readonly fencingToken: number;
  readonly instanceId: string;
}

/** The pauses between two looks for new parts. Each look costs a request, so only the first seconds have many. */
const [FIRST_POLL_MS, POLL_MS] = [100, 750];
/** After this long without a part, the client reads the lease, which tells whether an answer can still come. */
const CHECK_LEASE_MS = 3 * SECOND_MS;
const PARTS_AT_ONCE = 4;

export class Conversation {
  readonly #id = randomUUID();
  readonly #line: InspectionChannel;
  readonly #execution: Execution;
  readonly #question: Question;
  #receivedBytes = 0;
  #reportedBytes = 0;
  #nextPart = 0;
  #removal: Promise<void> | undefined;
  #renewal: Promise<void> | null = null;

  /** @throws UserError if no node could read the question */
  constructor(channel: InspectionChannel, execution: Execution, question: Question) {
    this.#line = channel;
    this.#execution = execution;
    this.#question = question;
    const parsed = parseRequest(this.#body);
    if (!parsed.ok) throw new UserError(parsed.error.replace(/^request\.question\./, 'The value of '));
  }

  /**
   * Sends the request, passes each frame of the answer on, and returns the end. A command that has certainly not
   * started ends as `refused` or `gone`.
   * @param copy the text for `copyKey`
   */
  async hold(onFrame: (frame: ReceivedFrame) => Promise<void> | void, copy?: string): Promise<End> {
    if (copy !== undefined) await this.#put(copyKey(this.#id), copy);
    if (this.#line.signal.aborted) return { reason: 'gone', why: 'it was canceled' };
    const timer = setInterval(() => this.#renew().catch(() => {}), RENEW_REQUEST_MS);
    let isAnswered = false;
    try {
      await this.#renew();
      const end = await this.#read(onFrame);
      isAnswered = typeof end !== 'string';
      return typeof end === 'string' ? { reason: (await this.#withdraw()) ? 'gone' : 'stopped', why: end } : end;
    } catch (error) {
      await this.#withdraw().catch(() => {});
      throw error;
    } finally {
      clearInterval(timer);
      // What stays behind expires.
      await this.#cleanUp(isAnswered).catch(() => {});
    }
  }

  get #body(): string {
    const { fencingToken } = this.#execution;
    return writeRequest({
      task: taskKey(this.#execution),
      fencingToken,
      question: this.#question,
      receivedBytes: this.#receivedBytes,
    });
  }

  get #requestKey(): string {
    return `${requestPrefix(this.#execution.instanceId)}${this.#id}`;
  }

  /** Polls for the parts of the answer. Returns the node's end, or why the client gives up. */
  async #read(onFrame: (frame: ReceivedFrame) => Promise<void> | void): Promise<End | string> {
    const { signal } = this.#line;
    const startMs = performance.now();
    let [heardMs, checkedMs, isOver] = [startMs, startMs, false];
    while (!signal.aborted) {
      const nowMs = performance.now();
      const parts = await this.#takeParts();
      for (const part of parts) {
        const frames = parseFrames(part);
        if (!frames.ok)
          throw new AwsFailure(`Cannot read the answer of ${this.#execution.instanceId}: ${frames.error}`);
        for (const frame of frames.value) {
          if (frame.type === 'end') return frame;
          await onFrame(frame);
        }
        heardMs = performance.now();
      }
      if (this.#receivedBytes - this.#reportedBytes >= WINDOW_BYTES / 4) await this.#renew();
      if (nowMs - Math.max(heardMs, checkedMs) >= CHECK_LEASE_MS) {
        // The last parts can follow the end of the lease, so they get one more period.
        if (isOver) return 'this execution of the task has ended';
        [isOver, checkedMs] = [!(await this.#isCurrent()), nowMs];
      }
      if (nowMs - heardMs > MAX_AGE_MS) return `the connection to its node ${this.#execution.instanceId} is lost`;
      if (parts.length < PARTS_AT_ONCE) await pause(Math.min(POLL_MS, FIRST_POLL_MS + (nowMs - startMs) / 30), signal);
    }
    return 'it was canceled';
  }

  /** Reads the next parts of the answer in their order, and deletes them from the bucket. */
  async #takeParts(): Promise<readonly Buffer[]> {
    const { store } = this.#line;
    const prefix = answerPrefix(this.#id);
    const stored = new Set((await store.list(prefix)).entries.map(({ key }) => key));
    const keys: string[] = [];
    while (keys.length < PARTS_AT_ONCE && stored.has(`${prefix}${this.#nextPart}`))
      keys.push(`${prefix}${this.#nextPart++}`);
    const parts = await inParallel(keys, async (key) => {
      const chunks: Uint8Array[] = [];
      if (await store.copy(key, async (chunk) => void chunks.push(chunk))) return Buffer.concat(chunks);
      throw new AwsFailure(`s3://${store.bucket}/${key} was deleted before it could be read.`);
    });
    for (const part of parts) this.#receivedBytes += part.length;
    if (keys.length > 0) this.#removal = Promise.allSettled([this.#removal, store.remove(keys)]).then(() => {});
    return parts;
  }

  async #isCurrent(): Promise<boolean> {
    const { store } = this.#line;
    const key = leaseKey(this.#execution);
    const lease = parseLease(((await etagOf(store, key)) && (await store.get(key))?.body) ?? '');
    return lease.ok && lease.value.state === 'held' && lease.value.fencingToken === this.#execution.fencingToken;
  }

  /** Tries to claim the command before the node does. Returns true if it has not started, and now never will. */
  async #withdraw(): Promise<boolean> {
    return this.#question.kind === 'command' && this.#line.store.create(claimKey(this.#id), '"withdrawn"');
  }

  /** Writes the request again with the number of bytes received, and notifies the node. */
  #renew(): Promise<void> {
    this.#reportedBytes = this.#receivedBytes;
    this.#renewal ??= this.#put(this.#requestKey, this.#body)
      .then(() => this.#ring())
      .finally(() => {
        this.#renewal = null;
      });
    return this.#renewal;
  }

  /**
   * Deletes the request and what remains of its answer. After a whole answer, no part is left, and the node has nothing
   * to stop.
   */
  async #cleanUp(isAnswered: boolean): Promise<void> {
    const { store } = this.#line;
    // A renewal on its way would bring the request back.
    await this.#renewal?.catch(() => {});
    const entries = isAnswered ? [] : (await store.list(answerPrefix(this.#id))).entries;
    await store.remove([this.#requestKey, copyKey(this.#id), ...entries.map(({ key }) => key)]);
    await this.#removal;
    if (!isAnswered) await this.#ring();
  }

  /** Changes the object that the node polls, so that it looks at its requests. */
  #ring(): Promise<void> {
    return this.#put(bellKey(this.#execution.instanceId), randomUUID());
  }

  async #put(Key: string, Body: string): Promise<void> {
    await this.#line.client.send(new PutObjectCommand({ Bucket: this.#line.store.bucket, Key, Body }));
  }
}
