/** Sends a task's log as it grows. */
import { pause } from '@synkti/aws/pause';
import type { End } from '@synkti/core/tasks/inspection/frames';
import type { Question } from '@synkti/core/tasks/inspection/protocol';
import { MIB } from '@synkti/core/units';
import { readAfter, readRecent } from '../../drivers/log-file.ts';
import type { Answer } from './answer.ts';
import type { InspectedExecution, StartedExecution } from './subject.ts';

/** How often the log is read. Each read that finds output costs a request, and users follow a log for hours. */
const POLL_MS = 750;
/** A reader who joins gets this much of the earlier output. */
const RECENT_BYTES = 16_000;

/** Streams a task's log until its program has ended, from the given position, or else from its recent output. */
export async function answerLog(
  { from }: Question<'log'>,
  subject: InspectedExecution,
  { folders: { logPath } }: StartedExecution,
  answer: Answer,
): Promise<End> {
  for (let position = from; !subject.isClosed;) {
    const isLast = subject.ended.aborted;
    const { bytes, ...next } = await (position === null
      ? readRecent(logPath, RECENT_BYTES)
      : readAfter(logPath, position, MIB));
    if (bytes.length > 0) answer.add({ type: 'log', ...next }, bytes);
    position = next;
    await answer.awaitRoom();
    if (bytes.length === MIB) continue;
    if (isLast) break;
    await pause(POLL_MS, subject.ended);
  }
  return { reason: 'done' };
}
