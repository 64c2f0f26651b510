/**
 * Defines transfer jobs, which are the operations that touch the bytes of task files: hashing, uploading, and
 * downloading. The agent decides what to transfer, and transfer processes run the jobs (see processes.ts). Jobs and
 * their results must be plain JSON, because they travel between processes.
 */
import type { RetryPolicy } from '@synkti/aws/retry';
import type { ByteRange, ObjectName, UploadedPart } from '@synkti/aws/transfer';
import type { ChunkContent } from '@synkti/core/tasks/chunks/chunk';
import type { PackRead } from '@synkti/core/tasks/chunks/reads';

/** How a job reaches a content whose path is not simply that of its file. */
type FileAccess =
  /** The path is one of the agent's descriptors in /proc, which no task can replace. */
  | { readonly by: 'descriptor' }
  /** The content is a part of a larger file. */
  | { readonly by: 'offset'; readonly offset: number }
  /** The path is a folder. The task can replace each part of the raw path below it. */
  | { readonly by: 'name'; readonly rawPath: string };

/** A regular file as the agent saw it. A job fails with `FileChanged` if the file no longer matches. */
export interface FileRef {
  /** The name that error messages use for the file. */
  readonly name: string;
  readonly path: string;
  readonly bytes: number;
  readonly inode: string;
  /** The modification time, or null if only the agent writes the file, in which case only the inode must match. */
  readonly modifiedNs: string | null;
  readonly access?: FileAccess | undefined;
  /** True for a new file that already has its length, and in which blocks of zeros are to stay holes. */
  readonly isSparse?: boolean;
}

/** The bytes of a file from `start` up to `end`. A chunk starts at `start`, and none reaches beyond `end`. */
export interface FilePiece {
  readonly file: FileRef;
  readonly start: number;
  readonly end: number;
}

/** A range of a pack, with the chunks in it that are wanted. */
export type ChunkRange<Extra = unknown> = PackRead<ChunkContent & { readonly offset: number } & Extra>;

/** The path of a new file that consists of one chunk, or the place of a chunk in an existing file. */
export type ChunkTarget = string | { readonly file: FileRef; readonly position: number };

/** Gets the chunks that a job has found in each of its pieces. Returns for each chunk whether the job must upload it. */
export type SelectChunks = (chunksByPiece: readonly (readonly ChunkContent[])[]) => Promise<readonly boolean[]>;

/** Lists each type of job as a method. The parameter has the job's fields, and the return type is the job's result. */
export interface Jobs {
  /** Returns a file's SHA-256 digest in hexadecimal. */
  digest(job: { file: FileRef }): string;
  /** Uploads a file with a single request. */
  put(job: { file: FileRef; key: string; isExecutable?: boolean | undefined }): null;
  /** Uploads a range of a file as one part of a multipart upload. */
  putPart(job: { file: FileRef; range: ByteRange; key: string; uploadId: string; number: number }): UploadedPart;
  /** Downloads a small object into a new file, with its executable bit. If `sha256` is null, the content is not verified. */
  get(job: { from: ObjectName; bytes: number; sha256: string | null; path: string }): null;
  /** Downloads a range of an object into the same range of an existing file. */
  getPart(job: { from: ObjectName; range: ByteRange; file: FileRef }): null;
  /**
   * Cuts pieces of files into chunks, and uploads the selected ones as a pack, if there are any. Several pieces must fit
   * into one pack together. Of a single larger piece, the job takes only as many chunks as fill a pack.
   */
  pack(job: { pieces: readonly FilePiece[]; key: string }): null;
  /** Downloads chunks, verifies them, and uploads them as a new pack. */
  repack(job: { ranges: readonly ChunkRange[]; key: string }): null;
  /** Downloads chunks, verifies them, and writes each one to its targets. A retry replaces the new files. */
  unpack(job: { source: ChunkRange<{ readonly targets: readonly ChunkTarget[] }>; isRetry: boolean }): null;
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
   */
  run<SomeJob extends Job>(job: SomeJob, signal: AbortSignal, link?: JobLink): Promise<JobResult<SomeJob>>;
}

/** What a running job learns from its caller. */
export interface JobLink {
  /** Lets a `digest` job hash a file while it is being downloaded, without overtaking the download. */
  readonly written?: Watermark;
  /** A `pack` job needs this, and calls it once. */
  readonly select?: SelectChunks;
}

/** Each job for a pack holds it in memory. Six of them keep a core busy, at the 50 MB/s that S3 takes such requests with. */
export const maxConcurrentPacks = ({ cores }: JobRunner): number => 6 * cores;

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
