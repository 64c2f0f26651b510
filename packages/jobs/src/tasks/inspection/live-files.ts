/** Downloads files of a running task, once or until the task ends. */
import { posix } from 'node:path';
import { AwsFailure } from '@synkti/aws/explain';
import { pause } from '@synkti/aws/pause';
import { isFinal, isStuck, type TaskView } from '@synkti/aws/tasks/view';
import { writeCopy } from '@synkti/core/tasks/inspection/blocks';
import type { End, ReceivedFrame } from '@synkti/core/tasks/inspection/frames';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { UserError } from '@synkti/core/text/user-error';
import { SECOND_MS } from '@synkti/core/units';
import { explainFileError } from '../download/download.ts';
import { Conversation, type Execution } from './conversation.ts';
import { LocalCopy, OutOfStep } from './local-copy.ts';
import { executionOf, filesAdvice, findOpenTask, type InspectedQueue } from './target.ts';

export interface LiveOptions {
  readonly path: string;
  readonly folder: string;
  readonly follows: boolean;
  readonly force: boolean;
  /** Receives the notes for the user, each only once. */
  readonly note: (text: string) => void;
  readonly onProgress?: (copied: LiveCopyState) => void;
  /** Tells the errors of the SDK that may pass, which become an `AwsFailure`, from the others. */
  readonly explain: (error: unknown) => Error;
}

export interface LiveCopyState {
  task: TaskView;
  /** The files that the task had in the last complete round. It is null before the first. */
  found: { readonly files: number; readonly bytes: number } | null;
  transferredBytes: number;
  /** The paths of the files that were not written, because something else is in their place. */
  readonly conflicts: Set<string>;
  /** This is true if the copy has the files as they were at the request, or with `follows` at the task's end. */
  isCurrent: boolean;
}

const RETRY_MS = SECOND_MS;
const MAX_NAMED_CONFLICTS = 10;

/**
 * Copies files of a running task into a local folder, once or until the task ends. Returns early if the signal aborts.
 * @throws UserError, AwsFailure, and errors of the SDK
 */
export async function getLiveFiles(queue: InspectedQueue, name: string, options: LiveOptions): Promise<LiveCopyState> {
  const download = new LiveDownload(queue, await findOpenTask(queue, name), options);
  await (options.follows ? download.follow() : download.once());
  return download.copied;
}

class LiveDownload {
  readonly copied: LiveCopyState;
  readonly #queue: InspectedQueue;
  readonly #options: LiveOptions;
  readonly #said = new Set<string>();
  /** The execution whose last files the copy has. */
  #finishedToken = 0;

  constructor(queue: InspectedQueue, task: TaskView, options: LiveOptions) {
    this.#queue = queue;
    this.#options = options;
    this.copied = { task, found: null, transferredBytes: 0, conflicts: new Set(), isCurrent: false };
  }

