/** The checks that `--same-result` adds to those of each run. Pure. */

import { type CheckResult, type Finding, resultOf, seconds } from '@synkti/client/checks';
import { sumOf } from '@synkti/core/sum';
import { countText, several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import type { RehearsalTimeline } from '../checks/checks.ts';
import { isStarved } from '../checks/lag.ts';
import { agentOf, REHEARSAL, taskOf, waitedMs } from '../checks/waits.ts';
import { executionsOf, MIN_WORK_MS, wasInterrupted } from '../tasks/own/executions.ts';
import { affectedByFault, type Difference, hasDifference, type TaskComparison, withoutEvidence } from './compare.ts';
import { firstDifferenceText, matchText } from './differences.ts';
import { type Compared, FAULTS, guideOf, type PlayedRun, runOf, type SameResultFacts, tasksOf } from './facts.ts';
import { type Fault, MAX_TARGETS_PER_STAGE, MIN_LENGTH_MS } from './moments.ts';
import { repeatedWork } from './repeated-work.ts';

export function sameResultChecks(facts: SameResultFacts): CheckResult[] {
  const afterFaults = FAULTS.map((fault): CheckResult => {
    const check = { id: `same-after-${fault}`, text: `The result is the same after a ${fault}` };
    const result = resultOf({ ...check, finding: findingOf(fault, facts) });
    const all = facts.comparisons[fault];
    const hasOwnFailure = result.state === 'fail' && all.some((one) => one.isTested || hasDifference(one));
    const because = hasOwnFailure ? [] : missedByLag(fault, facts);
    return because.length === 0
      ? result
      : { ...resultOf({ ...check, finding: { figure: 'not tested', because } }), tooBusy: true };
  });
  const finding = savesFinding(facts.comparisons.undisturbed);
  return [
    ...afterFaults,
    resultOf({ id: 'same-with-saves', text: 'The result is the same with saves as without', finding }),
    resultOf({ id: 'uses-checkpoint', text: 'A task continues from its checkpoint', finding: resumeFinding(facts) }),
  ];
}

/** Only the time shows this for the tasks of a file. It varies, so each run in which a task had a checkpoint must agree. */
function resumeFinding({ runs }: SameResultFacts): Finding {
  const works = FAULTS.map((fault) => repeatedWork(tasksOf(runOf(runs, fault)), tasksOf(guideOf(runs)), []));
  const resumed = new Set(works.flatMap((one) => one.resumed));
  const slow = [...new Set(works.flatMap((one) => one.startedOver))].filter((key) => !resumed.has(key));
  if (slow.length === 0) return resumed.size === 0 ? null : { figure: countText(resumed.size, 'task'), because: [] };
  const because = `With a checkpoint, these took as long as from their start: ${several(slow)}. Check that they load their state from $SYNKTI_CHECKPOINT_DIR, or give their "checkpoint" a "resumeFrom" and "resumeArgs". If their start takes most of the time, rehearse with a longer input.`;
  return { figure: 'not proven', because: [because] };
}

function savesFinding(all: readonly Compared[]): Finding {
  const differing = all.filter(hasDifference);
  if (differing.length > 0) {
    const because = differing.map((one) => `Synkti changed the result, without any fault. ${differenceText(one)}`);
    return { figure: differingText(differing, all), because };
  }
  const compared = all.filter(({ equal, task }) => equal > 0 && task.checkpoints.length > 0);
  return compared.length === 0 ? null : { figure: countText(compared.length, 'task'), because: [] };
}

const differingText = (differing: readonly Compared[], all: readonly Compared[]): string =>
  `${differing.length} of ${countText(all.length, 'task')} ${differing.length === 1 ? 'differs' : 'differ'}`;

const lineOf = ({ task }: TaskComparison): string => task.line?.id ?? task.key;

/** The lines of the task file of which no task was tested with this fault. */
export function untestedLines(all: readonly TaskComparison[]): string[] {
  const tested = new Set(all.filter(({ isTested }) => isTested).map(lineOf));
  return [...new Set(all.map(lineOf))].filter((line) => !tested.has(line));
}

/** Returns a reason for each line that a fault should have tested, and missed because the machine was busy. */
function missedByLag(fault: Fault, { runs, comparisons }: SameResultFacts): string[] {
  const [all, disturbed, undisturbed] = [comparisons[fault], runOf(runs, fault), guideOf(runs)];
  if (disturbed === undefined || undisturbed === undefined) return [];
  const stageOf = ({ task }: TaskComparison): string | undefined => task.line?.after.join();
  const tested = all.filter(({ isTested }) => isTested);
  return untestedLines(all).flatMap((line) => {
    const first = all.find((one) => lineOf(one) === line && one.task.lease?.state === 'done');
    if (first === undefined) return [];
    const testedInStage = new Set(tested.filter((one) => stageOf(one) === stageOf(first)).map(lineOf));
    if (testedInStage.size >= MAX_TARGETS_PER_STAGE) return [];
    return whyTooBusy(first.task.key, disturbed.timeline, undisturbed.timeline) ?? [];
  });
}

const keysOf = (all: readonly TaskComparison[]): string => several(all.map(({ task }) => task.key));
export const gapName = ({ path, unknown = [] }: Difference): string =>
  printable(unknown.length === 0 ? path : `${path} (${several(unknown, 3)})`);

export const VARYING_ADVICE = 'Set the random seeds, and write the result to a file without times and IDs.';

function findingOf(fault: Fault, { runs, comparisons }: SameResultFacts): Finding {
  const all = comparisons[fault];
  if (all.length === 0) return { figure: 'nothing was compared', because: [whyNotPlayed(guideOf(runs))] };
  const tested = all.filter(({ isTested }) => isTested);
  const differing = all.filter(hasDifference);
  if (differing.length > 0) return { figure: differingText(differing, all), because: differing.map(differenceText) };
  if (tested.length === 0) return { figure: 'nothing was tested', because: [whyNotTested(fault, all)] };
  const unproven = withoutEvidence(all);
  // A task without a checkpoint starts again, so it has no state to lose.
  const failing =
    unproven.length === tested.length ? unproven : unproven.filter(({ task }) => task.checkpoint !== null);
  if (failing.length > 0) return { figure: 'nothing to compare', because: failing.map(whyNothing) };
  const affected = affectedByFault(all);
  const equal = sumOf(affected, (one) => one.equal);
  return { figure: `${countText(equal, 'output')}, ${countText(affected.length, 'exit code')}`, because: [] };
}

function whyNotPlayed(undisturbed: PlayedRun | undefined): string {
  if (undisturbed?.timeline.tasks?.allEndedMs == null) return 'The tasks did not end in time, even without a fault.';
  if (!tasksOf(undisturbed).some(({ lease }) => lease?.state === 'done')) return 'No task succeeds without a fault.';
  return `No task that succeeds runs for ${seconds(MIN_LENGTH_MS)}, so no fault can hit it. Rehearse with an input that takes 20 s or more.`;
}

function whyNotTested(fault: Fault, all: readonly TaskComparison[]): string {
  const hit = all.filter(({ task }) => executionsOf(task, []).some(wasInterrupted));
  const longer = 'Rehearse with an input that takes longer';
  if (hit.length > 0) return `${keysOf(hit)} had saved nothing before the ${fault}, and started again. ${longer}.`;
  return fault === 'crash'
    ? `Each task ended before the crash. ${longer}.`
    : `No notice stopped a task. A node lets a task finish that needs less time than the notice, and an On-Demand node gets none. ${longer}, or with a shorter --notice.`;
}

function whyNothing({ task, notComparable, excluded, early }: TaskComparison): string {
  const reason =
    notComparable.length > 0
      ? `what it writes also differs without a fault: ${several(notComparable.map(gapName))}. ${VARYING_ADVICE}`
      : excluded.length > 0
        ? '--exclude leaves none of its results. Exclude less.'
        : early.length > 0
          ? `it had finished ${several(early.map(printable))} before the fault. Write its final result to $SYNKTI_OUTPUT_DIR too.`
          : task.output === null
            ? 'it prints no result and has no output folder. Add "output" to its line.'
            : 'it writes nothing into its output folder. Write the results to $SYNKTI_OUTPUT_DIR.';
  return `${task.key}: only its exit code is known, because ${reason}`;
}

const differenceText = (one: Compared): string =>
  `${one.task.key}: ${matchText(one)}. ${firstDifferenceText(one)}`.trim();

/** The length of a task's first execution, and how long its program and its node waited for a processor meanwhile. */
function lagOf(
  key: string,
  { tasks, lag }: RehearsalTimeline,
): { lengthMs: number; programMs: number; nodeMs: number } {
  const task = tasks?.own?.tasks.find((one) => one.key === key);
  const { number = 1, startedMs = 0, workedMs = 0 } = (task && executionsOf(task, [])[0]) ?? {};
  const { id = '', attempts = [] } = task?.lease ?? {};
  const instanceId = attempts[number - 1]?.instanceId ?? '';
  const waited = (who: string): number => waitedMs(lag?.waits ?? [], who, startedMs, startedMs + workedMs);
  const nodeMs = Math.max(waited(REHEARSAL), waited(agentOf(instanceId)));
  return { lengthMs: workedMs, programMs: waited(taskOf(id, instanceId)), nodeMs };
}

/**
 * A slow node plays the fault or saves too late. A program that waits more in one run than in the other makes the moment of
 * the fault wrong. Returns null if neither has happened, or if an idle machine could not have tested so short a task.
 */
function whyTooBusy(key: string, disturbed: RehearsalTimeline, undisturbed: RehearsalTimeline): string | null {
  const [now, usual] = [lagOf(key, disturbed), lagOf(key, undisturbed)];
  if (usual.lengthMs - usual.programMs < 2 * MIN_WORK_MS) return null;
  const usualWaitMs = usual.programMs * Math.min(1, now.lengthMs / usual.lengthMs);
  const lostMs = Math.max(now.nodeMs, Math.abs(now.programMs - usualWaitMs));
  if (!isStarved(lostMs, now.lengthMs)) return null;
  return `this machine was too busy to test ${key}: the task or its node waited ${seconds(lostMs)} for a processor`;
}
