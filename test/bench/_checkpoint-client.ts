/**
 * Saves or restores checkpoints with the agent's code, and prints a {@link ClientResult}:
 * `client.mjs MODE ENDPOINT BUCKET FOLDER REFERENCE_FILE`. _checkpoint-programs.ts bundles it like the agent.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { closeSync, openSync, readdirSync, readFileSync, statSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { createMeter } from '@synkti/agent/tasks/bucket/bandwidth';
import { createDownloader } from '@synkti/agent/tasks/bucket/download';
import { createUploader } from '@synkti/agent/tasks/bucket/upload';
import { Checkpoints } from '@synkti/agent/tasks/checkpoint/checkpoint';
import { type CheckpointOrigin, readOrigin } from '@synkti/agent/tasks/checkpoint/origin';
import { readManifest, restoreFiles } from '@synkti/agent/tasks/checkpoint/restore';
import { HIDDEN_WRITERS } from '@synkti/agent/tasks/program/pause';
import type { JobRunner } from '@synkti/agent/transfer/jobs';
import { createTransferProcesses, type TransferProcesses } from '@synkti/agent/transfer/processes';
import { type Credentials, credentialsIn } from '@synkti/aws/client';
import { createTransfer, type Transfer } from '@synkti/aws/transfer';
import { type CheckpointRef, taskKey } from '@synkti/core/tasks/queue/task';

/**
 *     upload     saves the folder for the first time
 *     update     saves it as the next holder of the task, who must read all files
 *     age        does that too, and then changes 4 KiB at a random place before each of `SAVES` further saves
 *     restore    restores the last checkpoint
 */
export type Mode = 'upload' | 'update' | 'age' | 'restore';

export interface ClientResult {
  readonly seconds: number;
  /** The jobs of the transfer processes, and the agent's own requests. A job that compacts packs counts as one. */
  readonly requests: number;
  /** The last reading of the meter. */
  readonly bytesPerSecond: number;
  /** The sum of the peaks of all processes, and the peak of the agent's process. */
  readonly memoryMiB: number;
  readonly agentMemoryMiB: number;
  readonly agentCpuSeconds: number;
  readonly longestDelayMs: number;
}

const [mode, endpoint = '', bucket = '', folder = '', referenceFile = ''] = process.argv.slice(2);
// The agent does the same, so its children use the default allocator.
delete process.env.MALLOC_MMAP_THRESHOLD_;
const credentials = async () => credentialsIn(process.env) as Credentials;
const config = { region: 'us-east-1', endpoint, bucket, credentials };
const pool = createTransferProcesses(config, (_, code, fields) => process.stderr.write(`${code} ${fields?.why}\n`));
if (pool === undefined) throw new Error('The bundle lacks the program of the transfer processes.');

let requests = 0;
const counted =
  <Args extends unknown[], Result>(send: (...args: Args) => Result) =>
  (...args: Args): Result => {
    requests++;
    return send(...args);
  };
const client = createTransfer(config);
const { put, get, list, remove } = client;
const transfer: Transfer = {
  ...client,
  put: counted(put),
  get: counted(get),
  list: counted(list),
  remove: counted(remove),
};
const { cores, maxConcurrentRequests } = pool;
const jobs: JobRunner = { cores, maxConcurrentRequests, run: counted(pool.run.bind(pool)) };

const nowMs = (): number => performance.now();
let bytesPerSecond = 0;
const meter = createMeter(nowMs, (rate) => {
  bytesPerSecond = rate;
});
const task = { id: 'bench', run: 1 };
const { signal } = new AbortController();
const downloader = createDownloader(transfer, meter, jobs);
const lastCheckpoint = (): CheckpointRef => JSON.parse(readFileSync(referenceFile, 'utf8'));

function changeAtRandom(): void {
  const names = readdirSync(folder);
  const path = join(folder, names[randomInt(names.length)] ?? '');
  const { size } = statSync(path);
  const bytes = Math.min(4_096, size);
  const fd = openSync(path, 'r+');
  writeSync(fd, randomBytes(bytes), 0, bytes, randomInt(size - bytes + 1));
  closeSync(fd);
}

async function save(origin: CheckpointOrigin | null, saves: number): Promise<void> {
  const markerPath = `${folder}.marker`;
  const checkpoints = new Checkpoints({
    task,
    fencingToken: (origin?.checkpoint.fencingToken ?? 0) + 1,
    checkpointFolder: folder,
    workFolder: join(folder, '..'),
    origin,
    restored: [],
    onSkipped: () => {},
    // As on a node, where the agent can see that no process has mapped a file.
    writers: { ...HIDDEN_WRITERS, mappedInodes: () => new Set() },
    markerPath,
    stagingFolder: `${folder}.snapshots-${process.pid}`,
    uploader: createUploader(transfer, meter, jobs),
    transfer,
    nowMs,
  });
  let keep: CheckpointRef[] = [];
  for (let seq = 1; seq <= saves; seq++) {
    if (seq > 1) changeAtRandom();
    const saved = await checkpoints.save(seq, nowMs() + 3_600_000);
    if (!saved.ok) throw new Error(saved.error);
    keep = [{ ...saved.value.checkpoint, doneMs: 0 }, ...keep.slice(0, 1)];
    if (mode === 'age') await checkpoints.prune(keep);
  }
  writeFileSync(referenceFile, JSON.stringify(keep[0]));
  await checkpoints.close();
}

async function measure(pool: TransferProcesses): Promise<void> {
  const delays = monitorEventLoopDelay({ resolution: 20 });
  // Its timer costs CPU time, so it runs only where that is not compared.
  if (process.env.MEASURE_DELAYS !== undefined) delays.enable();
  const [beganMs, cpuBefore] = [nowMs(), process.cpuUsage()];

  if (mode === 'upload') await save(null, 1);
  else if (mode === 'restore') {
    await restoreFiles(
      downloader,
      await readManifest(downloader, taskKey(task), lastCheckpoint(), signal),
      folder,
      signal,
    );
  } else {
    const origin = await readOrigin(downloader, taskKey(task), lastCheckpoint(), signal);
    await save(origin, mode === 'age' ? 1 + Number(process.env.SAVES) : 1);
  }

  const peakMiB = (pid: number): number =>
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_024;
  const { user, system } = process.cpuUsage(cpuBefore);
  const result: ClientResult = {
    seconds: (nowMs() - beganMs) / 1_000,
    requests,
    bytesPerSecond,
    memoryMiB: [process.pid, ...pool.pids].reduce((sum, pid) => sum + peakMiB(pid), 0),
    agentMemoryMiB: peakMiB(process.pid),
    agentCpuSeconds: (user + system) / 1e6,
    longestDelayMs: delays.max / 1e6,
  };
  process.stdout.write(JSON.stringify(result));
  // This process ends after its children, so their CPU time is part of its own.
  pool.close();
  transfer.close();
}

void measure(pool);
