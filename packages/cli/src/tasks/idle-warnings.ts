/** Tells a user who follows several tasks when one of them may hang. The notes of a single task come with its log. */

import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { MINUTE_MS } from '@synkti/core/units';
import { idleWarnings, mayBeIdle, withIdleness } from '@synkti/jobs/reports';
import { writeError } from '../terminal.ts';

/** Callers pass the tasks that they follow after each poll. The warnings go to stderr, unless they pass `say`. */
export type IdleReporter = (tasks: readonly TaskView[], nowMs: number, say?: (text: string) => void) => Promise<void>;

const INTERVAL_MS = MINUTE_MS;

/** It reports each kind of warning once for each execution. */
export function idleReporter(store: Pick<QueueStore, 'list' | 'get'>): IdleReporter {
  const said = new Set<string>();
  /** One reporter can serve several callers with different tasks, so each task has its own time. */
  const lookedMs = new Map<string, number>();
  const topicOf = ({ key, lease, idle }: TaskView): string => `${key} ${lease?.fencingToken} ${idle?.kind}`;
  return async (tasks, nowMs, say = (text) => writeError(`synkti: ${text}\n`)) => {
    const candidates = tasks.filter((task) => mayBeIdle(task, nowMs));
    if (candidates.every(({ key }) => nowMs - (lookedMs.get(key) ?? -INTERVAL_MS) < INTERVAL_MS)) return;
    for (const { key } of candidates) lookedMs.set(key, nowMs);
    // The warning is only an addition. The caller's own polls report the problems of AWS.
    const found = await withIdleness(store, candidates, nowMs).catch(() => []);
    const fresh = found.filter((task) => task.idle !== undefined && !said.has(topicOf(task)));
    for (const task of fresh) said.add(topicOf(task));
    for (const { text } of idleWarnings(fresh, nowMs)) say(text);
  };
}
