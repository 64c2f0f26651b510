/**
 * The program of a transfer process. It runs the jobs that the agent sends over the IPC channel, reports their results,
 * and exits when the agent disconnects. process.ts is the agent's side.
 */
import type { BucketAccess } from '@synkti/aws/bucket-access';
import { createObjectClient } from '@synkti/aws/object-client';
import { type SelectChunks, Watermark } from './jobs.ts';
import {
  batchPerTurn,
  type ChunkReport,
  type Command,
  HEARTBEAT_MS,
  type JobReport,
  serializeError,
} from './messages.ts';
import { runJob } from './run-job.ts';

/** The latest access that the agent sent for each bucket. It always arrives before the first job that needs it. */
const accessByBucket = new Map<string | null, BucketAccess>();
const runningJobs = new Map<number, { readonly controller: AbortController; readonly written: Watermark }>();
/** Continues each job that waits for the selection of its chunks. */
const waitingJobs = new Map<number, (isSelected: readonly boolean[]) => void>();
const client = createObjectClient((bucket) => accessByBucket.get(bucket) as BucketAccess);
const send = (reports: readonly (JobReport | ChunkReport)[]): void => void process.send?.(reports);
const report = batchPerTurn(send);

async function runAndReport({ id, job, written: writtenBytes }: Command & { readonly type: 'run' }): Promise<void> {
  const controller = new AbortController();
  const written = new Watermark();
  // A job without a watermark can read its whole file.
  written.raise(writtenBytes ?? Number.POSITIVE_INFINITY);
  runningJobs.set(id, { controller, written });
  const select: SelectChunks = (chunksByPiece) =>
    new Promise((resolve) => {
      waitingJobs.set(id, resolve);
      report({ id, chunksByPiece });
    });
  try {
    report({ id, result: await runJob(client, job, controller.signal, { written, select }) });
  } catch (error) {
    report({ id, failure: serializeError(error) });
  }
  runningJobs.delete(id);
  waitingJobs.delete(id);
}

process.title = 'synkti-transfer';
process.on('message', (commands: readonly Command[]) => {
  for (const command of commands) {
    if (command.type === 'access') accessByBucket.set(command.bucket, command.access);
    else if (command.type === 'run') void runAndReport(command);
    else if (command.type === 'selected') waitingJobs.get(command.id)?.(command.isSelected);
    // The last two commands can arrive just after their job has finished.
    else if (command.type === 'written') runningJobs.get(command.id)?.written.raise(command.bytes);
    else runningJobs.get(command.id)?.controller.abort();
  }
});
process.on('disconnect', () => process.exit(0));
// A signal to the agent's whole process group starts a drain. This process must survive it, as the drain saves
// checkpoints.
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => {});
setInterval(() => send([]), HEARTBEAT_MS);
