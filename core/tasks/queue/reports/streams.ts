/**
 * The standard streams of a task of `synkti run`. Its log has both stdout and stderr, in the order in which the node has read
 * them. If the user wants them apart, the node puts two marks around each piece of stderr. All ways of following a log then
 * carry the marks along, while the lease's tail and the object at `logKey` have none.
 *
 * All texts here are Latin-1, which has one character for each byte.
 */
import { metadataOf } from '../metadata.ts';
import type { TaskSpec } from '../task.ts';

/** No UTF-8 has these bytes, and they are too many to occur in binary output by chance. */
const MARK = '\xff\xfeskt2\xfd';
const MARKS = new RegExp(`${MARK}([<>])`, 'g');
export const MARK_BYTES = MARK.length + 1;

export const asErrors = (text: string): string => `${MARK}<${text}${MARK}>`;
export const withoutMarks = (text: string): string => text.replace(MARKS, '');

export const hasStdoutFile = (spec: TaskSpec | null): boolean => metadataOf(spec).runStreams?.stdout === 'file';

/** A program with `suspend` writes its log itself, because an image cannot hold a pipe to the agent. */
export function hasMarks(spec: TaskSpec | null): boolean {
  return spec?.suspend !== true && (metadataOf(spec).runStreams?.stdout === 'apart' || hasStdoutFile(spec));
}

export interface LogPiece {
  readonly isError: boolean;
  readonly text: string;
}

/** Splits the successive chunks of a log. It can start anywhere, so it needs a new instance after a gap. */
export class StreamSplitter {
  /** This is null before the first mark. */
  #isError: boolean | null = null;
  /** The end of the last chunk, if it may be the start of a mark. */
  #held = '';

  feed(chunk: string, isLast = false): LogPiece[] {
    const all = this.#held + chunk;
    const at = all.lastIndexOf(MARK.charAt(0));
    const end = !isLast && at >= 0 && MARK.startsWith(all.slice(at)) ? at : all.length;
    this.#held = all.slice(end);
    const parts = all.slice(0, end).split(MARKS);
    const pieces: { isError: boolean; text: string }[] = [];
    for (let index = 0; index < parts.length; index += 2) {
      const [text = '', next] = [parts[index], parts[index + 1]];
      const [isError, last] = [this.#isError ?? next === '>', pieces.at(-1)];
      if (last?.isError === isError) last.text += text;
      else if (text !== '') pieces.push({ isError, text });
      if (next !== undefined) this.#isError = next === '<';
    }
    return pieces;
  }
}

export const stdoutOf = (log: string): string =>
  new StreamSplitter()
    .feed(log, true)
    .map(({ isError, text }) => (isError ? '' : text))
    .join('');
