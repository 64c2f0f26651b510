/** Sends a task's log as it grows. */
import { pause } from '../../../aws/pause.js';
import type { End } from '../../../core/tasks/inspection/frames.js';
import type { Question } from '../../../core/tasks/inspection/protocol.js';
import { MIB } from '../../../core/units.js';
import { readAfter, readRecent } from '../../drivers/log-file.js';
import type { Answer } from './answer.js';
import type { Started, Subject } from './subject.js';

/** Each look that finds output costs a request, and users follow a log for hours. */
const POLL_MS = 750;
/** A reader who joins gets this much of the earlier output. */
const RECENT_BYTES = 16_000;

export async function answerLog(
  { from }: Question<'log'>,
  subject: Subject,
  { folders: { logPath } }: Started,
  answer: Answer,
): Promise<End> {
  for (let place = from; !subject.isClosed; ) {
    const isLast = subject.ended.aborted;
    const { bytes, ...next } = await (place === null
      ? readRecent(logPath, RECENT_BYTES)
      : readAfter(logPath, place, MIB));
    if (bytes.length > 0) answer.add({ type: 'log', ...next }, bytes);
    place = next;
    await answer.awaitRoom();
    if (bytes.length === MIB) continue;
    if (isLast) break;
    await pause(POLL_MS, subject.ended);
  }
  return { reason: 'done' };
}
