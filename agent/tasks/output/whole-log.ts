/** Stores the log of a program that has ended. The lease has its last lines, and a longer log gets an object. */
import { isProjectTask } from '@synkti/core/tasks/queue/files/task-folders';
import { liveLogKey, logKey, streamsKey } from '@synkti/core/tasks/queue/keys';
import { KEPT_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import { hasStdoutFile } from '@synkti/core/tasks/queue/reports/streams';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB, MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { plainBytes, readOutput, readRecent, readTail } from '../../drivers/log-file.ts';
import { withDeadline } from '../bucket/requests.ts';
import { type LiveLogOptions, readLiveCopy } from './live-log.ts';

/** The timeout for the upload of a short log, for which the end of a task waits. */
const SHORT_LOG_TIMEOUT_MS = 5 * SECOND_MS;

/** Uploads all of a log that is still on disk. It never rejects. */
export function saveWholeLog(options: LiveLogOptions, key: string, timeoutMs = MINUTE_MS): Promise<void> {
  const { spec, fencingToken, logPath, transfer, log } = options;
  return withDeadline(timeoutMs, null, async (signal) => {
    const upload = { contentType: 'text/plain; charset=utf-8', signal };
    const output = await readOutput(logPath);
    // The last copy has the full size, from which a reader who has followed the log learns where the stored part starts.
    if (output.length > KEPT_LOG_BYTES) {
      await transfer.put(liveLogKey(spec, fencingToken), (await readLiveCopy(logPath)).body, upload).catch(() => {});
    }
    await transfer.put(key, key === streamsKey(spec, fencingToken) ? output : plainBytes(output), upload);
  }).catch((error) => log('warn', 'task-log-not-saved', { task: taskKey(spec), why: messageOf(error) }));
}

/**
 * Prepares the stored log before a reader sees the end of the task. It adds a note if the log has lost its start. It
 * also uploads a short log whose bytes the lease would change, because a reader does not wait for the object of a short
 * log.
 */
export async function finalizeLog(
  options: LiveLogOptions & { readonly spec: TaskSpec; readonly note: (text: string) => void },
  exitCode: number | null,
): Promise<void> {
  const { spec, fencingToken, logPath, note } = options;
  const { part, endByte } = await readRecent(logPath, 0);
  if ((part !== 0 || endByte > KEPT_LOG_BYTES) && !hasStdoutFile(spec)) {
    const kept = `${KEPT_LOG_BYTES / MIB} MiB`;
    note(`The stored log lacks its start, because the program printed more than ${kept}. Write such output to a file.`);
  }
  const { tail, longLog } = await readTail(logPath);
  // In the lease, a line of the node would end an open line. After a failure, scripts look for the node's line in the log.
  const keepsOpenLine = exitCode === 0 && isProjectTask(spec);
  const isChanged = tail.includes('\ufffd') || (keepsOpenLine && /[^\n]$/.test(tail));
  if (isChanged && !longLog) await saveWholeLog(options, logKey(spec, fencingToken), SHORT_LOG_TIMEOUT_MS);
}
