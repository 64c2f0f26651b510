/**
 * Reads the reports of a running program from the folder of its result file.
 *
 * `synkti.report` appends `<time in ms> <rank> <JSON>` to the file `reports`, with one write for each line, which Linux does not
 * mix with those of other processes. The agent may not change that folder, so the program itself deletes the file when it is
 * large (python/synkti/_report.py), and the agent reads the rest through its descriptor.
 *
 * Other programs only replace the result file. Each version that the agent sees counts as a report.
 */
import { closeSync, type FSWatcher, fstatSync, lstatSync, watch } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ExactJson } from '@synkti/aws/tasks/exact-json';
import { nestingDepth } from '@synkti/core/tasks/queue/fields';
import { MAX_SERIES, type Numbers } from '@synkti/core/tasks/queue/reports/curves';
import { MIB } from '@synkti/core/units';
import { readRange } from '../checkpoint/copies.ts';
import { openIn } from '../checkpoint/task-files.ts';

export type OnReport = (timeMs: number, numbers: Numbers, rank: string) => void;

const POLL_MS = 200;
/** One look reads this much of a file, so that no program can keep the agent busy. */
const READ_BYTES = MIB;
/** A program deletes `reports` at 8 MiB, so this many looks reach the end. */
const LAST_LOOKS = 10;
/** After reading the result file, the agent rests for this multiple of the time that it took. */
const REST_FACTOR = 10;
const MAX_DEPTH = 100;

export class ReportReader {
  readonly #resultPath: string;
  readonly #onReport: OnReport;
  readonly #timer: NodeJS.Timeout;
  #watcher: FSWatcher | undefined;
  /** The current `reports`, after the previous one, to which a process that had it open can still add a line. */
  readonly #files: { readonly fd: number; readonly inode: number; offset: number }[] = [];
  #version = '';
  #restsUntilMs = 0;
  #isClosed = false;

  constructor(resultPath: string, onReport: OnReport) {
    this.#resultPath = resultPath;
    this.#onReport = onReport;
    this.#timer = setInterval(() => this.look(), POLL_MS).unref();
    try {
      this.#watcher = watch(dirname(resultPath), (_, name) => name === basename(resultPath) && this.look()).on(
        'error',
        () => {},
      );
    } catch {
      // The machine has run out of file watches, so only the timer finds a report.
    }
    this.look();
  }

  /** Passes on the new reports. */
  look(): void {
    try {
      if (!this.#isClosed) this.#readNew();
    } catch {
      // The task has removed or locked its folder. Nothing but the curves depends on this.
    }
  }

  #readNew(): void {
    this.#openJournal();
    if (this.#files.length === 0 && performance.now() >= this.#restsUntilMs) this.#readResult();
    for (const file of this.#files) {
      const bytes = readRange(
        file.fd,
        file.offset,
        Math.max(0, Math.min(READ_BYTES, fstatSync(file.fd).size - file.offset)),
      );
      const end = bytes.lastIndexOf('\n') + 1;
      file.offset += end === 0 && bytes.length === READ_BYTES ? READ_BYTES : end;
      for (const [, timeMs, rank = '', json = ''] of bytes
        .toString('utf8', 0, end)
        .matchAll(/^(\d{1,15}) (\d{0,9}) (.*)$/gm))
        this.#report(Number(timeMs), json, rank);
      // The newer file waits for its turn.
      if (bytes.length === READ_BYTES) return;
    }
  }

  /** Reads the last reports of a program that has ended. */
  close(): void {
    clearInterval(this.#timer);
    this.#watcher?.close();
    this.#restsUntilMs = 0;
    for (let count = 0; count < LAST_LOOKS * Math.max(1, this.#files.length); count++) this.look();
    this.#isClosed = true;
    for (const { fd } of this.#files) closeSync(fd);
  }

  #open(name: string): number | null {
    const folder = dirname(this.#resultPath);
    // Most tasks have neither file, and this is the cheapest way to see that.
    if (lstatSync(join(folder, name), { throwIfNoEntry: false }) === undefined) return null;
    return openIn({ checkpointFolder: folder, workFolder: folder }, name);
  }

  #openJournal(): void {
    const fd = this.#open('reports');
    if (fd === null) return;
    const inode = fstatSync(fd).ino;
    if (this.#files.some((file) => file.inode === inode)) closeSync(fd);
    else this.#files.push({ fd, inode, offset: 0 });
    for (const old of this.#files.splice(0, this.#files.length - 2)) closeSync(old.fd);
    // No line gets lost between two polls, so the agent need not wake up for each.
    this.#watcher?.close();
  }

  #readResult(): void {
    const startMs = performance.now();
    const fd = this.#open(basename(this.#resultPath));
    if (fd === null) return;
    try {
      const { size, mtimeMs } = fstatSync(fd);
      const text = size > READ_BYTES ? '' : readRange(fd, 0, size).toString();
      // `report` writes its line first, so this result may be the first line of a file that has just appeared.
      this.#openJournal();
      const version = `${mtimeMs} ${text}`;
      if (text === '' || version === this.#version || this.#files.length > 0) return;
      this.#version = version;
      this.#report(Math.round(mtimeMs), text.trim(), '');
    } finally {
      closeSync(fd);
      this.#restsUntilMs = performance.now() + (performance.now() - startMs) * REST_FACTOR;
    }
  }

  #report(timeMs: number, json: string, rank: string): void {
    const numbers = new Map<string, number>();
    (nestingDepth(json) > MAX_DEPTH ? null : ExactJson.parse(json))?.visitLeaves((name, leaf) => {
      const value = typeof leaf === 'object' && 'digits' in leaf ? Number(leaf.digits) : leaf;
      const isWanted = typeof value === 'number' && (numbers.size < MAX_SERIES || name === 'step');
      if (isWanted) numbers.set(name === '' ? 'result' : name, value);
      return true;
    });
    if (numbers.size > 0) this.#onReport(timeMs, numbers, rank);
  }
}
