/** Finds the requests for this node, and answers each for as long as its client waits: see core/tasks/inspection/protocol.ts. */
import { randomUUID } from 'node:crypto';
import { pause } from '@synkti/aws/pause';
import type { Store } from '@synkti/aws/store';
import type { Transfer } from '@synkti/aws/transfer';
import type { CloudResult } from '@synkti/core/cloud/calls';
import { type CopiedFile, MAX_COPY_TEXT, parseCopy } from '@synkti/core/tasks/inspection/blocks';
import type { End } from '@synkti/core/tasks/inspection/frames';
import {
  bellKey,
  bellPauseMs,
  claimKey,
  copyKey,
  MAX_AGE_AT_START_MS,
  MAX_AGE_MS,
  parseRequest,
  type Request,
  requestPrefix,
} from '@synkti/core/tasks/inspection/protocol';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import type { Log } from '../../base/log.ts';
import { Answer, type AnswerOptions } from './answer.ts';
import { answerCommand } from './command.ts';
import { FileSender } from './files.ts';
import { answerLog } from './log.ts';
import { InspectedExecution } from './subject.ts';

interface InspectorOptions extends AnswerOptions {
  readonly nodeId: string;
  readonly store: Pick<Store, 'call'>;
  readonly transfer: Transfer;
  readonly log: Log['write'];
  readonly isNodeLeaving: () => boolean;
}

/** A request that is in the bucket, and that this node has begun. */
interface OpenRequest {
  readonly answer: Answer;
  etag: string;
  /** When the client last wrote the request, on this node's monotonic clock. */
  renewedMs: number;
}

const S3_TIMEOUT_MS = 5 * SECOND_MS;
/** The most answers at once. Each holds a few MiB of the agent's memory. */
const MAX_ANSWERS = 32;
/** How long a request waits for the program to start. A task counts as running before that, often only for a moment. */
const START_WAIT_MS = 5 * SECOND_MS;
const GONE: End = { reason: 'gone', why: 'this execution of the task has ended' };

export class Inspector {
  readonly #options: InspectorOptions;
  readonly #subjects = new Map<string, InspectedExecution>();
  readonly #conversations = new Map<string, OpenRequest>();
  readonly #closer = new AbortController();
  #openAnswers = 0;
  #isListening = false;
  #hasWarned = false;
  #bellEtag: string | undefined;
  #lastRequestMs = Number.NEGATIVE_INFINITY;

  constructor(options: InspectorOptions) {
    this.#options = options;
  }

