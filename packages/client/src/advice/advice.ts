/**
 * Every note on a submission or a run, as data. The code that gives it names the problem and the fix, and each front end
 * words the fix once: as a command for a terminal, or as keywords for Python.
 */
import type { Remedy } from './remedies.ts';

/** The words of a command. Whoever prints it quotes them, and adds the flags that select the user's cluster. */
export type Command = readonly string[];

/** New values for the options of a run. Each replaces the old value, except that `env` and `secret` add variables. Paths are absolute. */
export interface Changes {
  readonly project?: string;
  readonly resultsFrom?: readonly string[];
  readonly git?: boolean;
  readonly active?: boolean;
  readonly extra?: readonly string[];
  readonly group?: readonly string[];
  readonly with?: readonly string[];
  readonly setup?: string;
  readonly data?: readonly string[];
  readonly env?: readonly string[];
  readonly secret?: readonly string[];
  readonly without?: readonly string[];
  readonly memory?: string;
  /** The program and its arguments. */
  readonly command?: Command;
}

/** Makes advice stop `run` and the Python API before the upload: see packages/jobs/src/run/refusals.ts. */
interface Refusal {
  /** The value of `--without` with which the user goes on regardless. */
  readonly without: string;
  /** The options that send a possible credential. They are shown, but are never a part of a command to paste. */
  readonly sending?: Changes;
  /** True if the problem is something else than a missing input. */
  readonly isNoInput?: boolean;
  /** True if the path is probably the result of an earlier run, so that going without it is suggested first. */
  readonly isLikelyOutput?: boolean;
  /** True if a task on this machine does not have the problem. */
  readonly isOnlyInAws?: boolean;
}

interface Note {
  /** The problem, in whole sentences. It follows "Note: ", so it starts in lower case. The cause of a failure does not. */
  readonly text: string;
  /** What the user can do by hand, in whole sentences. If `commands` follow, it ends with a colon. */
  readonly fix?: string | undefined;
  /** True if the text has a start of its own, such as "Not sent" or "Warning:", in place of "Note: ". */
  readonly hasLabel?: boolean;
  readonly refusal?: Refusal | undefined;
  /** True for a guess that a successful run may give a wrong result. The last lines repeat it after a long log. */
  readonly isRepeated?: boolean | undefined;
  /** The user's versions of packages that have no pin, as `name==version`. The last lines compare them with the task's. */
  readonly versions?: readonly string[] | undefined;
}

/** Something that the user can paste. It needs a row in remedies.ts, and so a test. */
export interface Suggestion {
  readonly remedy: Remedy;
  /** Other commands that solve the problem, such as `git lfs pull`. A text is a line that is already quoted. */
  readonly commands?: readonly (Command | string)[] | undefined;
  /** The options that solve the problem. A terminal joins those of all advice into one corrected command. */
  readonly changes?: Changes | undefined;
}

export type Advice = Note & (Suggestion | { readonly [Key in keyof Suggestion]?: undefined });

/** Joins the changes of several pieces of advice. Lists are united, the widest project wins, and otherwise the earlier advice. */
export function joinChanges(advice: readonly Pick<Advice, 'changes'>[]): Changes | undefined {
  const joined: Record<string, unknown> = {};
  for (const [name, value] of advice.flatMap(({ changes = {} }) => Object.entries(changes))) {
    const earlier = joined[name];
    const isList = name !== 'command' && Array.isArray(earlier) && earlier.length > 0;
    const isWider = name === 'project' && String(earlier).startsWith(value);
    joined[name] = isList ? [...new Set([...earlier, ...value])] : isWider ? value : (earlier ?? value);
  }
  return Object.keys(joined).length === 0 ? undefined : joined;
}

/** Turns the sentences of core/ and aws/, which suggest no command, into advice. */
export const asNotes = (texts: Iterable<string>): Advice[] => [...texts].map((text) => ({ text }));

/** The same for sentences that can mean a wrong result. */
export const asRisks = (texts: readonly string[]): Advice[] => texts.map((text) => ({ text, isRepeated: true }));
