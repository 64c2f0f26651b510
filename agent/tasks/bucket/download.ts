/**
 * Downloads S3 objects for tasks: checkpoints, input data, and working folders.
 *
 * All downloads on a node share one limit on concurrent requests, and large objects are fetched as parallel ranges.
 * Temporary errors, such as throttling, are retried. Permanent errors, such as a wrong digest or a missing object, fail
 * the download immediately.
 */
import { rm } from 'node:fs/promises';
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { isTemporary, withRetries } from '@synkti/aws/retry';
import { type ObjectName, rangesOf, type Transfer } from '@synkti/aws/transfer';
import { MIB } from '@synkti/core/units';
import { createTarget } from '../../transfer/files.ts';
import { createInProcessRunner } from '../../transfer/in-process.ts';
import {
  contentMismatch,
  Damaged,
  type FileRef,
  isFileError,
  type JobOfType,
  type JobRunner,
  maxConcurrentPacks,
  policyForJobs,
  Watermark,
} from '../../transfer/jobs.ts';
import type { BandwidthMeter } from './bandwidth.ts';
import { mapConcurrently, RequestLimiter } from './requests.ts';

export { Damaged };

/** Larger objects are downloaded in ranges of this size. */
const RANGE_BYTES = 8 * MIB;

/** The object has been replaced or deleted since its ETag was listed. */
export class ObjectChanged extends Error {
  override readonly name = 'ObjectChanged';
}

/** S3 kept failing until the download gave up. The task is not to blame. */
export class Unavailable extends Error {
  override readonly name = 'Unavailable';
}

export type Downloader = ReturnType<typeof createDownloader>;

/**
 * Creates the node's functions for downloading texts, files, and chunks from S3. They retry temporary errors, share the
 * limits on concurrent requests, and report to the bandwidth meter.
 */
