/**
 * Finds the task that crashes its nodes, for example by exhausting the kernel's memory. A lost node does not tell which
 * of its tasks did that, or whether any did. So a task that has been through two crashes is a suspect, and runs alone
 * on its node. If it crashes twice more, nothing else is left to blame, and it fails. A new checkpoint clears a task.
 *
 * All of this follows from the attempts in the lease. worker/queue/suspects.ts records the causes of their losses.
 * An attempt without a cause never counts as alone.
 */
import type { Attempt, Lease } from '../task.ts';

/** One crash is too common without any fault of a task to give each task of that node a node of its own. */
export const CRASHES_OF_SUSPECT = 2;
/** With one, a single failure of the hardware would fail a task that only ran beside the guilty one. */
export const LONE_CRASHES_OF_CULPRIT = 2;

type History = Pick<Lease, 'attempts' | 'checkpoint'>;

/** A task that saves checkpoints between its crashes still makes progress, so the earlier crashes do not count. */
const isAfterCheckpoint = ({ fencingToken }: Attempt, { checkpoint }: History): boolean =>
  fencingToken > (checkpoint?.fencingToken ?? 0);

/** Returns the executions since the last checkpoint whose nodes crashed. */
export const crashesOf = (lease: History): Attempt[] =>
  lease.attempts.filter((attempt) => attempt.lossCause === 'crash' && isAfterCheckpoint(attempt, lease));

export const loneCrashesOf = (lease: History): Attempt[] => crashesOf(lease).filter(({ isAlone }) => isAlone === true);

export const isSuspect = (lease: History): boolean => crashesOf(lease).length >= CRASHES_OF_SUSPECT;

export const isCulprit = (lease: History): boolean => loneCrashesOf(lease).length >= LONE_CRASHES_OF_CULPRIT;

/** True if the holder of the lease must start no other task. */
export function runsAlone(lease: Lease): boolean {
  const attempt = lease.attempts.at(-1);
  return (
    lease.state === 'held' && attempt?.end === null && attempt.isAlone === true && isAfterCheckpoint(attempt, lease)
  );
}
