/** The next step after a difference. It names a cause only if the runs have shown it, and otherwise says what to check. Pure. */

import { leftBehindBy } from '@synkti/jobs/download';
import { type Difference, isPrinted } from '../same-result/compare.ts';
import { exclusionsOf, namesOf, whyToKeep } from '../same-result/differences.ts';
import type { Compared } from '../same-result/facts.ts';
import { executionsOf, isEmpty } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';
import { PICKLE } from './divergence.ts';

/** What the user has to change. */
export interface Fix {
  /** Whole sentences. */
  readonly text: string;
  /** The flags of the command that follows the text. */
  readonly flags?: {
    readonly checkpoint?: string;
    readonly exclude?: readonly string[];
    readonly taskLimit?: string;
    readonly gpus?: string;
    readonly env?: readonly string[];
  };
}

const MAX_EXCLUSIONS = 4;

/** Returns the known names of the files that an interruption has cost. */
export const lostFiles = ({ lease }: OwnTask): readonly string[] => leftBehindBy(lease, null)?.paths ?? [];

export const keepAllFiles = (paths: readonly string[], folder: string | undefined): Fix => ({
  text: `The program resumed without ${namesOf(paths.map((path) => ({ path })))}, because only ${folder}/ survives an interruption. To keep all files:`,
  flags: { checkpoint: '.' },
});

/** Adds the other way out to a fix in the program. Each file must be no result, or differ between two plain runs. */
export function orExclude(text: string, files: readonly Difference[]): Fix {
  const exclude = [...new Set(files.flatMap(exclusionsOf))];
  if (exclude.length > MAX_EXCLUSIONS) return { text: `${text} Leave out what is no result with --exclude PATTERN.` };
  return { text: `${text} If this is no part of your result, leave it out:`, flags: { exclude } };
}

export const LOSES_LINES =
  'Check that the program skips no step, opens the file for appending, and flushes it before each save.';
const HALF_WRITTEN = 'If it skips files that already exist, let it write each under another name, and then rename it.';
export const CHECK_STATE =
  'Check that the program saves and loads all that its later steps use: the number of the next step, each random generator, and values such as totals or the best score so far.';
export const resumeAdvice = (task: OwnTask | undefined): string =>
  task?.checkpoint?.resume === undefined
    ? 'Let it load its last save at its start. If it does that only with an argument, add --resume-from with the name of its saved file, and --resume-args with that argument.'
    : 'It got its last save as an argument. Check that it continues with the next step, and that it counts its steps from the very first one.';

export const isText = ({ expected, actual }: Difference): boolean =>
  expected?.isText === true && actual?.isText === true;

/** Pickle's other spellings of a value have another length, whereas changed numbers keep it. */
export const mayBeEqual = ({ path, expected, actual }: Difference): boolean =>
  PICKLE.test(path) && expected !== null && actual !== null && expected.bytes !== actual.bytes;

const SAVE_NAME = /checkpoint|ckpt|state|last|resume/i;

/**
 * @param compared a run with a fault whose results differ
 * @param hasStraySteps true if the resumed program has computed other values than the plain run
 */
export function fixForDifferences(compared: Compared, hasStraySteps: boolean): Fix {
  const { task, end, different, equal } = compared;
  if (lostFiles(task).length > 0) return keepAllFiles(lostFiles(task), task.checkpoint?.folder);
  if (end !== null) return { text: whatBroke(task) };
  const ownCopies = different.filter(({ isPerExecution }) => isPerExecution);
  if (ownCopies.length === different.length) {
    return orExclude(`Each execution has written its own ${namesOf(ownCopies)}, and the last one differs.`, ownCopies);
  }
  if (different.every(mayBeEqual)) {
    const text = `Pickle can write other bytes for the same value, so load and compare both versions. If they differ: ${CHECK_STATE}`;
    const isSave = ({ path }: Difference): boolean => SAVE_NAME.test(path) || path === task.checkpoint?.resume?.pattern;
    return equal > 0 && different.every(isSave)
      ? orExclude(text, different)
      : { text: `${text} If they are equal, the program resumes correctly.` };
  }
  const text = whatToCheck(compared);
  const reason = whyToKeep(compared);
  if (reason === 'result') return { text };
  if (reason === 'only-printed')
    return {
      text: `${text} If those lines are not your result, let the program write its result to a file, and rehearse again.`,
    };
  return reason === 'computed' || hasStraySteps
    ? { text: `${text} If the numbers that differ are not part of your result, don't print them.` }
    : orExclude(text, different);
}

function whatToCheck({ task, different }: Compared): string {
  if (executionsOf(task, []).every(({ restored }) => isEmpty(restored)))
    return 'The program started over in a clean directory. Check whether it depends on the time, or on something outside that directory.';
  const files = different.filter((one) => !isPrinted(one));
  const growth = (file: Difference): number =>
    isText(file) && file.actual && file.expected ? file.actual.lines - file.expected.lines : 0;
  const [longer, shorter] = [files.filter((one) => growth(one) > 0), files.filter((one) => growth(one) < 0)];
  const texts = [
    (files.length === 0 || files.length > longer.length + shorter.length) && CHECK_STATE,
    longer.length > 0 &&
      `There are more lines in ${namesOf(longer)}. Check that the program resumes after its last finished step, and repeats neither a header nor the lines that follow its last save.`,
    shorter.length > 0 && `There are fewer lines in ${namesOf(shorter)}. ${LOSES_LINES} ${HALF_WRITTEN}`,
  ];
  return texts.filter(Boolean).join(' ');
}

function whatBroke(task: OwnTask): string {
  if (task.lease?.state !== 'failed') return 'Check what the program waits for, such as its own lock file.';
  const { restored = null } = executionsOf(task, []).at(-1) ?? {};
  if (isEmpty(restored)) return 'The program had started over in a clean directory. Fix that error.';
  const half = restored?.isConfirmed
    ? ''
    : ' If a file was half written, save it under another name and rename it, or use synkti.checkpoint.';
  return `The program had started again with the files that it had saved. Fix that error.${half}`;
}
