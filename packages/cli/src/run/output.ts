/**
 * Delivers the program's stdout. A terminal or a pipe gets it as the log grows. A file gets it at the end, because nothing can
 * take back what an interrupted execution has printed. Where the result differs from that of a plain run, `run` exits with 1.
 */
import { writeFileSync } from 'node:fs';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { stdoutKey } from '@synkti/core/tasks/queue/keys';
import { KEPT_LOG_BYTES, TRUNCATION_MARKER } from '@synkti/core/tasks/queue/reports/live-log';
import { startTimesOf } from '@synkti/core/tasks/queue/reports/start-times';
import { hasMarks, hasStdoutFile, stdoutOf } from '@synkti/core/tasks/queue/reports/streams';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB } from '@synkti/core/units';
import { readLogBytes, readMarkedLog, splitNodeLines } from '@synkti/jobs/reports';
import type { RunRequest } from '@synkti/jobs/run';
import type { PrinterOptions } from '../tasks/log-printer.ts';
import { stdoutPlace, writeUntilClosed } from '../terminal.ts';

const AS_FILE = 'For the exact output, start a new task with "synkti run ... > FILE", and without --detach.';
const FLAWS = {
  gap: `lacks some bytes, because a log keeps only its last ${KEPT_LOG_BYTES / MIB} MiB, and can skip a burst. ${AS_FILE}`,
  restart: `can have repeated or missing lines, because the program was interrupted. ${AS_FILE}`,
  resume:
    'can have repeated or missing lines, because the program has resumed from a checkpoint. For the exact output, let the program write a file itself, or use synkti.checkpoint without --checkpoint, --detach, or --image.',
  merged: `also has what the program printed to stderr, because its log does not keep them apart. ${AS_FILE}`,
};

/**
 * Returns what a node must do with the program's stdout. One pipe for both streams keeps their exact order, so they are apart
 * only if this command or a later `--attach` may need that.
 */
export function wantedStdout(
  { json, detach }: { readonly json?: boolean; readonly detach?: boolean },
  { each, array, count, suspend }: NonNullable<RunRequest['fields']>,
): RunRequest['stdout'] {
  if ((each ?? array ?? count) !== undefined) return 'merged';
  if (detach === true) return 'apart';
  const place = json === true ? 'stderr' : stdoutPlace();
  // The log of a task with `suspend` has no marks.
  if (place === 'file' || (place === 'pipeline' && suspend === true)) return 'file';
  return place === 'stderr' ? 'merged' : 'apart';
}

/** `process.stdout` would not report a full disk. */
const writeToFile = async (chunk: Uint8Array): Promise<void> => writeFileSync(1, chunk);

export class RunOutput {
  readonly options: Pick<PrinterOptions, 'isView' | 'onFlaw' | 'dropsRepeats'>;
  readonly #task: TaskSpec;
  #flaw = '';

  /** @param showsLog false if stdout gets something else than the program's output, such as JSON */
  constructor(showsLog: boolean, task: TaskSpec) {
    const place = showsLog ? stdoutPlace() : 'other';
    const isView = place === 'file' || (place === 'pipeline' && hasStdoutFile(task));
    // In a log that people read, a restart is what they expect to see.
    const onFlaw: PrinterOptions['onFlaw'] = (flaw) => {
      if (!isView && (place === 'pipeline' || (place === 'log' && flaw === 'gap'))) this.#flaw ||= FLAWS[flaw];
    };
    this.options = { isView, onFlaw, dropsRepeats: !isView && (place === 'pipeline' || place === 'log') };
    this.#task = task;
  }

  /** Writes the stdout of a task that has ended, unless it has come with the log. It never rejects. */
  async deliver(store: QueueStore, view: TaskView | undefined): Promise<void> {
    if (this.options.isView !== true || view === undefined) return;
    this.#flaw = await this.#copy(store, view).catch(
      (error) => `is incomplete: ${messageOf(error)}\nTo get it again:\n  synkti run --attach ${view.id}`,
    );
  }

  /** Returns the last lines of a run whose stdout is wrong, or an empty text. */
  flawText(view: TaskView | undefined): string {
    if (this.#flaw === '' || view?.state !== 'done') return '';
    const [problem, ...rest] = this.#flaw.split('\n');
    const text = `synkti: The task itself succeeded, but the stdout of this command ${problem}`;
    return [...wrap(text, 80), ...rest, ''].join('\n');
  }

  /** Returns the flaw of the output, or an empty text. */
  async #copy(store: QueueStore, view: TaskView): Promise<string> {
    const attempt = view.lease?.attempts.at(-1);
    if (attempt === undefined) return '';
    const { fencingToken } = attempt;
    const write = stdoutPlace() === 'file' ? writeToFile : writeUntilClosed(() => {});
    // A repeated command gets the task of the first one.
    const spec = (await specOf(store, view)) ?? this.#task;
    for (const isExact of hasStdoutFile(spec) ? [true, false] : []) {
      if (await store.copy(stdoutKey(view, fencingToken, isExact), write)) return isExact ? '' : FLAWS.resume;
    }
    if (view.state === 'failed' && splitNodeLines(view.lease).isOfSetup) return '';
    const marked = hasMarks(spec) ? await readMarkedLog(store, view, fencingToken) : null;
    const log = (hasMarks(spec) ? marked?.bytes : await readLogBytes(store, view, null))?.toString('latin1') ?? '';
    const isCut = log.length > KEPT_LOG_BYTES && log.startsWith(TRUNCATION_MARKER);
    await write(Buffer.from(stdoutOf(isCut ? log.slice(TRUNCATION_MARKER.length) : log), 'latin1'));
    if (!hasMarks(spec)) return FLAWS.merged;
    if (isCut || marked?.isCopy !== false) return FLAWS.gap;
    return startTimesOf(attempt)?.restoreMs === undefined ? '' : FLAWS.resume;
  }
}
