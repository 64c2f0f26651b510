import type { TaskWork } from '@synkti/core/tasks/queue/task';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';

/**
 * Quotes a word so that a shell expands nothing, because users paste the command. Only `$'...'` keeps a script of
 * several lines in one.
 */
const quoteOnOneLine = (word: string): string =>
  /[\n\r\t]/.test(word)
    ? `$'${JSON.stringify(word).slice(1, -1).replaceAll('\\"', '"').replaceAll("'", "\\'")}'`
    : shellWord(word);

/** Shows what a task runs, in one line. */
export function workText(work: TaskWork): string {
  const words = work.kind === 'process' ? work.command : [work.image, ...work.args];
  const text = words.map(quoteOnOneLine).join(' ');
  return `${work.kind === 'process' ? '' : 'container '}${printable(text.length > 150 ? `${text.slice(0, 147)}...` : text)}`;
}
