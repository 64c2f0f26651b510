/** Reads the flags of `--same-result`. */

import { UserError } from '@synkti/core/text/user-error';
import ignore, { type Ignore } from 'ignore';
import { type Flags, firstGiven, optionOf } from '../flags.ts';
import type { TaskSettings } from '../tasks/settings.ts';
import type { SameResultFacts } from './facts.ts';
import { withoutNumbers } from './fields.ts';

export interface SameResultSettings {
  /** Checks whether `--exclude` matches a path in an output folder, or one field of that file. */
  readonly isExcluded: (path: string, field?: string) => boolean;
  /** True if the user has set the length of a notice. Otherwise, it grows with the length of a task. */
  readonly hasFixedNotice: boolean;
  /** This is present for `synkti run --rehearse`, which judges only its task, and not the cluster. */
  readonly command?: CommandSettings;
}

export interface CommandSettings {
  /** All nodes of all runs share the packages and the data in this folder. */
  readonly folder: string;
  /** What nodes adopt from the user's machine. */
  readonly variables: Readonly<Record<string, string>>;
  /** True if the verdict has a doubt that a second plain run could settle, although no result differs. */
  readonly isDoubtful: (facts: Pick<SameResultFacts, 'results' | 'runs'>) => boolean;
}

/** These would also disturb the undisturbed run. */
const SCENARIO_FLAGS = [
  ...(['interrupt', 'kill', 'rebalance', 'reclaimZone', 'partition', 'pause', 'trace', 'load', 'noNotice'] as const),
  ...(['killAgent', 'killAllAgents', 'race', 'update', 'scale', 'delete', 'upgradeFrom'] as const),
];

/** Null: the flag is absent. @throws UserError */
export function readSameResult(flags: Flags): SameResultSettings | null {
  if (flags.sameResult !== true) {
    if (flags.exclude !== undefined) throw new UserError('--exclude needs --same-result. Add it.');
    return null;
  }
  if (flags.taskFile === undefined)
    throw new UserError(
      '--same-result needs your own tasks. Add --task-file FILE, or use: synkti run --rehearse PROGRAM',
    );
  const fault = firstGiven(flags, SCENARIO_FLAGS);
  const other = fault ?? firstGiven(flags, ['compare', 'ui', 'run']);
  if (other !== undefined) {
    const reason = fault === undefined ? '' : ', because --same-result chooses its own faults';
    throw new UserError(`Cannot combine --same-result and ${optionOf(other)}${reason}. Use one of them.`);
  }
  return {
    isExcluded: readExclusions(flags.exclude),
    hasFixedNotice: firstGiven(flags, ['notice', 'realTime']) !== undefined,
  };
}

export function readExclusions(given: readonly string[] = []): SameResultSettings['isExcluded'] {
  const patterns = given.map((pattern) => pattern.replace(/^\.\//, '/'));
  const rulesOf = (all: string | string[]): Ignore => ignore({ ignorecase: false, allowRelativePaths: true }).add(all);
  const rules = rulesOf(patterns);
  // The name of a file or of a field can have a `#` too, so each one may be the separator.
  const fieldRules = patterns.flatMap((pattern) =>
    [...pattern.matchAll(/#/g)].map(({ index }) => ({
      files: rulesOf(pattern.slice(0, index)),
      name: pattern.slice(index + 1),
    })),
  );
  return (path, field) =>
    field === undefined
      ? rules.ignores(path)
      : fieldRules.some(({ files, name }) => name === field && files.ignores(path));
}

/** Returns the value of `--exclude` for a file, or for one of its fields. @param file.varying the names that are new in each run */
export function exclusionOf(file: { path: string; varying?: readonly string[] | undefined }, field?: string): string {
  const names = file.path.split('/').map((name) => {
    const escaped = name.replace(/[\\*[\]]/g, '\\$&');
    return file.varying?.includes(name) ? withoutNumbers(escaped).replaceAll('#', '*') : escaped;
  });
  return names.join('/').replace(/^[#!]/, '\\$&') + (field === undefined ? '' : `#${field}`);
}

/** A spare node lets the tasks continue at once. More nodes would only slow this machine down. */
export const nodesFor = ({ count, perNode }: TaskSettings, most: number): number =>
  Math.min(most, Math.ceil(count / perNode) + 1);
