/** Reduces the runs of `synkti run --rehearse` to one screen: what each has shown, and the one next step. Pure. */

import { type CheckResult, seconds } from '@synkti/client/checks';
import { NEVER_WHOLE } from '@synkti/core/tasks/queue/checkpoints/ways-on';
import { pathsText } from '@synkti/core/tasks/queue/files/path-list';
import { statePathOf } from '@synkti/core/tasks/queue/files/result-layers';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { countText } from '@synkti/core/text/format';
import { showDuration } from '@synkti/core/text/values';
import { gapName } from '../same-result/checks.ts';
import { type Difference, hasDifference, isPrinted } from '../same-result/compare.ts';
import { firstDifferenceText, matchText, namesOf } from '../same-result/differences.ts';
import {
  type Compared,
  FAULTS,
  guideOf,
  RUN_TEXT,
  runOf,
  type SameResultFacts,
  tasksOf,
} from '../same-result/facts.ts';
import { withoutNumbers } from '../same-result/fields.ts';
import { type Fault, lengthOf } from '../same-result/moments.ts';
import { LOG } from '../same-result/results.ts';
import { exclusionOf } from '../same-result/settings.ts';
import { findStartOver, type StartOver } from '../same-result/starting-over.ts';
import { courseOf, RECORD } from '../same-result/trace.ts';
import { executionsOf, isEmpty, wasInterrupted } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';
import { printsOnlyCounters } from './counters.ts';
import { refusedOperation } from './determinism.ts';
import { findDivergence } from './divergence.ts';
import {
  CHECK_STATE,
  type Fix,
  fixForDifferences,
  isText,
  keepAllFiles,
  LOSES_LINES,
  lostFiles,
  mayBeEqual,
  orExclude,
  resumeAdvice,
} from './fixes.ts';
import { doubtfulState } from './saved-state.ts';
import { findStraySteps, type StraySteps } from './stray-steps.ts';

export interface Verdict {
  /** `unproven` means that no file differs, but that too little was tested or compared, or that a doubt remains. */
  readonly outcome: 'passed' | 'failed' | 'unproven';
  readonly headline: string;
  readonly rows: readonly (readonly [label: string, text: string])[];
  readonly notCompared: readonly string[];
  /** After a pass, this is advice. It is null if there is none, or if the program fails by itself. */
  readonly fix: Fix | null;
}

type Judgment = Pick<Verdict, 'outcome' | 'headline' | 'fix'>;

export interface Evidence extends SameResultFacts {
  readonly checks: readonly CheckResult[];
  /** The first files that the undisturbed run has written into `../` or `~/`. */
  readonly outsideFiles: readonly string[];
  /** Checks a path against the user's `--exclude`. */
  readonly isExcluded: (path: string) => boolean;
}

/** This value of `--exclude` stands for the home directory, as `(log)` does for the log. */
const HOME = '(home)';
const USUAL_LENGTH_MS = 20_000;

const failed = (headline: string, fix: Fix | null): Judgment => ({ outcome: 'failed', headline, fix });
const unproven = (headline: string, fix: Fix): Judgment => ({ outcome: 'unproven', headline, fix });
const BUSY = unproven('this machine was too busy.', { text: 'Close other programs, and rehearse again.' });
const wasHit = ({ task }: Compared): boolean => executionsOf(task, []).some(wasInterrupted);
const after = (facts: string, fix: Fix): Fix => ({ ...fix, text: `${facts} ${fix.text}`.trim() });

/** The task of the run with which the others are compared. */
export const referenceOf = ({ runs, needingSaves }: SameResultFacts): OwnTask | undefined =>
  tasksOf(needingSaves.length > 0 ? runOf(runs, 'undisturbed') : runs[0])[0];

function longer(evidence: Evidence): string {
  const reference = referenceOf(evidence);
  const length = ((reference && lengthOf(reference)) ?? 0) < USUAL_LENGTH_MS ? '20 s or more' : 'longer';
  return `Rehearse with an input that takes ${length}, and that lets the program save several times.`;
}

