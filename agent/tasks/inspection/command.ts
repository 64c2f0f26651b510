/** Answers `tasks exec`: notes the command, runs it within its limits, and passes its output on. */
import type { End } from '@synkti/core/tasks/inspection/frames';
import { MAX_OUTPUT_BYTES, type Question } from '@synkti/core/tasks/inspection/protocol';
import { showBytes, showSpan } from '@synkti/core/text/format';
import type { OnOutput } from '../program/streams.ts';
import type { Answer } from './answer.ts';
import type { StartedExecution } from './subject.ts';

const FLUSH_INTERVAL_MS = 50;

/**
 * Runs a command of `tasks exec` beside the task's program, records it in the task's notes, and streams its output. It
 * stops the command at its time limit, after too much output, or when the client gives up.
 */
export async function answerCommand(
  { words, timeoutMs }: Question<'command'>,
  { program: { commands }, notes }: StartedExecution,
  answer: Answer,
): Promise<End> {
  if (commands === undefined) {
    return { reason: 'refused', why: 'the agent cannot see the processes of this Docker, and so could not end it' };
  }
  if (commands.obstacle === null) notes.addCommand(words);
  const stopper = new AbortController();
  const stop = (end: End): void => stopper.abort(end);
  answer.signal.addEventListener('abort', () => stop({ reason: 'stopped' }));
  const limit = setTimeout(stop, timeoutMs, {
    reason: 'timeout',
    why: `it reached its time limit of ${showSpan(timeoutMs)}`,
  });

  // A frame for each write would be many times larger than the output of a program that writes single bytes.
  const gathered = { stdout: [] as Buffer[], stderr: [] as Buffer[] };
  const flush = (): void => {
    for (const type of ['stdout', 'stderr'] as const) {
      if (gathered[type].length > 0) answer.add({ type }, Buffer.concat(gathered[type].splice(0)));
    }
  };
  const flusher = setInterval(flush, FLUSH_INTERVAL_MS);
  let roomBytes = MAX_OUTPUT_BYTES;
  const onOutput: OnOutput = (stream, bytes) => {
    if (stopper.signal.aborted) return;
    gathered[stream].push(bytes.subarray(0, roomBytes));
    roomBytes -= bytes.length;
    if (roomBytes < 0) stop({ reason: 'stopped', why: `its output exceeds ${showBytes(MAX_OUTPUT_BYTES)}` });
  };
  try {
    return await commands.run(words, onOutput, stopper);
  } finally {
    clearTimeout(limit);
    clearInterval(flusher);
    flush();
  }
}
