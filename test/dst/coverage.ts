/**
 * Counts the stories that take each branch of a cluster's decisions, with the block coverage of V8. A check can only catch a
 * mistake in a rule that some story reaches.
 */
import { readFileSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';

const ROOT = new URL('../../', import.meta.url).href;
const FOLDERS = ['node', 'release', 'slots', 'launches', 'fallback', 'scaling'].map((name) => `core/${name}/`);
/** A story that takes a branch does not always depend on its result, so one is not enough. */
const ENOUGH_STORIES = 5;

export interface Branch {
  readonly line: number;
  readonly text: string;
  readonly stories: number;
}

/** V8 omits a block that ran as often as the one around it, so its blocks differ between stories. This counts by character. */
export class FileCoverage {
  readonly #source: string;
  readonly #stories: Uint32Array;
  /** The end of each block that V8 has reported, by its start. */
  readonly #blocks = new Map<number, number>();
  readonly #functionStarts = new Set<number>();

  constructor(source: string) {
    this.#source = source;
    this.#stories = new Uint32Array(source.length);
  }

  /** @param weight the number of stories for which this run counts */
  add(functions: readonly Pick<Profiler.FunctionCoverage, 'ranges'>[], weight = 1): void {
    for (const {
      ranges: [whole],
    } of functions)
      if (whole !== undefined) this.#functionStarts.add(whole.startOffset);
    const ranges = functions.flatMap((one) => one.ranges);
    const taken = new Uint8Array(this.#source.length);
    const outerFirst = ranges.toSorted((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset);
    for (const { startOffset, endOffset, count } of outerFirst) {
      taken.fill(Number(count > 0), startOffset, endOffset);
      this.#blocks.set(startOffset, Math.min(endOffset, this.#blocks.get(startOffset) ?? endOffset));
    }
    for (let at = 0; at < taken.length; at++) if (taken[at]) this.#stories[at] = (this.#stories[at] ?? 0) + weight;
  }

  /** The branches inside one that no story takes are unknown, so they count as one. */
  get branches(): Branch[] {
    return [...this.#blocks]
      .sort(([a], [b]) => a - b)
      .flatMap(([start, end]) => {
        // V8 can omit an optimized function, so only a count of zero is exact. The branch that calls it has its own.
        if (this.#functionStarts.has(start) && this.#stories[start] !== 0) return [];
        const text = this.#source.slice(start, end).replace(/^(\s|\}|\/\/.*)+/, '');
        const line = this.#source.slice(0, end - text.length).split('\n').length;
        return text === '' ? [] : { line, text: text.replace(/\s+/g, ' '), stories: this.#stories[start] ?? 0 };
      });
  }
}

export class Coverage {
  readonly #session = new Session();
  readonly #files = new Map<string, FileCoverage>();

  /** V8 counts blocks only in the code that it compiles afterwards. */
  async start(load: () => Promise<unknown>): Promise<void> {
    this.#session.connect();
    await this.#session.post('Profiler.enable');
    await this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
    await load();
    // What runs while a module loads is part of every story.
    await this.count(ENOUGH_STORIES);
  }

  /** Counts what has run since the last call. */
  async count(weight = 1): Promise<void> {
    for (const { url, functions } of (await this.#session.post('Profiler.takePreciseCoverage')).result) {
      if (!FOLDERS.some((folder) => url.startsWith(ROOT + folder))) continue;
      const path = url.slice(ROOT.length);
      // The loader replaces types with spaces, so the positions are those of the file.
      const file = this.#files.get(path) ?? new FileCoverage(readFileSync(new URL(url), 'utf8'));
      this.#files.set(path, file);
      file.add(functions, weight);
    }
  }

  /** Lists the branches that too few stories take, and then the totals of each folder. */
  report(): string[] {
    const all = [...this.#files]
      .sort(([a], [b]) => a.localeCompare(b))
      .flatMap(([path, { branches }]) => branches.map((branch) => ({ path, ...branch })));
    const totals = [...FOLDERS, 'core/'].map((folder) => {
      const counts = all.filter(({ path }) => path.startsWith(folder)).map(({ stories }) => stories);
      const never = counts.filter((count) => count === 0).length;
      const rarely = counts.filter((count) => count < ENOUGH_STORIES).length - never;
      const name = FOLDERS.includes(folder) ? folder : 'together';
      return `${name.padEnd(15)}${counts.length} branches, ${never} never taken, ${rarely} in fewer than ${ENOUGH_STORIES} stories`;
    });
    const rare = all.filter(({ stories }) => stories < ENOUGH_STORIES);
    return [
      ...rare.map(({ stories, path, line, text }) => `${stories}  ${path}:${line}  ${text.slice(0, 70)}`),
      ...totals,
    ];
  }
}
