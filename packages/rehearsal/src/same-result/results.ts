/** Fetches the results of a run from its bucket, before the emulator stops. */
import { isUtf8 } from 'node:buffer';
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { constants, copyFile, mkdir, open, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { inParallel } from '@synkti/aws/parallel';
import { resultIn, resultTextOf } from '@synkti/aws/tasks/result';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { logKey, notesKey } from '@synkti/core/tasks/queue/keys';
import { printedTail } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { MIB } from '@synkti/core/units';
import { listOutput } from '@synkti/jobs/download';
import type { OwnTask } from '../tasks/own/facts.ts';
import type { EarlyFiles } from './early-files.ts';
import { countPrintedEarlier, lastVersionOf } from './trace.ts';

/** The contents are in a local file whose name is the digest, so equal results of several runs take no more space. */
export interface Stored {
  readonly sha256: string;
  readonly bytes: number;
  readonly lines: number;
  /** True if it has no zero byte, so that its lines mean something. */
  readonly isText?: boolean;
}

/** The files of a task by their paths in its output folder, and the parts of its log that count as results. */
export type Files = ReadonlyMap<string, Stored>;

/** What the tasks of one run have left. */
export interface Results {
  readonly tasks: readonly OwnTask[];
  /** By the key of each task that is done. */
  readonly files: ReadonlyMap<string, Files>;
  /** By the key of each task that a fault has hit. */
  readonly early?: ReadonlyMap<string, EarlyFiles> | undefined;
}

export const LOG = '(log)';
export const LAST_LINE = '(last line)';
const RESULT_FILE = '(result file)';

const NEWLINE = 0x0a;
const MAX_TEXT_BYTES = MIB;
/** Python writes the time of the source and its absolute path into these files, and checkpoints leave them out. */
const BYTECODE = /(^|\/)__pycache__\//;

interface Ending {
  /** The last lines of the log that count. */
  readonly lines: readonly string[];
  /** The last line, or the contents of the result file. */
  readonly result: string;
}

export class ResultStore {
  readonly #folder: string;
  /** For each task, what the first run has printed at its end. */
  readonly #endings = new Map<string, Ending>();

  constructor(folder: string) {
    this.#folder = folder;
  }

  readonly pathOf = ({ sha256 }: Stored): string => join(this.#folder, sha256);

  /** Null: the file is binary, or too large for a comparison of its fields. */
  readonly textOf = (file: Stored): string | null => {
    if (file.bytes > MAX_TEXT_BYTES) return null;
    const contents = readFileSync(this.pathOf(file));
    return isUtf8(contents) && !contents.includes(0) ? contents.toString() : null;
  };

  /**
   * Returns the files of each task that is done. The first call must be for a run without a fault.
   * @param bytesBeforeEnd see endings.ts
   * @param earlierShapes after a late fault, the shapes of the lines that earlier executions have printed
   */
  async fetch(
    store: QueueStore,
    tasks: readonly OwnTask[],
    bytesBeforeEnd: (task: OwnTask) => number | null,
    earlierShapes: ReadonlySet<string> = new Set(),
  ): Promise<ReadonlyMap<string, Files>> {
    const results = new Map<string, Files>();
    for (const task of tasks) {
      const { key, lease } = task;
      if (lease?.state !== 'done') continue;
      const listed = lease.output === undefined ? [] : (await listOutput(store, lease, lease.output)).files;
      const files = await inParallel(
        listed.filter(({ path }) => !BYTECODE.test(path)),
        async (file) => [file.path, await this.#keep((write) => store.copy(file.key, write))] as const,
      );
      const ownResult = (await resultTextOf(store, lease)) ?? '';
      // Beside an output folder, a log mostly has durations and progress. Only a last line in JSON is a result there.
      const isPrinted = task.output === null || task.printsResult === true;
      const { lines: ending, result } = isPrinted
        ? this.#endingOf(
            task,
            await readLog(store, lease, printedTail(lease)),
            ownResult,
            bytesBeforeEnd(task),
            earlierShapes,
          )
        : { lines: [], result: ownResult };
      const hasLastLine = isPrinted ? result !== '' : resultIn(result).result !== null;
      if (lease.resultFile !== undefined)
        files.push([RESULT_FILE, await this.#keep((write) => write(Buffer.from(ownResult)))]);
      else if (hasLastLine) files.push([LAST_LINE, await this.#keep((write) => write(Buffer.from(`${result}\n`)))]);
      if (ending.length > 0)
        files.push([LOG, await this.#keep((write) => write(Buffer.from(`${ending.join('\n')}\n`, 'latin1')))]);
      results.set(key, new Map(files));
    }
    return results;
  }

  /** Writes the log, the notes, and the output of each task into a folder of the user. */
  async export(store: QueueStore, { tasks, files }: Results, folder: string): Promise<void> {
    await mkdir(folder, { recursive: true });
    for (const { key, lease } of tasks) {
      if (lease !== null) await writeFile(join(folder, `${key}.log`), await readLog(store, lease), 'latin1');
      const notes = lease === null ? null : await store.get(notesKey(lease, lease.fencingToken));
      if (notes !== null) await writeFile(join(folder, `${key}.notes`), notes.body);
      for (const [path, file] of files.get(key) ?? []) {
        if (path === LOG || path === LAST_LINE) continue;
        await this.copy(file, join(folder, key, path));
      }
    }
  }

  async copy(file: Stored, target: string): Promise<void> {
    await mkdir(dirname(target), { recursive: true });
    await copyFile(this.pathOf(file), target, constants.COPYFILE_FICLONE);
  }

  /** Returns the lines that count: all if the task starts again after a fault, and none if only the last one does. */
  #endingOf(
    { key, checkpoint }: OwnTask,
    log: string,
    lastLine: string,
    bytesBeforeEnd: number | null,
    earlierShapes: ReadonlySet<string>,
  ): Ending {
    const all = programLines(log);
    if (checkpoint === null) return { lines: all.length > 1 ? all : [], result: lastLine };
    // A resumed program draws only the rest of its progress bar.
    const [lines, result] = [all.map(lastVersionOf), lastVersionOf(lastLine)];
    // The first run fixes the count. Endings of different lengths would differ even if the results were equal.
    const ownCount = Math.max(1, programLines(log.slice(bytesBeforeEnd ?? log.length)).length);
    const first = this.#endings.get(key) ?? { lines: lines.slice(-ownCount), result };
    this.#endings.set(key, first);
    const count = first.lines.length;
    const earlier = countPrintedEarlier(first.lines, lines, earlierShapes);
    const own = lines.slice(Math.max(0, lines.length - (count - earlier)));
    return {
      lines: count > 1 ? [...first.lines.slice(0, earlier), ...own] : [],
      result: earlier > 0 && earlier === count ? first.result : result,
    };
  }

  async #keep(copy: (write: (chunk: Uint8Array) => Promise<void>) => Promise<unknown>): Promise<Stored> {
    const path = join(this.#folder, randomUUID());
    const file = await open(path, 'wx');
    const hash = createHash('sha256');
    let [bytes, lines, isText] = [0, 0, true];
    await copy(async (chunk) => {
      hash.update(chunk);
      bytes += chunk.length;
      isText &&= !chunk.includes(0);
      for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, at + 1)) lines++;
      await file.writeFile(chunk);
    }).finally(() => file.close());
    const stored = { sha256: hash.digest('hex'), bytes, lines, isText };
    await rename(path, this.pathOf(stored));
    return stored;
  }
}

/** Returns the log of the last execution with one character for each byte. Only a long log has an object. */
async function readLog(store: QueueStore, lease: Lease, tail = lease.tail): Promise<string> {
  const chunks: Uint8Array[] = [];
  const isLong = await store.copy(logKey(lease, lease.fencingToken), async (chunk) => void chunks.push(chunk));
  return (isLong ? Buffer.concat(chunks) : Buffer.from(tail)).toString('latin1');
}

/** The agent adds lines about restores and saves to the log, which differ between the runs on purpose. */
const programLines = (log: string): string[] =>
  log === ''
    ? []
    : log
        .replace(/\n$/, '')
        .split('\n')
        .filter((line) => !line.startsWith('synkti: '));
