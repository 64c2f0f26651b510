/** Compares the exit codes and the files of a run with those of the plain runs. Pure. */
import { compareText } from '@synkti/core/text/format';
import { executionsOf, isEmpty, wasInterrupted } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';
import type { EarlyFiles } from './early-files.ts';
import { withoutNumbers } from './fields.ts';
import { type MeasuredTimes, measuredTimesOf } from './measured-times.ts';
import { pairingOf } from './paired-paths.ts';
import { type Files, LAST_LINE, LOG, type Results, type Stored } from './results.ts';
import { compareFields, type PerRun } from './stable-fields.ts';

export interface Difference {
  readonly path: string;
  /** Null: that run has no such file. */
  readonly expected: Stored | null;
  readonly actual: Stored | null;
  /** For a file that was compared by its fields, the first one that differs. */
  readonly field?: string;
  /** For such a file, what `--exclude` calls the fields that differ. */
  readonly changed?: readonly string[];
  /** True if one of those is a computed number with a fraction. */
  readonly hasChangedFraction?: true;
  /** For such a file, the fields that could not be compared. */
  readonly unknown?: readonly string[];
  /** True if such a file has times that differ between the plain runs. */
  readonly hasTimes?: true;
  /** What `--exclude` calls its `unknown` fields, if the plain runs agree on them, and they look like the running time. */
  readonly rounded?: readonly string[];
  /** True if it has fewer lines than in the plain runs, which agree on their number. */
  readonly hasLostLines?: true;
  /** The names in its path that are new in each run: see paired-paths.ts. */
  readonly varying?: readonly string[];
  /** True if each execution has written its own, and that can explain the difference: an earlier one is equal, or the last is shorter. */
  readonly isPerExecution?: true;
}

export interface Reader {
  readonly isExcluded: (path: string, field?: string) => boolean;
  readonly textOf: (file: Stored) => string | null;
}

export interface TaskComparison {
  readonly task: OwnTask;
  /** True if a fault has stopped its program, and the task has continued from its checkpoint if it has a folder for one. */
  readonly isTested: boolean;
  /** Null: the task has ended in the same way. */
  readonly end: { readonly expected: string; readonly actual: string } | null;
  /** The number of equal files that show something, because the task has written them and they are not empty. */
  readonly equal: number;
  /** The number of equal files that the task has written, without what it has printed. */
  readonly sameFiles: number;
  /** The paths that `equal` counts. */
  readonly compared: readonly string[];
  readonly different: readonly Difference[];
  /** The files that also differ between the two plain runs. */
  readonly notComparable: readonly Difference[];
  readonly excluded: readonly string[];
  /** The files that are equal except for their times. */
  readonly withoutTimes: readonly string[];
  /** Those times, each as `path#name`. */
  readonly timeFields: readonly string[];
  /** The equal files that show nothing, because they were finished before the fault. */
  readonly early: readonly string[];
}

/** @param repeated the second plain run. Null: there is none, so each difference counts. */
export function compareResults(
  disturbed: Results,
  plain: Results,
  repeated: Results | null,
  reader: Reader,
): TaskComparison[] {
  const references = new Map(plain.tasks.map((task) => [task.key, task]));
  const repetitions = new Map(repeated?.tasks.map((task) => [task.key, task]));
  return disturbed.tasks.map((task) => {
    const reference = references.get(task.key);
    const [expected, actual] = [endText(reference), endText(task)];
    const [first, second, files] = [plain, repeated, disturbed].map((run) => run?.files.get(task.key));
    const lengthMs = (reference && executionsOf(reference, []).at(-1)?.workedMs) ?? 0;
    const timesOf = (one: OwnTask | undefined): MeasuredTimes => measuredTimesOf(one, lengthMs);
    const times = [timesOf(task), timesOf(reference), timesOf(repetitions.get(task.key))] as const;
    const compared =
      first === undefined || files === undefined
        ? { same: [], different: [], notComparable: [], excluded: [], withoutTimes: [], timeFields: [], early: [] }
        : compareFiles({ files, first, second, atFault: disturbed.early?.get(task.key), lengthMs, times }, reader);
    const { same, ...others } = compared;
    const { paths: submitted = [] } = reference?.lease?.output?.unchanged ?? {};
    const early = others.early.filter((path) => !submitted.includes(path));
    // Lines without a number are no evidence: a resumed program prints "Training finished" whatever it has computed.
    const isMessage = (path: string, file: Stored): boolean =>
      task.checkpoint !== null && isPrinted({ path }) && !/\d/.test(reader.textOf(file) ?? '0');
    const results = same.filter(([path, file]) => !isMessage(path, file));
    const end = expected === actual ? null : { expected, actual };
    return {
      task,
      isTested: isTested(task),
      end,
      equal: countWritten(results, early.length, reference),
      compared: results.flatMap(([path, { bytes }]) => (bytes > 0 && !submitted.includes(path) ? path : [])),
      sameFiles:
        early.length +
        countWritten(
          same.filter(([path]) => !isPrinted({ path })),
          early.length,
          reference,
        ),
      ...others,
      early,
    };
  });
}

