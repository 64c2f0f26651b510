/**
 * Watches a running task. It tells the worker when the task replaces its checkpoint marker, how large the checkpoint
 * folder is, what the program has used, and whether it is active. It logs the program's exit, and a warning when a process
 * uses more memory than its task declared. It also keeps the copy of the task's log in the bucket up to date.
 */

import { type FSWatcher, watch } from 'node:fs';
import { basename } from 'node:path';
import type { Usage } from '@synkti/core/tasks/queue/task';
import type { ActivitySample } from '@synkti/core/tasks/worker/running/activity';
import { SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../../base/serial-queue.ts';
import { watchGpus } from '../../machine/gpu-samples.ts';
import { readMarker } from '../checkpoint/marker.ts';
import type { Saver } from '../checkpoint/saver.ts';
import { LiveLog } from '../output/live-log.ts';
import { watchOutput } from '../program/activity.ts';
import { GpuMeter } from '../program/gpu-usage.ts';
import type { Program } from '../program/program.ts';
import { sampleIntervalMs } from '../program/usage.ts';
import type { ExecutionFolders } from './execution-folders.ts';
import type { ExecutionOptions } from './execution-options.ts';
import { SaveWatch, type SaveWatchOptions } from './save-watch.ts';

interface MonitorOptions
  extends SaveWatchOptions,
    Pick<ExecutionFolders, 'markerFolder' | 'logPath'>,
    Pick<ExecutionOptions, 'devices' | 'log' | 'transfer'> {
  readonly task: string;
  readonly program: Program;
  /** The execution's checkpoints, or null if the task has no checkpoint folder. */
  readonly checkpoints: Saver | null;
}

const POLL_MS = 10 * SECOND_MS;
/** The interval during a drain, and for a task without a marker, whose quiet states can be short. */
const FAST_POLL_MS = SECOND_MS;
/** Scanning a large folder is slow, so the pause after a poll lasts at least this multiple of the poll's duration. */
const MIN_PAUSE_FACTOR = 20;

export class Monitor {
  /** The watch on the program's files and signal handlers, or null if the task has no checkpoint folder. */
  readonly saves: SaveWatch | null;
  readonly #options: MonitorOptions;
  readonly #markerWatcher: FSWatcher | null;
  readonly #liveLog: LiveLog;
  #pollTimer: NodeJS.Timeout | undefined;
  #pollIntervalMs = POLL_MS;
  #lastMarkerId: string | null = null;
  readonly #enqueue = serialQueue();
  /** The marker check that is waiting to start, or null. Further requests share it. */
  #queuedCheck: Promise<void> | null = null;
  readonly #startedMs = performance.now();
  #sampleTimer: NodeJS.Timeout | undefined;
  #usage: Usage | null = null;
  readonly #gpus: GpuMeter;
  readonly #stopWatchingGpus: (() => void) | null;
  #usageReportedMs = this.#startedMs;
  readonly #hasNewOutput: () => boolean;
  /** The marker and the state of the checkpoint folder at the last report. */
  #reportedSave = '';
  #isClosed = false;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#markerWatcher = options.checkpoints?.onMarkerReplaced === undefined ? null : this.#watchMarker();
    this.saves = options.checkpoints?.onMarkerReplaced === undefined ? null : new SaveWatch(options);
    this.#liveLog = new LiveLog(options);
    this.#hasNewOutput = watchOutput(options.logPath);
    const { devices = [], program, log, task, fencingToken } = options;
    void program.ended.then(({ exitCode }) => log('info', 'task-exited', { task, fencingToken, exitCode }));
    this.#gpus = new GpuMeter(devices);
    this.#stopWatchingGpus = devices.length === 0 ? null : watchGpus(this.#gpus.add);
    this.#schedulePoll(0);
    this.#scheduleSample(0);
  }

  /** What the program has used up to the last sample, or null if there is none. */
  get usage(): Usage | null {
    const gpu = this.#gpus.usage;
    return this.#usage && { ...this.#usage, ...(gpu && { gpu }) };
  }

  /** Polls more often from now on, because the worker plans its last save from the folder's size. */
  onNodeDraining(): void {
    this.#pollIntervalMs = FAST_POLL_MS;
    this.#options.checkpoints?.onNodeDraining?.();
    this.#schedulePoll(0);
  }

  /** Stops watching, after the program has ended. */
  async close(wasStopped: boolean): Promise<void> {
    clearTimeout(this.#sampleTimer);
    this.#stopWatchingGpus?.();
    this.#liveLog.close();
    this.#options.checkpoints?.onProgramEnded?.();
    // The task may have replaced its marker just before it exited.
    await this.#checkMarker();
    this.#isClosed = true;
    this.#markerWatcher?.close();
    clearTimeout(this.#pollTimer);
    await this.saves?.close(wasStopped ? 'stopped' : 'ended');
  }

  #watchMarker(): FSWatcher | null {
    const { markerFolder, markerPath } = this.#options;
    // Each report of the program changes this folder too.
    const isOther = (name: string | null): boolean => name !== null && name !== basename(markerPath);
    try {
      return watch(markerFolder, (_, name) => isOther(name) || void this.#checkMarker()).on('error', () => {});
    } catch {
      // The machine has run out of file watches. Polling still detects a new marker, only later.
      return null;
    }
  }

  /**
   * Reports a new marker, if there is one. The checks run one at a time, so that the worker learns of a new marker
   * before it learns of the program's exit.
   */
  #checkMarker(): Promise<void> {
    this.#queuedCheck ??= this.#enqueue(() => {
      this.#queuedCheck = null;
      return this.#reportNewMarker();
    });
    return this.#queuedCheck;
  }

  async #reportNewMarker(): Promise<void> {
    const { task, fencingToken, checkpoints, markerPath, onEvent } = this.#options;
    if (this.#isClosed || checkpoints?.onMarkerReplaced === undefined) return;
    const marker = await readMarker(markerPath).catch(() => null);
    if (marker === null || marker.id === this.#lastMarkerId) return;
    this.#lastMarkerId = marker.id;
    // The snapshot comes first, because the task will soon resume writing.
    await checkpoints.onMarkerReplaced();
    if (!this.#isClosed) onEvent({ type: 'task-marked', task, fencingToken, progress: marker.progress });
  }

  #schedulePoll(delayMs: number): void {
    clearTimeout(this.#pollTimer);
    if (!this.#isClosed) this.#pollTimer = setTimeout(() => void this.#poll(), delayMs);
  }

  async #poll(): Promise<void> {
    const { task, fencingToken, checkpoints, onEvent } = this.#options;
    const startMs = performance.now();
    await this.#checkMarker();
    const size = (await checkpoints?.measure()) ?? null;
    if (size !== null && !this.#isClosed) {
      onEvent({ type: 'task-size', task, fencingToken, changedBytes: size.changedBytes, bytes: size.bytes });
    }
    const intervalMs = checkpoints?.usesMarkers === false ? FAST_POLL_MS : this.#pollIntervalMs;
    this.#schedulePoll(Math.max(intervalMs, (performance.now() - startMs) * MIN_PAUSE_FACTOR));
  }

  #scheduleSample(minDelayMs: number): void {
    const delayMs = Math.max(minDelayMs, sampleIntervalMs(performance.now() - this.#startedMs));
    this.#sampleTimer = setTimeout(() => this.#sample(), delayMs);
  }

  #sample(): void {
    const { task, fencingToken, spec, program, log, onEvent } = this.#options;
    const startMs = performance.now();
    const wasWithinLimit = (this.#usage?.peakMemoryMiB ?? 0) <= spec.memoryMiB;
    this.#usage = program.sampleUsage();
    const { usage } = this;
    this.#scheduleSample((performance.now() - startMs) * MIN_PAUSE_FACTOR);
    if (usage === null) return;
    if (wasWithinLimit && usage.peakMemoryMiB > spec.memoryMiB) {
      log('warn', 'task-over-memory', { task, memoryMiB: usage.peakMemoryMiB, limitMiB: spec.memoryMiB });
    }
    if (startMs - this.#usageReportedMs < POLL_MS) return;
    const sample = this.#sampleActivity(usage, this.#usageReportedMs);
    this.#usageReportedMs = startMs;
    onEvent({ type: 'task-usage', task, fencingToken, usage });
    onEvent({ type: 'task-activity', task, fencingToken, sample });
  }

  #sampleActivity({ cpuMs }: Usage, sinceMs: number): ActivitySample {
    const { spec, checkpoints } = this.#options;
    const save = `${this.#lastMarkerId} ${checkpoints?.writeStamp}`;
    const hasWritten = this.#hasNewOutput() || save !== this.#reportedSave;
    this.#reportedSave = save;
    const percents = this.#gpus.takeRecentPercents();
    // A node that cannot detect its GPUs assigns none, but the task may still use one.
    const hasUnknownGpu = percents.length === 0 && ((spec.work.gpus ?? 0) > 0 || spec.gpuMemoryMiB > 0);
    return {
      hasWritten,
      cpuMs,
      gpuPercents: hasUnknownGpu ? [null] : percents,
      isPaused: (checkpoints?.frozenUntilMs ?? 0) > sinceMs,
    };
  }
}
