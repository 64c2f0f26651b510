/** The problems of a task's input, and how they are worded for a file and for flags. */
import { Problem } from '../../../spec/field.ts';

/** Its message lacks the subject, which is the task, as in `has no command`. */
export class TaskProblem extends Problem {}

/** Its message has no text of the user, so each quotation in it is a key. */
export class KeysProblem extends Problem {}

/** Returns the flag of a key, if it has one. */
export type FlagOf = (key: string) => string | undefined;

/** @param flagOf is present if the user has typed flags */
export function problemText(problem: Problem, location: string, flagOf?: FlagOf): string {
  // The task's own field has an empty name, so a message starts with a path such as `.memory`. It can end with two periods,
  // because a shortened value ends with dots.
  const text = problem.message.replace(/^\.([\w.[\]]+)/, '"$1"').replace(/([?.])\.$/, '$1');
  if (flagOf === undefined) return `${location}: ${text}`;
  if (problem instanceof TaskProblem) return `${location} ${text}`;
  const keys = problem instanceof KeysProblem ? /"([\w.]+)"/g : /^"([\w.]+)"/;
  return text
    .replace(keys, (quoted, key: string) => flagOf(key) ?? quoted)
    .replace(/^[a-z]/, (one) => one.toUpperCase());
}
