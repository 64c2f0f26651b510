/** Explains why a script with Windows line ends cannot start. Linux would report that the script does not exist. */
import { resolve } from 'node:path';
import { readRegularFile } from '../files/open-folder.ts';

/** Linux reads no more of a script's first line (BINPRM_BUF_SIZE). */
const MAX_FIRST_LINE = 256;
/** After an option, as in `#!/usr/bin/perl -w`, some interpreters ignore the carriage return. Those scripts may start. */
const BROKEN_INTERPRETER = /^#![ \t]*(\S*\/env[ \t]+)?[^\s-]\S*\r\n/;

/** Returns null if the program is no such script in the working folder. */
export async function lineEndProblem(program: string, cwd: string, user: number | null): Promise<string | null> {
  const path = resolve(cwd, program);
  if (!program.includes('/') || !path.startsWith(`${cwd}/`)) return null;
  const start = await readRegularFile(path.slice(cwd.length), MAX_FIRST_LINE, { root: cwd, user }).catch(() => null);
  if (start === null || !BROKEN_INTERPRETER.test(start.toString('latin1'))) return null;
  return `${program} has Windows line ends (CRLF), so Linux cannot start it. Save it with LF, for example with dos2unix`;
}