export function createDownloader(
  transfer: Pick<Transfer, 'get' | 'retryPolicy'>,
  meter: BandwidthMeter,
  jobs: JobRunner = createInProcessRunner(transfer),
) {
  const policy = policyForJobs(transfer.retryPolicy);
  const limiter = new RequestLimiter(jobs.maxConcurrentRequests);
  const packLimiter = new RequestLimiter(maxConcurrentPacks(jobs));

  const retry = <T>(signal: AbortSignal, attempt: (stallMs: number) => Promise<T>): Promise<T> =>
    withRetries({ policy, kind: 'read', signal }, attempt);

  /**
   * Runs a request with retries, within the node's limit on concurrent requests. A request keeps its place in the
   * limiter while it waits, so that a throttled node sends fewer requests.
   */
  const request = <T>(bytes: number, signal: AbortSignal, attempt: (stallMs: number) => Promise<T>): Promise<T> =>
    limiter.run(signal, () => meter.trackRequest(bytes, () => retry(signal, attempt)));

  /** Downloads all ranges, and raises `written` as the gapless part at the start of the file grows. */
  async function downloadRanges(from: ObjectName, file: FileRef, written: Watermark, signal: AbortSignal) {
    /** Maps the start of each finished range to its end, until all ranges before it have finished too. */
    const finishedRanges = new Map<number, number>();
    await mapConcurrently(rangesOf(file.bytes, RANGE_BYTES), async (range) => {
      const bytes = range.last + 1 - range.first;
      await request(bytes, signal, (stallMs) => jobs.run({ type: 'getPart', from, range, file, stallMs }, signal));
      finishedRanges.set(range.first, range.last + 1);
      for (let end = finishedRanges.get(written.bytes); end !== undefined; end = finishedRanges.get(end)) {
        finishedRanges.delete(written.bytes);
        written.raise(end);
      }
    });
  }

  /**
   * Downloads a file in ranges, and checks its digest if there is one. Hashing follows right behind the download, so it
   * reads from the page cache and ends soon after the last range.
   */
  async function downloadLargeFile(from: ObjectName, file: FileRef, sha256: string | null, signal: AbortSignal) {
    const written = new Watermark();
    if (sha256 === null) return downloadRanges(from, file, written, signal);
    // The first error of either activity stops the hashing, and is thrown once both have ended.
    const firstError = new AbortController();
    const onError = (error: unknown): void => firstError.abort(error);
    const onAbort = (): void => onError(signal.reason);
    const hashFile = (): Promise<string> => jobs.run({ type: 'digest', file }, firstError.signal, { written });
    signal.addEventListener('abort', onAbort);
    const [digest] = await Promise.all([
      retry(firstError.signal, hashFile).catch(onError),
      downloadRanges(from, file, written, signal).catch(onError),
    ]);
    signal.removeEventListener('abort', onAbort);
    firstError.signal.throwIfAborted();
    if (digest !== sha256) throw contentMismatch(from);
  }

  return {
    /** Reads an object in the cluster's bucket as UTF-8 text. */
    async readText(key: string, maxBytes: number, signal: AbortSignal): Promise<string> {
      const from = { bucket: null, key };
      const chunks = await limiter
        .run(signal, () => transfer.get(from, null, maxBytes, signal))
        .catch(rethrowDownloadError(from, signal));
      return Buffer.concat(chunks).toString('utf8');
    },

    /** Downloads ranges of packs, and writes their chunks to files. Rejects with {@link Damaged} if a digest is wrong. */
    async downloadChunks(sources: readonly JobOfType<'unpack'>['source'][], signal: AbortSignal): Promise<void> {
      const download = (source: (typeof sources)[number]): Promise<unknown> => {
        let attempts = 0;
        const attempt = (stallMs: number) =>
          jobs.run({ type: 'unpack', source, isRetry: attempts++ > 0, stallMs }, signal);
        return packLimiter
          .run(signal, () => meter.trackRequest(source.last + 1 - source.first, () => retry(signal, attempt)))
          .catch(rethrowDownloadError({ bucket: null, key: source.key }, signal));
      };
      await meter.trackTransfer(() => inParallel(sources, download, { atOnce: maxConcurrentPacks(jobs) }));
    },

    /**
     * Downloads an object to a new file, which a failure may leave incomplete. Rejects with {@link Damaged} if the
     * length or the digest is wrong. If `sha256` is null, the digest is not checked. If `from` has an ETag, the file
     * gets that version, or the download rejects with {@link ObjectChanged}.
     */
    async downloadFile(
      from: ObjectName,
      bytes: number,
      sha256: string | null,
      path: string,
      signal: AbortSignal,
      isSparse = false,
    ) {
      if (bytes > RANGE_BYTES || isSparse) {
        const file = createTarget(path, bytes, isSparse);
        return meter
          .trackTransfer(() => downloadLargeFile(from, file, sha256, signal))
          .catch(rethrowDownloadError(from, signal));
      }
      let isFirstAttempt = true;
      const downloadWhole = async (stallMs: number): Promise<void> => {
        if (!isFirstAttempt) await rm(path, { force: true });
        isFirstAttempt = false;
        await jobs.run({ type: 'get', from, bytes, sha256, path, stallMs }, signal);
      };
      await meter.trackTransfer(() => request(bytes, signal, downloadWhole)).catch(rethrowDownloadError(from, signal));
    },
  };
}

/**
 * Returns an error handler that rethrows an error of S3 as `ObjectChanged`, `Damaged`, or `Unavailable` where one fits.
 */
const rethrowDownloadError =
  ({ key, etag }: ObjectName, signal: AbortSignal) =>
  (error: unknown): never => {
    signal.throwIfAborted();
    if (isFileError(error)) throw error;
    const { kind, code, message } = classify(error);
    // If the new version is shorter, S3 may object to the range instead of the ETag.
    const hasChanged = kind === 'not-found' || code === 'PreconditionFailed' || code === 'InvalidRange';
    if (etag !== undefined && hasChanged) throw new ObjectChanged(`${key} changed during the download`);
    if (kind === 'not-found') throw new Damaged(`${key} does not exist`);
    if (code === 'TooLong') throw new Damaged(`${key} is too long`);
    throw new (isTemporary(error) ? Unavailable : Error)(`${key}: ${code}: ${message}`);
  };