  /**
   * Copies the files as they are now.
   *
   * @throws UserError if the task does not run, AwsFailure if the copy is incomplete
   */
  async once(): Promise<void> {
    const execution = await executionOf(this.#queue, this.copied.task);
    if (typeof execution === 'string') throw new UserError(execution);
    const { reason, why } = await this.#ask(execution);
    this.copied.isCurrent = reason === 'done';
    if (reason !== 'done' && !this.#queue.signal.aborted)
      throw new AwsFailure(`The download is incomplete, because ${why}.`);
  }

  /**
   * Keeps copying changes from each execution until the task ends or the signal aborts. It retries after temporary
   * errors.
   */
  async follow(): Promise<void> {
    const { reader, signal } = this.#queue;
    const { copied } = this;
    const { id, key } = copied.task;
    const tolerate = (error: unknown): null => {
      const failure = this.#options.explain(error);
      if (!(failure instanceof AwsFailure)) throw failure;
      this.#note(`${failure.message} Trying again.`);
      return null;
    };
    while (!isFinal(copied.task.state)) {
      if (isStuck(copied.task))
        throw new UserError(`Task "${id}" cannot start. To see why:\n  synkti tasks show ${id}`);
      await this.#followExecution().catch(tolerate);
      await pause(RETRY_MS, signal);
      if (signal.aborted) return;
      const snapshot = await reader.read([key]).catch(tolerate);
      const next = snapshot === null ? copied.task : snapshot.tasks.find((one) => one.key === key);
      if (next === undefined) throw new AwsFailure(`Task "${id}" was deleted.`);
      copied.task = next;
    }
    copied.isCurrent = this.#finishedToken === copied.task.lease?.attempts.at(-1)?.fencingToken;
    if (copied.found === null) {
      const what = copied.isCurrent ? `without ${this.#options.path}` : 'before its files could be copied';
      throw new UserError(`Task "${id}" has ended ${what}.${filesAdvice(copied.task)}`);
    }
    if (!copied.isCurrent) this.#note(`The copy may be missing the task's last changes.${filesAdvice(copied.task)}`);
  }

  async #followExecution(): Promise<void> {
    const execution = await executionOf(this.#queue, this.copied.task);
    if (typeof execution === 'string') return this.#note(execution);
    const { id, fencingToken, instanceId } = execution;
    if (fencingToken === this.#finishedToken) return;
    this.#note(`Following execution ${fencingToken} of ${id} on ${instanceId}.`);
    const { reason, why } = await this.#ask(execution);
    if (reason === 'done') this.#finishedToken = fencingToken;
    else if (!this.#queue.signal.aborted)
      this.#note(`Copying is paused, because ${why}.\nIt resumes automatically while the task is running.`);
  }

  /** Requests the files from one execution, and applies the answer to the local copy. */
  async #ask(execution: Execution): Promise<End> {
    const { folder, force, follows } = this.#options;
    const path = posix.normalize(this.#options.path).replace(/(?<=.)\/$/, '');
    // Only the node knows where an absolute path or a variable leads.
    const isWanted = (file: string): boolean => /^(\.$|[/$])/.test(path) || isAtOrBelow(file, path);
    try {
      const copy = new LocalCopy(folder, `${this.#queue.cluster}/${execution.id}`, force);
      const files = await copy.list(isWanted);
      const hasCopy = files.length > 0;
      const end = await new Conversation(this.#queue, execution, { kind: 'files', path, follows, hasCopy })
        .hold((frame) => this.#apply(frame, copy), hasCopy ? writeCopy(files) : undefined)
        .finally(() => copy.close());
      if (end.reason === 'refused')
        throw new UserError(`Cannot get ${path} from ${execution.id}, because ${end.why?.replace('. ', '.\n')}.`);
      return end;
    } catch (error) {
      if (error instanceof OutOfStep) return { reason: 'stopped', why: `another program has changed ${folder}` };
      const explained = explainFileError(error, folder);
      // Each new attempt on a full disk would pay for the same download.
      throw explained !== error && explained instanceof AwsFailure ? new UserError(explained.message) : explained;
    }
  }

  async #apply(frame: ReceivedFrame, copy: LocalCopy): Promise<void> {
    const { copied } = this;
    if (frame.type === 'note') this.#note(frame.text);
    if (frame.type === 'round') copied.found = { files: frame.files, bytes: frame.size };
    if (frame.type === 'data') {
      copy.addData(frame.offset, frame.payload);
      copied.transferredBytes += frame.payload.length;
    }
    if (frame.type === 'file') {
      const conflict = await copy.finishFile(frame);
      if (conflict === null) copied.conflicts.delete(frame.path);
      else if (copied.conflicts.add(frame.path).size <= MAX_NAMED_CONFLICTS) this.#note(conflict);
    }
    this.#options.onProgress?.(copied);
  }

  #note(text: string): void {
    if (!this.#said.has(text)) this.#options.note(text);
    this.#said.add(text);
  }
}
