/**
 * Decodes a continuation without the engine's parsers: for text completions, for models without parsers, and for engines
 * that do not offer them. It knows one thing about a model, the text that ends its reasoning.
 */
import type { JsonObject } from '../text/json.ts';
import type { Decoder, Piece } from './decoder.ts';
import { reasoningStartOf } from './lookups.ts';
import { TextMatcher } from './text-matcher.ts';
import type { Transcript } from './transcript.ts';

export class PlainDecoder implements Decoder {
  isDone = false;
  readonly #reasoningField: string;
  /** Null after the reasoning. */
  #reasoningEnd: TextMatcher | null;
  readonly #deltas: JsonObject[] = [];

  constructor(transcript: Transcript, reasoningEnd: string) {
    this.#reasoningField = transcript.reasoningField;
    this.#reasoningEnd = isReasoning(transcript) ? new TextMatcher([reasoningEnd]) : null;
  }

  add({ text }: Piece): void {
    const result = this.#reasoningEnd?.add(text);
    if (result === undefined) this.#write('content', text);
    else if (typeof result === 'string') this.#write(this.#reasoningField, result);
    else {
      this.#write(this.#reasoningField, result.before);
      this.#reasoningEnd = null;
      this.#write('content', result.rest);
    }
  }

  end({ ids, text }: Piece, excess: number): void {
    this.add({ ids, text: text.slice(0, Math.max(0, text.length - excess)) });
    this.#write(this.#reasoningField, this.#reasoningEnd?.flush() ?? '');
    this.isDone = true;
  }

  read(): readonly JsonObject[] {
    return this.#deltas.splice(0);
  }

  #write(field: string, text: string): void {
    if (text !== '') this.#deltas.push({ [field]: text });
  }
}

export const isReasoning = ({ reasoning, content }: Transcript): boolean => reasoning !== '' && content === '';

/**
 * Returns the text that an engine has held back although it reported the tokens: the possible start of a stop string or
 * of a marker, such as `<`. Returns null if the client's text is not found, for example because the engine hid a token.
 * @param text the text of all reported tokens
 */
export function heldBack(text: string, { reasoning, content }: Transcript, reasoningEnd: string): string | null {
  const start = reasoningStartOf(reasoningEnd);
  // Without a parser, the markers are part of the content.
  const isParsed = reasoning !== '' || (text.includes(reasoningEnd) && !content.trimStart().startsWith(start));
  const isMarked = isParsed && text.trimStart().startsWith(start);
  let position = isMarked ? text.indexOf(start) + start.length : 0;
  const skip = (part: string): boolean => {
    // Some tokenizers drop the space at the start of a text.
    const found = position === 0 && !text.startsWith(part) ? part.replace(/^ /, '') : part;
    const index = text.indexOf(found, position);
    if (index >= 0) position = index + found.length;
    return index >= 0;
  };
  if (!skip(reasoning)) return null;
  if (content !== '' && (isMarked || reasoning !== '')) skip(reasoningEnd);
  return skip(content) ? text.slice(position) : null;
}
