/** Formats the changes that advice proposes: as flags for the command line, or as keywords for Python. */
import { relative } from 'node:path';
import type { Advice, Changes, Suggestion } from '@synkti/client/terminal';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { flagWords, type TaskFlags } from '../tasks/submit/task-flags.ts';

/**
 * An error that stops a submission, with the changes of options that would fix it. Its message is for Python, which has
 * no command line to correct.
 */
export class Correctable extends UserError {
  readonly advice: Advice & Suggestion & { readonly changes: Changes };
  constructor(advice: Correctable['advice']) {
    super(`${advice.text}\nUse ${formatChanges(advice.changes, false)}`);
    this.advice = advice;
  }
}

/**
 * Converts changes to flags, with absolute paths made relative as a user would type them. It leaves out `command`, and
 * turns `false` into an unset flag.
 */
export function asFlags({ command: _, ...changes }: Changes): TaskFlags {
  const asTypedPath = (path: string): string => (path.startsWith('/') ? relative('.', path) || '.' : path);
  const { project, data } = changes;
  const flags = {
    ...changes,
    ...(project && { project: asTypedPath(project) }),
    ...(data && { data: data.map(asTypedPath) }),
  };
  return Object.fromEntries(Object.entries(flags).map(([name, value]) => [name, value === false ? undefined : value]));
}

/** Writes the changes as flags, or as keywords of Python. */
export function formatChanges(changes: Changes, isFlags: boolean): string {
  if (isFlags) return flagWords(asFlags(changes)).map(shellWord).join(' ');
  const keyword = (name: string): string =>
    ({ with: 'with_', resultsFrom: 'results_from', secret: 'secrets' })[name] ?? name;
  const literal = (value: unknown): string =>
    ({ true: 'True', false: 'False' })[JSON.stringify(value)] ?? JSON.stringify(value);
  const entry = (variable: string): string => {
    const [name, value] = variable.split(/=(.*)/s);
    return `${literal(name)}: ${value === undefined ? 'None' : literal(value)}`;
  };
  const written = (name: string, value: unknown): string =>
    name === 'env' || name === 'secret' ? `{${(value as string[]).map(entry).join(', ')}}` : literal(value);
  return Object.entries(changes)
    .map(([name, value]) => `${keyword(name)}=${written(name, value)}`)
    .join(', ');
}

/** Returns advice as one text, with each command on a line of its own. Python's keywords stand for its changes. */
export function adviceText({ text, fix, hasLabel, commands = [], changes }: Advice, isFlags: boolean): string {
  const keywords = changes === undefined || isFlags ? '' : formatChanges(changes, false);
  return [
    [text, fix ?? []].flat().join(hasLabel || text.includes('\n') ? '\n' : ' '),
    ...commands.map((words) => `  ${typeof words === 'string' ? words : words.map(shellWord).join(' ')}`),
    ...(keywords === '' ? [] : [`To fix that, use ${keywords}`]),
  ].join('\n');
}
