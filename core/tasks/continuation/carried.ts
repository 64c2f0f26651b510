/**
 * The record of a carried member is a copy of its source's. Only the attempts are its own, because they name the objects
 * of its log and its output, and because the source has already been billed for its executions.
 */

import { sum } from '../../sum.ts';
import { countText, showSpan, timeText } from '../../text/format.ts';
import type { RealRun } from '../queue/continuation/continuation-format.ts';
import { metadataOf } from '../queue/metadata.ts';
import { type Lease, type TaskRecord, taskKey } from '../queue/task.ts';

/** All other fields are copied, also those of a later release. The checkpoints stay with the source. */
type OwnField = 'format' | 'id' | 'run' | 'nonce' | 'fencingToken' | 'attempts' | 'checkpoint' | 'inheritedMs';

export type CopiedLease = Omit<Lease, OwnField>;

/** Returns undefined if the task has not run, or if its lease does not say. */
export function realRunOf({ spec, lease }: TaskRecord): RealRun | undefined {
  if (spec.continues?.carried !== undefined) return lease.realRun;
  const last = lease.attempts.at(-1);
  if (last === undefined) return undefined;
  const lengths = lease.attempts.map(({ startedMs, endedMs }) => Math.max(0, (endedMs ?? startedMs) - startedMs));
  const { commit, dirty = false } = metadataOf(spec).labels ?? {};
  return {
    ...(commit !== undefined && { commit, dirty }),
    task: taskKey(spec),
    startedMs: last.startedMs,
    endedMs: last.endedMs ?? last.startedMs,
    durationMs: sum(lengths),
    executions: lease.attempts.length,
  };
}

/** @param holderToken the fencing token under which the node has copied the files */
export function copiedLease(source: TaskRecord, keepsOutput: boolean, holderToken: number): CopiedLease {
  const { format, id, run, nonce, fencingToken, attempts, checkpoint, inheritedMs, output, ...copied } = source.lease;
  const realRun = realRunOf(source);
  return {
    ...copied,
    ...(keepsOutput && output && { output: { ...output, fencingToken: holderToken } }),
    ...(realRun && { realRun }),
  };
}

export const realRunText = ({ task, endedMs, durationMs, executions }: RealRun): string =>
  `${task.replace(/\.1$/, '')}, for ${showSpan(durationMs)} in ${countText(executions, 'execution')}, until ${timeText(endedMs)} UTC`;
