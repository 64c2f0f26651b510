/**
 * A pool of child processes that run transfer jobs, so that gossip and lease renewals never wait for a transfer. It has
 * up to one process per core. Processes start on demand and are closed when they are idle.
 *
 * Two alternatives were rejected:
 * - Worker threads would share the V8 flags and allocator settings that keep the agent small, and a crash in one of
 *   them could end the agent.
 * - The AWS CLI with the Common Runtime is on every node. But in the benchmark checkpoint-peers, version 2.36 needed
 *   more CPU time than these processes even without SHA-256, several times as much for small files, and one second for
 *   each start. It also opens files by name, without the checks in files.ts.
 */
import { setMaxListeners } from 'node:events';
import { availableParallelism, freemem } from 'node:os';
import { bucketAccess } from '@synkti/aws/bucket-access';
import type { ClientConfig } from '@synkti/aws/client';
import { s3Client } from '@synkti/aws/s3';
import { PACK_BYTES } from '@synkti/core/tasks/chunks/chunk';
import { MIB } from '@synkti/core/units';
import type { Log } from '../base/log.ts';
import type { Job, JobLink, JobResult, JobRunner } from './jobs.ts';
import { type ProcessOptions, TransferProcess } from './process.ts';

/** Eight processes can move several GB/s, which is more than the fastest gp3 volume delivers. */
const MAX_PROCESSES = 8;
/** One connection to S3 carries less than 100 MB/s, and one core can handle about ten times as much. */
const REQUESTS_PER_PROCESS = 16;
/** A job's load estimates its CPU time in bytes. The overhead of a request is about that of moving this many bytes. */
const REQUEST_OVERHEAD_LOAD = MIB / 4;
/** The same for each file in a pack. */
const FILE_OVERHEAD_LOAD = 8_192;
/**
 * The highest load for one job. Hashing a large file keeps a core busy, so this sends other jobs to other processes.
 */
const MAX_JOB_LOAD = 256 * MIB;
/** Each process costs memory and time to start, so the pool grows only while all of them have at least this load. */
const BUSY_LOAD = 8 * MIB;
/** A process that restores a large file reaches about 180 MiB in the benchmark checkpoint-peers. */
const PROCESS_MEMORY_BYTES = 192 * MIB;

interface PoolOptions extends ProcessOptions {
  readonly config: ClientConfig & { readonly bucket: string };
  /** The number of cores to use. The default is all of the machine's cores. */
  readonly cores?: number;
  /** Returns the node's free memory in bytes. The default asks the operating system. */
  readonly freeMemory?: () => number;
}

export class TransferProcesses implements JobRunner {
  readonly cores: number;
  readonly maxConcurrentRequests: number;
  readonly #options: PoolOptions;
  /** For each Region, a function that returns the endpoint and credentials for a bucket. */
  readonly #accessByRegion = new Map<string, ReturnType<typeof bucketAccess>>();
  #processes: TransferProcess[] = [];

  constructor(options: PoolOptions) {
    this.#options = options;
    this.cores = Math.min(MAX_PROCESSES, options.cores ?? availableParallelism());
    this.maxConcurrentRequests = this.cores * REQUESTS_PER_PROCESS;
  }

  /** The IDs of the running processes. */
  get pids(): number[] {
    return this.#processes.flatMap(({ isUsable, pid }) => (isUsable && pid !== undefined ? [pid] : []));
  }

  async run<SomeJob extends Job>(job: SomeJob, signal: AbortSignal, link?: JobLink): Promise<JobResult<SomeJob>> {
    const { config } = this.#options;
    // Only downloads can use another bucket than the cluster's own.
    const { bucket, region = config.region } = 'from' in job ? job.from : { bucket: null };
    const accessTo = this.#accessByRegion.get(region) ?? bucketAccess(s3Client({ ...config, region }));
    this.#accessByRegion.set(region, accessTo);
    const access = job.type === 'digest' ? null : await accessTo(bucket ?? config.bucket);
    signal.throwIfAborted();
    // Many jobs share one signal, and Node.js would warn about their listeners.
    setMaxListeners(0, signal);
    const selected = this.#selectProcess();
    if (access !== null) selected.grantAccess(bucket, access);
    return selected.run(job, estimateLoad(job), signal, link) as Promise<JobResult<SomeJob>>;
  }

  /** Kills all processes now. A later job starts a new one. */
  close(): void {
    for (const transferProcess of this.#processes) transferProcess.close();
  }

  /** Returns the process with the lowest load, or starts another one if all are busy and the node has room for it. */
  #selectProcess(): TransferProcess {
    this.#processes = this.#processes.filter(({ isUsable }) => isUsable);
    const lowestLoad = Math.min(...this.#processes.map(({ load }) => load));
    // In a tie the first process gets the job, so that the others become idle and are closed.
    const leastBusy = this.#processes.find(({ load }) => load === lowestLoad);
    if (leastBusy !== undefined && !(lowestLoad >= BUSY_LOAD && this.#canGrow())) return leastBusy;
    const started = new TransferProcess(this.#options);
    this.#processes.push(started);
    return started;
  }

  /** The processes of a transfer start together, before any has taken its memory. So there must be room for all of them. */
  #canGrow(): boolean {
    const { freeMemory = freemem } = this.#options;
    const count = this.#processes.length + 1;
    return count <= this.cores && count * PROCESS_MEMORY_BYTES <= freeMemory();
  }
}

/** The bundled code of main.ts. The build inserts it into the agent (see packages/embedded/src/transfer-program.ts). */
declare const SYNKTI_TRANSFER_PROGRAM: string | undefined;

/**
 * Creates the agent's pool. Returns undefined if the agent runs from source, and so has no program for the processes.
 */
export function createTransferProcesses(
  config: PoolOptions['config'],
  log: Log['write'],
): TransferProcesses | undefined {
  const program = typeof SYNKTI_TRANSFER_PROGRAM === 'undefined' ? undefined : SYNKTI_TRANSFER_PROGRAM;
  const onFailed = (reason: string): void => log('warn', 'transfer-process-failed', { why: reason });
  return program === undefined ? undefined : new TransferProcesses({ config, program, onFailed });
}

const estimateLoad = (job: Job): number => Math.min(MAX_JOB_LOAD, REQUEST_OVERHEAD_LOAD + jobBytes(job));

function jobBytes(job: Job): number {
  if (job.type === 'repack') return PACK_BYTES;
  if (job.type === 'unpack') return job.source.chunks.reduce((sum, { bytes }) => sum + FILE_OVERHEAD_LOAD + bytes, 0);
  if (job.type === 'pack') {
    return job.pieces.reduce((sum, { start, end }) => sum + FILE_OVERHEAD_LOAD + Math.min(PACK_BYTES, end - start), 0);
  }
  if ('range' in job) return job.range.last + 1 - job.range.first;
  return 'file' in job ? job.file.bytes : job.bytes;
}
