/** Tells a user who follows tasks why they wait. It looks at one task at a time, and reports only what is new. */
import type { TaskView } from '@synkti/aws/tasks/view';
import type { WaitReason } from '@synkti/client/view';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { type FollowedQueue, lateText, readCurrentWaitReason } from '@synkti/jobs/reports';
import type { CommandSession } from '../session.ts';

/** Returns a line to print, or null. Callers pass the tasks that they follow after each poll. */
export type WaitReporter = (tasks: readonly TaskView[], nowMs: number) => Promise<string | null>;

/** A node with room takes a task within this time, so a shorter wait needs no explanation. */
const MIN_INTERVAL_MS = 10 * SECOND_MS;
/** A look costs several requests, so the interval grows with the wait, up to this limit. */
const MAX_INTERVAL_MS = 30 * SECOND_MS;
/** Reasons can alternate, for example while the cluster asks EC2 again. Each appears at most once in this time. */
const REPEAT_MS = 10 * MINUTE_MS;

/** The other reasons contain counts and times that change all the time. So does the lateness, which comes first. */
const topicOf = ({ kind, text, needsAction, lateMs }: WaitReason): string =>
  needsAction
    ? text.slice(lateMs === undefined ? 0 : lateText(lateMs).length)
    : `${kind}${lateMs === undefined ? '' : ' late'}`;

export function waitReporter(readReason: (task: TaskView) => Promise<WaitReason | null>): WaitReporter {
  const printedMs = new Map<string, number>();
  let lastTopic: string | null = null;
  let dueMs = 0;
  return async (tasks, nowMs) => {
    const waiting = tasks.filter(({ state }) => state === 'waiting');
    const task = waiting.find(({ blocked }) => blocked === undefined) ?? waiting[0];
    if (task === undefined) {
      lastTopic = null;
      return null;
    }
    const waitedMs = nowMs - (task.lease?.attempts.at(-1)?.endedMs ?? task.submittedMs);
    if (waitedMs < MIN_INTERVAL_MS || nowMs < dueMs) return null;
    dueMs = nowMs + Math.min(MAX_INTERVAL_MS, Math.max(MIN_INTERVAL_MS, waitedMs / 4));
    // The reason is only an addition. The caller's own polls report the problems of AWS.
    const reason = await readReason(task).catch(() => null);
    if (reason === null) return null;
    const topic = topicOf(reason);
    if (topic === lastTopic || nowMs - (printedMs.get(topic) ?? -REPEAT_MS) < REPEAT_MS) return null;
    lastTopic = topic;
    printedMs.set(topic, nowMs);
    return `${task.id} is waiting. ${reason.text}`;
  };
}

export function reportWaits(session: CommandSession, queue: FollowedQueue): WaitReporter {
  return waitReporter(async (task) => {
    const reason = await readCurrentWaitReason(session, queue, task);
    return reason && { ...reason, text: session.suggest(reason.text) };
  });
}
