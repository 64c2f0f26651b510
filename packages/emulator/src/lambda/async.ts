import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { failure } from '@synkti/core/result';
import { messageOf } from '@synkti/core/text/error-message';
import { parseJson } from '../json.ts';
import type { Run } from '../run.ts';
import type { Queues } from '../sqs/queues.ts';
import { AwsError } from '../wire/error.ts';
import { type Functions, type FunctionView, nameOf } from './functions.ts';
import type { FunctionError } from './sandbox.ts';

/** Retries and the failure destination of a function's asynchronous invocations, with Lambda's names. */
export interface EventInvokeConfig {
  /** 0 to 2; default 2. */
  readonly MaximumRetryAttempts?: number | undefined;
  /** 60 to 21,600; default 21,600. */
  readonly MaximumEventAgeInSeconds?: number | undefined;
  /** ARN of the queue that receives a record of each failure. */
  readonly OnFailure?: string | undefined;
}

const MAX_QUEUED = 10_000;
/** Lambda waits one minute before the second attempt, and two minutes before the third. */
const WAITS_MS = [60_000, 120_000];
const THROTTLE_WAIT_MS = 1_000;

/** Asynchronous invocations. Accepts them immediately, tries each up to three times, and then sends it to a queue. */
export class AsyncInvoker {
  readonly #run: Run;
  readonly #functions: Functions;
  readonly #queues: Queues;
  readonly #configs = new Map<string, EventInvokeConfig>();
  readonly #closing: AbortSignal;
  #underWay = 0;

  /** `closing` ends all pauses. */
  constructor(run: Run, functions: Functions, queues: Queues, closing: AbortSignal) {
    this.#run = run;
    this.#functions = functions;
    this.#queues = queues;
    this.#closing = closing;
  }

  /** Null for Lambda's defaults. */
  configure(name: string, config: EventInvokeConfig | null): void {
    if (config === null) this.#configs.delete(nameOf(name));
    else this.#configs.set(nameOf(name), config);
  }

  /** @throws AwsError `ResourceNotFoundException`, `TooManyRequestsException` */
  invoke(nameOrArn: string, payload: string): void {
    const { FunctionName } = this.#functions.get(nameOrArn);
    if (this.#underWay >= MAX_QUEUED) throw new AwsError('TooManyRequestsException', 'Rate Exceeded.', 429);
    this.#underWay++;
    // A pause ends with an error when the emulator stops.
    this.#try(FunctionName, payload, randomUUID())
      .catch(() => {})
      .finally(() => this.#underWay--);
  }

  async #try(name: string, payload: string, requestId: string): Promise<void> {
    const { timeScale } = this.#run;
    const startedMs = performance.now();
    for (let attempt = 1; ;) {
      const { MaximumRetryAttempts = 2, MaximumEventAgeInSeconds = 21_600 } = this.#configs.get(name) ?? {};
      /** Lambda's own error, if it did not run the function. */
      let code: string | null = null;
      const outcome = await this.#functions.invoke(name, payload, requestId).catch((error) => {
        code = error instanceof AwsError ? error.code : 'ServiceException';
        return failure({ errorType: code, errorMessage: String(error.message) });
      });
      if (outcome.ok || code === 'ResourceNotFoundException') return;
      const isThrottled = code === 'TooManyRequestsException';
      const waitMs = (isThrottled ? THROTTLE_WAIT_MS : (WAITS_MS[attempt - 1] ?? 0)) * timeScale;
      const ageMs = performance.now() - startedMs + waitMs;
      if ((!isThrottled && attempt > MaximumRetryAttempts) || ageMs >= MaximumEventAgeInSeconds * 1000 * timeScale) {
        this.#reportFailure(name, payload, requestId, attempt, outcome.error);
        return;
      }
      await sleep(waitMs, undefined, { signal: this.#closing });
      // A throttled invocation does not count as an attempt.
      if (!isThrottled) attempt++;
    }
  }

  #reportFailure(name: string, payload: string, requestId: string, attempts: number, error: FunctionError): void {
    const { clock, trouble } = this.#run;
    const { errorType, errorMessage } = error;
    trouble(null, `Function ${name} failed ${attempts} times: ${errorType}: ${errorMessage.slice(0, 300)}`);
    const view = this.#functions.find(name);
    if (view === null) return;
    try {
      const { OnFailure } = this.#configs.get(name) ?? {};
      if (OnFailure !== undefined) {
        const record = {
          version: '1.0',
          timestamp: new Date(clock.wall()).toISOString(),
          requestContext: {
            requestId,
            functionArn: `${view.FunctionArn}:$LATEST`,
            condition: 'RetriesExhausted',
            approximateInvokeCount: attempts,
          },
          requestPayload: parseJson(payload, payload),
          responseContext: { statusCode: 200, executedVersion: '$LATEST', functionError: 'Unhandled' },
          responsePayload: error,
        };
        this.#send(view, OnFailure, JSON.stringify(record), {});
      }
      if (view.DeadLetterConfig !== undefined) {
        this.#send(view, view.DeadLetterConfig.TargetArn, payload, {
          RequestID: requestId,
          ErrorCode: '200',
          ErrorMessage: errorMessage.slice(0, 1_000),
        });
      }
    } catch (failed) {
      const why = messageOf(failed);
      trouble(null, `Cannot send the failure of ${name} to its queue: ${why}`);
    }
  }

  /** Sends a message with the function's role. @throws AwsError */
  #send(view: FunctionView, queueArn: string, body: string, texts: Readonly<Record<string, string>>): void {
    if (!this.#functions.isAllowed(view, ['sqs:SendMessage'], queueArn))
      throw new AwsError('AccessDenied', 'its role has no permission to send to it');
    this.#queues.send(queueArn, body, { texts });
    this.#run.report({ type: 'dead-letter', from: view.FunctionArn, to: queueArn, messageId: '', body });
  }
}