export function verdictOf(evidence: Evidence): Verdict {
  const { comparisons } = evidence;
  const faulted = FAULTS.flatMap((fault) => comparisons[fault]);
  const varying = faulted.flatMap(({ notComparable }) => notComparable).filter(({ expected }) => expected !== null);
  const excluded = faulted.flatMap((one) => one.excluded.map((path) => ({ path })));
  const reference = referenceOf(evidence);
  const lengthMs = reference && lengthOf(reference);
  const uncompared = varying.filter(({ rounded }) => rounded === undefined);
  const gaps = [
    [uncompared.filter(({ path }) => !RECORD.test(path)), 'different in every run'],
    [uncompared.filter(({ path }) => RECORD.test(path)), 'logs and records of one execution'],
    [
      faulted.flatMap(({ withoutTimes }) => withoutTimes.map((path) => ({ path }))),
      'only the times in it are left out',
    ],
    [excluded.filter(({ path }) => statePathOf(path) === null), 'excluded'],
    [excluded.filter(({ path }) => statePathOf(path) !== null), 'saved state'],
  ] as const;
  const gapText = gaps.flatMap(([files, why]) => (files.length === 0 ? [] : `${namesOf(files)} (${why})`)).join('; ');
  const [notice, crash] = FAULTS.map((fault) => {
    const moments = momentsText(evidence, fault);
    return `${moments === '' ? '' : `Interrupted${moments} of the run. `}${comparisons[fault].map(runText).join()}`;
  });
  const startOver = findStartOver(evidence.runs);
  const stray = evidence.isExcluded(LOG) ? null : findStraySteps(evidence.runs);
  const rows: Verdict['rows'] = [
    ['Plain run', lengthMs == null ? '' : `Done after ${seconds(lengthMs)}.`],
    [RUN_TEXT.notice.name, notice ?? ''],
    [RUN_TEXT.crash.name, crash ?? ''],
    [
      'Compared',
      namesOf(faulted.flatMap(({ compared, different }) => [...different, ...compared.map((path) => ({ path }))])),
    ],
    ['Not compared', gapText],
  ];
  return {
    ...(judgeOpenFiles(evidence) ??
      judgeUndisturbed(evidence) ??
      judgeOutsideFiles(evidence) ??
      judgeDifferences(evidence, startOver, stray) ??
      (startOver?.isClear ? judgeStartOver(startOver, faulted) : null) ??
      judgeLosses(faulted) ??
      judgeProof(evidence, faulted) ??
      (startOver && judgeStartOver(startOver, faulted)) ??
      (stray && judgeStraySteps(stray, faulted)) ??
      judgeRoundedTimes(faulted) ??
      judgeState(evidence) ??
      pass(evidence, faulted)),
    rows: rows.filter(([, text]) => text !== ''),
    notCompared: [...new Set([...varying, ...excluded].map(({ path }) => path))],
  };
}

/** Returns a text such as " at 44% and 95%", or an empty one if no moment is known. */
function momentsText({ runs }: SameResultFacts, fault: Fault): string {
  const shares = runOf(runs, fault)?.moments?.map(({ share }) => `${Math.min(99, Math.round(100 * share))}%`) ?? [];
  return shares.length === 0 ? '' : ` at ${new Intl.ListFormat('en').format(shares)}`;
}

function divergenceOf({ runs }: SameResultFacts, fault: Fault, { task, end, different }: Compared): string {
  const course = courseOf(guideOf(runs)?.trace ?? []);
  // Lost files and a crash of the program are evidence enough.
  if (course === null || end !== null || lostFiles(task).length > 0) return '';
  const folder = task.output ?? '.';
  const paths = different.map(({ path }) => (folder === '.' ? path : `${folder}/${path}`));
  return findDivergence(course, runOf(runs, fault)?.trace ?? [], paths) ?? '';
}

function runText(compared: Compared): string {
  if (!wasHit(compared)) return 'The program ended before it was interrupted.';
  const hasFiles = executionsOf(compared.task, []).some(({ restored }) => !isEmpty(restored));
  const equal = countText(compared.equal + compared.early.length, 'output is', 'outputs are');
  return `${hasFiles ? 'Got its checkpoint' : 'Started over'}. ${hasDifference(compared) ? 'Not the same.' : `${equal} the same.`}`;
}

/** The node has failed such a task at its first save, with the problem and the fix in one line. */
function judgeOpenFiles({ runs }: Evidence): Judgment | null {
  const line = runs
    .flatMap(tasksOf)
    .map(({ lease }) => lease?.tail.split(NEVER_WHOLE)[1])
    .find(Boolean);
  const [problem, ...fix] = line?.split('\n')[0]?.split(/(?<=\.) (?=[A-Z])/) ?? [];
  return problem === undefined ? null : failed(`a save is no checkpoint, because ${problem}`, { text: fix.join(' ') });
}

