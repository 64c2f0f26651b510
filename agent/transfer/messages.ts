/** The messages between the agent and a transfer process. They need no version, as both sides come from one build. */
import type { BucketAccess } from '@synkti/aws/bucket-access';
import { Damaged, FileChanged, FileFailed, type Job, type SelectChunks } from './jobs.ts';

/** A message from the agent to a transfer process. */
export type Command =
  /** Provides or renews the access to a bucket. The bucket is null for the cluster's own. */
  | { readonly type: 'access'; readonly bucket: string | null; readonly access: BucketAccess }
  /** Starts a job. If the job has a watermark, `written` is its current value. */
  | { readonly type: 'run'; readonly id: number; readonly job: Job; readonly written?: number | undefined }
  /** Raises a job's watermark. */
  | { readonly type: 'written'; readonly id: number; readonly bytes: number }
  /** Answers a {@link ChunkReport}. */
  | { readonly type: 'selected'; readonly id: number; readonly isSelected: readonly boolean[] }
  /** Aborts a job. The job still sends its report, so that the agent knows when the file is no longer in use. */
  | { readonly type: 'cancel'; readonly id: number };

/** A message from a transfer process that says how a job has ended. */
export type JobReport =
  { readonly id: number; readonly result: unknown } | { readonly id: number; readonly failure: SerializedError };

/** A message from a transfer process that has read the chunks for a pack, and waits for the agent's selection. */
export interface ChunkReport {
  readonly id: number;
  readonly chunksByPiece: Parameters<SelectChunks>[0];
}

/** A transfer process sends an empty batch of reports at this interval, to show that it is not hung. */
export const HEARTBEAT_MS = 1_000;

/** The parts of an error that the agent needs in order to decide whether to retry. */
interface SerializedError {
  readonly name: string;
  readonly message: string;
  readonly code: string | undefined;
  /** The HTTP status of a failed request, in the form that the AWS SDK uses for its errors. */
  readonly $metadata: unknown;
}

export function serializeError(error: unknown): SerializedError {
  const { name = 'Error', message = String(error), code, $metadata } = Object(error) as Partial<SerializedError>;
  return { name, message, code, $metadata };
}

/** Restores the error classes from jobs.ts, so that `instanceof` works in the agent. */
export function deserializeError({ name, message, code, $metadata }: SerializedError): Error {
  if (name === 'FileChanged') return new FileChanged(message);
  if (name === 'Damaged') return new Damaged(message);
  if (name === 'FileFailed') return new FileFailed(message, code);
  return Object.assign(new Error(message), { code, $metadata });
}

/** Sends all messages from one turn of the event loop together, because each write wakes up the other process. */
export function batchPerTurn<Message>(send: (messages: readonly Message[]) => void): (message: Message) => void {
  const batch: Message[] = [];
  return (message) => {
    batch.push(message);
    if (batch.length === 1) setImmediate(() => send(batch.splice(0)));
  };
}
