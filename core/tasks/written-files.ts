/** Decides what the files of a running program show about its saves, and what to tell the user. Times are wall times. */
import { SECOND_MS } from '../units.ts';
import { isAtOrBelow } from './queue/files/file-names.ts';
import { pathsText } from './queue/files/path-list.ts';
import { checkpointPathOf, hasAutomaticCheckpoints, mayLeaveFiles, outputPathOf } from './queue/files/task-folders.ts';
import type { TaskSpec } from './queue/task.ts';
import { isSave } from './resume.ts';

/** A file that this execution has written, or that its checkpoint has restored. */
export interface WrittenFile {
  readonly path: string;
  readonly bytes: number;
  readonly createdMs: number;
  readonly changedMs: number;
  /** True if the user has sent another version of it. */
  readonly replacesSent: boolean;
}

export interface Look {
  readonly files: readonly WrittenFile[];
  /** When the program last replaced its marker, or null if it has not. */
  readonly markedMs: number | null;
  readonly nowMs: number;
  /** `ended` means that the program has exited by itself. */
  readonly program: 'running' | 'stopped' | 'ended';
}

export interface Findings {
  readonly hasSaved: boolean;
  /** The files that the next execution would lack. */
  readonly atRisk: readonly WrittenFile[];
  readonly notes: readonly string[];
}

/** What a program writes this shortly before its end is its final result, which is neither a save nor at risk. */
const ENDING_MS = 3 * SECOND_MS;
/** A program can write a new file in each step. Further names wait for its end. */
const MAX_EARLY_NOTES = 2;
/** Hidden files are mostly the records of tools. */
const HIDDEN = /(^|\/)\./;

const namesOf = (files: readonly WrittenFile[]): string =>
  pathsText({ files: files.length, paths: files.map(({ path }) => path) });

export class WrittenFiles {
  readonly #spec: TaskSpec;
  readonly #startedMs: number;
  readonly #isResumed: boolean;
  /** A program that replaces a file gives it new times, so this keeps the earliest one of each path. */
  #firstWrittenMs: ReadonlyMap<string, number> = new Map();
  #firstSavedMs: number | null = null;
  readonly #named = new Set<string>();
  #noteCount = 0;

  constructor(spec: TaskSpec, startedMs: number, isResumed: boolean) {
    this.#spec = spec;
    this.#startedMs = startedMs;
    this.#isResumed = isResumed;
  }

