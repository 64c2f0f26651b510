/** Converts a log to one JSON object per line, while the log arrives. */
import { StringDecoder } from 'node:string_decoder';

/** Splits a line that exceeds this length. */
const MAX_LINE = 65_536;

export interface JsonLines {
  /** Receives the next part of the log. */
  feed(chunk: string | Uint8Array): Promise<void>;
  /** Writes the last line, which may have no newline. */
  end(): Promise<void>;
}

/** @param facts fields of each object before its `text` */
export function jsonLines(facts: object, write: (line: string) => Promise<void>): JsonLines {
  const decoder = new StringDecoder('utf8');
  let open = '';
  const put = (text: string): Promise<void> => write(`${JSON.stringify({ ...facts, text })}\n`);
  const flow = async (text: string): Promise<void> => {
    const lines = (open + text).split('\n');
    open = lines.pop() ?? '';
    for (const line of lines) await put(line);
    while (open.length > MAX_LINE) {
      await put(open.slice(0, MAX_LINE));
      open = open.slice(MAX_LINE);
    }
  };
  return {
    feed: (chunk) => flow(typeof chunk === 'string' ? chunk : decoder.write(Buffer.from(chunk))),
    async end() {
      await flow(decoder.end());
      if (open !== '') await put(open);
      open = '';
    },
  };
}
