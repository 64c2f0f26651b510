/** Describes how each of the user's tasks was stopped and continued, and what would be different in AWS. Pure. */

import { seconds } from '@synkti/client/checks';
import { wrap } from '@synkti/client/terminal';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { countText, several, showBytes } from '@synkti/core/text/format';
import { MIB } from '@synkti/core/units';
import { REAL_NOTICE_MS } from '../../timings.ts';
import {
  executionsOf,
  isEmpty,
  lackedReflinks,
  MIN_WORK_MS,
  NO_REFLINKS,
  type OwnExecution,
  type Stop,
  wasDrained,
  wasInterrupted,
  wasStarting,
} from './executions.ts';
import type { OwnTask, OwnTaskFacts } from './facts.ts';
import { REAL_WINDOW_MS, type Timing, timingOf } from './real-node.ts';
import { restoreText } from './suspended.ts';

const WIDTH = 80;
/** `--json` has all tasks. */
const MAX_TASKS_SHOWN = 20;
/** Every instance type uploads faster than this, in bytes/s. */
const TRIVIAL_RATE = MIB;

const SAME_MACHINE =
  'All nodes had the CPU, the kernel, and the files of this machine. On AWS, an image lacks what its program writes outside its working folder and the temporary folders.';

const historiesOf = ({ tasks, notices }: OwnTaskFacts) =>
  tasks.map((task) => ({ task, executions: executionsOf(task, notices) }));

const eventfulIn = (facts: OwnTaskFacts) =>
  historiesOf(facts).filter(({ executions }) => executions.length > 1 || executions.some(wasInterrupted));

/** @param leaseMs the length of a lease in this rehearsal */
export const ownTasksText = (facts: OwnTaskFacts, leaseMs: number): string[] => [
  ...executionLines(facts, '', MAX_TASKS_SHOWN),
  ...[...untestedTexts(facts), ...ownTaskNotes(facts, leaseMs)].flatMap((note) => wrap(note, WIDTH)),
];

/** Lists the executions of the first tasks that had several. @param suffix follows the name of each task */
export function executionLines(facts: OwnTaskFacts, suffix: string, maxTasks: number): string[] {
  const eventful = eventfulIn(facts);
  const hidden = eventful.length - maxTasks;
  return [
    ...eventful
      .slice(0, maxTasks)
      .flatMap(({ task, executions }) => [
        `Executions of ${task.key}${suffix}:`,
        ...executions.flatMap((one) => wrap(executionText(task, one), WIDTH, `  ${one.number}. `)),
      ]),
    ...(hidden > 0 ? [`For the executions of ${countText(hidden, 'more task')}, add --json.`] : []),
  ];
}

function untestedTexts(facts: OwnTaskFacts): string[] {
  // Only the lease has the executions that were interrupted before their program started, such as during the setup.
  const hadInterruption = ({ lease }: OwnTask): boolean => lease?.attempts.some(wasInterrupted) === true;
  const withCheckpoints = historiesOf(facts).filter(({ task }) => task.checkpoint !== null);
  const untested = withCheckpoints.filter(({ task }) => !hadInterruption(task)).map(({ task }) => task.key);
  const early = withCheckpoints
    .filter(({ task, executions }) => hadInterruption(task) && executions.filter(wasInterrupted).every(wasStarting))
    .map(({ task }) => task.key);
  return [
    untested.length === 0
      ? null
      : `Not interrupted, so their checkpoints are untested: ${several(untested)}. To interrupt every running task, use --nodes 1 --interrupt 0@10s.`,
    early.length === 0
      ? null
      : `Interrupted during their start, so their checkpoints are untested: ${several(early)}. Interrupt them later, for example with --interrupt 0@60s.`,
  ].filter((text) => text !== null);
}

