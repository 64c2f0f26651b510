/** Shows all information about a task. */

import type { ExactJson } from '@synkti/aws/tasks/exact-json';
import { outputUriOf } from '@synkti/aws/tasks/output';
import { endedMs, isFinal, OVERDUE_TEXT, type TaskView } from '@synkti/aws/tasks/view';
import { wrap, wrapAroundCommands } from '@synkti/client/terminal';
import type { WaitReason } from '@synkti/client/view';
import { reusedIdText, whyOutputLost } from '@synkti/core/stored/tasks/records';
import { sumOf } from '@synkti/core/sum';
import { realRunText } from '@synkti/core/tasks/continuation/carried';
import { gpusText } from '@synkti/core/tasks/node-types';
import { isQuietState } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import type { SaveCost } from '@synkti/core/tasks/queue/checkpoints/save-cost';
import { lostWorkText } from '@synkti/core/tasks/queue/checkpoints/unsaved';
import { withoutContinuation } from '@synkti/core/tasks/queue/continuation/continuation';
import { leftOutText } from '@synkti/core/tasks/queue/files/kept-files';
import { type UnchangedFiles, unchangedText } from '@synkti/core/tasks/queue/files/unchanged-files';
import { optionFacts } from '@synkti/core/tasks/queue/input/task-options';
import { keepsCheckpoints, resumePoint } from '@synkti/core/tasks/queue/leases';
import type { Curves } from '@synkti/core/tasks/queue/reports/curves';
import { excerptOf, withoutSecrets } from '@synkti/core/tasks/queue/reports/excerpt';
import { idleSpan, idleText } from '@synkti/core/tasks/queue/reports/idleness';
import type { Attempt, TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, showBytes, showMiB, showPercent, showSpan, timeText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { SECOND_MS } from '@synkti/core/units';
import {
  type KeptSummary,
  keptCommand,
  leftBehindBy,
  leftBehindText,
  rescueCommand,
  runName,
} from '@synkti/jobs/download';
import {
  type Cost,
  deadlineVerdict,
  dollarText,
  endCause,
  failureCause,
  fieldText,
  gpuText,
  onDemandLines,
  onDemandReport,
  readableLog,
  resultFields,
  totalUsage,
  workText,
} from '@synkti/jobs/reports';
import { type Labels, labelsOf, type NoticeWarning } from '@synkti/jobs/submit';
import type { Colors } from '../flags.ts';
import { type Column, tableLines } from '../table.ts';
import { curveLines } from './curves.ts';
import { startFacts } from './start-facts.ts';
import { keptSize } from './stored-files.ts';

/** A literal text comes from the user, so it must not get the flags that are added to suggested commands. */
export type Fact = [name: string, text: string, kind?: 'literal'];

export interface ShowOptions {
  readonly width?: number;
  /** If this is false, the task cannot be retried. */
  readonly hasCluster?: boolean;
  /** The newer work, and how to run a fix. */
  readonly next?: readonly Fact[];
  /** Completes the commands in a text. */
  readonly suggest?: (text: string) => string;
}

const saveCostText = ({ readBytes, sentBytes, durationMs }: SaveCost): string =>
  `read ${showBytes(readBytes)} and uploaded ${showBytes(sentBytes)} in ${showSpan(durationMs)}`;

export interface ShownTask {
  readonly task: TaskView;
  /** It is null if the task was deleted in the meantime. */
  readonly spec: TaskSpec | null;
  readonly cost: Cost;
  readonly nowMs: number;
  readonly bucket: string;
  readonly warning?: NoticeWarning | null;
  readonly waiting?: WaitReason | null;
  readonly notes?: readonly string[];
  readonly result?: ExactJson | null;
  readonly curves?: Curves;
  readonly kept?: KeptSummary | undefined;
  readonly lastSave?: SaveCost | null;
}

export function showText(shown: ShownTask, c: Colors, options: ShowOptions = {}): string {
  const { task, spec, cost, nowMs, bucket, warning = null, waiting = null, notes = [], lastSave = null } = shown;
  const { width = 80 } = options;
  const { lease } = task;
  const attempts = lease?.attempts ?? [];
  const until = endedMs(task);
  const facts: Fact[] = [
    ['State', `${task.overdue ? `waiting. ${OVERDUE_TEXT}` : task.state}${endOf(task)}`],
    ...waitFacts(waiting),
    ...idleFacts(task, nowMs),
    ['Submitted', `${timeText(task.submittedMs)} UTC, ${showSpan(nowMs - task.submittedMs)} ago`],
    ...labelFacts([labelsOf(spec, lease)]),
  ];
  if (task.isIdReused) facts.push(['Conflict', `${reusedIdText(task.id)}.`]);
  if (until !== null) facts.push(['Ended', `${timeText(until)} UTC, ${showSpan(until - task.submittedMs)} after`]);
  if (spec !== null)
    facts.push(
      [task.carriedFrom === undefined ? 'Runs' : 'Did not run', workText(spec.work), 'literal'],
      ...needsFacts(withoutContinuation(spec)),
    );
  facts.push(...startFacts(attempts, task.submittedMs));
  if (lease?.realRun !== undefined) facts.push(['Real run', realRunText(lease.realRun)]);
  facts.push(...usageFacts(attempts, spec, nowMs));
  if (spec !== null) facts.push(...settingFacts(spec, nowMs, deadlineVerdict(task, spec, nowMs)));
  facts.push(...onDemandFacts(onDemandLines(spec, lease)));
  if (failureCause(lease) === 'out of memory' && options.hasCluster !== false)
    facts.push(['Fix', `synkti tasks retry ${task.id} --memory SIZE`]);
  if (failureCause(lease) === 'download failed' && options.hasCluster !== false)
    facts.push(['Fix', `synkti tasks retry ${task.id}`]);
  if (failureCause(lease) === 'probably out of disk')
    facts.push(['Fix', 'Submit it again with --disk, or a larger one.']);
  // A printed result is in the last lines of the log.
  if (lease?.resultFile !== undefined && shown.result) facts.push(...resultFacts(shown.result));
  facts.push(...outputFacts(task, spec, bucket), ...keptFacts(shown.kept), ...leftBehindFacts(task, spec));
  const progress = lease?.progress ?? lease?.checkpoint?.progress ?? null;
  if (progress !== null && task.state !== 'done') facts.push(['Progress', showPercent(progress)]);
  const checkpoint = resumePoint(lease, { resume: spec?.resume ?? null });
  if (checkpoint !== null && (task.state !== 'done' || keepsCheckpoints(lease?.output))) {
    const share = checkpoint.progress === null ? '' : ` at ${showPercent(checkpoint.progress)}`;
    const which = isQuietState(checkpoint) ? ' (the older, quiet state)' : '';
    facts.push([
      'Checkpoint',
      `${showBytes(checkpoint.bytes)}${share}, ${showSpan(checkpoint.doneMs)} of computation${which}`,
    ]);
    if (lastSave !== null) facts.push(['Last save', saveCostText(lastSave)]);
  }
  const unsaved = lease?.saveProblem ?? null;
  if (unsaved !== null && !isFinal(task.state)) facts.push(['Not saved', printable(unsaved.replace(/\s+/g, ' '))]);
  const redone = sumOf(attempts, ({ redoneMs }) => redoneMs);
  if (attempts.length > 0) {
    facts.push(['Redone', redone === 0 ? 'nothing' : `${showSpan(redone)} of computation`]);
    facts.push(...lossFacts(attempts), ...markerFacts(attempts, spec));
    facts.push(...signalFacts(attempts), ['Cost', costText(cost)]);
  }
  facts.push(...notes.map((note): Fact => ['Note', note]), ...(options.next ?? []));
  const lines = [c.bold(task.run === 1 ? task.id : `${task.id}, run ${task.run}`), ...factLines(facts, options)];
  if (warning !== null) {
    const text = wrap(`Warning: ${warning.text}`, width).join('\n').replace('Warning:', c.yellow('Warning:'));
    lines.push('', text, ...warning.limits.flatMap((limit) => wrap(limit.text, width, '  ')));
  }
  if (shown.curves) lines.push(...curveLines(shown.curves, task.state === 'done', width, c));
  if (attempts.length > 0) lines.push('', ...tableLines(attempts, attemptColumns(nowMs), width, c));
  const excerpt = excerptOf(lease);
  if (excerpt !== '') lines.push('', c.bold('Last lines of the log'), readableLog(excerpt).trimEnd());
  return `${lines.join('\n')}\n`;
}

const idleFacts = ({ idle }: TaskView, nowMs: number): Fact[] =>
  idle === undefined ? [] : [['Warning', idleText('The task', idle, idleSpan(idle, nowMs))]];

/** The members of an array can come from several submissions. */
export function labelFacts(labels: readonly Labels[]): Fact[] {
  const facts = (name: string, texts: readonly (string | null)[]): Fact[] =>
    [...new Set(texts)]
      .filter((text) => text !== null)
      .map((text, at): Fact => [at === 0 ? name : '', text, 'literal']);
  const users = labels.map(({ user }) => user);
  const commits = labels.map(({ commit, dirty }) => (dirty ? `${commit}, with uncommitted changes` : commit));
  return [...facts('User', users), ...facts('Commit', commits)];
}

function resultFacts(result: ExactJson): Fact[] {
  const fields = [...resultFields(result)].map(([name, value]) => printable(`${name}: ${fieldText(value)}`));
  const lines = fields.length > 0 ? fields : ['no field with a value'];
  return lines.map((text, index): Fact => [index === 0 ? 'Result' : '', text, 'literal']);
}

/** Says why work was repeated, for the latest executions whose node has recorded that. */
function lossFacts(attempts: readonly Attempt[]): Fact[] {
  const isSum = attempts.filter(({ redoneMs }) => redoneMs > 0).length > 1;
  const share = (ms: number): string => (isSum ? ` (${lostWorkText(ms)})` : '');
  return attempts
    .flatMap(({ fencingToken, saveProblem, restartReason, redoneMs }) => [
      ...(restartReason === undefined ? [] : [`Execution ${fencingToken}: ${restartReason}`]),
      ...(saveProblem === undefined
        ? []
        : [`Execution ${fencingToken} could not save its checkpoint: ${saveProblem}${share(redoneMs)}`]),
    ])
    .map((text): Fact => ['', printable(text.replace(/\s+/g, ' '))])
    .slice(-3);
}

/** A program that fails sooner, as after a typo, has had nothing to save. */
const WORTH_SAVING_MS = 10 * SECOND_MS;
const NO_MARKER =
  'The program failed before a checkpoint was taken. A failure can leave half-written files, so the folder is saved then only if the program replaces $SYNKTI_CHECKPOINT_MARKER after its saves.';

/** Without this, a program that has written its state would start over, and nothing would say why. */
function markerFacts(attempts: readonly Attempt[], spec: TaskSpec | null): Fact[] {
  if (spec === null || spec.checkpoint === null || spec.suspend === true) return [];
  if (spec.checkpoint.isAutomatic && !attempts.some(({ canSave }) => canSave)) return [];
  const last = attempts.findLast(({ end }) => end !== null);
  const isUnsaved = last?.end === 'failed' && last.checkpoints === undefined && last.saveProblem === undefined;
  return isUnsaved && last.redoneMs >= WORTH_SAVING_MS ? [['', NO_MARKER]] : [];
}

/** A program can react to SIGUSR1 in a way that its user does not expect, so this names the latest receivers. */
const signalFacts = (attempts: readonly Attempt[]): Fact[] =>
  attempts
    .flatMap(({ fencingToken, signaled }) => (signaled ? `sent to ${signaled} in execution ${fencingToken}` : []))
    .slice(-3)
    .map((text, index): Fact => [index === 0 ? 'SIGUSR1' : '', printable(text.replace(/\s+/g, ' ')), 'literal']);

function endOf({ state, lease, isAbandoned }: TaskView): string {
  if (isAbandoned) return ': its cluster was deleted before it finished';
  const last = lease?.attempts.at(-1);
  if (state !== 'failed' || last === undefined) return '';
  const reasons = [failureCause(lease) ?? [], last.exitCode === null ? [] : `exit code ${last.exitCode}`].flat();
  const code = reasons.length === 0 ? '' : ` (${reasons.join(', ')})`;
  // A crash of the node uses no retry, so a task can fail without any counted failure.
  return lease?.failures ? `${code} after ${countText(lease.failures, 'failure')}` : code;
}

export function factLines(facts: readonly Fact[], { width = 80, suggest = (text) => text }: ShowOptions): string[] {
  const indent = Math.max(...facts.map(([name]) => name.length)) + 2;
  return facts.flatMap(([name, text, kind]) =>
    kind === 'literal'
      ? wrap(text, width, name.padEnd(indent))
      : wrapAroundCommands(suggest(text), width, name.padEnd(indent)),
  );
}

export const waitFacts = (reason: WaitReason | null): Fact[] => (reason === null ? [] : [['Reason', reason.text]]);

export function needsFacts(spec: TaskSpec): Fact[] {
  const { cpus, memoryMiB, gpuMemoryMiB, diskGiB } = spec;
  const needs = [
    `${showMiB(memoryMiB)} of memory`,
    cpus === undefined ? [] : countText(cpus, 'vCPU'),
    gpusText(spec) ?? [],
    gpuMemoryMiB === 0 ? [] : `${showMiB(gpuMemoryMiB)} of GPU memory`,
    diskGiB === undefined ? [] : `${diskGiB} GiB of disk`,
  ];
  return [['Needs', needs.flat().join(', ')]];
}

export function usageFacts(attempts: readonly Attempt[], spec: TaskSpec | null, nowMs: number): Fact[] {
  const usage = totalUsage(attempts, nowMs);
  if (usage === null) return [];
  const { peakMemoryMiB, cpuMs, meanCpus, unmeasured, gpu } = usage;
  const share = spec === null ? '' : ` (${Math.round((100 * peakMemoryMiB) / spec.memoryMiB)}%)`;
  const cpuTime = cpuMs < 60_000 ? `${(cpuMs / 1_000).toFixed(1)}s` : showSpan(cpuMs);
  const facts: Fact[] = [
    ['Used', `${showMiB(peakMemoryMiB)} of memory at the peak${share}`],
    ['', `${cpuTime} of CPU time, ${countText(meanCpus, 'vCPU')} on average`],
  ];
  if (unmeasured > 0) facts.push(['', `without ${countText(unmeasured, 'execution')} with no sample`]);
  return gpu === undefined ? facts : [...facts, ['GPU', gpuText(gpu, spec), 'literal']];
}

export const onDemandFacts = (lines: readonly string[]): Fact[] =>
  lines.map((text, index): Fact => [index === 0 ? 'On-Demand' : '', text, 'literal']);

const settingFacts = (spec: TaskSpec, nowMs: number, verdict: string | null): Fact[] => [
  ['Priority', `${spec.priority}; ${spec.retries === 1 ? '1 retry' : `${spec.retries} retries`}`],
  ...optionFacts(spec, nowMs).map(
    ([name, text]): Fact => [name, name === 'Deadline' && verdict !== null ? `${text}. ${verdict}` : text, 'literal'],
  ),
];

export const unchangedFacts = (unchanged: UnchangedFiles | undefined): Fact[] =>
  unchanged === undefined ? [] : [['Unchanged', unchangedText(unchanged), 'literal']];

function outputFacts({ id, run, state, lease }: TaskView, spec: TaskSpec | null, bucket: string): Fact[] {
  const uri = outputUriOf(bucket, lease);
  if (lease?.output?.files === 0) return [['Output', 'none: the task wrote no file into the folder']];
  if (uri !== null && lease?.output !== undefined) {
    const size = `${countText(lease.output.files, 'file')}, ${showBytes(lease.output.bytes)}`;
    return [
      ['Output', `${size}: synkti tasks get ${run === 1 ? id : `${id}.${run}`}`],
      ['', uri],
      ...unchangedFacts(lease.output.unchanged),
    ];
  }
  if (spec?.output === undefined) return [];
  const whyLost = whyOutputLost(spec.output, lease);
  if (whyLost !== null) return [['Output', `none: ${whyLost}`]];
  return [['Output', isFinal(state) ? 'none, because the task is not done' : `${spec.output}, when the task is done`]];
}

function leftBehindFacts(task: TaskView, spec: TaskSpec | null): Fact[] {
  const left = leftBehindBy(task.lease, spec);
  if (left === null) return [];
  const rescue: Fact[] = left.mayBeRescued ? [['', `To download what was rescued: ${rescueCommand(task)}`]] : [];
  return [['Warning', leftBehindText(left), 'literal'], ...rescue];
}

const keptFacts = (kept: KeptSummary | undefined): Fact[] =>
  kept === undefined
    ? []
    : [
        ['Kept', `${keptSize(kept)}: ${keptCommand(runName(kept.task), kept.task.state)}`],
        ...kept.leftOut.map((one): Fact => ['', printable(leftOutText(one)), 'literal']),
      ];

const attemptColumns = (nowMs: number): Column<Attempt>[] => [
  { head: 'EXECUTION', value: ({ fencingToken }) => String(fencingToken) },
  { head: 'NODE', value: ({ instanceId }) => instanceId },
  { head: 'POOL', dropOrder: 1, value: ({ instanceType, lifecycle, zone }) => `${instanceType} ${lifecycle} ${zone}` },
  { head: 'STARTED', dropOrder: 2, value: ({ startedMs }) => timeText(startedMs) },
  { head: 'FOR', value: ({ startedMs, endedMs }) => showSpan((endedMs ?? nowMs) - startedMs) },
  { head: 'REDONE', value: ({ redoneMs }) => (redoneMs === 0 ? '-' : showSpan(redoneMs)) },
  {
    head: 'END',
    value: ({ end, endedMs, exitCode }) =>
      `${end ?? (endedMs === null ? 'runs' : 'ended')}${exitCode === null || exitCode === 0 ? '' : `, exit code ${exitCode}`}`,
  },
];

export function costText({ usd, without }: Cost): string {
  return without === null ? dollarText(usd) : `${dollarText(usd)}, without ${without}`;
}

export const showJson = (task: TaskView, spec: TaskSpec | null, cost: Cost, bucket: string): object => ({
  id: task.id,
  run: task.run,
  state: task.state,
  overdue: task.overdue,
  idle: task.idle ?? null,
  submittedMs: task.submittedMs,
  ...labelsOf(spec, task.lease),
  endedMs: endedMs(task),
  ended: isFinal(task.state),
  costUsd: cost.usd,
  costWithout: cost.without,
  redoneMs: sumOf(task.lease?.attempts ?? [], ({ redoneMs }) => redoneMs),
  cause: endCause(task),
  onDemand: onDemandReport(spec, task.lease),
  outputUri: outputUriOf(bucket, task.lease),
  unchangedOutput: task.lease?.output?.unchanged ?? null,
  spec,
  lease: task.lease && withoutSecrets(task.lease),
});
