/**
 * The log of an execution, and the standard streams of its program. A task of `synkti submit` writes its log itself. One of
 * `synkti run` writes into pipes, so that stderr can be told from stdout, and `> /dev/stderr` cannot empty the log: see
 * core/tasks/queue/reports/streams.ts.
 */
import { appendFileSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { ExactJson } from '@synkti/aws/tasks/exact-json';
import { STDIN, STDOUT } from '@synkti/core/tasks/queue/files/run-layout';
import { streamsKey } from '@synkti/core/tasks/queue/keys';
import { metadataOf } from '@synkti/core/tasks/queue/metadata';
import { MAX_RESULT_BYTES } from '@synkti/core/tasks/queue/reports/result-file';
import { asErrors, hasMarks, hasStdoutFile, stdoutOf } from '@synkti/core/tasks/queue/reports/streams';
import { messageOf } from '@synkti/core/text/error-message';
import { type LogFile, openTaskLogFile, readEnd } from '../../drivers/log-file.ts';
import { openRegularFile } from '../files/open-folder.ts';
import { markResume, StdoutFile } from '../output/stdout-file.ts';
import { finalizeLog, saveWholeLog } from '../output/whole-log.ts';
import type { ContainerOptions } from '../program/container.ts';
import type { OnOutput } from '../program/streams.ts';
import { type ExecutionFolders, rejectLinks } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';

export type ProgramStreams = Pick<ContainerOptions, 'input' | 'output'>;

/** How often the log gets the new bytes of the file for stdout. */
const COPY_MS = 100;

export class ExecutionStreams {
  readonly #options: ExecutionContext & ExecutionFolders;
  readonly #signal: AbortSignal;
  readonly #hasMarks: boolean;
  readonly #stdout: StdoutFile | null;
  #log: LogFile | undefined;
  #input: FileHandle | undefined;
  #timer: NodeJS.Timeout | undefined;
  #uploads = Promise.resolve();
  #stdoutUpload: Promise<void> | undefined;
  /** If this is true, neither stream is stored by itself, so that no client takes it for complete. */
  #hasLoss = false;

  constructor(options: ExecutionContext, folders: ExecutionFolders, signal: AbortSignal) {
    this.#options = { ...options, ...folders };
    this.#signal = signal;
    this.#hasMarks = hasMarks(options.spec);
    this.#stdout = hasStdoutFile(options.spec) ? new StdoutFile(folders) : null;
  }

  /** Prepares the working folder, once it has all its files, and before the task's user gets it. */
  async prepare(isResumed: boolean): Promise<void> {
    if (metadataOf(this.#options.spec).runStreams === undefined) return;
    await rejectLinks(this.#options.workFolder, STDOUT);
    if (isResumed) await markResume(this.#options, this.#stdout !== null);
    await this.#stdout?.create();
  }

  /** Returns the streams for a program that is about to start. */
  async connect(user: number | null): Promise<ProgramStreams> {
    const { spec, workFolder } = this.#options;
    const { runStreams } = metadataOf(spec);
    if (runStreams === undefined) return {};
    await this.copyStdout(user, false);
    const isContainer = spec.work.kind === 'container';
    if (isContainer && runStreams.stdin !== undefined)
      this.#input = await openRegularFile(`/${STDIN}`, { root: workFolder, user });
    const input = this.#input?.createReadStream({ autoClose: false }).on('error', this.#onLoss);
    const output = { isApart: this.#hasMarks, write: this.#write, onLoss: this.#onLoss };
    return { input, output: isContainer && !this.#hasMarks ? undefined : output };
  }

  /** Starts to copy the file for stdout into the log, if the task has one. It never rejects. */
  async copyStdout(user: number | null, fromStart: boolean): Promise<void> {
    if (this.#stdout === null) return;
    await this.#stdout.open(user, fromStart).catch(this.#onLoss);
    this.#timer = setInterval(this.#copyNew, COPY_MS).unref();
  }

  /** Adds a line of the agent to the log. New messages must be notes, because users parse the last line. */
  readonly addLine = (text: string): void => {
    try {
      appendFileSync(this.#options.logPath, this.#marked(Buffer.from(`synkti: ${text}\n`)));
    } catch {
      // The disk is full, or the folder is gone.
    }
  };

  /**
   * Returns the last line of stdout if it is JSON, and stderr follows it in the log. The program may well have written them in
   * the other order, because two pipes do not keep it.
   */
  async readHiddenResult(): Promise<Buffer | null> {
    if (!this.#hasMarks) return null;
    this.#copyNew();
    const log = (await readEnd(this.#options.logPath, MAX_RESULT_BYTES)).bytes.toString('latin1');
    const stdout = stdoutOf(log).trimEnd();
    const line = stdout.slice(Math.max(stdout.lastIndexOf('\n'), stdout.lastIndexOf('\r')) + 1);
    const bytes = Buffer.from(line, 'latin1');
    return `\n${log.trimEnd()}`.endsWith(`\n${line}`) || ExactJson.parse(bytes.toString()) === null ? null : bytes;
  }

  /** Completes the log of a program that has ended, and stores its streams. A drain has no time to wait for that. */
  async finish(exitCode: number | null, wasStopped: boolean): Promise<void> {
    const { spec, fencingToken } = this.#options;
    clearInterval(this.#timer);
    this.#copyNew();
    if (this.#hasMarks && !this.#hasLoss) this.saveLog(streamsKey(spec, fencingToken));
    if (!wasStopped) await Promise.all([finalizeLog(this.#options, exitCode), this.saveStdout(), this.#uploads]);
  }

  /** Starts to upload all of the log that is still on disk. */
  saveLog(key: string): void {
    this.#uploads = this.#uploads.then(() => saveWholeLog(this.#options, key));
  }

  /** Uploads the file for stdout once. It never rejects: a client falls back on the log, and knows if that is too little. */
  saveStdout(): Promise<void> {
    this.#stdoutUpload ??= (this.#hasLoss ? undefined : this.#stdout)
      ?.upload(this.#options, this.#signal)
      .catch((error) => this.#options.note(`The program's stdout could not be uploaded: ${messageOf(error)}`));
    return this.#stdoutUpload ?? Promise.resolve();
  }

  async close(): Promise<void> {
    await Promise.all([this.#uploads, this.#stdoutUpload]);
    this.#log?.close();
    await Promise.all([this.#stdout?.close(), this.#input?.close()]);
  }

  readonly #onLoss = (): void => {
    this.#hasLoss = true;
  };

  readonly #write: OnOutput = (stream, bytes) => {
    try {
      if (stream === 'stdout' && this.#stdout !== null) return this.#stdout.append(bytes);
      // An error usually follows the output that has led to it.
      this.#stdout?.readNew(this.#append);
      this.#append(stream === 'stderr' ? this.#marked(bytes) : bytes);
    } catch {
      this.#onLoss();
    }
  };

  readonly #copyNew = (): void => {
    try {
      this.#stdout?.readNew(this.#append);
    } catch {
      this.#onLoss();
    }
  };

  readonly #append = (bytes: Buffer): void => {
    this.#log ??= openTaskLogFile(this.#options.logPath);
    appendFileSync(this.#log.fd, bytes);
  };

  #marked(bytes: Buffer): Buffer {
    return this.#hasMarks ? Buffer.from(asErrors(bytes.toString('latin1')), 'latin1') : bytes;
  }
}