/** Returns sentences about missed saves, and about what would be different in AWS. */
export function ownTaskNotes(facts: OwnTaskFacts, leaseMs: number): string[] {
  const eventful = eventfulIn(facts);
  const executions = eventful.flatMap((one) => one.executions);
  return [
    ...missedSavesTexts(facts),
    pathsText(facts),
    pythonText(facts),
    eventful.some(({ task }) => task.suspend) ? SAME_MACHINE : null,
    ...realNodeTexts(facts, leaseMs, executions),
  ].filter((text) => text !== null);
}

function executionText(task: OwnTask, execution: OwnExecution): string {
  const { stop, saved, upload, redoneMs } = execution;
  const hasState = task.checkpoint !== null && wasInterrupted(execution);
  const timing = hasState ? timingOf(task, execution) : null;
  // The lease also counts the time that a program needs to exit after its save.
  const lostMs = timing !== null && stop?.marked === true ? 0 : redoneMs - (stop?.endedAfterMs ?? 0);
  const sentences = [
    startText(task, execution),
    endText(execution),
    hasState && stop !== null && !task.suspend ? saveText(stop) : null,
    execution.dumpMs === null ? null : `The dump took ${seconds(execution.dumpMs)}.`,
    hasState && upload !== null ? `The upload of ${showBytes(upload.bytes)} took ${seconds(upload.ms)}.` : null,
    timing === null || isEmpty(saved) ? null : fitText(timing),
    hasState && upload?.confirmed === false && !isEmpty(saved) && !task.suspend
      ? 'The files may be incomplete, because it uses no marker.'
      : null,
    wasInterrupted(execution) && lostMs >= MIN_WORK_MS ? `${seconds(lostMs)} of work were lost.` : null,
  ];
  return sentences.filter((sentence) => sentence !== null).join(' ');
}

function startText({ checkpoint, suspend }: OwnTask, execution: OwnExecution): string | null {
  const { number, restored, isFallback } = execution;
  if (number === 1) return null;
  if (suspend) return restoreText(execution);
  if (checkpoint === null) return 'Started again from the beginning, because the task has no checkpoint folder.';
  if (restored === null || isEmpty(restored)) return 'Started from nothing.';
  const files = restored.contents === null ? '' : `${countText(restored.contents.files, 'file')}, `;
  const which = isFallback ? 'an older state, because the newest one made it fail' : 'a checkpoint';
  return `Started with ${which} (${files}${showBytes(restored.bytes)}).`;
}

function endText(execution: OwnExecution): string {
  const { end, exitCode, workedMs, hadNotice } = execution;
  const after = `after ${seconds(workedMs)}`;
  if (end === null) return 'Still ran at the end.';
  if (end === 'done') return `Done ${after}.`;
  if (end === 'canceled') return `Canceled ${after}.`;
  if (end === 'failed') return `Failed ${after}${exitCode === null ? '' : ` with exit code ${exitCode}`}.`;
  if (hadNotice) return `Interrupted ${after}.`;
  return wasDrained(execution) ? `Stopped for a drain ${after}.` : `Lost its node ${after}.`;
}

function saveText({ marked, endedBy, saveMs, endedAfterMs }: Stop): string {
  if (marked) {
    return `The save took ${seconds(saveMs)}${endedBy === 'SIGKILL' ? ', but it did not exit and was killed' : ''}.`;
  }
  const how = { exit: 'It exited', SIGTERM: 'SIGTERM ended it', SIGKILL: 'It was killed' }[endedBy];
  return `${how} ${seconds(endedAfterMs)} later, without a new marker.`;
}

function fitText({ fitsRealNotice, neededBytesPerSecond: rate }: Timing): string {
  if (!fitsRealNotice) return 'This does not fit a real notice.';
  return `This fits a real notice${rate < TRIVIAL_RATE ? '' : `, if the node uploads at least ${showBytes(rate)}/s`}.`;
}

