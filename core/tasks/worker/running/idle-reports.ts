/** Tells the user about the tasks that activity.ts finds idle: in their notes, and in the objects of queue/reports/idleness.ts. */

import { timeText } from '../../../text/format.ts';
import { after, NEVER } from '../../../time.ts';
import { MINUTE_MS, SECOND_MS } from '../../../units.ts';
import { parentArrayId } from '../../queue/arrays/arrays.ts';
import {
  IDLE_LISTS,
  type IdleExecution,
  type Idleness,
  idleReportKey,
  idleText,
  RENEW_IDLE_LIST_MS,
  writeIdleList,
  writeIdleReport,
} from '../../queue/reports/idleness.ts';
import type { ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { callStore } from '../requests.ts';
import { emit, executionId, log, scheduleIfFuture } from '../step.ts';
import { type ActivitySample, idlenessOf, withSample } from './activity.ts';
import type { IdleWatch } from './task-state.ts';

/** A program that wakes up once an hour is idle again and again. Only this many warnings of a kind get a note and an event. */
const MAX_ANNOUNCED = 3;
const RETRY_MS = MINUTE_MS;
/** The members of an array can all become idle within moments. */
const MIN_WRITE_INTERVAL_MS = 10 * SECOND_MS;

const isWatched = ({ program, stopReason }: ReadonlyTask): boolean =>
  stopReason === null && (program === 'starting' || program === 'running');

export function handleActivity(state: Writable<'tasks'>, task: WritableTask<'program'>, sample: ActivitySample): void {
  if (!isWatched(task)) return;
  const activity = withSample(task.idle?.activity, task.program === 'running' ? 'program' : 'setup', sample, state);
  task.idle ??= { activity, idleness: null, warnings: {}, reportDueMs: NEVER };
  const watch = task.idle;
  const [before, now] = [watch.idleness, idlenessOf(activity)];
  watch.activity = activity;
  watch.idleness = now;
  if (before?.kind === now?.kind) return;
  const note = (text: string): void => emit(state, { type: 'add-note', ...executionId(task), text });
  const isAnnounced = ({ kind }: Idleness): boolean => (watch.warnings[kind] ?? 0) <= MAX_ANNOUNCED;
  watch.reportDueMs = NEVER;
  if (now === null) {
    const what = before?.kind === 'gpu' ? 'GPU' : 'task';
    if (before !== null && isAnnounced(before))
      note(`The ${what} became active again at ${timeText(state.wallMs)} UTC.`);
    return;
  }
  watch.warnings[now.kind] = (watch.warnings[now.kind] ?? 0) + 1;
  if (!isAnnounced(now)) return;
  log(state, 'warn', 'task-idle', { ...executionId(task), kind: now.kind });
  const span = `from ${timeText(now.sinceMs)} to ${timeText(state.wallMs)} UTC`;
  note(`${idleText('The task', now, span)} Synkti does not stop it.`);
  watch.reportDueMs = state.nowMs;
}

export function reconcileIdleReports(state: Writable<'reports' | 'tasks'>): void {
  const executions: IdleExecution[] = [];
  for (const task of state.tasks.values()) {
    const { spec, fencingToken, idle: watch } = task;
    if (watch?.idleness == null || !isWatched(task)) continue;
    const array = parentArrayId(spec);
    const execution = { id: spec.id, run: spec.run, fencingToken, ...(array && { array }), idle: watch.idleness };
    executions.push(execution);
    if (!scheduleIfFuture(state, watch.reportDueMs)) sendReport(state, task, watch, execution);
  }
  reconcileList(state, executions.length === 0 ? '' : writeIdleList(executions));
}

function sendReport(state: Writable<'tasks'>, task: ReadonlyTask, watch: IdleWatch, execution: IdleExecution): void {
  watch.reportDueMs = NEVER;
  const call = { op: 'put', key: idleReportKey(state.wallMs, execution), body: writeIdleReport(execution) } as const;
  callStore(state, { kind: 'other', owner: task }, call, (outcome) => {
    if (!outcome.ok && watch.idleness?.kind === execution.idle.kind) watch.reportDueMs = after(state.nowMs, RETRY_MS);
  });
}

/** @param body is empty if no task is idle */
function reconcileList(state: Writable<'reports'>, body: string): void {
  const list = state.idleList;
  const isOld = body !== '' && state.wallMs - list.storedMs >= RENEW_IDLE_LIST_MS;
  if ((body === list.stored && !isOld) || scheduleIfFuture(state, list.nextMs)) return;
  list.nextMs = NEVER;
  const key = `${IDLE_LISTS}${state.options.identity.id}`;
  const onResponse = ({ ok }: { readonly ok: boolean }): void => {
    list.stored = ok ? body : null;
    list.storedMs = state.wallMs;
    // A request without an answer can still take effect. The long pause keeps it from overtaking the next one.
    list.nextMs = after(state.nowMs, ok ? MIN_WRITE_INTERVAL_MS : RETRY_MS);
  };
  if (body === '') callStore(state, { kind: 'other' }, { op: 'delete', keys: [key] }, onResponse);
  else callStore(state, { kind: 'other' }, { op: 'put', key, body }, onResponse);
}
