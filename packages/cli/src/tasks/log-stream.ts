/** Gets the log of an execution from its node as it grows, if the cluster has `inspection` and the user may use it. */
import { AwsFailure } from '@synkti/aws/explain';
import { pause } from '@synkti/aws/pause';
import type { TaskView } from '@synkti/aws/tasks/view';
import { Conversation, executionOf, mayInspect } from '@synkti/jobs/inspect';
import type { LogPrinter, PrinterOptions } from './log-printer.ts';

const PAUSE_FACTOR = 4;
const TICK_MS = 50;

export class LogStream {
  readonly #options: PrinterOptions;
  #stopper = new AbortController();
  #state: 'closed' | 'open' | 'complete' | 'unavailable' = 'closed';
  /** Until the program has written, the output of its setup can come, which the stream does not carry. */
  #hasPrinted = false;
  #reading: Promise<void> | undefined;

  constructor(options: PrinterOptions) {
    this.#options = options;
  }

  /** Opens the stream, also after an outage. Returns false if the caller has to read the log in another way. */
  async keepOpen(task: TaskView, printer: LogPrinter): Promise<boolean> {
    if (this.#state !== 'closed') return this.#state !== 'unavailable';
    const { session, store } = this.#options;
    const execution = await executionOf(this.#options, task);
    if (typeof execution === 'string' || !(await mayInspect(this.#options))) {
      this.#state = 'unavailable';
      return false;
    }
    // After a handoff, the lease names its new holder before it lists that execution.
    if (execution.fencingToken !== printer.fencingToken) return true;
    const line = { store, client: await session.client('s3'), signal: this.#stopper.signal };
    let hasAnswered = false;
    [this.#state, this.#hasPrinted] = ['open', false];
    this.#reading = new Conversation(line, execution, { kind: 'log', from: printer.place })
      .hold(async (frame) => {
        hasAnswered = true;
        this.#hasPrinted ||= frame.type === 'log';
        if (frame.type === 'log') await printer.printStreamed({ ...frame, bytes: Buffer.from(frame.payload) });
      })
      .then(
        ({ reason }) => {
          this.#state = reason === 'done' ? 'complete' : hasAnswered ? 'closed' : 'unavailable';
        },
        (error) => {
          this.#state = session.explain(error) instanceof AwsFailure ? 'closed' : 'unavailable';
        },
      );
    return true;
  }

  /** Waits before the next reading of the queue. An open stream tells of the program's end, so it saves most readings. */
  async pause(usualMs: number): Promise<void> {
    const { signal } = this.#options;
    if (this.#state !== 'open' || !this.#hasPrinted) return pause(usualMs, signal);
    for (let ms = 0; ms < PAUSE_FACTOR * usualMs && this.#state === 'open'; ms += TICK_MS) await pause(TICK_MS, signal);
  }

  /** Resolves when the stream prints no more. It can then serve the next execution. */
  async close(): Promise<void> {
    this.#stopper.abort();
    await this.#reading;
    [this.#state, this.#stopper] = ['closed', new AbortController()];
  }
}
