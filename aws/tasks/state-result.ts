/** Decides what Step Functions is told about the end of a task. */
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { RESULT_TOO_LARGE } from '@synkti/core/tasks/queue/reports/result-file';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { ExactJson } from './exact-json.ts';
import { outputUriOf } from './output.ts';
import { isLogDue, resultIn, resultTextOf } from './result.ts';
import type { QueueStore } from './store.ts';

export type StateAnswer = { readonly output: string } | { readonly error: string; readonly cause: string };

/** The limit of Step Functions for the output of a state. */
const MAX_RESULT_BYTES = 262_144;

/**
 * @returns null if the result is in a log that has not arrived yet
 */
export async function answerFor(store: QueueStore, lease: Lease, nowMs: number): Promise<StateAnswer | null> {
  const { id, state, tail } = lease;
  const last = lease.attempts.at(-1);
  if (state !== 'done') {
    const exitCode = last?.exitCode ?? null;
    const how = state === 'failed' && exitCode !== null ? `${state} with exit code ${exitCode}` : state;
    const error = state === 'canceled' ? 'Synkti.TaskCanceled' : 'Synkti.TaskFailed';
    return { error, cause: `Task ${id}: ${how}. The end of its output:\n${excerptOf(lease)}` };
  }
  // The next state must not go on without a result that the program has written.
  const problem = lease.resultFile?.problem;
  if (problem !== undefined) {
    const error = problem === RESULT_TOO_LARGE ? 'Synkti.ResultTooLarge' : 'Synkti.TaskFailed';
    return { error, cause: `Task ${id} is done, but its result file ${problem}.` };
  }
  const written = await resultTextOf(store, lease);
  if (written === null) {
    if (isLogDue(lease, nowMs)) return null;
    const why =
      lease.resultFile === undefined
        ? 'its node did not upload the log that has its long result'
        : 'its result file was deleted';
    const cause = `Task ${id} is done, but ${why}.`;
    return { error: 'Synkti.TaskFailed', cause };
  }
  const { result, resultProblem } = resultIn(written, lease);
  const outputUri = outputUriOf(store.bucket, lease) ?? undefined;
  // The result matters more than the end of the log, which repeats it.
  for (const text of [tail, '']) {
    const output = ExactJson.stringify({ id, result, resultProblem, output: text, outputUri });
    if (Buffer.byteLength(output) <= MAX_RESULT_BYTES) return { output };
  }
  return {
    error: 'Synkti.ResultTooLarge',
    cause: `The result of task ${id} has ${Buffer.byteLength(written)} bytes, but Step Functions accepts ${MAX_RESULT_BYTES} for the whole output of a state. Write it to the output folder of the task, and pass on outputUri.`,
  };
}
