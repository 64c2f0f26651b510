/** Combines the runs of `--same-result` into one report. Pure. */

import { type CheckResult, type Report, seconds } from '@synkti/client/checks';
import { columns, wrap } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import { countText, several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';
import { evaluateRehearsal, type RehearsalTimeline } from '../checks/checks.ts';
import type { RunFigures } from '../report/figures.ts';
import { NOT_TESTED } from '../report/tested.ts';
import { executionsOf, wasInterrupted } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';
import { executionLines, ownTaskNotes } from '../tasks/own/report.ts';
import { tasksJson } from '../tasks/report.ts';
import { gapName, sameResultChecks, untestedLines, VARYING_ADVICE } from './checks.ts';
import { type Difference, hasDifference, isPrinted, withoutEvidence } from './compare.ts';
import { exclusionsOf, whyToKeep } from './differences.ts';
import {
  type Compared,
  FAULTS,
  guideOf,
  type PlayedRun,
  RUN_TEXT,
  type RunKind,
  type SameResultFacts,
  tasksOf,
} from './facts.ts';
import { repeatedWork } from './repeated-work.ts';
import { LAST_LINE, LOG } from './results.ts';

export interface SameResultReport {
  readonly facts: SameResultFacts;
  readonly report: Report;
  readonly figures: RunFigures;
  /** The timeline of the last run with a fault, for the parts of a report that all runs share. */
  readonly timeline: RehearsalTimeline;
  /** Replaces the lines about the tasks of a single run. */
  readonly text: string;
  /** What a pass does not cover, for the verdict. Null: nothing. */
  readonly caveat: string | null;
  readonly json: object;
}

const WIDTH = 80;
const MAX_EXCLUSIONS = 8;

export function sameResultReport(facts: SameResultFacts): SameResultReport {
  const { runs } = facts;
  const last = runs.findLast(({ kind }) => kind !== 'repeated');
  if (last === undefined) throw new RangeError('A comparison needs a run.');
  const reports = runs.map(({ kind, timeline }) => ({ kind, ...evaluateRehearsal(timeline) }));
  const judged = plainLast(reports).filter(({ kind }) => kind !== 'plain' || facts.needingSaves.length === 0);
  const checks = [...sameResultChecks(facts), ...mergedChecks(judged)];
  const report: Report = {
    passed: checks.every(({ state }) => state !== 'fail'),
    checks,
    incidents: reports.flatMap(({ incidents }) => incidents),
    traffic: reports[runs.indexOf(last)]?.traffic ?? null,
    duplicates: sumOf(reports, ({ duplicates }) => duplicates),
    orphans: reports.flatMap(({ orphans }) => orphans),
  };
  const figures: RunFigures = {
    ...last.figures,
    noticeMs: Math.max(...runs.map((run) => run.figures.noticeMs ?? 0)),
    wallMs: sumOf(runs, (run) => run.figures.wallMs),
    troubles: runs.flatMap((run) => run.figures.troubles),
  };
  return {
    facts,
    report,
    figures,
    timeline: last.timeline,
    text: textOf(facts),
    caveat: caveatOf(facts),
    json: jsonOf(facts),
  };
}

/** Programs may read the runs of the JSON by their positions, and the other runs know more about a failure. */
const plainLast = <Run extends { readonly kind: RunKind }>(runs: readonly Run[]): Run[] =>
  [...runs].sort((a, b) => Number(a.kind === 'plain') - Number(b.kind === 'plain'));

/** A check fails if it fails in any run, and its reasons name that run. */
function mergedChecks(reports: readonly (Report & { readonly kind: RunKind })[]): CheckResult[] {
  const merged = new Map<string, CheckResult>();
  for (const { kind, checks } of reports) {
    for (const check of checks) {
      const earlier = merged.get(check.id);
      // A task that fails without a fault fails in every run, so the first reason is enough. Only a failure that blames
      // a busy machine gives way, because it says nothing about the program.
      const isKnown = earlier?.state === 'fail' && (check.state !== 'fail' || check.tooBusy || !earlier.tooBusy);
      if (isKnown || (earlier !== undefined && check.state === 'skip')) continue;
      merged.set(check.id, { ...check, because: check.because.map((text) => `${RUN_TEXT[kind].name}: ${text}`) });
    }
  }
  return [...merged.values()];
}

function summaryOf({ timeline }: PlayedRun, undisturbed: PlayedRun | undefined) {
  const all = timeline.tasks?.own?.tasks ?? [];
  const done = all.filter(({ lease }) => lease?.state === 'done').length;
  const { resumed: _, ...work } = repeatedWork(all, tasksOf(undisturbed), timeline.events);
  return { done, ...work };
}

/** A save that is late only for a shortened interval is no problem of the program. */
function notesOf({ kind, timeline: { tasks } }: PlayedRun, intervals: SameResultFacts['intervals']): string[] {
  if (tasks?.own === undefined) return [];
  const withoutOverdue = (task: OwnTask): OwnTask =>
    kind !== 'notice' && intervals.has(task.line?.id ?? '')
      ? { ...task, events: task.events.filter(({ code }) => code !== 'checkpoint-overdue') }
      : task;
  return ownTaskNotes({ ...tasks.own, tasks: tasks.own.tasks.map(withoutOverdue) }, tasks.leaseMs);
}

function textOf(facts: SameResultFacts): string {
  const { runs, intervals } = facts;
  const disturbed = runs.filter(({ kind }) => kind === 'notice' || kind === 'crash');
  const rows = runs.map((run) => {
    const { done, interrupted, workMs, repeatedMs } = summaryOf(run, guideOf(runs));
    const repeated = interrupted === 0 ? '-' : `${seconds(repeatedMs)} of ${seconds(workMs)}`;
    return [RUN_TEXT[run.kind].name, `${done} of ${tasksOf(run).length}`, String(interrupted), repeated];
  });
  const shortened = several([...intervals].map(([id, ms]) => `${id} every ${seconds(ms)}`));
  const notes = [
    ...new Set(runs.flatMap((run) => notesOf(run, intervals))),
    ...(disturbed.length === 0 || intervals.size === 0
      ? []
      : [
          `Without a fault and for the crash, checkpoints were saved more often: ${shortened}. On AWS, a crash repeats the work of up to your own interval.`,
        ]),
  ];
  return [
    ...disturbed.flatMap(({ kind, timeline: { tasks } }) =>
      tasks?.own ? executionLines(tasks.own, ` ${RUN_TEXT[kind].name.toLowerCase()}`, 2) : [],
    ),
    ...notes.flatMap((note) => wrap(note, WIDTH)),
    ...(disturbed.length === 0 ? [] : ['']),
    columns([['Run', 'Tasks done', 'Interrupted', 'Repeated work'], ...rows]),
    ...gapTexts(facts).flatMap((text) => wrap(text, WIDTH)),
    ...exclusionLines(facts),
  ].join('\n');
}

/** The flags are not wrapped, so that they can be copied. They apply to all tasks, so no task may have a wrong result. */
function exclusionLines({ comparisons }: SameResultFacts): string[] {
  const differing = Object.values(comparisons)
    .flat()
    .filter(({ different }) => different.length > 0);
  if (differing.some((one) => whyToKeep(one) !== null)) return [];
  const all = differing.flatMap(({ different }) => different);
  const patterns = [...new Set(all.flatMap(exclusionsOf))].slice(0, MAX_EXCLUSIONS);
  const flags = patterns.map((pattern) => `  --exclude ${printable(shellWord(pattern))}`);
  return flags.length === 0 ? [] : ['If what a task prints or logs is no part of your result, leave it out:', ...flags];
}

const notComparableIn = ({ comparisons }: SameResultFacts): Difference[] =>
  [...comparisons.notice, ...comparisons.crash].flatMap(({ notComparable }) => notComparable);

const partlyCompared = ({ comparisons: { notice, crash } }: SameResultFacts): string[] => [
  ...new Set([...notice, ...crash].flatMap(({ task, notComparable }) => (notComparable.length > 0 ? task.key : []))),
];

/** The real result of such a task may be a file, and its last lines only a summary that any run prints. */
const onlyPrinting = ({ comparisons: { notice, crash } }: SameResultFacts): string[] => [
  ...new Set(
    [...notice, ...crash].flatMap(({ task, isTested, equal }) =>
      isTested && equal > 0 && task.checkpoint !== null && task.output === null ? task.key : [],
    ),
  ),
];

const printedPart = ({ comparisons: { notice, crash } }: SameResultFacts): { name: string; verb: string } =>
  [...notice, ...crash].some(({ excluded }) => excluded.includes(LOG))
    ? { name: 'the last line', verb: 'was' }
    : { name: 'the last printed lines', verb: 'were' };

/** Says what the comparison has left out. */
function gapTexts(facts: SameResultFacts): string[] {
  const { notice, crash } = facts.comparisons;
  const names = (paths: readonly string[]): string => several([...new Set(paths)].map(printable));
  const varying = notComparableIn(facts);
  const shorter = varying.filter(({ expected, actual }) => expected && actual && actual.lines < expected.lines);
  const excluded = [...notice, ...crash].flatMap((one) => one.excluded);
  const different = [...notice, ...crash].flatMap((one) => one.different);
  const unproven = [...withoutEvidence(notice), ...withoutEvidence(crash)].map(({ task }) => task.key);
  const withoutTimes = [...notice, ...crash].flatMap((one) => one.withoutTimes);
  const [printing, { name, verb }] = [onlyPrinting(facts), printedPart(facts)];
  const timeFields = [...notice, ...crash].flatMap((one) => one.timeFields);
  const texts = [
    facts.needingSaves.length > 0 &&
      `These succeed only if a retry gets their checkpoint: ${several(facts.needingSaves)}. So the run without a fault took the place of the plain one.`,
    facts.comparisons.undisturbed.some(hasDifference) &&
      'A save should not change a result. If a task has "pause" or "suspend", its program may notice the stop, so try it without. Otherwise, unless its result depends on chance or on timing, please report this as a bug of Synkti.',
    withoutTimes.length > 0 && `Equal except for times: ${names(withoutTimes)}.`,
    timeFields.length > 0 && `These times also differ between two plain runs: ${names(timeFields)}.`,
    varying.length > 0 &&
      `Not comparable, because they are times or also differ without a fault: ${several([...new Set(varying.map(gapName))])}.`,
    shorter.length > 0 && `Of these, check ${names(shorter.map(({ path }) => path))}: a fault left fewer lines there.`,
    varying.length > 0 &&
      `If the result of ${several(partlyCompared(facts))} is among them, it may be wrong. ${VARYING_ADVICE}`,
    printing.length > 0 &&
      `Only ${name} ${verb} compared: ${several(printing)}. If the result is a file, add "output" to the task.`,
    excluded.length > 0 && `Excluded: ${names(excluded)}.`,
    unproven.length > 0 && `Only the exit code was compared: ${names(unproven)}.`,
    ...FAULTS.map((fault) => {
      const lines = untestedLines(facts.comparisons[fault]);
      return lines.length > 0 && `Not tested with a ${fault}: ${several(lines)}.`;
    }),
    different.some(isPrinted) && `${LOG} and ${LAST_LINE} stand for what a task prints.`,
  ];
  return texts.filter((text) => text !== false);
}

function caveatOf(facts: SameResultFacts): string | null {
  const { notice, crash } = facts.comparisons;
  if (![...notice, ...crash].some(({ task }) => executionsOf(task, []).some(wasInterrupted))) {
    return NOT_TESTED;
  }
  const untested = [...new Set([...untestedLines(notice), ...untestedLines(crash)])];
  const varying = new Set(notComparableIn(facts).flatMap(({ path, expected }) => (expected === null ? [] : path))).size;
  const [printing, { name, verb }] = [onlyPrinting(facts), printedPart(facts)];
  const parts = [
    ...(facts.needingSaves.length === 0 ? [] : ['nothing was compared with a run without saves']),
    ...(varying === 0
      ? []
      : [`${countText(varying, 'output')} of ${several(partlyCompared(facts), 2)} could not be compared`]),
    ...(printing.length === 0 ? [] : [`only ${name} of ${several(printing, 2)} ${verb} compared`]),
    ...(untested.length === 0
      ? []
      : [`${several(untested, 2)} ${untested.length === 1 ? 'was' : 'were'} not tested with both faults`]),
  ];
  return parts.length === 0 ? null : parts.join(', and ');
}

function jsonOf({ runs, comparisons }: SameResultFacts): object {
  const paths = (all: readonly Difference[]): string[] => all.map(({ path }) => path);
  const comparisonOf = ({
    task,
    isTested,
    end,
    equal,
    compared,
    different,
    notComparable,
    excluded,
    withoutTimes,
    early,
    firstDifference,
  }: Compared) => ({
    key: task.key,
    tested: isTested,
    differentEnd: end,
    equal,
    same: compared,
    different: paths(different),
    differences: different.map((one) => ({ path: one.path, text: one.field ?? null, exclude: exclusionsOf(one) })),
    firstDifference,
    notComparable: paths(notComparable),
    excluded,
    withoutTimes,
    finishedBeforeFault: early,
  });
  return {
    runs: plainLast(runs).map((run) => ({
      kind: run.kind,
      ...summaryOf(run, guideOf(runs)),
      ...(run.kind !== 'plain' && run.kind !== 'repeated' && { compared: comparisons[run.kind].map(comparisonOf) }),
      ...(run.moments !== undefined &&
        run.moments.length > 0 && { moments: run.moments.map(({ share }) => Math.round(share * 100) / 100) }),
      ...(run.timeline.tasks && { tasks: tasksJson(run.timeline.tasks) }),
    })),
  };
}
