/**
 * The agent's handle for one transfer process. It starts the process, sends jobs to it, and kills it when it is idle or
 * hung. main.ts is the process's side, and processes.ts manages the pool.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { BucketAccess } from '@synkti/aws/bucket-access';
import { invariant } from '@synkti/core/invariant';
import { SECOND_MS } from '@synkti/core/units';
import type { Job, JobLink, SelectChunks } from './jobs.ts';
import {
  batchPerTurn,
  type ChunkReport,
  type Command,
  deserializeError,
  HEARTBEAT_MS,
  type JobReport,
} from './messages.ts';

export interface ProcessOptions {
  /** The bundled code of main.ts. */
  readonly program: string;
  /** Called when a process has crashed, hung, or failed to start. */
  readonly onFailed: (reason: string) => void;
  /** Overrides `DEFAULT_SILENT_MS`. */
  readonly silentMs?: number;
  /** Overrides `DEFAULT_IDLE_MS`. */
  readonly idleMs?: number;
}

/** Settles a job's promise, either with the process's report or with the error that ended the process. */
type SettleJob = (outcome: JobReport | Error) => void;

/** A process that sends nothing for this long is considered hung. */
const DEFAULT_SILENT_MS = 10 * SECOND_MS;
/** A process that has had no jobs for this long is closed to free its memory. */
const DEFAULT_IDLE_MS = 10 * SECOND_MS;
/**
 * A process that needs longer to end a canceled job is killed. This fits in the 2 s that the worker waits for a failed
 * save.
 */
const CANCEL_TIMEOUT_MS = SECOND_MS;
/** How much of the process's standard error is kept to explain a failure. */
const MAX_STDERR_LENGTH = 300;
/** The process has few long-lived objects, so a small young generation is enough for V8. */
const NODE_FLAGS = ['--max-semi-space-size=4'];

/** When the process ends, its running jobs fail with an error that allows a retry. */
export class TransferProcess {
  /** The total load of the running jobs, by which the pool balances its processes. */
  load = 0;
  /** False once the process has been closed or has failed. It must not get any more jobs. */
  isUsable = true;
  readonly #options: ProcessOptions;
  readonly #child: ChildProcess;
  readonly #runningJobs = new Map<number, SettleJob>();
  readonly #selections = new Map<number, SelectChunks>();
  /** The access that the process already has for each bucket, so that it is sent only when it changes. */
  readonly #accessByBucket = new Map<string | null, BucketAccess>();
  readonly #send: (command: Command) => void;
  readonly #watchdog: NodeJS.Timeout;
  #nextJobId = 0;
  #silentForMs = 0;
  #idleForMs = 0;
  #stderr = '';

  constructor(options: ProcessOptions) {
    this.#options = options;
    // The process inherits the agent's user and capabilities, but not its V8 flags, which trade speed for memory. The
    // argument `-` makes Node.js read the program from standard input.
    const child = spawn(process.execPath, [...NODE_FLAGS, '-'], { stdio: ['pipe', 'ignore', 'pipe', 'ipc'] });
    this.#child = child;
    child.on('error', (error) => this.#fail(`failed: ${error.message}`));
    child.on('exit', (code, signal) => this.#fail(`ended with ${signal ?? `exit code ${code}`}`));
    child.on('message', (reports: readonly (JobReport | ChunkReport)[]) => {
      this.#silentForMs = 0;
      // A report can still arrive after `close` has settled its job.
      for (const report of reports) {
        if ('chunksByPiece' in report) void this.#answer(report);
        else this.#runningJobs.get(report.id)?.(report);
      }
    });
    // The streams are missing if the agent has run out of file descriptors.
    child.stdin?.on('error', () => {}).end(options.program);
    child.stderr?.on('data', (chunk: Buffer) => {
      this.#stderr = `${this.#stderr}${chunk}`.slice(-MAX_STDERR_LENGTH);
    });
    this.#send = batchPerTurn((commands) => child.connected && child.send(commands, () => {}));
    this.#watchdog = setInterval(() => this.#checkIdleOrHung(), HEARTBEAT_MS);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** @param bucket the bucket's name, or null for the cluster's own bucket */
  grantAccess(bucket: string | null, access: BucketAccess): void {
    if (this.#accessByBucket.get(bucket) === access) return;
    this.#accessByBucket.set(bucket, access);
    this.#send({ type: 'access', bucket, access });
  }

  /** Runs a job. After an abort, the promise stays pending until the process has ended the job or has been killed. */
  run(job: Job, load: number, signal: AbortSignal, { written, select }: JobLink = {}): Promise<unknown> {
    invariant(this.isUsable, 'A closed transfer process gets no more jobs.');
    const id = this.#nextJobId++;
    return new Promise((resolve, reject) => {
      let cancelTimer: NodeJS.Timeout | undefined;
      const cancel = (): void => {
        this.#send({ type: 'cancel', id });
        cancelTimer = setTimeout(() => this.#fail('did not cancel a job'), CANCEL_TIMEOUT_MS);
      };
      const settle: SettleJob = (outcome) => {
        invariant(this.#runningJobs.has(id), 'A transfer job is settled only once.');
        this.#runningJobs.delete(id);
        this.#selections.delete(id);
        this.load -= load;
        clearTimeout(cancelTimer);
        signal.removeEventListener('abort', cancel);
        if ('result' in outcome) resolve(outcome.result);
        else if (signal.aborted) reject(signal.reason);
        else reject(outcome instanceof Error ? outcome : deserializeError(outcome.failure));
      };
      this.#runningJobs.set(id, settle);
      if (select !== undefined) this.#selections.set(id, select);
      this.load += load;
      this.#idleForMs = 0;
      signal.addEventListener('abort', cancel);
      if (written !== undefined) written.onRaised = () => this.#send({ type: 'written', id, bytes: written.bytes });
      this.#send({ type: 'run', id, job, written: written?.bytes });
    });
  }

  /**
   * Kills the process and fails its running jobs.
   *
   * @param reason completes the sentence "the transfer process ..."
   */
  close(reason = 'was closed'): void {
    this.isUsable = false;
    clearInterval(this.#watchdog);
    if (this.#child.pid !== undefined) this.#child.kill('SIGKILL');
    const error = Object.assign(new Error(`the transfer process ${reason}`), { code: 'TransferProcessFailed' });
    for (const settle of [...this.#runningJobs.values()]) settle(error);
  }

  async #answer({ id, chunksByPiece }: ChunkReport): Promise<void> {
    const isSelected = await this.#selections.get(id)?.(chunksByPiece);
    if (isSelected !== undefined) this.#send({ type: 'selected', id, isSelected });
  }

  /**
   * Measures time by counting its calls instead of reading a clock, so a pause of the whole node does not look like a
   * hang.
   */
  #checkIdleOrHung(): void {
    const { silentMs = DEFAULT_SILENT_MS, idleMs = DEFAULT_IDLE_MS } = this.#options;
    this.#silentForMs += HEARTBEAT_MS;
    this.#idleForMs = this.#runningJobs.size === 0 ? this.#idleForMs + HEARTBEAT_MS : 0;
    if (this.#idleForMs > idleMs) this.close();
    else if (this.#silentForMs > silentMs) this.#fail('did not respond');
  }

  #fail(reason: string): void {
    // The exit that follows `close` is no failure.
    if (!this.isUsable) return;
    this.close(reason);
    this.#options.onFailed(this.#stderr === '' ? reason : `${reason}: ${this.#stderr.trim()}`);
  }
}
