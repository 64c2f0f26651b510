/** A continuation comes from the completions API, which has no parsers. A decoder turns it into deltas for the client. */
import type { JsonObject } from '../text/json.ts';
import type { MonoMs } from '../time.ts';

/** Tokens and their text. */
export interface Piece {
  readonly ids: readonly number[];
  readonly text: string;
}

export interface Decoder {
  /** True when the client has all deltas of an answer that has ended. */
  readonly isDone: boolean;
  add(piece: Piece): void;
  /**
   * Adds the last piece.
   * @param excess how many characters at the end of the text belong to a stop string or follow it
   * @param isCutOff a limit or a stop string has ended the answer, possibly inside a call
   */
  end(piece: Piece, excess: number, isCutOff: boolean): void;
  /** Returns the next deltas, or the reason why the answer cannot go on. The caller adds them to the transcript. */
  read(nowMs: MonoMs): readonly JsonObject[] | string;
}