function judgeUndisturbed(evidence: Evidence): Judgment | null {
  const { runs, comparisons } = evidence;
  const lease = referenceOf(evidence)?.lease;
  const operation = lease?.state === 'failed' ? refusedOperation(`${excerptOf(lease)}\n${lease.tail}`) : undefined;
  if (operation !== undefined) {
    return unproven(`${operation} has no deterministic kernel, so two runs on a GPU can't be compared.`, {
      text: 'Replace that operation for the rehearsal, or rehearse a small input on the CPU:',
      flags: { gpus: 'none', env: ['CUDA_VISIBLE_DEVICES='] },
    });
  }
  if (lease?.state === 'failed') return failed('the program fails even without an interruption.', null);
  const late = runs.find(({ timeline }) => timeline.tasks?.allEndedMs === null);
  if (late !== undefined) {
    const limitMs = Math.ceil((late.timeline.tasks?.limitMs ?? 0) / 1_000) * 1_000;
    const waits = FAULTS.some((fault) => fault === late.kind)
      ? 'The resumed program may wait for something, such as its own lock file. '
      : '';
    return unproven(`a run did not end within ${showDuration(limitMs)}.`, {
      text: `${waits}Rehearse with a smaller input, or allow more time:`,
      flags: { taskLimit: showDuration(Math.min(4 * limitMs, 86_400_000)) },
    });
  }
  const changed = comparisons.undisturbed.find(hasDifference);
  if (changed === undefined) return null;
  const text = changed.task.checkpoint?.pause
    ? 'The program may notice its pauses, so try it without --checkpoint-pause.'
    : 'Set the random seeds. If the result depends neither on chance nor on timing, please report this as a bug of Synkti.';
  const headline = `with saves, but without an interruption, ${matchText(changed)}.`;
  return failed(headline, after(firstDifferenceText(changed), { text }));
}

function judgeOutsideFiles({ outsideFiles, isExcluded }: Evidence): Judgment | null {
  const listed = (paths: readonly string[]): string =>
    `The program wrote ${pathsText({ files: paths.length, paths: [...paths] })}.`;
  const beside = outsideFiles.filter((path) => path.startsWith('../'));
  if (beside.length > 0) {
    const text = `${listed(beside)} Send the parent folder, as "--project .." does.`;
    return failed('a node in AWS does not let a task write into ../.', { text });
  }
  if (outsideFiles.length === 0 || isExcluded(HOME)) return null;
  return unproven('the files in the home directory are not compared, and only small ones are restored.', {
    text: `${listed(outsideFiles)} Write results into the working directory. If these are only downloads or caches, leave them out:`,
    flags: { exclude: [HOME] },
  });
}

function judgeDifferences(evidence: Evidence, startOver: StartOver | null, stray: StraySteps | null): Judgment | null {
  const fault = FAULTS.find((one) => evidence.comparisons[one].some(hasDifference));
  const compared = fault && evidence.comparisons[fault][0];
  if (fault === undefined || compared === undefined) return null;
  const { task, end, different, sameFiles } = compared;
  // Starved nodes lose their tasks, which then fail. Different files remain evidence.
  const isLost = task.lease?.state === 'failed' && task.lease.attempts.at(-1)?.end === 'lost';
  if (isLost && evidence.checks.some(({ tooBusy }) => tooBusy)) return BUSY;
  const headline =
    end === null ? `${matchText(compared)} after a ${fault}.` : `after a ${fault}, ${matchText(compared)}.`;
  const first = firstDifferenceText(compared);
  if (startOver?.isClear && lostFiles(task).length === 0)
    return failed(headline, after(`${first} The program starts over.`, judgeStartOver(startOver, [compared]).fix));
  const fix = after(
    `${first} ${divergenceOf(evidence, fault, compared)}`.trim(),
    fixForDifferences(compared, stray !== null),
  );
  // Beside its files, a program may print its result, or only a count of what it has skipped.
  const isDoubt =
    end === null && sameFiles > 0 && different.every((one) => isPrinted(one) || mayBeEqual(one) || one.isPerExecution);
  return isDoubt ? unproven(headline, fix) : failed(headline, fix);
}

