/** Reads the value of a secret from a hidden prompt or from standard input. No message repeats a part of it. */
import { createInterface } from 'node:readline';
import { UserError } from '@synkti/core/text/user-error';
import { writeNotes } from '../notes.ts';
import { writeError } from '../terminal.ts';

/** The limit of Secrets Manager. */
const MAX_BYTES = 65_536;
/** The lines of a pasted text arrive within this time of each other. */
const PASTE_MS = 100;

/** Returns null after Ctrl-C. @throws UserError */
export async function readValue(name: string): Promise<string | null> {
  const value = process.stdin.isTTY === true ? await prompt(name) : textOf(await readInput());
  if (value === '') throw new UserError(`The value of ${name} is empty, so nothing was stored.`);
  if (Buffer.byteLength(value ?? '') > MAX_BYTES) throw tooLong();
  const padding = paddingOf(value ?? '');
  if (padding !== null) {
    writeNotes([{ text: `the value ${padding}, and was not trimmed.\nIf that is a mistake, set the secret again.` }]);
  }
  return value;
}

/** Such characters come from copying, and make a token invalid. They stay, because a password can have them. */
function paddingOf(value: string): string | null {
  if (/\n[ \t\r]*\n$/.test(value)) return 'ends with a blank line';
  if (/[^\S\r\n](\r?\n)?$/.test(value)) return 'ends with a space';
  return /^\s/.test(value) ? 'starts with a space or a blank line' : null;
}

const tooLong = (): UserError => new UserError(`The value is too long. The limit is ${MAX_BYTES} bytes.`);

async function readInput(): Promise<Buffer> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of process.stdin) {
    bytes = Buffer.concat([bytes, chunk as Buffer]);
    // This only stops an endless input. The exact limit applies later, once the BOM and the line end are removed.
    if (bytes.length > 2 * MAX_BYTES) throw tooLong();
  }
  return bytes;
}

/**
 * Drops the line end that `echo` and editors add to a token. A text of several lines stays as it is, because OpenSSH, for
 * example, rejects a key without its last line end.
 */
function textOf(bytes: Buffer): string {
  const text = bytes.toString('utf8');
  if (bytes.includes(0) || !Buffer.from(text).equals(bytes)) {
    throw new UserError(
      'The value is not text in UTF-8, so a variable cannot hold it. Save a text file as UTF-8, or encode other data, for example with base64.',
    );
  }
  return text.replace(/^\uFEFF/, '').replace(/^([^\r\n]*)\r?\n$/, '$1');
}

async function prompt(name: string): Promise<string | null> {
  // Without an output, the interface turns off the terminal's echo, and shows nothing itself.
  const terminal = createInterface({ input: process.stdin, terminal: true, historySize: 0 });
  writeError(`Value of ${name} (hidden): `);
  const lines: string[] = [];
  let timer: NodeJS.Timeout | undefined;
  const isCanceled = await new Promise<boolean>((resolve) => {
    terminal.on('SIGINT', () => resolve(true));
    terminal.on('close', () => resolve(false));
    // If the prompt ended with the first line of a pasted key, the shell would run the others, and keep them in its history.
    terminal.on('line', (line) => {
      lines.push(line);
      clearTimeout(timer);
      timer = setTimeout(() => resolve(false), PASTE_MS);
    });
  });
  clearTimeout(timer);
  const [value = '', ...more] = [...lines, terminal.line];
  terminal.close();
  writeError('\n');
  if (isCanceled) return null;
  if (more.every((line) => line === '')) return value;
  throw new UserError(
    'The value has several lines, so nothing was stored. Pass it in a file: add < FILE to the command.',
  );
}
