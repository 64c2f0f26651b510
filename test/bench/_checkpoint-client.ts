/**
 * Saves or restores one checkpoint with the agent's code, and prints a {@link ClientResult}:
 * `client.mjs upload|restore|hash ENDPOINT BUCKET FOLDER REFERENCE_FILE`. checkpoint-peers.ts bundles it like the agent.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { createMeter } from '../../agent/tasks/bucket/bandwidth.js';
import { createDownloader } from '../../agent/tasks/bucket/download.js';
import { mapConcurrently } from '../../agent/tasks/bucket/requests.js';
import { createUploader } from '../../agent/tasks/bucket/upload.js';
import { Checkpoints } from '../../agent/tasks/checkpoint/checkpoint.js';
import { readManifest, restoreFiles } from '../../agent/tasks/checkpoint/restore.js';
import { scanFolder } from '../../agent/tasks/files/scan.js';
import { HIDDEN_WRITERS } from '../../agent/tasks/program/pause.js';
import { createTransferProcesses } from '../../agent/transfer/processes.js';
import { type Credentials, credentialsIn } from '../../aws/client.js';
import { createTransfer } from '../../aws/transfer.js';
import { taskKey } from '../../core/tasks/queue/task.js';

export interface ClientResult {
  readonly seconds: number;
  /** The last reading of the meter. */
  readonly bytesPerSecond: number;
  /** The sum of the peaks of all processes, and the peak of the agent's process. */
  readonly memoryMiB: number;
  readonly agentMemoryMiB: number;
  readonly agentCpuSeconds: number;
  readonly longestDelayMs: number;
}

const [direction, endpoint = '', bucket = '', folder = '', referenceFile = ''] = process.argv.slice(2);
// The agent does the same, so its children use the default allocator.
delete process.env.MALLOC_MMAP_THRESHOLD_;
const credentials = async () => credentialsIn(process.env) as Credentials;
const config = { region: 'us-east-1', endpoint, bucket, credentials };
const transfer = createTransfer(config);
const jobs = createTransferProcesses(config, (_, code, fields) => process.stderr.write(`${code} ${fields?.why}\n`));
if (jobs === undefined) throw new Error('The bundle lacks the program of the transfer processes.');

const nowMs = (): number => performance.now();
let bytesPerSecond = 0;
const meter = createMeter(nowMs, (rate) => {
  bytesPerSecond = rate;
});
const task = { id: 'bench', run: 1 };
const { signal } = new AbortController();
const delays = monitorEventLoopDelay({ resolution: 20 });
// Its timer costs CPU time, so it runs only where that is not compared.
if (process.env.MEASURE_DELAYS !== undefined) delays.enable();
const [beganMs, cpuBefore] = [nowMs(), process.cpuUsage()];

if (direction === 'upload') {
  const checkpoints = new Checkpoints({
    task,
    fencingToken: 1,
    checkpointFolder: folder,
    workFolder: join(folder, '..'),
    restored: [],
    onSkipped: () => {},
    // As on a node, where the agent can see that no process has mapped a file.
    writers: { ...HIDDEN_WRITERS, mappedInodes: () => new Set() },
    markerPath: `${folder}.marker`,
    stagingFolder: `${folder}.snapshots-${process.pid}`,
    uploader: createUploader(transfer, meter, jobs),
    transfer,
    nowMs,
  });
  const saved = await checkpoints.save(1, beganMs + 3_600_000);
  if (!saved.ok) throw new Error(saved.error);
  writeFileSync(referenceFile, JSON.stringify(saved.value.checkpoint));
  await checkpoints.close();
} else if (direction === 'hash') {
  const scanned = await scanFolder(folder, folder);
  if (!scanned.ok) throw new Error(scanned.error.reason);
  const uploader = createUploader(transfer, meter, jobs);
  const target = { keyFor: String, claimUpload: () => false, signal };
  await mapConcurrently([...scanned.value.files.values()], (file) =>
    uploader.uploadByDigest({ ...file, source: join(folder, file.path) }, target),
  );
} else {
  const downloader = createDownloader(transfer, meter, jobs);
  const reference = JSON.parse(readFileSync(referenceFile, 'utf8'));
  await restoreFiles(downloader, await readManifest(downloader, taskKey(task), reference, signal), folder, signal);
}

const peakMiB = (pid: number): number =>
  Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_024;
const { user, system } = process.cpuUsage(cpuBefore);
const result: ClientResult = {
  seconds: (nowMs() - beganMs) / 1_000,
  bytesPerSecond,
  memoryMiB: [process.pid, ...jobs.pids].reduce((sum, pid) => sum + peakMiB(pid), 0),
  agentMemoryMiB: peakMiB(process.pid),
  agentCpuSeconds: (user + system) / 1e6,
  longestDelayMs: delays.max / 1e6,
};
process.stdout.write(JSON.stringify(result));
// This process ends after its children, so their CPU time is part of its own.
jobs.close();
transfer.close();
