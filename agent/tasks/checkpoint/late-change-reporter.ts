/** Tells the user that a checkpoint includes changes which the task made after its marker. */
import { isReplacement, type LateChange } from '@synkti/core/tasks/marked-state';
import { quote } from '../files/scan.ts';

export interface LateChangeOutputs {
  /** Receives a line for the task's log, at most once. */
  readonly onNote?: (text: string) => void;
  /** Receives a note for the task. Unlike a line of the log, it also reaches the user after the program has ended. */
  readonly note?: (text: string) => void;
}

export class LateChangeReporter {
  readonly #outputs: LateChangeOutputs;
  #hasLogged = false;

  constructor(outputs: LateChangeOutputs) {
    this.#outputs = outputs;
  }

  /**
   * Logs the first late change of the execution, and adds a note if the last checkpoint may have an incomplete file.
   * @param isLast true if the program has ended, so that no later checkpoint replaces this one
   */
  report(changes: readonly LateChange[], isLast: boolean): void {
    const written = changes.find(({ kind, isOfLoneDatabase }) => kind === 'written' && isOfLoneDatabase !== true);
    if (isLast && written !== undefined) {
      this.#outputs.note?.(
        `The program wrote into ${quote(written.path)} directly after its last marker, and the checkpoint includes that. If it had begun its next save, the file may be incomplete. To prevent this, save to a temporary file, and rename it.`,
      );
    }
    const change = changes.find(isReplacement) ?? changes[0];
    if (change === undefined || this.#hasLogged) return;
    this.#hasLogged = true;
    this.#outputs.onNote?.(
      `The checkpoint includes that ${quote(change.path)} was ${change.kind} directly after the marker. That is harmless unless it belongs to the next state.`,
    );
  }
}
