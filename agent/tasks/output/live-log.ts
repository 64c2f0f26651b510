/** Copies the end of a running task's log to the bucket whenever it has changed: see core/tasks/queue/reports/live-log.ts. */
import type { Transfer } from '@synkti/aws/transfer';
import { liveLogKey } from '@synkti/core/tasks/queue/keys';
import { LIVE_LOG_BYTES, liveLogDelayMs, liveLogHeader } from '@synkti/core/tasks/queue/reports/live-log';
import { type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import type { Log } from '../../base/log.ts';
import { readRecent } from '../../drivers/log-file.ts';
import { withDeadline } from '../bucket/requests.ts';

export interface LiveLogOptions {
  readonly spec: Run;
  readonly fencingToken: number;
  readonly logPath: string;
  readonly transfer: Pick<Transfer, 'put'>;
  readonly log: Log['write'];
}

/** Where and when the copies of another log go, which is stored even while it is empty. */
interface LogDestination {
  readonly key: string;
  readonly delayMs: (runningMs: number) => number;
}

const UPLOAD_TIMEOUT_MS = 20 * SECOND_MS;

/** Returns the body of the S3 object that holds the end of a log, and the header line with which it starts. */
export async function readLiveCopy(logPath: string): Promise<{ readonly header: string; readonly body: Buffer }> {
  const { bytes, ...place } = await readRecent(logPath, LIVE_LOG_BYTES);
  const header = liveLogHeader(place);
  return { header, body: Buffer.concat([Buffer.from(header), bytes]) };
}

export class LiveLog {
  readonly #options: LiveLogOptions;
  readonly #other: LogDestination | undefined;
  readonly #abortController = new AbortController();
  readonly #startedMs = performance.now();
  #timer: NodeJS.Timeout | undefined;
  /** The header of the copy that the bucket has. An empty log needs none. */
  #stored = liveLogHeader({ part: 0, endByte: 0 });
  #hasWarned = false;
  #scheduledUpload: Promise<void> | undefined;

  constructor(options: LiveLogOptions, other?: LogDestination) {
    this.#options = options;
    this.#other = other;
    if (other !== undefined) this.#stored = '';
    this.#schedule();
  }

  /** Stops copying. When the program has ended, the worker saves its log. */
  close(): void {
    clearTimeout(this.#timer);
    this.#abortController.abort();
  }

  /** Stores the last copy. It waits for an earlier one, which could otherwise replace it. */
  async finish(): Promise<void> {
    await this.#scheduledUpload;
    clearTimeout(this.#timer);
    await this.upload();
    this.close();
  }

  /**
   * Uploads the end of the log if it has changed. It never rejects, because the task does not depend on the copy, and
   * the next one makes up for a failure.
   */
  async upload(): Promise<void> {
    const { spec, fencingToken, logPath, transfer, log } = this.#options;
    const closed = this.#abortController.signal;
    try {
      const { header, body } = await readLiveCopy(logPath);
      if (header === this.#stored || closed.aborted) return;
      await withDeadline(UPLOAD_TIMEOUT_MS, closed, (signal) =>
        transfer.put(this.#other?.key ?? liveLogKey(spec, fencingToken), body, {
          contentType: 'text/plain; charset=utf-8',
          signal,
        }),
      );
      this.#stored = header;
    } catch (error) {
      if (closed.aborted || this.#hasWarned) return;
      this.#hasWarned = true;
      log('warn', 'task-log-not-saved', { task: taskKey(spec), why: messageOf(error) });
    }
  }

  #schedule(): void {
    if (this.#abortController.signal.aborted) return;
    const delayMs = (this.#other?.delayMs ?? liveLogDelayMs)(performance.now() - this.#startedMs);
    this.#timer = setTimeout(() => {
      this.#scheduledUpload = this.upload().then(() => this.#schedule());
    }, delayMs);
  }
}