  observe(look: Look): Findings {
    const { files, markedMs, nowMs } = look;
    const folder = checkpointPathOf(this.#spec) ?? '.';
    const isSaved = ({ path }: WrittenFile): boolean => folder === '.' || isAtOrBelow(path, folder);
    this.#firstWrittenMs = new Map(files.map((file) => [file.path, this.#sinceMs(file)]));
    const saves = files.filter((file) => isSaved(file) && file.bytes > 0);
    const lastSavedMs = markedMs ?? saves.reduce((last, { changedMs }) => Math.max(last, changedMs), 0);
    if (lastSavedMs > 0) {
      this.#firstSavedMs ??= saves.reduce((first, file) => Math.min(first, this.#sinceMs(file)), lastSavedMs);
    }
    const firstSavedMs = this.#firstSavedMs;
    const hasSaved = firstSavedMs !== null;
    if (folder === '.') return { hasSaved, atRisk: [], notes: [...this.#sentNotes(look), ...this.#unsavedNotes(look)] };
    if (!mayLeaveFiles(this.#spec)) return { hasSaved, atRisk: [], notes: [] };
    if (!hasSaved) {
      const notes = hasAutomaticCheckpoints(this.#spec) ? [] : this.#elsewhereNotes(look, folder);
      return { hasSaved, atRisk: [], notes };
    }
    const output = outputPathOf(this.#spec);
    const isResult = ({ path }: WrittenFile): boolean =>
      output !== undefined && (output === '.' || isAtOrBelow(path, output));
    const atRisk = files.filter((file) => !isSaved(file) && (isResult(file) || !HIDDEN.test(file.path)));
    // A file system's clock ticks slowly, so a write directly before or after a save can have the time of that save.
    const isEarly = (ms: number): boolean => ms <= firstSavedMs || ms < Math.max(lastSavedMs, nowMs - ENDING_MS);
    const due = atRisk.filter((file) => !this.#named.has(file.path) && isEarly(this.#sinceMs(file)));
    // While the program runs, one note names all files, because the others would follow in a moment.
    const early = this.#takeUnnamed(due.length > 0 && look.program !== 'ended' ? atRisk : due, look);
    return { hasSaved, atRisk, notes: early.length === 0 ? [] : [riskText(early, folder)] };
  }

  #sinceMs({ path, createdMs, changedMs }: WrittenFile): number {
    return this.#firstWrittenMs.get(path) ?? (createdMs > this.#startedMs ? Math.min(createdMs, changedMs) : changedMs);
  }

  #takeUnnamed(files: readonly WrittenFile[], { program }: Look): readonly WrittenFile[] {
    if (program === 'running' && this.#noteCount >= MAX_EARLY_NOTES) return [];
    const unnamed = files.filter(({ path }) => !this.#named.has(path));
    for (const { path } of unnamed) this.#named.add(path);
    if (unnamed.length > 0) this.#noteCount++;
    return unnamed;
  }

  /** A notebook that runs gets its outputs, and Snakemake's records are sent in order to be continued. */
  #sentNotes(look: Look): string[] {
    const replaced = this.#takeUnnamed(
      look.files.filter(({ path, replacesSent }) => replacesSent && !/\.ipynb$|(^|\/)\.snakemake\//.test(path)),
      look,
    );
    if (replaced.length === 0) return [];
    return [
      `The task changed files that you sent: ${namesOf(replaced)}. If they come from a trial on your machine, the program may have resumed from that trial. To start from the beginning, list them in .synktiignore, and run it again.`,
    ];
  }

  #elsewhereNotes({ files, program, nowMs }: Look, folder: string): string[] {
    const early = files.filter((file) => !HIDDEN.test(file.path) && this.#sinceMs(file) < nowMs - ENDING_MS);
    if (program !== 'ended' || this.#isResumed || early.length === 0) return [];
    return [
      `The task saved nothing in its checkpoint directory ${folder}/, but it wrote ${namesOf(early)}. An interruption would lose such files. To keep all files, use "--checkpoint .".`,
    ];
  }

  #unsavedNotes({ files, program, markedMs, nowMs }: Look): string[] {
    const ranMs = nowMs - this.#startedMs;
    const endingMs = ranMs < ENDING_MS ? 0 : Math.min(ENDING_MS, ranMs / 5);
    const hasSaved = markedMs !== null || (this.#firstSavedMs !== null && this.#firstSavedMs <= nowMs - endingMs);
    // A save that the program has replaced since the last look shows only its latest time, but the user has named this one.
    const pattern = this.#spec.checkpoint?.resume?.pattern;
    const hasNamedSave = pattern !== undefined && files.some(({ path }) => isSave(pattern, path));
    if (program !== 'ended' || hasSaved || hasNamedSave || this.#isResumed) return [];
    return [
      'The task saved nothing while it ran. Unless it saves when it gets a signal, an interruption would start it over. Save its state regularly, for example with synkti.checkpoint.',
    ];
  }
}

function riskText(files: readonly WrittenFile[], folder: string): string {
  const sent = files.filter(({ replacesSent }) => replacesSent);
  const instead = sent.length === 0 ? '' : ` It would find your old version of ${namesOf(sent)} instead.`;
  return `These files are at risk, because they are outside the checkpoint directory ${folder}/: ${namesOf(files)}. After an interruption, the program would resume without them.${instead} To keep all files, use "--checkpoint .".`;
}
