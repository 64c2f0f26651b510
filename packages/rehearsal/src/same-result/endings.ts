/**
 * Finds the lines that a program prints at its end. They are the result of a task without an output folder. A resumed
 * program rightly prints other lines before them, such as the step at which it starts.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { OwnTask } from '../tasks/own/facts.ts';
import type { TaskRun } from '../tasks/task-run.ts';

/** The end is this share of the running time. A late fault can fall into it: see `countPrintedEarlier` in trace.ts. */
const END_SHARE = 0.1;

export class EndingWatch {
  readonly #runDir: string;
  readonly #tasks: TaskRun;
  /** For each task, when its log has grown, and to which size. */
  readonly #sizes = new Map<string, { readonly atMs: number; readonly bytes: number }[]>();

  constructor(runDir: string, tasks: TaskRun) {
    this.#runDir = runDir;
    this.#tasks = tasks;
  }

  poll(): void {
    for (const { key, checkpoint, output, printsResult } of this.#tasks.ownSpecs) {
      const lease = checkpoint !== null && (output === null || printsResult) ? this.#tasks.stored(key)?.lease : null;
      if (lease?.holder == null) continue;
      // agent/tasks/execution/execution-folders.ts defines this path.
      const path = join(this.#runDir, lease.holder, 'state/tasks', `${key}.${lease.fencingToken}`, 'task.log');
      const bytes = sizeOf(path);
      if (bytes === null) continue;
      const sizes = this.#sizes.get(key) ?? [];
      this.#sizes.set(key, sizes);
      if (sizes.at(-1)?.bytes !== bytes) sizes.push({ atMs: Date.now(), bytes });
    }
  }

  /** Returns how many bytes the log had before the end began. Null: that is unknown. */
  bytesBeforeEnd({ key, lease, events }: OwnTask): number | null {
    const sizes = this.#sizes.get(key) ?? [];
    const [first] = sizes;
    // The lease ends only after the uploads, which can take longer than the program.
    const exit = events.find(
      ({ code, fencingToken }) => code === 'task-exited' && fencingToken === lease?.fencingToken,
    );
    // A log shrinks when the node rotates it.
    const hasShrunk = sizes.some(({ bytes }, index) => bytes < (sizes[index - 1]?.bytes ?? 0));
    if (first === undefined || exit === undefined || hasShrunk) return null;
    const fromMs = exit.atMs - END_SHARE * (exit.atMs - first.atMs);
    return sizes.findLast(({ atMs }) => atMs <= fromMs)?.bytes ?? null;
  }
}

/** Null: the file does not exist, or belongs to the root user of a booted node. */
function sizeOf(path: string): number | null {
  try {
    return statSync(path).size;
  } catch {
    return null;
  }
}
