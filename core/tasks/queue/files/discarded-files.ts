/** The note that names the files which a task wrote, and which no output keeps. */
import { countText } from '../../../text/format.ts';
import { printable } from '../../../text/printable.ts';

const PATHS_IN_TEXT = 5;
const MAX_PATH_LENGTH = 100;

export function discardedText(paths: readonly string[]): string {
  const shown = paths.slice(0, PATHS_IN_TEXT).map((path) => printable(JSON.stringify(path.slice(0, MAX_PATH_LENGTH))));
  const list = [...shown, ...(paths.length > shown.length ? [`${paths.length - shown.length} more`] : [])].join(', ');
  return `Discarded ${countText(paths.length, 'file')} that the task wrote: ${list}. To keep such files, use "--output .".`;
}