/** A task that starts again from an empty checkpoint gets the right result even if it loads its state wrongly. */
function isTested(task: OwnTask): boolean {
  const executions = executionsOf(task, []);
  const hasResumed = task.checkpoint === null || executions.some(({ restored }) => !isEmpty(restored));
  return hasResumed && executions.some(wasInterrupted);
}

function endText(task: OwnTask | undefined): string {
  const lease = task?.lease ?? null;
  if (lease === null) return 'did not start';
  if (lease.state === 'held' || lease.state === 'free') return 'did not end';
  if (lease.state === 'canceled') return 'was canceled';
  const exitCode = lease.attempts.at(-1)?.exitCode ?? null;
  if (exitCode === null || (exitCode === 0 && lease.state === 'failed')) return lease.state;
  return `exited with code ${exitCode}`;
}

interface Versions {
  readonly files: Files;
  readonly first: Files;
  readonly second: Files | undefined;
  readonly atFault: EarlyFiles | undefined;
  readonly lengthMs: number;
  readonly times: PerRun<MeasuredTimes>;
}

/** A log rightly tells of the restart, so its stable lines are no result. */
export const LOG_FILE = /\.log$|(^|\/)logs?(\/|\.txt$)/;
/** wandb starts a new folder in each execution, and its random ID may have no digit. */
const WANDB_RUN = /(^|\/)wandb\/(offline-)?run-[^/]+\//;

function compareFiles(versions: Versions, { isExcluded, textOf }: Reader) {
  const { first, lengthMs, times } = versions;
  const pairing = pairingOf(first.keys(), (versions.second ?? first).keys());
  const latest = <File>(run: ReadonlyMap<string, File>): Map<string, File | undefined> =>
    new Map([...pairing.pair(run)].map(([path, all]) => [path, all.at(-1)]));
  const [files, second] = [latest(versions.files), latest(versions.second ?? first)];
  const [atFault, ofExecutions] = [versions.atFault && latest(versions.atFault), pairing.pair(versions.files)];
  const withoutTimes: string[] = [];
  const timeFields: string[] = [];
  const early: string[] = [];
  const same: [path: string, file: Stored][] = [];
  const different: Difference[] = [];
  const notComparable: Difference[] = [];
  const excluded: string[] = [];
  // A name with a time or a process ID is new in each run, so no plain run can have it.
  const changingNames = new Set([...first.keys()].filter((path) => !second.has(path)).map(withoutNumbers));
  for (const path of [...new Set([...first.keys(), ...second.keys(), ...files.keys()])].sort(inOrder)) {
    const [expected = null, again = null, actual = null] = [first, second, files].map((run) => run.get(path));
    const parts = ofExecutions.get(path) ?? [];
    const isShorter = actual !== null && actual.lines < (expected?.lines ?? 0) && expected?.lines === again?.lines;
    const isPerExecution = parts.length > 1 && (isShorter || parts.some(({ sha256 }) => sha256 === expected?.sha256));
    const varying = path.split('/').filter((name) => pairing.varying.includes(name));
    const difference: Difference = {
      path,
      expected,
      actual,
      ...(isPerExecution ? { isPerExecution } : isShorter && { hasLostLines: true }),
      ...(varying.length > 0 && { varying }),
    };
    const isEqual = expected?.sha256 === again?.sha256 && expected?.sha256 === actual?.sha256;
    const hasFields = !isEqual && versions.second !== undefined && !LOG_FILE.test(path) && !isExcluded(path);
    const [is = null, was = null, wasAgain = null] = hasFields
      ? [actual, expected, again].map((file) => file && textOf(file))
      : [];
    if (isExcluded(path)) excluded.push(path);
    // Whatever a file contains, it must exist if both plain runs have it.
    else if (expected !== null && again !== null && actual === null) different.push(difference);
    else if (expected !== null && isShorter && isPerExecution && hasSameLines(parts.map(textOf), textOf(expected)))
      same.push([path, expected]);
    else if (expected !== null && is !== null && was !== null && wasAgain !== null) {
      const rules = { path, times, lengthMs, isExcluded: (selector: string) => isExcluded(path, selector) };
      const fields = compareFields([is, was, wasAgain], rules);
      const { difference: field, changed, unknown, roundedTimes, varyingTimes, hasNumber } = fields;
      for (const selector of fields.excluded) excluded.push(`${path}#${selector}`);
      const before = atFault?.get(path)?.text ?? null;
      // If no field is left out, each byte counts. For a field without a name, the whole line then says more.
      const isWhole = was === wasAgain && roundedTimes.length + fields.excluded.length === 0;
      const inFields = {
        ...difference,
        changed,
        ...(fields.hasChangedFraction && { hasChangedFraction: true as const }),
      };
      const withTimes = varyingTimes.length > 0 && { hasTimes: true as const };
      if (isWhole && changed.every((selector) => /^line \d+$/.test(selector))) different.push(inFields);
      else if (field !== null) different.push({ ...inFields, field, ...withTimes });
      else if (unknown.length > 0 || !hasNumber) notComparable.push({ ...difference, unknown, ...withTimes });
      else if (before !== null && compareFields([before, was, wasAgain], rules).difference === null) early.push(path);
      else {
        same.push([path, expected]);
        if (roundedTimes.length + varyingTimes.length > 0) withoutTimes.push(path);
        for (const name of varyingTimes) timeFields.push(`${path}#${name}`);
        if (roundedTimes.length > 0)
          notComparable.push({ ...difference, unknown: roundedTimes, rounded: fields.roundedSelectors });
      }
    } else if (expected?.sha256 !== again?.sha256) notComparable.push(difference);
    else if (expected === null && (changingNames.has(withoutNumbers(path)) || WANDB_RUN.test(path)))
      notComparable.push(difference);
    else if (expected === null || !isEqual) different.push(difference);
    else if (atFault?.get(path)?.sha256 === expected.sha256) early.push(path);
    else same.push([path, expected]);
  }
  return { same, different, notComparable, excluded, withoutTimes, timeFields, early };
}