  /** Makes an execution available for inspection, and starts to poll the bucket for requests unless it already does. */
  addExecution(task: string, fencingToken: number): InspectedExecution {
    const subject = new InspectedExecution(() => this.#options.isNodeLeaving() || this.#closer.signal.aborted);
    this.#subjects.set(`${task}.${fencingToken}`, subject);
    if (!this.#isListening) void this.#listen();
    return subject;
  }

  close(): void {
    this.#closer.abort();
    for (const { answer } of this.#conversations.values()) answer.abandon();
  }

  async #listen(): Promise<void> {
    const { signal } = this.#closer;
    this.#isListening = true;
    for (;;) {
      await pause(bellPauseMs(performance.now() - this.#lastRequestMs), signal);
      for (const [name, subject] of this.#subjects) if (subject.isClosed) this.#subjects.delete(name);
      if (signal.aborted || this.#subjects.size + this.#openAnswers === 0) break;
      await this.#checkBell().catch((error) => {
        if (!this.#hasWarned) this.#options.log('warn', 'inspection-failed', { why: messageOf(error) });
        this.#hasWarned = true;
      });
      for (const { answer, renewedMs } of this.#conversations.values()) {
        if (performance.now() - renewedMs > MAX_AGE_MS) answer.abandon();
      }
    }
    this.#isListening = false;
  }

  /**
   * Reads the object that clients change with each request. If it has changed, it starts, renews, and abandons answers
   * to match the requests in the bucket.
   */
  async #checkBell(): Promise<void> {
    const { store, nodeId } = this.#options;
    const bell = orThrow(await store.call({ op: 'get', key: bellKey(nodeId) }, S3_TIMEOUT_MS));
    if (bell?.etag === this.#bellEtag) return;
    const prefix = requestPrefix(nodeId);
    const askedMs = performance.now();
    const { entries, nowMs } = orThrow(await store.call({ op: 'list', prefix, after: null }, S3_TIMEOUT_MS));
    for (const [id, { answer }] of this.#conversations) {
      if (entries.some(({ key }) => key === `${prefix}${id}`)) continue;
      answer.abandon();
      this.#conversations.delete(id);
    }
    for (const { key, etag, modifiedMs } of entries) {
      const [id, ageMs] = [key.slice(prefix.length), nowMs - modifiedMs];
      const known = this.#conversations.get(id);
      if (ageMs > (known === undefined ? MAX_AGE_AT_START_MS : MAX_AGE_MS)) continue;
      this.#lastRequestMs = askedMs;
      if (known !== undefined) known.renewedMs = askedMs - ageMs;
      const stored = known?.etag === etag ? null : orThrow(await store.call({ op: 'get', key }, S3_TIMEOUT_MS));
      if (stored !== null && !this.#closer.signal.aborted) this.#onRequest(id, stored, askedMs - ageMs);
    }
    this.#bellEtag = bell?.etag;
  }

  #onRequest(id: string, { body, etag }: { body: string; etag: string }, renewedMs: number): void {
    const request = parseRequest(body);
    const known = this.#conversations.get(id);
    if (known !== undefined) {
      known.etag = etag;
      if (request.ok) known.answer.receivedBytes = request.value.receivedBytes;
      return;
    }
    const answer = new Answer(id, this.#options);
    const openRequest = { answer, etag, renewedMs };
    this.#conversations.set(id, openRequest);
    this.#openAnswers++;
    void answer.sent.then(() => this.#openAnswers--);
    const end = (result: End): void => answer.add({ type: 'end', ...result });
    if (!request.ok) end({ reason: 'refused', why: `its node cannot read the request (${request.error})` });
    else if (this.#openAnswers > MAX_ANSWERS)
      end({ reason: 'refused', why: `its node already answers ${MAX_ANSWERS} requests` });
    else
      this.#answer(id, request.value, openRequest).then(end, (error) =>
        end({ reason: 'stopped', why: messageOf(error) }),
      );
  }

  async #answer(id: string, { task, fencingToken, question }: Request, openRequest: OpenRequest): Promise<End> {
    const { answer } = openRequest;
    const subject = this.#subjects.get(`${task}.${fencingToken}`);
    if (subject === undefined) return GONE;
    const follows = question.kind === 'log' || (question.kind === 'files' && question.follows);
    const started = await subject.awaitStart(follows ? Number.POSITIVE_INFINITY : START_WAIT_MS, answer.signal);
    if (subject.isClosed) return GONE;
    if (started === null) {
      return subject.ended.aborted
        ? GONE
        : { reason: 'refused', why: 'its node still prepares its files, its setup, or its image' };
    }
    switch (question.kind) {
      case 'command':
        await this.#claim(id, openRequest);
        return answerCommand(question, started, answer);
      case 'log':
        return subject.whileReading(answerLog(question, subject, started, answer));
      case 'files': {
        const copy = question.hasCopy ? await this.#readCopy(id, answer.signal) : [];
        return subject.whileReading(new FileSender(subject, started, answer, copy).send(question));
      }
    }
  }

  /**
   * Claims a command's request in S3, so that the command runs at most once. It resolves once the claim is this call's
   * own, and the client has just shown that it still waits.
   */
  async #claim(id: string, openRequest: OpenRequest): Promise<void> {
    const { store } = this.#options;
    const { signal } = openRequest.answer;
    const [key, body] = [claimKey(id), JSON.stringify(randomUUID())];
    for (let isOwn = false; ; await pause(SECOND_MS, signal)) {
      isOwn ||= (await store.call({ op: 'put', key, body, etag: null }, S3_TIMEOUT_MS)).ok;
      // A write whose response is lost may have succeeded.
      const found = isOwn ? null : await store.call({ op: 'get', key }, S3_TIMEOUT_MS);
      if (found?.ok && found.value !== null) {
        if (found.value.body === body) isOwn = true;
        else openRequest.answer.abandon();
      }
      signal.throwIfAborted();
      if (isOwn && performance.now() - openRequest.renewedMs <= MAX_AGE_AT_START_MS) return;
    }
  }

  async #readCopy(id: string, signal: AbortSignal): Promise<readonly CopiedFile[]> {
    const chunks = await this.#options.transfer.get({ bucket: null, key: copyKey(id) }, null, MAX_COPY_TEXT, signal);
    const copy = parseCopy(Buffer.concat(chunks).toString());
    // Without the list, all files are sent whole.
    return copy.ok ? copy.value : [];
  }
}

function orThrow<T>(outcome: CloudResult<T>): T {
  if (!outcome.ok) throw new Error(`${outcome.error.code}: ${outcome.error.message}`);
  return outcome.value;
}
