/**
 * Defines transfer jobs, which are the operations that touch the bytes of task files: hashing, uploading, and
 * downloading. The agent decides what to transfer, and transfer processes run the jobs (see processes.ts). Jobs and
 * their results must be plain JSON, because they travel between processes.
 */
import type { RetryPolicy } from '../../aws/retry.js';
import type { ByteRange, ObjectName, UploadedPart } from '../../aws/transfer.js';

/** A regular file as the agent saw it. A job fails with `FileChanged` if the file no longer matches. */
export interface FileRef {
  /** The name that error messages use for the file. */
  readonly name: string;
  readonly path: string;
  readonly bytes: number;
  readonly inode: string;
  /** The modification time, or null if the agent is still writing the file, in which case only the inode must match. */
  readonly modifiedNs: string | null;
}

/** Lists each type of job as a method. The parameter has the job's fields, and the return type is the job's result. */
export interface Jobs {
  /** Returns a file's SHA-256 digest in hexadecimal. */
  digest(job: { file: FileRef }): string;
  /** Uploads a file with a single request. */
  put(job: { file: FileRef; key: string; sha256?: string | undefined; isExecutable?: boolean | undefined }): null;
  /** Uploads a range of a file as one part of a multipart upload. */
  putPart(job: { file: FileRef; range: ByteRange; key: string; uploadId: string; number: number }): UploadedPart;
  /** Downloads a small object into a new file, with its executable bit. If `sha256` is null, the content is not verified. */
  get(job: { from: ObjectName; bytes: number; sha256: string | null; path: string }): null;
  /** Downloads a range of an object into the same range of an existing file. */
  getPart(job: { from: ObjectName; range: ByteRange; file: FileRef }): null;
}

export type JobType = keyof Jobs;
export type JobOfType<Type extends JobType> = { readonly type: Type } & Readonly<Parameters<Jobs[Type]>[0]>;
export type Job = { [Type in JobType]: JobOfType<Type> }[JobType] & {
  /** The limit for silence of the job's request (aws/retry.ts). The default is that of a first attempt. */
  readonly stallMs?: number;
};
export type JobResult<SomeJob extends Job> = ReturnType<Jobs[SomeJob['type']]>;

export interface JobRunner {
  /** How many requests the caller should run at the same time to make good use of the machine. */
  readonly maxConcurrentRequests: number;
  /** How many files the caller should hash at the same time. */
  readonly cores: number;
  /**
   * Makes one attempt at a job. Once the promise has settled, the job no longer uses its file.
   *
   * @param written lets a `digest` job hash a file while it is being downloaded, without overtaking the download
   */
  run<SomeJob extends Job>(job: SomeJob, signal: AbortSignal, written?: Watermark): Promise<JobResult<SomeJob>>;
}

/** Tracks how many bytes at the start of a file have been written. The number only grows. */
export class Watermark {
  bytes = 0;
  /** Called whenever `bytes` grows. There is only one listener, so assigning this replaces the previous one. */
  onRaised: () => void = () => {};

  raise(bytes: number): void {
    if (bytes <= this.bytes) return;
    this.bytes = bytes;
    this.onRaised();
  }
}

/** The file was modified or replaced after the agent saw it. */
export class FileChanged extends Error {
  override readonly name = 'FileChanged';
}

/** The bucket does not contain what a manifest or a listing says it does. */
export class Damaged extends Error {
  override readonly name = 'Damaged';
}

/** The node could not read or write a file, so repeating the request would not help. */
export class FileFailed extends Error {
  override readonly name = 'FileFailed';
  /** The system's error code, such as `ENOSPC`. */
  readonly code: string | undefined;
  constructor(message: string, code: string | undefined) {
    super(message);
    this.code = code;
  }
}

export const contentMismatch = ({ key }: ObjectName): Damaged =>
  new Damaged(`${key} has an unexpected length or digest`);

/** Returns the policy for jobs, which can also fail because of their files. */
export const policyForJobs = (policy: RetryPolicy): RetryPolicy => ({
  ...policy,
  isRetryable: (error) => !isFileError(error) && policy.isRetryable(error),
});

/** Returns true if an error was caused by a file or its content, rather than by a request or a transfer process. */
export const isFileError = (error: unknown): boolean =>
  error instanceof FileChanged || error instanceof Damaged || error instanceof FileFailed;