/** True if the parts have the lines of the whole in their order, although each can repeat a header or some work. */
function hasSameLines(parts: readonly (string | null)[], whole: string | null): boolean {
  const distinct = (text: string): string => [...new Set(text.split('\n'))].filter(Boolean).join('\n');
  return whole !== null && distinct(parts.join('\n')) === whole.trimEnd();
}

/** A file says more than a part of the log, so its difference is shown first. */
const inOrder = (a: string, b: string): number =>
  [LAST_LINE, LOG].indexOf(a) - [LAST_LINE, LOG].indexOf(b) || compareText(a, b);

/**
 * With `"output": "."`, the output has the program itself, which is equal in every run. A lease names only the first of
 * the files that the task did not write, so any equal file may be one of the others.
 */
function countWritten(
  same: readonly (readonly [string, Stored])[],
  early: number,
  reference: OwnTask | undefined,
): number {
  const { files = 0, paths = [] } = reference?.lease?.output?.unchanged ?? {};
  const written = same.filter(([path, { bytes }]) => bytes > 0 && !paths.includes(path));
  // The submitted files that the lease does not name were there before the fault too, and must not be subtracted twice.
  return Math.max(0, written.length - Math.max(0, files - paths.length - early));
}

export const isPrinted = ({ path }: Pick<Difference, 'path'>): boolean => path === LOG || path === LAST_LINE;

export const hasDifference = ({ end, different }: TaskComparison): boolean => end !== null || different.length > 0;

/** The names by which other tasks can wait for one. */
const names = ({ task }: TaskComparison): string[] => [task.line?.id ?? '', task.key.replace(/\.\d+$/, '')];

/** Returns the tasks whose results a fault could have changed: the tested ones, and those that come after them. */
export function affectedByFault(comparisons: readonly TaskComparison[]): TaskComparison[] {
  const reached = new Set<string>();
  const isAffected = ({ isTested, task }: TaskComparison): boolean =>
    isTested || task.line?.after.some((name) => reached.has(name)) === true;
  for (let size = -1; size < reached.size;) {
    size = reached.size;
    for (const name of comparisons.filter(isAffected).flatMap(names)) reached.add(name);
  }
  return comparisons.filter(isAffected);
}

/**
 * Returns the tested tasks of which nothing shows that their result is right. An equal exit code does not, because a
 * program that loses work usually exits with 0. The equal files of a task that comes after one count for it too.
 */
export function withoutEvidence(comparisons: readonly TaskComparison[]): TaskComparison[] {
  const proven = new Set<string>();
  const hasEvidence = (one: TaskComparison): boolean => one.equal > 0 || names(one).some((name) => proven.has(name));
  for (let size = -1; size < proven.size;) {
    size = proven.size;
    for (const one of comparisons.filter(hasEvidence)) for (const name of one.task.line?.after ?? []) proven.add(name);
  }
  return comparisons.filter((one) => one.isTested && !hasEvidence(one) && !hasDifference(one));
}
