/** Advice on arguments that will not reach the program as the user means them. */

import { placeholderIn } from '@synkti/core/tasks/queue/arrays/placeholders';
import { several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { ALL_FLAGS } from '../../tasks/submit/task-flags.ts';
import { readTextOrEmpty } from '../dependencies/environment.ts';
import { hasInlineMetadata } from '../dependencies/sources.ts';
import type { PreflightCheck } from './rule.ts';

const COMMAND_FLAGS = '--local --dry-run --rehearse --cluster --detach --attach'.split(' ');

/**
 * Warns about flags of Synkti that come after the program, because `run train.py --local` would run in AWS. A flag that
 * the code knows is most likely meant for it.
 */
export const checkLateFlags: PreflightCheck = ({ project, command, wanted: { script, isFlags } }) => {
  if (script === undefined || !isFlags) return null;
  const synktiFlags = [...COMMAND_FLAGS, ...ALL_FLAGS.map(([usage]) => usage.split(' ')[0])];
  const late = command
    .map((word) => word.replace(/=.*/s, ''))
    .filter((word) => synktiFlags.includes(word) && project.findInCode(new RegExp(`${word}\\b`)) === undefined);
  if (late.length === 0) return null;
  return {
    text: `${script} gets ${several(late)}, because Synkti passes on everything after the program.`,
    fix: "Put Synkti's flags before it.",
    isRepeated: true,
  };
};

/** Refuses a placeholder that is only a part of an argument, because all tasks of the sweep would get the same text. */
export const checkUnreplacedBraces: PreflightCheck = ({ project, command, task, wanted }) => {
  const names = Object.keys(task.each ?? {});
  const braces = new RegExp(`(?<!\\$)\\{(${names.join('|')})\\}`);
  const word =
    names.length === 0 ? undefined : command.find((one) => braces.test(placeholderIn(one, names)?.key ?? one));
  if (word === undefined) return null;
  const [placeholder = '', name] = braces.exec(word) ?? [];
  const note = {
    text: `${shellWord(word)} would keep its braces. Only a whole argument such as ${placeholder} or key=${placeholder} gets the value.`,
    refusal: { without: placeholder, isNoInput: true },
  };
  // An image need not have a shell. Behind a shell, a script loses its inline metadata, and a notebook its kernel.
  const hasOwnPackages = wanted.tools.length > 0 || (wanted.script && hasInlineMetadata(project, wanted.script));
  const isScript = /^-\w*[ce]$/.test(command[command.indexOf(word) - 1] ?? '');
  if (task.work.kind !== 'process' || hasOwnPackages || isScript)
    return { ...note, fix: `Let the program read the variable ${name} instead. In a shell, that is "$${name}".` };
  const expanded = (one: string): string =>
    one
      .split(braces)
      .map((part, at) => (at % 2 === 1 ? `"$${part}"` : part && shellWord(part)))
      .join('') || "''";
  return {
    ...note,
    remedy: 'expand-in-shell',
    changes: { command: ['sh', '-c', `exec ${command.map(expanded).join(' ')}`] },
  };
};

/**
 * Warns about the variables of a sweep that the program does not seem to read. A script that takes only arguments gives
 * the same result for each value of a sweep.
 */
export const checkUnreadSweepValues: PreflightCheck = ({ project, command, task: { each = {} }, wanted }) => {
  const unread = Object.keys(each).filter((name) => {
    const use = new RegExp(`(\\$\\{?|env\\w*.{0,12}?\\s*["':])${name}\\b`);
    const isPassed = command.some((word) => placeholderIn(word, [name])) || use.test(command.join(' '));
    return !isPassed && project.findInCode(use) === undefined;
  });
  if (wanted.script === undefined || unread.length === 0) return null;
  const flags = unread.map((name) => `--${name.toLowerCase().replaceAll('_', '-')} '{${name}}'`);
  return {
    text: `your code does not seem to read ${several(unread)} from its environment, so all tasks may do the same work.`,
    fix: wanted.script.endsWith('.ipynb')
      ? 'Read the values from os.environ.'
      : `To pass the values, add arguments such as:\n  ${flags.join(' ')}`,
    isRepeated: true,
  };
};

/** These open the log again without appending, which empties it. */
const ERASES_LOG = /(?:[^>]>\s*|\btee\s+|\s-(?:o|-out\w*)[ =])\/dev\/std(?:out|err)\b/;

/** Looks only at the command and the shell scripts that it names. Without `suspend`, the output is a pipe. */
export const checkErasedLog: PreflightCheck = ({ task, project, command }) => {
  const scripts = command.filter((word) => word.endsWith('.sh') && project.has(project.fromRoot(word)));
  const texts = [command.join(' '), ...scripts.map((word) => readTextOrEmpty(project.root, project.fromRoot(word)))];
  if (task.suspend !== true || !texts.some((text) => ERASES_LOG.test(text))) return null;
  const text = "writing to /dev/stdout or /dev/stderr erases the task's earlier output, because its log is a file.";
  return { text, fix: 'Use ">&2" or ">> /dev/stderr", or pipe the program\'s output into "cat".', isRepeated: true };
};
