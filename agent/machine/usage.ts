/**
 * Measures the node's hardware: how busy it is, for autoscaling and the dashboard, and which GPUs it has. CPU times
 * and memory come from /proc, and everything about GPUs comes from `nvidia-smi`.
 */

import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import type { NodeEvent } from '@synkti/core/node/port';
import type { OpenTasks } from '@synkti/core/scaling/demand';
import { needsGpu, serviceRequest } from '@synkti/core/sizes/gpus';
import type { ScalingMetric, Spec } from '@synkti/core/spec/spec';
import { sum } from '@synkti/core/sum';
import type { Utilization } from '@synkti/core/utilization';
import type { Log } from '../base/log.ts';
import { watchGpus } from './gpu-samples.ts';

interface UsageOptions {
  /** Returns the metrics by which the current spec scales the cluster. */
  readonly metrics: () => readonly ScalingMetric[];
  /** Returns the open tasks in the queue, or null if this node runs no tasks or has not read the queue yet. */
  readonly openTasks: () => OpenTasks | null;
  /** Returns the number of messages in the SQS queue, or null if this node does not know it. */
  readonly messages?: () => number | null;
  readonly report: (event: NodeEvent) => void;
  readonly shutdown: AbortSignal;
}

const REPORT_INTERVAL_MS = 2_000;

/** Periodically reports the node's usage until shutdown. It only starts the measurements that the spec scales by. */
export function startUsageReports({ metrics, openTasks, messages, report, shutdown }: UsageOptions): void {
  let previousCpu: CpuTimes | null = null;
  let gpuPercent: (() => number | null) | null = null;
  const timer = setInterval(() => void measure(), REPORT_INTERVAL_MS);
  shutdown.addEventListener('abort', () => clearInterval(timer));

  async function measure(): Promise<void> {
    const needed = metrics();
    const cpu = needed.includes('cpu') ? await readCpuTimes() : null;
    const cpuPercent = previousCpu === null || cpu === null ? null : busyPercent(previousCpu, cpu);
    previousCpu = cpu;
    if (needed.includes('gpu') && !shutdown.aborted) gpuPercent ??= meterGpus(shutdown);
    // These two metrics reach the controller in the workloads' status reports, so they need no usage report.
    if (needed.every((metric) => metric === 'requests' || metric === 'concurrency')) return;
    report({
      type: 'usage',
      cpuPercent,
      gpuPercent: gpuPercent?.() ?? null,
      openTasks: openTasks(),
      ...(needed.includes('sqs') ? { messages: messages?.() ?? null } : {}),
    });
  }
}

/** Returns a function that measures the node's load since its last call. Only a node with GPUs runs `nvidia-smi`. */
export function meterUtilization(hasGpus: boolean, shutdown: AbortSignal): () => Promise<Utilization> {
  let previousCpu: CpuTimes | null = null;
  let gpuPercent: (() => number | null) | null = null;
  return async () => {
    const [before, now] = [previousCpu, await readCpuTimes()];
    previousCpu = now;
    if (hasGpus && !shutdown.aborted) gpuPercent ??= meterGpus(shutdown);
    const memory = usedMemoryPercent(await readFile('/proc/meminfo', 'latin1').catch(() => ''));
    return { cpu: before && now && busyPercent(before, now), memory, gpu: gpuPercent?.() ?? null };
  };
}

/** Caches that the kernel can drop count as free. Returns null if the text lacks the figures. */
export function usedMemoryPercent(meminfo: string): number | null {
  const kiB = (name: string): number => Number(new RegExp(`^${name}: +(\\d+)`, 'm').exec(meminfo)?.[1]);
  const percent = 100 * (1 - kiB('MemAvailable') / kiB('MemTotal'));
  return Number.isFinite(percent) ? percent : null;
}

/** Clock ticks since the boot, summed over all processors. */
interface CpuTimes {
  readonly busy: number;
  readonly total: number;
}

/** Returns null if /proc/stat cannot be read. */
async function readCpuTimes(): Promise<CpuTimes | null> {
  const stat = await readFile('/proc/stat', 'latin1').catch(() => '');
  const columns = /^cpu +([\d ]+)/.exec(stat)?.[1];
  if (columns === undefined) return null;
  // The first eight columns are user, nice, system, idle, iowait, irq, softirq, and steal. The guest times that follow
  // are already included in user and nice.
  const times = columns.trim().split(' ').slice(0, 8).map(Number);
  const [, , , idle = 0, iowait = 0] = times;
  const total = sum(times);
  return { busy: total - idle - iowait, total };
}

const busyPercent = (before: CpuTimes, after: CpuTimes): number | null =>
  after.total <= before.total ? null : (100 * Math.max(0, after.busy - before.busy)) / (after.total - before.total);

/** Returns a function for the mean utilization of all GPUs, which is null while there is no measurement. */
function meterGpus(shutdown: AbortSignal): () => number | null {
  const percentByGpu = new Map<number, number>();
  const stop = watchGpus((sample) => {
    if (sample === null) percentByGpu.clear();
    else if (sample.percent !== null) percentByGpu.set(sample.index, sample.percent);
  });
  shutdown.addEventListener('abort', stop);
  return () => (percentByGpu.size === 0 ? null : sum([...percentByGpu.values()]) / percentByGpu.size);
}

/** A hung GPU driver must not keep the node from starting. */
const GPU_QUERY_TIMEOUT_MS = 10_000;

export interface Gpus {
  readonly count: number;
  /** The total memory of all GPUs. */
  readonly memoryMiB: number;
  /** The memory of each GPU. The list is empty unless the driver reports it for all of them. */
  readonly devicesMiB: readonly number[];
}

const NO_GPUS: Gpus = { count: 0, memoryMiB: 0, devicesMiB: [] };

/**
 * Lists the node's GPUs. It returns none if no workload needs a GPU, or if the node has no driver. A driver can be slow to
 * start, so after a failed query, the instance type decides. Without devices, all tasks would share the first GPU.
 */
export function readGpus(spec: Spec, instanceType: string, log: Log['write'], program = 'nvidia-smi'): Promise<Gpus> {
  const isNeeded = spec.workloads.some(
    (workload) => needsGpu(serviceRequest(workload)) || (workload.gpuMemoryMiB ?? 0) > 0,
  );
  if (!isNeeded) return Promise.resolve(NO_GPUS);
  const args = ['--query-gpu=memory.total', '--format=csv,noheader,nounits'];
  return new Promise((resolve) => {
    execFile(program, args, { timeout: GPU_QUERY_TIMEOUT_MS, maxBuffer: 65_536 }, (error, stdout) => {
      if (error !== null) log('warn', 'gpus-unknown', { why: error.message.slice(0, 200) });
      if (error === null) resolve(parseGpus(stdout));
      else resolve(error.code === 'ENOENT' ? NO_GPUS : gpusOfType(instanceType));
    });
  });
}

function gpusOfType(instanceType: string): Gpus {
  const { gpus: count = 0, gpuMemoryMiB: memoryMiB = 0 } = instanceSize(instanceType) ?? {};
  return { count, memoryMiB, devicesMiB: Array<number>(count).fill(memoryMiB / count) };
}

/** Each line has the memory of one GPU. Text such as `[N/A]` counts as 0 MiB. */
function parseGpus(output: string): Gpus {
  const lines = output.split('\n').filter((line) => line.trim() !== '');
  const sizesMiB = lines.map((line) => (/^\s*\d{1,7}\s*$/.test(line) ? Number(line) : 0));
  return { count: lines.length, memoryMiB: sum(sizesMiB), devicesMiB: sizesMiB.includes(0) ? [] : sizesMiB };
}
