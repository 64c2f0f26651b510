/** Stores the notes of an execution in the bucket as they arise: see core/tasks/queue/reports/notes.ts. */
import { notesKey } from '@synkti/core/tasks/queue/keys';
import { withCommand, withNote, writeNotes } from '@synkti/core/tasks/queue/reports/notes';
import { taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { SecretMask } from '@synkti/core/text/secret-mask';
import { SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../../base/serial-queue.ts';
import { withDeadline } from '../bucket/requests.ts';
import type { LiveLogOptions } from './live-log.ts';

/** The timeout of an upload. It is short, because the end of a task waits for its notes. */
const UPLOAD_TIMEOUT_MS = 5 * SECOND_MS;

type NotesOptions = Omit<LiveLogOptions, 'logPath'>;

export class Notes {
  readonly #options: NotesOptions;
  readonly #mask: SecretMask;
  readonly #enqueue = serialQueue();
  #notes: readonly string[] = [];
  #commands: readonly string[] = [];
  #commandCount = 0;
  /** The text that the bucket has. */
  #stored = '';

  constructor(options: NotesOptions, mask = new SecretMask()) {
    this.#options = options;
    this.#mask = mask;
  }

  readonly add = (text: string): void => {
    const before = this.#notes;
    this.#notes = withNote(before, this.#mask.hide(text));
    if (this.#notes !== before) void this.flush();
  };

  /** Records a command of `tasks exec` among the notes, and starts their upload. */
  addCommand(words: readonly string[]): void {
    const shown = words.map((word) => this.#mask.hide(word));
    this.#commands = withCommand(this.#commands, ++this.#commandCount, Date.now(), shown);
    void this.flush();
  }

  /** Uploads what the bucket lacks, also after an earlier failure. It never rejects, because no result depends on it. */
  flush(): Promise<void> {
    const { spec, fencingToken, transfer, log } = this.#options;
    return this.#enqueue(async () => {
      const notes = writeNotes([...this.#notes, ...this.#commands]);
      if (notes === this.#stored) return;
      const body = Buffer.from(notes);
      await withDeadline(UPLOAD_TIMEOUT_MS, null, (signal) =>
        transfer.put(notesKey(spec, fencingToken), body, { contentType: 'text/plain; charset=utf-8', signal }),
      );
      this.#stored = notes;
    }).catch((error) => log('warn', 'task-log-not-saved', { task: taskKey(spec), why: messageOf(error) }));
  }
}
