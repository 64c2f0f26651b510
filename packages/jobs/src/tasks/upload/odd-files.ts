/** Finds the files of a working folder that cannot reach a node, or that will not work there as they do elsewhere. */

import type { ZipEntry } from '@synkti/aws/zip';
import type { Advice } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';

/**
 * Describes a file whose name cannot be sent. Archives have their names in UTF-8, and nodes reject a backslash, which
 * is a separator on Windows.
 */
export const nameProblem = (path: string, cause: 'is not UTF-8' | 'has a backslash'): string =>
  `the name of ${printable(path)} ${cause}. Rename it, or exclude it in .synktiignore`;

/** Matches the history and settings in `.git`, but not the contents of data files that git-annex and Git LFS keep there. */
export const IN_GIT = /(^|\/)\.git(\/(?!(annex|lfs)\/objects\/)|$)/;

const MAX_FIRST_LINE = 256;

/**
 * Returns the shell scripts that have Windows line ends. A shell takes the carriage return for a part of each line's
 * last word. It then fails with a puzzling message, or writes to files whose names end with that character. Python and
 * others accept such scripts, unless Linux starts them by their first line, and the node then explains the failure.
 */
export function scriptsWithCrlf(entries: readonly ZipEntry[]): string[] {
  return entries.flatMap(({ path, bytes }) => {
    const start = bytes.toString('latin1', 0, MAX_FIRST_LINE);
    const isShell = /\.(sh|bash|zsh)$/.test(path) || /^(\xef\xbb\xbf)?#!.*\b(ba|da|k|z)?sh\b/.test(start);
    return isShell && bytes.includes('\r\n') && bytes.indexOf('\r\n') < bytes.indexOf('\n') ? path : [];
  });
}

export function crlfNotes(paths: readonly string[]): Advice[] {
  const text = `a shell misreads the Windows line endings (CRLF) of ${several(paths)}. Save ${paths.length === 1 ? 'it' : 'them'} with LF, for example with dos2unix.`;
  return paths.length === 0 ? [] : [{ text: printable(text), isRepeated: true }];
}
