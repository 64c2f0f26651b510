/**
 * Remembers which files of a folder `tasks get --live` has written, for which task, and how it left them. Each write adds
 * a line, so that a command that is killed loses nothing, and two commands can share a folder.
 */
import { appendFileSync, type BigIntStats, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathProblem } from '@synkti/core/tasks/queue/fields';
import { jsonIn } from '@synkti/core/text/json';

/** The names of the ledger and of all temporary files start with this. */
export const LEDGER_NAME = '.synkti-live';
const MAX_OUTDATED_LINES = 10_000;

const lineOf = (entry: readonly [path: string, stamp: string]): string => `\n${JSON.stringify(entry)}`;

export class Ledger {
  readonly #path: string;
  readonly #owner: string;
  readonly #stamps = new Map<string, string>();

  /** @param owner identifies the task */
  constructor(folder: string, owner: string) {
    this.#path = join(folder, LEDGER_NAME);
    this.#owner = owner;
    const lines = existsSync(this.#path) ? readFileSync(this.#path, 'utf8').split('\n') : [];
    for (const entry of lines.map(jsonIn)) {
      const [path, stamp] = Array.isArray(entry) ? entry : [];
      if (typeof path === 'string' && pathProblem(path) === null) this.#stamps.set(path, String(stamp));
    }
    if (lines.length - this.#stamps.size <= MAX_OUTDATED_LINES) return;
    writeFileSync(`${this.#path}-new`, [...this.#stamps].map(lineOf).join(''));
    renameSync(`${this.#path}-new`, this.#path);
  }

  get paths(): readonly string[] {
    return [...this.#stamps.keys()];
  }

  /** True if a download for this task has written the file, and nobody has edited it since. */
  owns(path: string, stats: BigIntStats | undefined): boolean {
    return stats?.isFile() === true && this.#stamps.get(path) === this.#stampOf(stats);
  }

  /** Notes in the ledger's file that this task's download has written a file, with its size and time. */
  record(path: string, stats: BigIntStats): void {
    this.#stamps.set(path, this.#stampOf(stats));
    appendFileSync(this.#path, lineOf([path, this.#stampOf(stats)]));
  }

  #stampOf({ size, mtimeNs }: BigIntStats): string {
    return `${this.#owner} ${size} ${mtimeNs}`;
  }
}
