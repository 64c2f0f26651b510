/**
 * Finds the stop strings of a continuation. Like vLLM, it searches the text before any parser reads it. Pieces wait here
 * while their text can be the start of a stop string.
 */

import { sumOf } from '../sum.ts';
import type { Decoder, Piece } from './decoder.ts';
import type { AnswerRequest } from './request.ts';
import { TextMatcher } from './text-matcher.ts';

export class Stops {
  readonly #request: AnswerRequest;
  readonly #decoder: Decoder;
  readonly #matcher: TextMatcher;
  readonly #waiting: Piece[];

  /**
   * @param text the text of the answer before the cut, in which the engine found no stop string
   * @param first what the decoder needs of that part
   */
  constructor(request: AnswerRequest, decoder: Decoder, text: string, first: Piece) {
    this.#request = request;
    this.#decoder = decoder;
    this.#matcher = new TextMatcher(request.stops);
    this.#matcher.skip(text);
    this.#waiting = [first];
  }

  /**
   * Returns the stop string that ends the answer, or null.
   * @param tokens the length of the answer with this piece
   * @param reason the `finish_reason` if this is the last piece
   */
  add(piece: Piece, tokens: number, reason: string | null): string | null {
    const { minTokens, includesStop } = this.#request;
    const waiting = this.#waiting;
    waiting.push(piece);
    // As in the engine, a stop string does not count before `min_tokens`.
    const match = tokens > minTokens ? this.#matcher.add(piece.text) : this.#matcher.skip(piece.text);
    if (typeof match === 'object') {
      this.#end(match.rest.length + (includesStop ? 0 : match.found.length), true);
      return match.found;
    }
    if (reason !== null) this.#end(0, reason !== 'stop');
    let length = sumOf(waiting, ({ text }) => text.length);
    for (let first = waiting[0]; first !== undefined; first = waiting[0]) {
      length -= first.text.length;
      if (length < this.#matcher.heldLength) break;
      this.#decoder.add(first);
      waiting.shift();
    }
    return null;
  }

  /** Ends the answer, and releases all pieces. */
  flush(): void {
    this.#end(0, true);
  }

  #end(excess: number, isCutOff: boolean): void {
    const pieces = this.#waiting.splice(0);
    const last = { ids: pieces.flatMap(({ ids }) => ids), text: pieces.map(({ text }) => text).join('') };
    this.#decoder.end(last, excess, isCutOff);
  }
}
