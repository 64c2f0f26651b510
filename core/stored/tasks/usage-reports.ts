/**
 * Up to 0.10.0, nodes kept the extras of attempts (tasks/queue/reports/attempt-extras.ts) out of the leases of plain tasks.
 * They wrote them into objects of their own, which the members of an array share:
 *
 *     tasks/logs/usage/<ID of the task or its array>/<instance>-<n>.json
 */
import type { Result } from '../../result.ts';
import type { ReadBy, Readers } from '../../spec/field.ts';
import { withoutIndex } from '../../tasks/queue/arrays/member-id.ts';
import { BOUNDS, fencingToken, readBounded, taskId } from '../../tasks/queue/fields.ts';
import { executionKey, LOGS } from '../../tasks/queue/keys.ts';
import { ATTEMPT_EXTRAS, type AttemptExtras } from '../../tasks/queue/reports/attempt-extras.ts';
import type { Lease, TaskSpec } from '../../tasks/queue/task.ts';
import { MIB } from '../../units.ts';

const MAX_REPORTED = 500;

const EXECUTION = {
  id: taskId,
  run: (field) => field.integer(1, BOUNDS.run),
  fencingToken,
  ...ATTEMPT_EXTRAS,
} satisfies Readers;

interface ReportedExecution extends ReadBy<typeof EXECUTION>, AttemptExtras {}

export const parseUsageReport = (text: string): Result<readonly ReportedExecution[]> =>
  readBounded('usage report', text, MIB, (field) => {
    field.format(1);
    return field
      .at('executions')
      .list(0, MAX_REPORTED)
      .map((one) => one.kept(EXECUTION));
  });

interface Task {
  readonly id: string;
  readonly array?: string | null | undefined;
  readonly spec: TaskSpec | null;
  readonly lease: Lease | null;
}

const isPlain = (spec: TaskSpec | null): boolean => (spec?.requires ?? spec?.output ?? spec?.timeLimitMs) === undefined;

/** Returns the prefixes of the objects that can complete the leases of these tasks. */
export function usagePrefixes(tasks: readonly Task[]): string[] {
  const lacking = tasks.filter(({ spec, lease }) => isPlain(spec) && lease?.attempts.some(({ usage }) => !usage));
  // A member that was retried alone does not name its array.
  const names = new Set(lacking.flatMap(({ id, array }) => array ?? [id, withoutIndex(id)]));
  return [...names].map((name) => `${LOGS}usage/${name}/`);
}

/** Completes the leases of the tasks. @param reports the texts of those objects, oldest first. A damaged one is left out. */
export function withUsage<T extends Task>(tasks: readonly T[], reports: readonly string[]): readonly T[] {
  const executions = reports.map(parseUsageReport).flatMap((report) => (report.ok ? report.value : []));
  if (executions.length === 0) return tasks;
  const reported = new Map(executions.map((one) => [executionKey(one), one]));
  const complete = (lease: Lease): Lease => ({
    ...lease,
    attempts: lease.attempts.map((attempt) => {
      const key = executionKey({ ...lease, fencingToken: attempt.fencingToken });
      const { id: _id, run: _run, ...extras } = reported.get(key) ?? {};
      return { ...attempt, ...extras };
    }),
  });
  return tasks.map((task) => (task.lease === null ? task : { ...task, lease: complete(task.lease) }));
}
