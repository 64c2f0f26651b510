import type { TaskWork } from '../../../core/tasks/queue/task.js';
import { printable } from '../../../core/text/printable.js';

/** Shows what a task runs, in one line. */
export function workText(work: TaskWork): string {
  const words = work.kind === 'process' ? work.command : [work.image, ...work.args];
  const text = words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : JSON.stringify(word))).join(' ');
  return `${work.kind === 'process' ? '' : 'container '}${printable(text.length > 150 ? `${text.slice(0, 147)}...` : text)}`;
}
