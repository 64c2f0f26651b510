/** Sums up what executions have used, so that people can compare it with what their tasks ask for. */
import type { GpuUsage } from '@synkti/core/tasks/queue/reports/attempt-extras';
import type { Attempt, TaskSpec, Usage } from '@synkti/core/tasks/queue/task';
import { showMiB } from '@synkti/core/text/format';

export interface TotalUsage extends Usage {
  /** How many vCPUs were busy on average. The time of an execution includes its downloads and uploads. */
  readonly meanCpus: number;
  /** The number of executions that the figures leave out, because they have no sample. */
  readonly unmeasured: number;
}

/** Returns the highest peak of memory and the sum of the CPU times, or null if no execution has a sample. */
export function totalUsage(attempts: readonly Attempt[], nowMs: number): TotalUsage | null {
  let [peakMemoryMiB, cpuMs, wallMs, measured] = [0, 0, 0, 0];
  for (const { usage, startedMs, endedMs } of attempts) {
    if (usage === undefined) continue;
    peakMemoryMiB = Math.max(peakMemoryMiB, usage.peakMemoryMiB);
    cpuMs += usage.cpuMs;
    wallMs += Math.max(0, (endedMs ?? nowMs) - startedMs);
    measured += 1;
  }
  if (measured === 0) return null;
  const meanCpus = wallMs === 0 ? 0 : Math.round((100 * cpuMs) / wallMs) / 100;
  const gpu = totalGpuUsage(attempts, nowMs);
  return { peakMemoryMiB, cpuMs, meanCpus, unmeasured: attempts.length - measured, ...(gpu && { gpu }) };
}

/**
 * Returns the mean use and the peak memory of the GPUs. Executions count by their duration, or a short one that never
 * got to compute would halve the mean.
 */
function totalGpuUsage(attempts: readonly Attempt[], nowMs: number): GpuUsage | null {
  const models = new Set<string>();
  let [weighted, weights] = [0, 0];
  let peakMemoryMiB: number | undefined;
  for (const { usage: { gpu } = { gpu: undefined }, startedMs, endedMs } of attempts) {
    if (gpu === undefined) continue;
    models.add(gpu.model);
    if (gpu.peakMemoryMiB !== undefined) peakMemoryMiB = Math.max(peakMemoryMiB ?? 0, gpu.peakMemoryMiB);
    if (gpu.meanPercent === undefined) continue;
    const weight = Math.max(1, (endedMs ?? nowMs) - startedMs);
    weighted += weight * gpu.meanPercent;
    weights += weight;
  }
  if (models.size === 0) return null;
  return {
    model: [...models].join(' and '),
    ...(weights > 0 && { meanPercent: Math.round(weighted / weights) }),
    ...(peakMemoryMiB !== undefined && { peakMemoryMiB }),
  };
}

/** Describes the GPU of a task in one line. @param spec null: it is unknown */
export function gpuText({ model, meanPercent, peakMemoryMiB }: GpuUsage, spec: TaskSpec | null): string {
  const gpus = spec === null ? 1 : (spec.work.gpus ?? 0);
  const use = meanPercent === undefined ? 'use not reported' : `${meanPercent}% busy on average`;
  const memory =
    peakMemoryMiB === undefined ? 'memory not reported' : `${showMiB(peakMemoryMiB)} of memory at the peak`;
  const scope =
    gpus === 0
      ? ', with other tasks on this GPU included'
      : gpus > 1 && peakMemoryMiB !== undefined
        ? ' on the fullest GPU'
        : '';
  return `${model}, ${use}, ${memory}${scope}`;
}