/** A task can pass all checks although a node failure at another time would have cost its work. */
function missedSavesTexts({ tasks }: OwnTaskFacts): string[] {
  const missed = tasks.flatMap((task) => {
    const found =
      task.events.findLast(({ code, fields }) => code === 'checkpoint-failed' && fields.isRestless === true) ??
      task.events.findLast(({ code }) => code === 'checkpoint-overdue');
    return found === undefined ? [] : [{ task, reason: String(found.fields.why) }];
  });
  const [first] = missed;
  if (first === undefined) return [];
  const text = `Regular saves were missed, so a node failure can cost more than one interval of work: ${several(missed.map(({ task }) => task.key))}. For ${first.task.key}, ${first.reason}.`;
  return missed.some(({ task }) => lackedReflinks(task)) ? [text, NO_REFLINKS] : [text];
}

function pythonText({ tasks }: OwnTaskFacts): string | null {
  const keys = tasks.filter(({ namesPython }) => namesPython).map(({ key }) => key);
  if (keys.length === 0) return null;
  return `These tasks name a Python by its path, so their packages came from this machine: ${several(keys)}.`;
}

function pathsText({ tasks }: OwnTaskFacts): string | null {
  const moved = tasks.filter(({ events }) => events.some(({ code }) => code === 'task-path-differs'));
  if (moved.length === 0) return null;
  return `On this machine, each execution of ${several(moved.map(({ key }) => key))} had another working folder. On real nodes, its path stays the same. Programs that store absolute paths in their checkpoints, such as Lightning, can repeat work here.`;
}

/** Names the times of this rehearsal that had an effect and are not those of AWS. */
function realNodeTexts(facts: OwnTaskFacts, leaseMs: number, executions: readonly OwnExecution[]): string[] {
  const { noticeMs, limitsUploads } = facts;
  const interrupted = executions.filter(wasInterrupted);
  const texts: string[] = [];
  if (noticeMs !== REAL_NOTICE_MS && interrupted.some(({ hadNotice }) => hadNotice)) {
    texts.push(
      `The ${facts.aimedAt === undefined ? 'notice' : 'longest notice'} lasted ${seconds(noticeMs)}. A real one lasts ${seconds(REAL_NOTICE_MS)}, of which tasks have ${seconds(REAL_WINDOW_MS)} for their saves and uploads. A real node can also let a task finish that has only about a minute left.`,
    );
  }
  if (!limitsUploads && interrupted.some(({ upload }) => upload !== null && upload.bytes >= TRIVIAL_RATE)) {
    texts.push('Uploads stayed on this machine. To try the speed of a network, add for example --upload-rate 50MiB.');
  }
  if (leaseMs < DEFAULT_TASKS.leaseMs && interrupted.some(({ end }) => end === 'lost')) {
    texts.push(
      `After a node failure, tasks waited ${seconds(leaseMs)} for their leases to expire. Real nodes wait ${seconds(DEFAULT_TASKS.leaseMs)} by default.`,
    );
  }
  return texts;
}

/** The executions of each task for `--json`, by its key. */
export const ownExecutionsJson = (facts: OwnTaskFacts): ReadonlyMap<string, readonly object[]> =>
  new Map(
    facts.tasks.map((task) => [
      task.key,
      executionsOf(task, facts.notices).map((execution) => {
        const { number, end, exitCode, workedMs, restored, isFallback, hadNotice, stop, upload } = execution;
        const timing = timingOf(task, execution);
        return {
          number,
          end,
          exitCode,
          workedMs,
          resumed: !isEmpty(restored),
          fallback: isFallback,
          hadNotice,
          endedBy: stop?.endedBy ?? null,
          saveMs: stop?.saveMs ?? null,
          uploadMs: upload?.ms ?? null,
          uploadBytes: upload?.bytes ?? null,
          fitsRealNotice: timing?.fitsRealNotice ?? null,
          ...(task.suspend && { dumpMs: execution.dumpMs, downloadMs: null, restoreMs: null, ...execution.restore }),
        };
      }),
    ]),
  );
