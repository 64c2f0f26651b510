/** Reads the flags of `--same-result`. */
import ignore from 'ignore';
import { UserError } from '../../../core/text/user-error.js';
import { type Flags, firstGiven, optionOf } from '../flags.js';
import type { TaskSettings } from '../tasks/settings.js';

export interface SameResultSettings {
  /** Checks whether `--exclude` matches a path in an output folder. */
  readonly isExcluded: (path: string) => boolean;
  /** True if the user has set the length of a notice. Otherwise, it grows with the length of a task. */
  readonly hasFixedNotice: boolean;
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
  if (flags.taskFile === undefined) throw new UserError('--same-result needs your own tasks. Add --task-file FILE.');
  const fault = firstGiven(flags, SCENARIO_FLAGS);
  const other = fault ?? firstGiven(flags, ['compare', 'ui', 'run']);
  if (other !== undefined) {
    const reason = fault === undefined ? '' : ', because --same-result chooses its own faults';
    throw new UserError(`Cannot combine --same-result and ${optionOf(other)}${reason}. Use one of them.`);
  }
  const patterns = (flags.exclude ?? []).map((pattern) => pattern.replace(/^\.\//, '/'));
  const rules = ignore({ ignorecase: false, allowRelativePaths: true }).add(patterns);
  return {
    isExcluded: (path) => rules.ignores(path),
    hasFixedNotice: firstGiven(flags, ['notice', 'realTime']) !== undefined,
  };
}

/** A spare node lets the tasks continue at once. More nodes would only slow this machine down. */
export const nodesFor = ({ count, perNode }: TaskSettings, most: number): number =>
  Math.min(most, Math.ceil(count / perNode) + 1);