function judgeStartOver(
  { isClear, evidence }: StartOver,
  faulted: readonly Compared[],
): Judgment & { readonly fix: Fix } {
  const advice = resumeAdvice(faulted[0]?.task);
  const match = faulted.every(({ equal }) => equal > 0) ? 'the results match, but ' : '';
  if (isClear) {
    const headline = `${match}the program starts over although it has a checkpoint.`;
    return { outcome: 'failed', headline, fix: { text: `${evidence} ${advice}` } };
  }
  const text = `${evidence} If most of that is its start, rehearse with a longer input, and let it print a line for each step. Otherwise, it starts over. ${advice}`;
  return { outcome: 'unproven', headline: `${match}the program may not use its checkpoint.`, fix: { text } };
}

/** A file with times cannot be compared, but its loss shows all the same. */
function judgeLosses(faulted: readonly Compared[]): Judgment | null {
  for (const { task, notComparable } of faulted) {
    const folder = task.checkpoint?.folder;
    const unsaved = notComparable.filter(
      (one) => one.expected !== null && !isPrinted(one) && !one.path.startsWith(`${folder}/`),
    );
    const isLost = (path: string): boolean => unsaved.some((one) => withoutNumbers(one.path) === withoutNumbers(path));
    const lost = lostFiles(task).filter(isLost);
    if (lost.length > 0) return failed('an interruption loses files.', keepAllFiles(lost, folder));
    const shorter = notComparable.filter((one) => isText(one) && !isPrinted(one) && one.hasLostLines);
    if (shorter.length > 0)
      return failed(`an interruption loses lines of ${namesOf(shorter)}.`, orExclude(LOSES_LINES, shorter));
  }
  return null;
}

function judgeProof(evidence: Evidence, faulted: readonly Compared[]): Judgment | null {
  const { checks } = evidence;
  const expectsSaves = faulted.some(({ task }) => task.checkpoint !== null);
  const problems = checks.filter(
    ({ id, state }) => state === 'fail' && /^(same-after|saves-complete|fits-real)/.test(id),
  );
  if (problems.some(({ tooBusy }) => tooBusy) && !faulted.every(({ isTested }) => isTested)) {
    return BUSY;
  }
  if (faulted.length < FAULTS.length || !faulted.every(wasHit)) {
    return unproven('the program ended before it could be interrupted.', { text: longer(evidence) });
  }
  const lateSave = problems.find(({ id }) => !id.startsWith('same-after'));
  if (expectsSaves && lateSave?.tooBusy) return BUSY;
  if (expectsSaves && lateSave !== undefined) {
    const isNotified = faulted.some(({ task }) => task.checkpoint?.notify.by !== 'none');
    const notify = isNotified ? ' If the program does not save on SIGUSR1, add --notify none.' : '';
    return failed(lateSave.cause ?? lateSave.because[0] ?? '', {
      text: `Write each save under another name, rename it, and then replace the marker.${notify} If the save is slow, make the checkpoint smaller.`,
    });
  }
  const restarted = faulted.find(({ isTested }) => !isTested)?.task;
  if (expectsSaves && restarted !== undefined) {
    const folder = restarted.checkpoint?.folder;
    const hasNoSave = folder !== '.' && faulted.every(({ task }) => task.checkpoints.every(isEmpty));
    const elsewhere = { text: `${folder}/ stayed empty. If the program saves elsewhere:`, flags: { checkpoint: '.' } };
    return unproven(
      'the program had saved nothing, so it started over.',
      hasNoSave
        ? elsewhere
        : { text: `Save its state regularly, for example with synkti.checkpoint. ${longer(evidence)}` },
    );
  }
  const random = faulted.flatMap(({ notComparable, withoutTimes, equal }) =>
    notComparable.filter((one) => {
      const hasOnlyTimes = withoutTimes.includes(one.path) || (one.unknown?.length === 0 && one.hasTimes);
      return one.expected !== null && !hasOnlyTimes && !RECORD.test(one.path) && !(isPrinted(one) && equal > 0);
    }),
  );
  if (random.length > 0) {
    const text =
      'Set the random seeds, sort sets before you use their order, and keep times and IDs out of the results and their names.';
    // Leaving out everything would prove nothing.
    const fix = faulted.every((one) => one.equal > 0 && !hasOnlyCounters(evidence, one))
      ? orExclude(text, random)
      : { text };
    return unproven(`two plain runs disagree on ${namesOf(random)}.`, fix);
  }
  const isResult = (path: string): boolean => statePathOf(path) === null && !isPrinted({ path }) && !RECORD.test(path);
  if (faulted.some((one) => one.equal > 0 && one.excluded.some(isResult) && hasOnlyCounters(evidence, one))) {
    return unproven('all result files are excluded, and the last printed lines only count the steps.', {
      text: 'Exclude less, or let the program print its final result.',
    });
  }
  if (faulted.every(({ equal }) => equal > 0)) return null;
  return unproven('the program left nothing to compare.', {
    text: 'Let it print its final result, or write it to a file that --output and --exclude leave in.',
  });
}

