/**
 * Uploads checkpoint files and output files to the cluster's bucket. All uploads on a node share one limit on
 * concurrent requests. This file decides what to send and when to retry, and the jobs in agent/transfer move the bytes.
 */
import { inParallel } from '@synkti/aws/parallel';
import { withRetries } from '@synkti/aws/retry';
import { partBytes, rangesOf, type Transfer } from '@synkti/aws/transfer';
import { PACK_BYTES } from '@synkti/core/tasks/chunks/chunk';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { createInProcessRunner } from '../../transfer/in-process.ts';
import {
  type FileRef,
  type Job,
  type JobOfType,
  type JobResult,
  type JobRunner,
  maxConcurrentPacks,
  policyForJobs,
  type SelectChunks,
} from '../../transfer/jobs.ts';
import type { FileInfo } from '../files/file-info.ts';
import { isExecutable } from '../files/modes.ts';
import type { BandwidthMeter, RequestCost } from './bandwidth.ts';
import { mapConcurrently, RequestLimiter, withDeadline } from './requests.ts';

export { FileChanged } from '../../transfer/jobs.ts';

export interface SourceFile extends Pick<FileInfo, 'path' | 'mode' | 'bytes' | 'inode'>, Pick<FileRef, 'access'> {
  /** The modification time that the source must still have. It is null if only the agent can write the source. */
  readonly modifiedNs: bigint | null;
  /** The path to read the content from. If that file no longer matches the metadata, the upload throws FileChanged. */
  readonly source: string;
}

/** Makes one attempt at the job for a pack. Each attempt needs a job with a new key. */
type RunPackJob = (job: JobOfType<'pack'> | JobOfType<'repack'>, select?: SelectChunks) => Promise<unknown>;

type ObjectDetails = Pick<JobOfType<'put'>, 'isExecutable'>;

/** Larger files use a multipart upload, where parts travel in parallel and a lost connection costs only one part. */
const MULTIPART_THRESHOLD_BYTES = 16 * MIB;
const ABORT_TIMEOUT_MS = 5 * SECOND_MS;

export type Uploader = ReturnType<typeof createUploader>;

/**
 * Creates the node's functions for uploading files, packs of chunks, and JSON to the cluster's bucket. They retry
 * temporary errors, and uploads of files and packs share the limits on concurrent requests.
 */
export function createUploader(
  transfer: Transfer,
  meter: BandwidthMeter,
  jobs: JobRunner = createInProcessRunner(transfer),
) {
  const policy = policyForJobs(transfer.retryPolicy);
  const requestLimiter = new RequestLimiter(jobs.maxConcurrentRequests);
  const packLimiter = new RequestLimiter(maxConcurrentPacks(jobs));

  const retryPack = <T>(signal: AbortSignal, attempt: (run: RunPackJob) => Promise<T>): Promise<T> =>
    withRetries({ policy, kind: 'write', signal }, (stallMs) =>
      attempt((job, select) => jobs.run({ ...job, stallMs }, signal, select && { select })),
    );

  /**
   * Runs a transfer job, and retries it after temporary errors. A job keeps its place in the limiter while it waits, so
   * that a throttled node sends fewer requests.
   */
  const runWithRetries = <J extends Job>(job: J, signal: AbortSignal): Promise<JobResult<J>> =>
    withRetries({ policy, kind: 'write', signal }, (stallMs) => jobs.run<J>({ ...job, stallMs }, signal));

  const request = <J extends Job>(job: J, bytes: number, signal: AbortSignal): Promise<JobResult<J>> =>
    requestLimiter.run(signal, () => meter.trackRequest(bytes, () => runWithRetries(job, signal)));

  async function sendFile(file: FileRef, key: string, details: ObjectDetails, signal: AbortSignal) {
    if (file.bytes > MULTIPART_THRESHOLD_BYTES) await sendMultipart(file, key, details, signal);
    else await request({ type: 'put', file, key, ...details }, file.bytes, signal);
  }

  async function sendMultipart(file: FileRef, key: string, details: ObjectDetails, signal: AbortSignal): Promise<void> {
    const uploadId = await transfer.createUpload(key, signal, details.isExecutable);
    try {
      const ranges = rangesOf(file.bytes, partBytes(file.bytes));
      const parts = await mapConcurrently(ranges, (range, index) => {
        const job = { type: 'putPart', file, range, key, uploadId, number: index + 1 } as const;
        return request(job, range.last + 1 - range.first, signal);
      });
      await transfer.completeUpload(key, uploadId, parts, signal);
    } catch (error) {
      // Without the abort, AWS would keep charging for the uploaded parts.
      const abortUpload = (abortSignal: AbortSignal) => transfer.abortUpload(key, uploadId, abortSignal);
      await withDeadline(ABORT_TIMEOUT_MS, null, abortUpload).catch(() => {});
      throw error;
    }
  }

  return {
    maxConcurrentPacks: maxConcurrentPacks(jobs),

    /** Works on as many items at once as can have a pack under way. */
    forEachPack: <Item>(items: readonly Item[], work: (item: Item) => Promise<void>): Promise<unknown> =>
      meter.trackTransfer(() => inParallel(items, work, { atOnce: maxConcurrentPacks(jobs) })),

    /** Repeats `attempt` until it has uploaded a pack. Call it within `forEachPack`. */
    uploadPack: (signal: AbortSignal, attempt: (run: RunPackJob) => Promise<RequestCost>): Promise<unknown> =>
      packLimiter.run(signal, () =>
        meter.trackRequest(
          PACK_BYTES,
          () => retryPack(signal, attempt),
          (cost) => cost,
        ),
      ),

    /** Repeats `attempt` until it has copied chunks into a new pack. That says nothing about the speed of a save. */
    repack: (signal: AbortSignal, attempt: (run: RunPackJob) => Promise<void>): Promise<void> =>
      packLimiter.run(signal, () => retryPack(signal, attempt)),

    /** Uploads a file to a key that does not depend on its content. The object keeps the owner's executable bit. */
    uploadTo: (key: string, source: SourceFile, { signal }: { readonly signal: AbortSignal }): Promise<void> =>
      meter.trackTransfer(() => sendFile(toFileRef(source), key, { isExecutable: isExecutable(source.mode) }, signal)),

    putJson: (key: string, text: string, signal: AbortSignal): Promise<void> =>
      transfer.put(key, Buffer.from(text), { contentType: 'application/json', signal }),
  };
}

/** Describes a file for a transfer job, with its inode and its time as strings. */
export const toFileRef = ({ path, source, bytes, inode, modifiedNs, access }: SourceFile): FileRef => ({
  name: path,
  path: source,
  bytes,
  inode: String(inode),
  modifiedNs: modifiedNs === null ? null : String(modifiedNs),
  access,
});
