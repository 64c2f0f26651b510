/** Tells the worker how the upload of an output went. */
import type { ExecutionId, WorkerEvent } from '@synkti/core/tasks/worker/port';
import type { saveOutput } from './output.ts';

export function outputEvent(result: Awaited<ReturnType<typeof saveOutput>>, id: ExecutionId): WorkerEvent {
  if (!result.ok)
    return { type: 'output-failed', why: result.error.reason, isNodeProblem: result.error.isNodeProblem, ...id };
  const { fileCount: files, bytes, omittedCount: omitted, notes, ...lists } = result.value;
  return { type: 'output-saved', files, bytes, omitted, ...lists, note: notes.join('\n') || null, ...id };
}
