/**
 * Writes the contents of checkpoints, as chunks in packs (core/tasks/chunks).
 *
 * A changed file is read from its first byte to its last, and only the digests decide which chunks are uploaded. Each
 * transfer job reads the bytes for one pack: either several small files, or the next part of a large file's segment. It
 * reports the digests, learns which chunks the bucket lacks, and uploads those from its memory. A segment needs one job
 * after another, because each starts at the last cut of the one before. Segments and batches run side by side.
 */
import { randomBytes } from 'node:crypto';
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { rangesOf, type Transfer } from '@synkti/aws/transfer';
import { SEGMENT_BYTES } from '@synkti/core/tasks/chunks/boundaries';
import { type Chunk, type ChunkContent, inBatches, layOutPack, PACK_BYTES } from '@synkti/core/tasks/chunks/chunk';
import { planCompaction } from '@synkti/core/tasks/chunks/compaction';
import { PackLedger } from '@synkti/core/tasks/chunks/ledger';
import { planReads } from '@synkti/core/tasks/chunks/reads';
import { manifestObjects } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { type ChunkedFile, type ManifestFile, packsOf } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { checkpointPrefix, manifestKey } from '@synkti/core/tasks/queue/keys';
import type { CheckpointRef, Run } from '@synkti/core/tasks/queue/task';
import { Damaged, type FilePiece, type SelectChunks } from '../../transfer/jobs.ts';
import { FileChanged, type SourceFile, toFileRef, type Uploader } from '../bucket/upload.ts';
import { totalBytes } from '../files/file-info.ts';

export interface SaveAttempt {
  readonly seq: number;
  readonly deadlineMs: number;
  readonly signal: AbortSignal;
  /** The bytes of files that this attempt has read, and the bytes of contents that it has uploaded. */
  readonly cost: { readBytes: number; sentBytes: number };
}

interface ChunkWriterOptions {
  readonly task: Run;
  readonly fencingToken: number;
  readonly uploader: Uploader;
  readonly transfer: Pick<Transfer, 'list'>;
}

/** A small file, or a segment of a large one. */
interface Segment extends FilePiece {
  readonly bytes: number;
  /** The chunks that have been read and stored so far. */
  readonly chunks: ChunkContent[];
}

/**
 * The most files that one job reads. More files would make the messages of a job large, and leave cores without work.
 */
const MAX_FILES_PER_PACK = 2_000;

export class ChunkWriter {
  readonly #options: ChunkWriterOptions;
  readonly #ledger: PackLedger;
  /** True until the objects that earlier holders have left are known. */
  #mustList: boolean;