/** True if no file backs the comparison, and what the program prints last would be equal after any resume. */
function hasOnlyCounters({ runs, results }: Evidence, { task, compared }: Compared): boolean {
  if (task.checkpoint === null || !compared.every((path) => isPrinted({ path }))) return false;
  const lineCount = compared.includes(LOG) ? results?.get('plain')?.files.get(task.key)?.get(LOG)?.lines : 1;
  return printsOnlyCounters(guideOf(runs)?.trace ?? [], lineCount ?? 1);
}

function judgeStraySteps({ fault, evidence }: StraySteps, faulted: readonly Compared[]): Judgment {
  const text = `${evidence} ${CHECK_STATE} If those values only describe the current execution, as a running average does,`;
  return unproven(
    `the results match, but the program's steps differ after a ${fault}.`,
    // Without a file, the printed lines are all that a rehearsal can compare.
    faulted.every(({ sameFiles }) => sameFiles > 0)
      ? { text: `${text} leave the printed lines out:`, flags: { exclude: [LOG] } }
      : { text: `${text} let the program write its result to a file, and rehearse again.` },
  );
}

/** A result such as a simulated time can be as long as the run by chance. */
function judgeRoundedTimes(faulted: readonly Compared[]): Judgment | null {
  const files = faulted.flatMap(({ notComparable }) => notComparable.filter((one) => one.rounded && !isPrinted(one)));
  const exclude = [...new Set(files.flatMap((file) => (file.rounded ?? []).map((field) => exclusionOf(file, field))))];
  if (exclude.length === 0) return null;
  return unproven(`the results match, except for a number in ${gapName(files[0] as Difference)}.`, {
    text: `Two plain runs agree on that number, but it is close to their running time. ${CHECK_STATE} If it only measures the time, leave that field out:`,
    flags: { exclude },
  });
}

function judgeState(evidence: Evidence): Judgment | null {
  const paths = doubtfulState(evidence, evidence.isExcluded);
  if (paths.length === 0) return null;
  return unproven(
    `the results match, but an interruption changes the last save, in ${namesOf(paths.map((path) => ({ path })))}.`,
    {
      text: `${CHECK_STATE} Pickle can also write other bytes for the same value. If your result is not in that save, leave the save out:`,
      flags: { exclude: [...new Set(paths.map((path) => (paths.length > 2 ? path.replace(/\*\/.*/, '*') : path)))] },
    },
  );
}

function pass(evidence: Evidence, faulted: readonly Compared[]): Judgment {
  const [notice, crash] = FAULTS.map((fault) => momentsText(evidence, fault));
  const same = `the results are the same after a notice${notice} and after a crash${crash}${crash === '' ? '' : ' of the run'}`;
  const hasCheckpoints = faulted.every(({ task, isTested }) => task.checkpoint !== null && isTested);
  if (!hasCheckpoints) {
    const text = 'After each interruption, you pay for its work again. If it can resume from its files:';
    return {
      outcome: 'passed',
      headline: `${same}, but the program starts over.`,
      fix: { text, flags: { checkpoint: '.' } },
    };
  }
  if (evidence.runs.some(({ moments }) => moments?.some(({ isLate }) => isLate)))
    return { outcome: 'passed', headline: `${same}. Other moments were not tested.`, fix: null };
  const text = `A mistake that shows only then, such as an unsaved best score, may remain. ${longer(evidence)}`;
  return { outcome: 'passed', headline: `${same}, but no interruption came late in the run.`, fix: { text } };
}
