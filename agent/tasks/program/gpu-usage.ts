/** Sums up the samples of a task's GPUs. The driver measures whole GPUs, so those of a shared one include other tasks. */
import { type GpuUsage, MAX_GPU_MODEL } from '@synkti/core/tasks/queue/reports/attempt-extras';
import type { GpuSample } from '../../machine/gpu-samples.ts';

export class GpuMeter {
  readonly #devices: readonly number[];
  #model: string | null = null;
  #samples = 0;
  #percentSum = 0;
  #peakMemoryMiB: number | null = null;
  /** The highest use of each GPU since `takeRecentPercents`, by index. */
  readonly #recentPercents = new Map<number, number>();

  /** @param devices the indexes of the task's GPUs */
  constructor(devices: readonly number[]) {
    this.#devices = devices;
  }

  readonly add = (sample: GpuSample | null): void => {
    if (sample === null || !this.#devices.includes(sample.index)) return;
    const { model, percent, memoryMiB } = sample;
    // Readers reject a lease with a value outside its format, so nothing that the driver prints gets there unchecked.
    this.#model ??= model.replace(/[^ -~]/g, '?').slice(0, MAX_GPU_MODEL);
    if (memoryMiB !== null) this.#peakMemoryMiB = Math.max(this.#peakMemoryMiB ?? 0, memoryMiB);
    if (percent === null || percent > 100) return;
    this.#samples++;
    this.#percentSum += percent;
    this.#recentPercents.set(sample.index, Math.max(percent, this.#recentPercents.get(sample.index) ?? 0));
  };

  /** Returns the highest use of each GPU since the previous call. An entry is null if the driver has reported none. */
  takeRecentPercents(): (number | null)[] {
    const percents = this.#devices.map((index) => this.#recentPercents.get(index) ?? null);
    this.#recentPercents.clear();
    return percents;
  }

  /** The use of the GPUs so far, or null before the first sample. */
  get usage(): GpuUsage | null {
    if (this.#model === null) return null;
    return {
      model: this.#model,
      ...(this.#samples > 0 && { meanPercent: Math.round(this.#percentSum / this.#samples) }),
      ...(this.#peakMemoryMiB !== null && { peakMemoryMiB: this.#peakMemoryMiB }),
    };
  }
}