  /** @param inherited the files of these states, from which the execution starts */
  constructor(options: ChunkWriterOptions, inherited: readonly ManifestFile[], states: readonly CheckpointRef[]) {
    this.#options = options;
    this.#ledger = new PackLedger(options.task, options.fencingToken, {
      states,
      keys: [...packsOf(inherited).keys(), ...states.flatMap(({ manifest }) => manifestObjects(manifest, true))],
      chunks: inherited.flatMap(({ chunks = [] }) => chunks),
    });
    // The first holder of a run has no predecessor that could have left objects behind, so it needs no listing.
    this.#mustList = options.fencingToken > 1;
  }

  /** Returns an entry with the current location of its content, or null if a new manifest cannot refer to that content. */
  locate(entry: ManifestFile): ChunkedFile | null {
    if (entry.chunks === undefined) return null;
    return entry.chunks.every((chunk) => this.#ledger.find(chunk.sha256) === chunk)
      ? entry
      : this.#entryOf(entry, entry.chunks);
  }

  /**
   * Reads the files, uploads the contents that the bucket lacks, and returns an entry for each file.
   * @param skipsChanged if true, a file that changes meanwhile gets null. Otherwise, that throws FileChanged
   */
  async upload(files: readonly SourceFile[], attempt: SaveAttempt, skipsChanged: boolean) {
    // All links to a file share one reading of it. The files in a spool have one inode, but are no links.
    const contentIdentity = (file: SourceFile): SourceFile | bigint =>
      file.access?.by === 'offset' ? file : file.inode;
    const segments = new Map<SourceFile | bigint, Segment[]>();
    for (const file of files)
      if (!segments.has(contentIdentity(file))) segments.set(contentIdentity(file), splitIntoSegments(file));
    const batches = inBatches([...segments.values()].flat(), PACK_BYTES, MAX_FILES_PER_PACK);
    const claimed = new Set<string>();
    await this.#options.uploader.forEachPack(batches, (batch) =>
      this.#uploadBatch(batch, attempt, claimed).catch((error) => {
        if (!(skipsChanged && error instanceof FileChanged)) throw error;
      }),
    );
    return files.map((file) => {
      const chunks = segments.get(contentIdentity(file))?.flatMap((segment) => segment.chunks) ?? [];
      // A chunk is also missing if it was left to a job whose own file has changed.
      const entry = totalBytes(chunks) === file.bytes ? this.#entryOf(file, chunks) : null;
      if (entry === null && !skipsChanged) throw new FileChanged(`${file.path} changed during the transfer`);
      return entry;
    });
  }

  /** May move the contents of a save's entries, to free space. It stops when the signal aborts, and never rejects. */
  async compact(entries: readonly ManifestFile[], attempt: SaveAttempt, maxBytes: number): Promise<void> {
    const needed = new Set<Chunk>();
    for (const entry of entries) for (const chunk of this.locate(entry)?.chunks ?? []) needed.add(chunk);
    const atOnce = this.#options.uploader.maxConcurrentPacks;
    // A save is complete without compaction, and the next one tries again.
    await inParallel(planCompaction(needed, maxBytes), (chunks) => this.#repack(chunks, attempt), { atOnce }).catch(
      () => {},
    );
  }

  /** Keeps the manifests of save `seq` and these contents for as long as that save is kept. */
  retain(seq: number, entries: readonly ManifestFile[], hasQuietState: boolean): void {
    const { task, fencingToken } = this.#options;
    this.#ledger.retain(seq, packsOf(entries).keys());
    this.#ledger.retain(seq, manifestObjects(manifestKey(task, fencingToken, seq), hasQuietState));
  }

  /** Returns the keys that neither the checkpoints in `keep` nor later ones need, until their deletion is recorded. */
  async findGarbage(keep: readonly CheckpointRef[], signal: AbortSignal): Promise<readonly string[]> {
    this.#ledger.prune(keep);
    // If the listing fails, the known garbage is deleted all the same, and the next call lists again.
    if (this.#mustList && this.#ledger.knowsAllNeeded) await this.#listLeftovers(signal).catch(() => {});
    return this.#ledger.garbage;
  }

  recordDeletions(keys: readonly string[]): void {
    this.#ledger.recordDeletions(keys);
  }

  async #listLeftovers(signal: AbortSignal): Promise<void> {
    const { task, transfer } = this.#options;
    for (let token: string | null = null; this.#mustList;) {
      const page = await transfer.list(null, checkpointPrefix(task), token, signal);
      this.#ledger.recordListing(page.objects.map(({ key }) => key));
      this.#mustList = page.more;
      token = page.next ?? null;
    }
  }

  #entryOf({ path, bytes, mode }: Omit<ChunkedFile, 'chunks'>, contents: readonly ChunkContent[]): ChunkedFile | null {
    const chunks = contents.map(({ sha256 }) => this.#ledger.find(sha256));
    return chunks.every((chunk) => chunk !== undefined) ? { path, bytes, mode, chunks } : null;
  }

  #newKey({ seq }: SaveAttempt): string {
    return this.#ledger.newPackKey(seq, randomPackName());
  }

  /**
   * Reads a batch of segments, and uploads their new chunks in as many packs as that takes.
   * @param claimed the digests of the chunks that running jobs are uploading, so that no other job uploads them too
   */
  async #uploadBatch(batch: readonly Segment[], attempt: SaveAttempt, claimed: Set<string>): Promise<void> {
    const { uploader } = this.#options;
    const unreadPart = ({ file, start, end, chunks }: Segment): FilePiece => ({
      file,
      start: start + totalBytes(chunks),
      end,
    });
    for (let pieces = batch.map(unreadPart); pieces.some(({ start, end }) => start < end);) {
      await uploader.uploadPack(attempt.signal, async (run) => {
        const key = this.#newKey(attempt);
        const selected: ChunkContent[] = [];
        let readChunks: Parameters<SelectChunks>[0] = [];
        const isNew = (chunk: ChunkContent): boolean => {
          if (claimed.has(chunk.sha256) || this.#ledger.find(chunk.sha256) !== undefined) return false;
          claimed.add(chunk.sha256);
          selected.push(chunk);
          return true;
        };
        try {
          await run({ type: 'pack', pieces, key }, async (chunksByPiece) => {
            readChunks = chunksByPiece;
            return chunksByPiece.flat().map(isNew);
          });
          this.#ledger.recordChunks(layOutPack(key, selected));
        } finally {
          for (const { sha256 } of selected) claimed.delete(sha256);
        }
        for (const [index, chunks] of readChunks.entries()) batch[index]?.chunks.push(...chunks);
        const cost = { readBytes: totalBytes(readChunks.flat()), sentBytes: totalBytes(selected) };
        attempt.cost.readBytes += cost.readBytes;
        attempt.cost.sentBytes += cost.sentBytes;
        return cost;
      });
      pieces = batch.map(unreadPart);
    }
  }

  /**
   * Copies chunks into a new pack. If an old pack is damaged or missing, it forgets those packs instead of throwing.
   */
  async #repack(chunks: readonly Chunk[], attempt: SaveAttempt): Promise<void> {
    const ranges = planReads(chunks);
    try {
      await this.#options.uploader.repack(attempt.signal, async (run) => {
        const key = this.#newKey(attempt);
        await run({ type: 'repack', ranges, key });
        this.#ledger.recordChunks(
          layOutPack(
            key,
            ranges.flatMap((range) => range.chunks),
          ),
        );
      });
      attempt.cost.sentBytes += totalBytes(chunks);
    } catch (error) {
      if (!(error instanceof Damaged) && classify(error).kind !== 'not-found') throw error;
      // Somebody has deleted or changed a pack. A checkpoint that referred to it could not be restored.
      this.#ledger.forgetPacks(new Set(ranges.map(({ key }) => key)));
    }
  }
}

export const randomPackName = (): string => randomBytes(8).toString('hex');

function splitIntoSegments(source: SourceFile): Segment[] {
  const file = toFileRef(source);
  return rangesOf(file.bytes, SEGMENT_BYTES).map(({ first, last }) => ({
    file,
    start: first,
    end: last + 1,
    bytes: last + 1 - first,
    chunks: [],
  }));
}
