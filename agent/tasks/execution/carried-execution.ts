/**
 * The execution of a task that is carried over from a source that is done. It runs no program and has no folders. S3
 * copies the source's files, and the worker gets a copy of its record.
 */

import type { Copy } from '@synkti/aws/copy-object';
import { type CopiedLease, copiedLease } from '@synkti/core/tasks/continuation/carried';
import { carriedText, type Source } from '@synkti/core/tasks/queue/continuation/continuation';
import type { Continuation } from '@synkti/core/tasks/queue/continuation/continuation-format';
import { countDeletedCredentials } from '@synkti/core/tasks/queue/files/credential-files';
import { keptKey, keptPrefix, LOGS, liveLogKey, notesKey, outputPrefix } from '@synkti/core/tasks/queue/keys';
import { parseNotes } from '@synkti/core/tasks/queue/reports/notes';
import { type Lease, type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB } from '@synkti/core/units';
import { Damaged, Unavailable } from '../bucket/download.ts';
import { blocked, type SaveResult } from '../checkpoint/save-result.ts';
import { copyAll, sourceCopyError } from '../inputs/source.ts';
import { Notes } from '../output/notes.ts';
import type { ExecutionOptions } from './execution-options.ts';

/** Returns the prefix of the keys of an execution's log, and of all objects that are stored beside it. */
const logPrefix = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.`;

/**
 * Stands in for an execution when `--continue` reuses the results of a task that is done. It starts to copy that task's
 * output and logs at once, and reports the end as an event.
 */
export class CarriedExecution {
  readonly #options: ExecutionOptions;
  readonly #source: Source;
  readonly #abortController = new AbortController();
  readonly #work: Promise<void>;

  constructor(options: ExecutionOptions, continuation: Continuation, source: Source) {
    this.#options = options;
    this.#source = source;
    const id = { task: taskKey(options.spec), fencingToken: options.fencingToken };
    const failure = { type: 'task-ended', ...id, exitCode: null, signal: null, tail: '', longLog: false } as const;
    this.#work = this.#copy(continuation).then(
      (copy) => options.onEvent({ type: 'task-carried', ...id, copy }),
      (error) => options.onEvent({ ...failure, ...this.#explain(error) }),
    );
  }

  stop(): void {
    this.#abortController.abort();
  }

  drop(): Promise<void> {
    this.stop();
    return this.#work;
  }

  async save(): Promise<SaveResult> {
    return blocked('the task runs no program');
  }

  keepFiles(): void {
    const { spec, fencingToken, onEvent } = this.#options;
    onEvent({ type: 'files-kept', task: taskKey(spec), fencingToken });
  }

  // Without a program, there is nothing to notify, to upload, or to delete.
  async notify(): Promise<void> {}
  async prune(): Promise<void> {}
  saveOutput(): void {}
  addToLog(): void {}
  addNote(): void {}
  saveLog(): void {}
  onNodeDraining(): void {}

  async #copy(continuation: Continuation): Promise<CopiedLease> {
    const { spec, fencingToken, transfer, downloader, findRecord } = this.#options;
    const { signal } = this.#abortController;
    const record = await findRecord?.(this.#source);
    if (record?.lease.state !== 'done') throw new Damaged('it is not done');
    const { lease } = record;
    const keepsOutput = spec.output !== undefined;
    const output = keepsOutput ? await this.#listOutput(lease) : [];
    const logs = await this.#list(logPrefix(lease, lease.fencingToken), logPrefix(spec, fencingToken));
    const oldNotes = logs.find(({ to }) => to === notesKey(spec, fencingToken));
    // The source's node may still replace its live log, which nobody reads after the end.
    const others = logs.filter((one) => one !== oldNotes && one.to !== liveLogKey(spec, fencingToken));
    const listKept = async (key: typeof keptKey): Promise<Copy[]> =>
      lease.hasKeptFiles === true ? this.#list(key(lease, lease.fencingToken), key(spec, fencingToken)) : [];
    await copyAll(
      transfer,
      [...others, ...output, ...(await listKept(keptPrefix)), ...(await listKept(keptKey))],
      signal,
    );
    const notes = new Notes(this.#options);
    if (oldNotes !== undefined) parseNotes(await downloader.readText(oldNotes.from, MIB, signal)).forEach(notes.add);
    notes.add(`This task is carried over from ${this.#source.id}, which ${carriedText(continuation)}.`);
    await notes.flush();
    return copiedLease(record, keepsOutput, fencingToken);
  }

  async #listOutput({ output }: Lease): Promise<Copy[]> {
    const prefix = outputPrefix(this.#options.spec, this.#options.fencingToken);
    if (output === undefined) throw new Damaged('it has kept no output');
    const copies = await this.#list(outputPrefix(this.#source, output.fencingToken), prefix);
    const deleted = countDeletedCredentials(
      output.credentials,
      copies.map(({ to }) => ({ path: to.slice(prefix.length) })),
    );
    // Without this check, an output that has partly expired would be copied and reported as complete.
    if (copies.length + deleted < output.files) throw new Damaged('files of its output were deleted, or have expired');
    if (copies.length > output.files) throw new Damaged('its output has files that its record lacks');
    return copies;
  }

  /** Lists the objects whose keys start with `from`, each with the key that starts with `to` instead. */
  async #list(from: string, to: string): Promise<Copy[]> {
    const { transfer, bucket = '' } = this.#options;
    const copies: Copy[] = [];
    for (let token: string | null = null; ;) {
      const page = await transfer.list(bucket, from, token, this.#abortController.signal);
      // The S3 console creates objects for folders.
      const files = page.objects.filter(({ key }) => !key.endsWith('/'));
      copies.push(...files.map(({ key, bytes }) => ({ from: key, to: `${to}${key.slice(from.length)}`, bytes })));
      if (!page.more) return copies;
      token = page.next ?? null;
    }
  }

  #explain(error: unknown): { readonly problem: string; readonly isNodeProblem: boolean } {
    if (this.#abortController.signal.aborted) return { problem: 'the task was stopped', isNodeProblem: true };
    const explained = sourceCopyError(error, 'the results', this.#source, this.#options.spec);
    return { problem: messageOf(explained), isNodeProblem: explained instanceof Unavailable };
  }
}
