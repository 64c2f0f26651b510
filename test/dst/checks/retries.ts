/** A task that has failed waits before it runs again: see the exit codes in docs/task-reference.md. */
import { parseLease } from '@synkti/core/tasks/queue/parse';
import { WORKER_TIMINGS } from '@synkti/core/tasks/worker/timings';
import { SECOND_MS } from '@synkti/core/units';
import type { StoredObject } from '@synkti/testing/model-s3';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

/** Runs for each change of an object in `tasks/`. */
export function checkRetryPause({ setup }: World, before: StoredObject | null, after: StoredObject | null): void {
  if (before === null || after === null || !before.body.includes('"state":"free"')) return;
  const [was, is] = [parseLease(before.body), parseLease(after.body)];
  if (!was.ok || !is.ok || is.value.state !== 'held' || was.value.attempts.at(-1)?.end !== 'failed') return;
  const { backoffMs, maxBackoffMs } = WORKER_TIMINGS[setup.preset];
  const pauseMs = Math.min(maxBackoffMs, backoffMs * 2 ** (was.value.failures - 1));
  // Listings show the age of a lease in whole seconds.
  if (was.value.failures > 0 && after.atMs - before.atMs < pauseMs - SECOND_MS)
    throw new Violation('No waste', `a failed task is retried without its pause (${was.value.id})`);
}
