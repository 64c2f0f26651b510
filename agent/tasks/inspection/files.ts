/** Answers `tasks get --live`: goes through the files in rounds, and sends the bytes that the client lacks. */
import type { BigIntStats } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { digestOf } from '@synkti/aws/chunk-digests';
import { pause } from '@synkti/aws/pause';
import { sumOf } from '@synkti/core/sum';
import { BLOCK_BYTES, type CopiedFile } from '@synkti/core/tasks/inspection/blocks';
import type { End } from '@synkti/core/tasks/inspection/frames';
import { type Aliases, namesOf } from '@synkti/core/tasks/inspection/paths';
import type { Question } from '@synkti/core/tasks/inspection/protocol';
import { pathProblem } from '@synkti/core/tasks/queue/fields';
import { toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { checkpointPathOf, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { several } from '@synkti/core/text/format';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { isGone } from '../files/open-folder.ts';
import type { Answer } from './answer.ts';
import type { InspectedExecution, StartedExecution } from './subject.ts';
import { type FoundFile, LEADS_OUTSIDE, type TaskTree, TreeWalk, whyUnreadable } from './tree.ts';

interface SentFile extends CopiedFile {
  /** While the file has this stamp, it is not read again. */
  readonly stamp?: string;
}

const ROUND_MS = SECOND_MS;
/** The pause after a round is at least this multiple of its work, so that a large folder takes little from the task. */
const PAUSE_FACTOR = 5;
/** While the node is busy, this much is read in a second. */
const BUSY_READ_BYTES = 8 * MIB;
/**
 * A file's stamp is trusted only if the file has not changed for this long. A second write within one tick of the file
 * system's clock would leave the stamp as it is.
 */
const SETTLED_MS = 50;
const MAX_NOTES = 20;

const metadataStamp = ({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string => `${ino} ${size} ${mtimeNs} ${ctimeNs}`;

/** Maps each name by which the task knows one of its folders to that folder's path in the working folder. */
function folderAliases({ spec, visible }: StartedExecution): Aliases {
  const checkpoint = spec.suspend === true ? undefined : checkpointPathOf(spec);
  const pairs = [
    [visible.workFolder, '.'],
    [visible.checkpointFolder, checkpoint],
    ['$SYNKTI_CHECKPOINT_DIR', checkpoint],
    [visible.outputFolder, outputPathOf(spec)],
    ['$SYNKTI_OUTPUT_DIR', outputPathOf(spec)],
  ] as const;
  return pairs.flatMap(([name, path]) => (path === undefined ? [] : [[toRaw(name), toRaw(path)] as const]));
}

export class FileSender {
  readonly #subject: InspectedExecution;
  readonly #answer: Answer;
  readonly #tree: TaskTree;
  readonly #notes = new Set<string>();
  readonly #buffer = Buffer.allocUnsafe(BLOCK_BYTES);
  #sent: ReadonlyMap<string, SentFile>;
  readonly #writers: StartedExecution['program']['writers'];
  #lastRound = '';
  #sentFiles = 0;
  #readBytes = 0;
  #waitedMs = 0;

  constructor(subject: InspectedExecution, started: StartedExecution, answer: Answer, copy: readonly CopiedFile[]) {
    this.#subject = subject;
    this.#answer = answer;
    this.#writers = started.program.writers;
    this.#tree = {
      workFolder: started.folders.workFolder,
      aliases: folderAliases(started),
      user: started.program.user,
    };
    this.#sent = new Map(copy.map((file) => [file.path, file]));
  }

  /** Sends the changed files at a path, once, or with `follows` in rounds until the program has ended. */
  async send({ path, follows }: Question<'files'>): Promise<End> {
    const names = namesOf(toRaw(path), this.#tree.aliases);
    if (names === null || names.includes('..')) return { reason: 'refused', why: LEADS_OUTSIDE };
    for (;;) {
      const isLast = !follows || this.#subject.ended.aborted;
      const startMs = performance.now();
      this.#waitedMs = 0;
      try {
        await this.#sendRound(names, follows);
      } catch (error) {
        if (this.#subject.isClosed) return { reason: 'gone', why: 'this execution of the task has ended' };
        if (!isGone(error)) return { reason: 'refused', why: whyUnreadable(error) };
        if (!follows)
          return {
            reason: 'refused',
            why: `it does not exist${/[*?]/.test(path) ? ', and patterns are not expanded' : ''}. ${await this.#describeTop()}`,
          };
        if (this.#notes.size === 0) this.#note(`Waiting for the task to create ${path}. ${await this.#describeTop()}.`);
      }
      if (isLast) return { reason: 'done' };
      const workMs = performance.now() - startMs - this.#waitedMs;
      await pause(Math.max(ROUND_MS, PAUSE_FACTOR * workMs), this.#subject.ended);
    }
  }

  async #describeTop(): Promise<string> {
    const names = await new TreeWalk(this.#tree).top().catch(() => null);
    if (names === null) return 'Paths start at the working directory';
    return `The working directory ${names.length === 0 ? 'is empty' : `has ${several(names, 10)}`}`;
  }

  async #sendRound(names: readonly string[], follows: boolean): Promise<void> {
    const sent = new Map<string, SentFile>();
    await this.#awaitTurn();
    // A write through a mapping rarely changes a file's times. If the mappings are hidden, the last round reads all files.
    const [mapped, isLast] = [this.#writers.mappedInodes(), this.#subject.ended.aborted];
    for await (const entry of new TreeWalk(this.#tree).files(names)) {
      if ('isEscaped' in entry) {
        this.#note(`${entry.path.slice(0, 200)} has escapes in place of characters that not every system allows.`);
        continue;
      }
      const file =
        'whyNot' in entry
          ? entry.whyNot
          : await this.#sendIfChanged(entry, follows, mapped?.has(entry.stats.ino) ?? isLast);
      if (typeof file === 'string') this.#note(`${entry.path.slice(0, 200)} is left out, because ${file}.`);
      else if (file !== null) sent.set(file.path, file);
    }
    // If the folders were deleted meanwhile, the round is incomplete.
    await this.#awaitTurn();
    this.#sent = sent;
    const round = `${sent.size} ${this.#sentFiles}`;
    const size = sumOf([...sent.values()], (file) => file.size);
    if (round !== this.#lastRound) this.#answer.add({ type: 'round', files: sent.size, size });
    this.#lastRound = round;
  }

  /**
   * Sends the blocks of a file that the client lacks. Returns what the client now has, or why the file cannot be read,
   * or null if it is gone.
   */
  async #sendIfChanged(
    { path, stats, open }: FoundFile,
    follows: boolean,
    isMapped: boolean,
  ): Promise<SentFile | string | null> {
    const known = this.#sent.get(path);
    if (!isMapped && known?.stamp === metadataStamp(stats)) return known;
    const problem = pathProblem(path);
    if (problem !== null) return `its path ${problem}`;
    const handle = await open().catch((error) => (isGone(error) ? null : whyUnreadable(error)));
    if (handle === null || typeof handle === 'string') return handle;
    try {
      const before = await handle.stat({ bigint: true });
      const isSettled = !isMapped && Date.now() - Number(before.ctimeMs) > SETTLED_MS;
      const file = { path, ...(await this.#sendBlocks(handle, Number(before.size), known)) };
      if (file.blocks.join() !== known?.blocks.join()) {
        this.#answer.add({ type: 'file', path, size: file.size, isExecutable: (before.mode & 0o100n) !== 0n });
        this.#sentFiles++;
      }
      if (!follows && (await handle.stat({ bigint: true })).mtimeNs !== before.mtimeNs) {
        this.#note(`The task wrote to ${path} during the download, so the copy may be incomplete.`);
      }
      return isSettled ? { ...file, stamp: metadataStamp(before) } : file;
    } finally {
      await handle.close();
    }
  }

  async #sendBlocks(handle: FileHandle, maxBytes: number, known?: CopiedFile): Promise<Omit<CopiedFile, 'path'>> {
    const blocks: string[] = [];
    let size = 0;
    while (size < maxBytes && size % BLOCK_BYTES === 0) {
      await this.#awaitTurn();
      const { bytesRead } = await handle.read(this.#buffer, 0, Math.min(BLOCK_BYTES, maxBytes - size), size);
      if (bytesRead === 0) break;
      const block = this.#buffer.subarray(0, bytesRead);
      const [digest, knownDigest] = [digestOf(block), known?.blocks[blocks.length]];
      if (digest !== knownDigest) {
        const knownBytes = (known?.size ?? 0) - size;
        const hasGrown =
          knownBytes > 0 && knownBytes < bytesRead && digestOf(block.subarray(0, knownBytes)) === knownDigest;
        const start = hasGrown ? knownBytes : 0;
        this.#answer.add({ type: 'data', offset: size + start }, block.subarray(start));
      }
      blocks.push(digest);
      size += bytesRead;
      this.#readBytes += bytesRead;
    }
    return { size, blocks };
  }

  async #awaitTurn(): Promise<void> {
    const startMs = performance.now();
    if (this.#readBytes >= BUSY_READ_BYTES) {
      this.#readBytes = 0;
      await this.#answer.giveWay();
    }
    await this.#answer.awaitRoom();
    this.#waitedMs += performance.now() - startMs;
    if (this.#subject.isClosed) throw new Error('the folders are gone');
  }

  #note(text: string): void {
    if (this.#notes.has(text) || this.#notes.size > MAX_NOTES) return;
    this.#notes.add(text);
    this.#answer.add({ type: 'note', text: this.#notes.size > MAX_NOTES ? 'Further files have such problems.' : text });
  }
}
