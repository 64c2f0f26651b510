/** Records the trace (trace.ts) of the task of `synkti run --rehearse`, by looking into the folders of its nodes. */
import { createHash } from 'node:crypto';
import { closeSync, constants, lstatSync, openSync, readdirSync, readSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { isDraft } from '@synkti/core/tasks/marked-state';
import { MIB } from '@synkti/core/units';
import type { AwsEmulator } from '@synkti/emulator';
import { readAgentEvents } from '../tasks/own/agent-events.ts';
import { executionKey } from '../tasks/own/facts.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import type { Sighting, Trace } from './trace.ts';

/** These limits keep the watch from slowing down the program. Beyond them, a trace is only less exact. */
const MAX_ENTRIES = 2_000;
const MAX_SIGHTINGS = 100_000;
const MAX_LOG_BYTES = MIB / 4;
const SAMPLE_BYTES = MIB / 16;
const MIN_PAUSE_FACTOR = 10;
const IGNORED = /^(\.git|\.?venv|node_modules|__pycache__|\.synkti-draft-.*)$/;

export class TraceWatch {
  readonly #cloud: AwsEmulator;
  readonly #tasks: TaskRun;
  /** By fencing token. */
  readonly #executions = new Map<number, ExecutionWatch>();

  constructor(cloud: AwsEmulator, tasks: TaskRun) {
    this.#cloud = cloud;
    this.#tasks = tasks;
  }

  get trace(): Trace {
    return [...this.#executions.values()];
  }

  poll(): void {
    const key = this.#tasks.ownSpecs[0]?.key ?? '';
    const { holder = null, fencingToken = 0 } = this.#tasks.stored(key)?.lease ?? {};
    if (holder !== null && !this.#executions.has(fencingToken)) {
      const events = readAgentEvents(this.#cloud).get(key) ?? [];
      const started = events.find((one) => one.code === 'task-started' && one.fencingToken === fencingToken);
      // agent/tasks/execution/execution-folders.ts defines this path, and those below it.
      const root = join(this.#cloud.runDir, holder, 'state/tasks', executionKey(key, fencingToken));
      if (started !== undefined) this.#executions.set(fencingToken, new ExecutionWatch(root, started.atMs));
    }
    [...this.#executions.values()].at(-1)?.poll();
  }

  /** Stops the clock of the current execution, because a fault is about to end it. */
  onFault(): void {
    [...this.#executions.values()].at(-1)?.stopClock();
  }
}

class ExecutionWatch {
  readonly sightings: Sighting[] = [];
  hasGaps = false;
  readonly #root: string;
  readonly #startedMs: number;
  #stoppedMs: number | null = null;
  #logBytes = 0;
  /** The last change time of each file that the program has written. */
  readonly #changedMs = new Map<string, number>();
  #nextScanMs = 0;

  constructor(root: string, startedMs: number) {
    this.#root = root;
    this.#startedMs = startedMs;
  }

  get ranMs(): number {
    const clockMs = (this.#stoppedMs ?? Date.now()) - this.#startedMs;
    return Math.max(clockMs, this.sightings.at(-1)?.atMs ?? 0);
  }

  stopClock(): void {
    this.#stoppedMs ??= Date.now();
  }

  poll(): void {
    if (this.sightings.length >= MAX_SIGHTINGS) {
      this.hasGaps = true;
      return;
    }
    const startMs = performance.now();
    const found = [...this.#newLines(), ...this.#newMarker()];
    if (startMs >= this.#nextScanMs) {
      found.push(...this.#newFiles());
      this.#nextScanMs = startMs + (performance.now() - startMs) * MIN_PAUSE_FACTOR;
    }
    for (const one of found.sort((a, b) => a.atMs - b.atMs)) this.sightings.push(one);
  }

  #newLines(): Sighting[] {
    const path = join(this.#root, 'task.log');
    const stats = statsOf(path);
    if (stats === null || stats.size === this.#logBytes) return [];
    // A log shrinks when the node rotates it.
    const from = Math.max(stats.size < this.#logBytes ? 0 : this.#logBytes, stats.size - MAX_LOG_BYTES);
    this.hasGaps ||= from !== this.#logBytes;
    const text = read(path, from, stats.size - from).toString('latin1');
    this.#logBytes = from + text.lastIndexOf('\n') + 1;
    const lines = text.split('\n').slice(0, -1);
    const atMs = stats.ctimeMs - this.#startedMs;
    return lines.flatMap((value) => (value.startsWith('synkti: ') ? [] : { kind: 'line', atMs, path: '', value }));
  }

  #newMarker(): Sighting[] {
    const [marker, request] = ['consistent', 'request'].map((name) =>
      this.#statsIfChanged(join(this.#root, 'marker', name)),
    );
    const stats = marker ?? request ?? null;
    return stats === null ? [] : [{ kind: 'marker', atMs: stats.ctimeMs - this.#startedMs, path: '', value: '' }];
  }

  #newFiles(): Sighting[] {
    const work = join(this.#root, 'work');
    return listFiles(work).flatMap((path): Sighting[] => {
      const stats = this.#statsIfChanged(join(work, path));
      if (stats === null || stats.size === 0) return [];
      const hash = createHash('sha256');
      for (const from of [0, Math.max(0, stats.size - SAMPLE_BYTES)])
        hash.update(read(join(work, path), from, SAMPLE_BYTES));
      return [
        { kind: 'file', atMs: stats.ctimeMs - this.#startedMs, path, value: `${stats.size} ${hash.digest('hex')}` },
      ];
    });
  }

  #statsIfChanged(path: string): Stats | null {
    const stats = statsOf(path);
    if (stats === null || stats.ctimeMs <= (this.#changedMs.get(path) ?? this.#startedMs)) return null;
    this.#changedMs.set(path, stats.ctimeMs);
    return stats;
  }
}

/** The running program can remove an entry at any time, and those of a container belong to its root user. */
function orElse<T>(fallback: T, attempt: () => T): T {
  try {
    return attempt();
  } catch {
    return fallback;
  }
}

const statsOf = (path: string): Stats | null => orElse(null, () => lstatSync(path));

const read = (path: string, position: number, length: number): Buffer =>
  orElse(Buffer.alloc(0), () => {
    const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    try {
      const buffer = Buffer.alloc(length);
      return buffer.subarray(0, readSync(file, buffer, 0, length, position));
    } finally {
      closeSync(file);
    }
  });

/** A folder with more entries than the limit leaves is skipped, so that a data set does not displace the checkpoints. */
function listFiles(root: string): string[] {
  const [folders, files]: [string[], string[]] = [[''], []];
  for (const folder of folders) {
    const entries = orElse([], () => readdirSync(join(root, folder), { withFileTypes: true }));
    if (folders.length + files.length + entries.length > MAX_ENTRIES) continue;
    for (const entry of entries.filter(({ name }) => !IGNORED.test(name) && !isDraft(name))) {
      if (entry.isDirectory()) folders.push(join(folder, entry.name));
      else if (entry.isFile()) files.push(join(folder, entry.name));
    }
  }
  return files;
}
