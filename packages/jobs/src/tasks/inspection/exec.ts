/** Runs a command in the current execution of a task. It never asks twice. */
import type { End } from '@synkti/core/tasks/inspection/frames';
import { UserError } from '@synkti/core/text/user-error';
import { Conversation, type Execution } from './conversation.ts';
import { executionOf, findOpenTask, type InspectedQueue } from './target.ts';

interface ExecOptions {
  readonly words: readonly string[];
  readonly timeoutMs: number;
  readonly onOutput: (stream: 'stdout' | 'stderr', bytes: Uint8Array) => Promise<void> | void;
}

export interface ExecResult extends Execution, Pick<End, 'reason'> {
  /** It is null unless the command has ended by itself. */
  readonly exitCode: number | null;
  /** This sentence says why there is no exit code. */
  readonly problem: string | null;
}

/** Runs a command in a running task, and passes its output to `onOutput`. @throws UserError if the task does not run */
export async function execInTask(
  queue: InspectedQueue,
  name: string,
  { words, timeoutMs, onOutput }: ExecOptions,
): Promise<ExecResult> {
  const execution = await executionOf(queue, await findOpenTask(queue, name));
  if (typeof execution === 'string') throw new UserError(execution);
  const conversation = new Conversation(queue, execution, { kind: 'command', words, timeoutMs });
  const {
    reason,
    why,
    exitCode = null,
  } = await conversation.hold(({ type, payload }) =>
    type === 'stdout' || type === 'stderr' ? onOutput(type, payload) : undefined,
  );
  const what = reason === 'refused' || reason === 'gone' ? 'did not run' : 'was cut off';
  return {
    ...execution,
    reason,
    exitCode,
    problem: reason === 'done' ? null : `The command ${what} in ${execution.id}, because ${why}.`,
  };
}
