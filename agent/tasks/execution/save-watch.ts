/** Watches the files and the signal handlers of a program that has a checkpoint folder: see core/tasks/written-files.ts. */

import { readdir } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { listAtRisk } from '@synkti/core/tasks/queue/files/at-risk';
import { checkpointPathOf, hasAutomaticCheckpoints, mayLeaveFiles } from '@synkti/core/tasks/queue/files/task-folders';
import { taskKey } from '@synkti/core/tasks/queue/task';
import { type Look, type WrittenFile, WrittenFiles } from '@synkti/core/tasks/written-files';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../../base/serial-queue.ts';
import { readMarker } from '../checkpoint/marker.ts';
import type { Saver } from '../checkpoint/saver.ts';
import { NS_PER_MS, totalBytes } from '../files/file-info.ts';
import type { Program } from '../program/program.ts';
import type { ExecutionContext } from './execution-options.ts';

export interface SaveWatchOptions
  extends Pick<ExecutionContext, 'spec' | 'fencingToken' | 'restore' | 'note' | 'onEvent'> {
  readonly program: Pick<Program, 'hasHandler'>;
  readonly checkpoints: Pick<Saver, 'savesWorkFolder'> | null;
  readonly markerPath: string;
  readonly checkpointFolder: string;
  readonly listWritten: () => Promise<readonly WrittenFile[]>;
}

const MIN_PAUSE_MS = SECOND_MS;
const MAX_PAUSE_MS = 10 * SECOND_MS;
/** Scanning a large folder is slow, so the pause after a scan lasts at least this multiple of its duration. */
const MIN_PAUSE_FACTOR = 50;
/**
 * A checkpoint or a handoff waits at most this long for a scan. The names from a slower one reach a later write of the
 * lease.
 */
const MAX_DELAY_MS = 200;

export class SaveWatch {
  readonly #options: SaveWatchOptions;
  readonly #startedMs = Date.now();
  readonly #written: WrittenFiles;
  readonly #enqueue = serialQueue();
  #timer: NodeJS.Timeout;
  #program: Look['program'] = 'running';
  #canSave = false;

  constructor(options: SaveWatchOptions) {
    this.#options = options;
    this.#written = new WrittenFiles(options.spec, this.#startedMs, (options.restore?.bytes ?? 0) > 0);
    this.#timer = setTimeout(() => void this.#poll(), MIN_PAUSE_MS);
  }

  /**
   * Scans the files now, so that the lease which commits a checkpoint also names the files that the checkpoint lacks.
   */
  async beforeCommit(): Promise<void> {
    if (this.#program !== 'running' || !mayLeaveFiles(this.#options.spec)) return;
    await Promise.race([this.#look(), sleep(MAX_DELAY_MS)]);
  }

  async close(program: 'stopped' | 'ended'): Promise<void> {
    this.#program = program;
    clearTimeout(this.#timer);
    if (this.#hasNotes) await Promise.race([this.#look(), ...(program === 'stopped' ? [sleep(MAX_DELAY_MS)] : [])]);
  }

  get #hasNotes(): boolean {
    const { spec } = this.#options;
    return mayLeaveFiles(spec) || checkpointPathOf(spec) === '.';
  }

  async #poll(): Promise<void> {
    const { spec, program } = this.#options;
    const startMs = performance.now();
    const by = spec.checkpoint?.notify.by;
    // Many programs that never save have a handler for SIGTERM.
    const mayHaveHandler = !this.#canSave && !hasAutomaticCheckpoints(spec);
    if (mayHaveHandler && (by === 'http' || program.hasHandler(by === 'signal'))) this.#reportCanSave();
    await this.#look();
    if (this.#program !== 'running' || (this.#canSave && !this.#hasNotes)) return;
    const usualMs = Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, (Date.now() - this.#startedMs) / 10));
    const pauseMs = Math.max(usualMs, (performance.now() - startMs) * MIN_PAUSE_FACTOR);
    this.#timer = setTimeout(() => void this.#poll(), pauseMs);
  }

  #reportCanSave(): void {
    const { spec, fencingToken, onEvent } = this.#options;
    this.#canSave = true;
    onEvent({ type: 'task-can-save', task: taskKey(spec), fencingToken });
  }

  /**
   * Scans the task's own files, and reports whether it has saved and which files an interruption would lose. It never
   * rejects.
   */
  #look(): Promise<void> {
    const { spec, fencingToken, markerPath, listWritten, note, onEvent } = this.#options;
    const [program, nowMs] = [this.#program, Date.now()];
    return this.#enqueue(async () => {
      if (this.#options.checkpoints?.savesWorkFolder === true) {
        onEvent({ type: 'files-at-risk', task: taskKey(spec), fencingToken, files: listAtRisk([]), bytes: 0 });
        return;
      }
      // Most programs with automatic checkpoints never save, and need no scan.
      if (hasAutomaticCheckpoints(spec) && (await readdir(this.#options.checkpointFolder).catch(() => [])).length === 0)
        return;
      const files = await listWritten();
      const marker = await readMarker(markerPath).catch(() => null);
      const markedMs = marker && Number(marker.changedNs / NS_PER_MS);
      const { hasSaved, atRisk, notes } = this.#written.observe({
        files,
        markedMs,
        nowMs,
        program,
      });
      if (hasSaved && !this.#canSave) this.#reportCanSave();
      for (const text of notes) note(text);
      if (!mayLeaveFiles(spec)) return;
      const named = listAtRisk(atRisk.map(({ path }) => path));
      onEvent({ type: 'files-at-risk', task: taskKey(spec), fencingToken, files: named, bytes: totalBytes(atRisk) });
    }).catch((error) => {
      // A running program can delete a folder during the scan, so only the last scan is sure to succeed.
      if (program !== 'ended' || !mayLeaveFiles(spec)) return;
      note(`The node cannot tell which files an interruption would lose: ${messageOf(error)}.`);
    });
  }
}
