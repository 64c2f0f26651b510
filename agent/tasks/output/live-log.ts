/** Copies the end of a running task's log to the bucket whenever it has changed: see core/tasks/queue/reports/live-log.ts. */
import type { Transfer } from '@synkti/aws/transfer';
import { liveLogKey } from '@synkti/core/tasks/queue/keys';
import {
  LIVE_LOG_BYTES,
  LOCAL_LOG_DELAY_MS,
  liveLogDelayMs,
  liveLogHeader,
} from '@synkti/core/tasks/queue/reports/live-log';
import { type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import type { Log } from '../../base/log.ts';
import { serialQueue } from '../../base/serial-queue.ts';
import { readRecent } from '../../drivers/log-file.ts';
import type { RehearsalFolders } from '../../machine/config.ts';
import { withDeadline } from '../bucket/requests.ts';

export interface LiveLogOptions {
  readonly spec: Run;
  readonly fencingToken: number;
  readonly logPath: string;
  readonly transfer: Pick<Transfer, 'put'>;
  readonly log: Log['write'];
  readonly rehearsal?: RehearsalFolders;
}

/** The header changes whenever the body does. */
type Copy = { readonly header: string; readonly body: Buffer };

/** Where and when the copies of another log go, which is stored even while it is empty. */
interface LogDestination {
  readonly key: string;
  readonly delayMs?: (runningMs: number) => number;
  /** Provides something else than a log. It returns null if the copy with the header `stored` is current. */
  readonly read?: (stored: string) => Copy | null;
}

const UPLOAD_TIMEOUT_MS = 20 * SECOND_MS;

/** Returns the body of the S3 object that holds the end of a log, and the header line with which it starts. */
export async function readLiveCopy(logPath: string): Promise<Copy> {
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
  /** An earlier copy must not replace a later one. */
  readonly #enqueue = serialQueue();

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

  /** Stores the last copy. */
  async finish(): Promise<void> {
    clearTimeout(this.#timer);
    await this.upload();
    this.close();
  }

  /**
   * Uploads the end of the log if it has changed. It never rejects, because the task does not depend on the copy, and
   * the next one makes up for a failure.
   */
  upload(): Promise<void> {
    return this.#enqueue(() => this.#upload());
  }

  async #upload(): Promise<void> {
    const { spec, fencingToken, logPath, transfer, log } = this.#options;
    const closed = this.#abortController.signal;
    try {
      const copy = this.#other?.read ? this.#other.read(this.#stored) : await readLiveCopy(logPath);
      if (copy === null || copy.header === this.#stored || closed.aborted) return;
      const { header, body } = copy;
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
    const usual = this.#options.rehearsal?.mountPoints == null ? liveLogDelayMs : () => LOCAL_LOG_DELAY_MS;
    const delayMs = (this.#other?.delayMs ?? usual)(performance.now() - this.#startedMs);
    this.#timer = setTimeout(() => void this.upload().then(() => this.#schedule()), delayMs);
  }
}
