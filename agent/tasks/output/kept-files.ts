/** Uploads the files of an execution that no output has: see core/tasks/queue/files/kept-files.ts. */

import { setMaxListeners } from 'node:events';
import type { Transfer } from '@synkti/aws/transfer';
import { MAX_FILES } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { storedName } from '@synkti/core/tasks/queue/files/file-names';
import {
  KEPT_SUMMARY_MS,
  type KeptFiles,
  type LeftOut,
  MAX_KEPT_BYTES,
  MAX_LISTED_ENTRIES,
  MAX_REASON_LENGTH,
  NOTHING_KEPT,
  OUTSIDE_FOLDERS,
  splitBySize,
  writeKeptFiles,
} from '@synkti/core/tasks/queue/files/kept-files';
import { listPaths } from '@synkti/core/tasks/queue/files/path-list';
import { KEPT, keptKey, keptPrefix } from '@synkti/core/tasks/queue/keys';
import { type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { hasPrivateContent, hasPrivateName, MAX_KEY_BYTES } from '@synkti/core/text/credentials';
import { messageOf } from '@synkti/core/text/error-message';
import { showBytes } from '@synkti/core/text/format';
import { mapConcurrently, withDeadline } from '../bucket/requests.ts';
import type { Uploader } from '../bucket/upload.ts';
import { type FileInfo, totalBytes } from '../files/file-info.ts';
import { joinRaw, readRegularFile } from '../files/open-folder.ts';
import { childPath, type Skips } from '../files/scan.ts';
import { type FileList, type FileSource, FileUpload, listFiles } from './file-sets.ts';

interface KeeperOptions {
  readonly spec: Run;
  readonly fencingToken: number;
  readonly home: string;
  readonly isAfterSuccess?: true;
  readonly uploader: Pick<Uploader, 'uploadTo' | 'putJson'>;
  readonly nowMs: () => number;
  readonly note: (text: string) => void;
  /** Tests use smaller limits. */
  readonly maxBytes?: number;
  readonly maxEntries?: number;
}

export interface KeptSource extends FileSource {
  /** Where the folder is, unless it is the working folder. Only its regular files count then. */
  readonly place?: keyof typeof OUTSIDE_FOLDERS;
}

export interface FileSelection {
  readonly sources: readonly KeptSource[];
  /** What the bucket has of earlier executions, if that counts toward the limits. */
  readonly earlier?: KeptTotals;
}

type KeptTotals = Pick<KeptFiles, 'files' | 'bytes'>;

/** Returns the number and the size of the files that earlier executions of this run have kept. */
export async function readKeptSoFar({
  spec,
  transfer,
}: {
  spec: Run;
  transfer: Pick<Transfer, 'list'>;
}): Promise<KeptTotals> {
  const amount = { files: 0, bytes: 0 };
  for (let token: string | null = null; ;) {
    const page = await transfer.list(null, `${KEPT}${taskKey(spec)}/`, token, AbortSignal.timeout(KEPT_SUMMARY_MS));
    amount.files += page.objects.length;
    amount.bytes += totalBytes(page.objects);
    if (!page.more) return amount;
    token = page.next ?? null;
  }
}

interface KeptFile extends FileInfo {
  /** The path as the task would write it, if the file is outside the working folder. */
  readonly outsidePath?: string;
}

export class FileKeeper {
  readonly #options: KeeperOptions;
  readonly #timeUp = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #upload: Promise<void> | null = null;
  #entryCount = 0;
  readonly #files: KeptFile[] = [];
  readonly #links: KeptFiles['links'][number][] = [];
  readonly #emptyFolders: string[] = [];
  /** The paths that are not kept, by their reason. */
  readonly #leftOut = new Map<string, string[]>();
  #firstFailure: string | undefined;

  constructor(options: KeeperOptions) {
    this.#options = options;
    setMaxListeners(0, this.#timeUp.signal);
  }

  /**
   * Uploads files until `byMs`, and then the summary. A further call only moves that deadline. It never rejects.
   * @param awaited if not null, a user waits for the summary and these fields of it, so there is one even without files
   */
  keep(
    select: () => Promise<FileSelection>,
    byMs: number,
    awaited: Pick<KeptFiles, 'checkpoint'> | null = null,
  ): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#timeUp.abort(), Math.max(0, byMs - this.#options.nowMs()));
    const onError = (error: unknown): undefined =>
      void this.#options.note(`The files that the task left are not kept: ${messageOf(error)}.`);
    this.#upload ??= select()
      .then((selection) => this.#keep(selection))
      .catch(onError)
      .then((kept) => (kept || awaited ? this.#putSummary({ ...(kept ?? NOTHING_KEPT), ...awaited }) : undefined))
      .catch(onError);
    return this.#upload;
  }

  /** Aborts the upload, and resolves when no file is read any longer. */
  async close(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timeUp.abort();
    await this.#upload;
  }

  async #keep({ sources, earlier = NOTHING_KEPT }: FileSelection): Promise<KeptFiles | null> {
    const { spec, fencingToken, maxBytes = MAX_KEPT_BYTES } = this.#options;
    this.#entryCount = earlier.files;
    for (const source of sources) {
      const top = source.place === undefined ? '' : OUTSIDE_FOLDERS[source.place];
      const skips = this.#withEntryLimit(source.skips, top);
      // One folder must not cost the files of the others.
      await listFiles({ ...source, skips }, (part) => this.#take(part, source, top)).catch((error) =>
        this.#leaveOut(messageOf(error).slice(0, MAX_REASON_LENGTH), top || '.'),
      );
    }
    if (this.#files.length === 0 && this.#leftOut.size === 0) return null;

    const { fitting, others } = splitBySize(this.#files, maxBytes - earlier.bytes);
    for (const { path } of others.toReversed()) this.#leaveOut(`the limit is ${showBytes(maxBytes)}`, path);
    const failed = new Set<FileInfo>();
    const upload = new FileUpload('kept files', {
      ...this.#options,
      prefix: keptPrefix(spec, fencingToken),
      progress: this.#options,
      signal: this.#timeUp.signal,
      onFailure: (file, error) => {
        failed.add(file);
        this.#leaveOut(this.#reasonFor(error), file.path);
      },
    });
    await upload.add(fitting);
    const outside = listPaths(fitting.flatMap((file) => (failed.has(file) ? [] : (file.outsidePath ?? []))).sort());
    return {
      ...upload.sent,
      emptyFolders: this.#emptyFolders,
      links: this.#links,
      leftOut: [...this.#leftOut].map(([reason, paths]): LeftOut => ({ files: 1, paths, ...listPaths(paths), reason })),
      ...(outside && { outside }),
    };
  }

  async #take({ scan, files, omitted }: FileList, { place }: KeptSource, top: string): Promise<void> {
    const own = place === undefined ? files : files.filter(({ path }) => scan.files.has(path));
    const isPrivate = await mapConcurrently(own, (file) => this.#holdsCredentials(file));
    for (const [index, file] of own.entries()) {
      const path = childPath(top, file.path);
      if (isPrivate[index]) this.#leaveOut('they can hold credentials', path);
      else this.#files.push({ ...file, path, ...(place && { outsidePath: `${place}/${file.path}` }) });
    }
    if (place !== undefined) return;
    for (const path of omitted) {
      const target = scan.links.get(path);
      if (target !== undefined && this.#links.length < MAX_LISTED_ENTRIES) this.#links.push({ path, target });
      else this.#leaveOut('special files and links to other places are not kept', path);
    }
    for (const path of scan.emptyFolders) {
      if (this.#emptyFolders.length < MAX_LISTED_ENTRIES) this.#emptyFolders.push(path);
      else this.#leaveOut(`the limit is ${MAX_LISTED_ENTRIES} empty folders`, path);
    }
  }

  /** The raw path of a link is that of its target. A file that cannot be read fails in its upload. */
  async #holdsCredentials({ path, rawPath, bytes }: FileInfo): Promise<boolean> {
    if (hasPrivateName(path) || hasPrivateName(rawPath)) return true;
    if (bytes === 0 || bytes > MAX_KEY_BYTES || this.#timeUp.signal.aborted) return false;
    const content = await readRegularFile(joinRaw(this.#options.home, rawPath), MAX_KEY_BYTES).catch(() => null);
    return content !== null && hasPrivateContent(rawPath, content.toString('latin1'));
  }

  async #putSummary(kept: KeptFiles): Promise<void> {
    const { spec, fencingToken, uploader, isAfterSuccess } = this.#options;
    await withDeadline(KEPT_SUMMARY_MS, null, (signal) =>
      uploader.putJson(
        keptKey(spec, fencingToken),
        writeKeptFiles({ ...kept, ...(isAfterSuccess && { isAfterSuccess }) }),
        signal,
      ),
    );
  }

  #withEntryLimit(skips: Skips, top: string): Skips {
    const { maxEntries = MAX_FILES } = this.#options;
    return (rawPath) => {
      if (skips(rawPath)) return true;
      if (++this.#entryCount <= maxEntries) return false;
      const path = childPath(top, rawPath.split('/').map(storedName).join('/'));
      this.#leaveOut(`the limit is ${maxEntries} files and folders`, path);
      return true;
    };
  }

  /** Errors can name their files, so only the first one is a reason. Otherwise, the summary would have no bound. */
  #reasonFor(error: unknown): string {
    if (this.#timeUp.signal.aborted) return 'the time for the upload was over';
    this.#firstFailure ??= `the upload failed (${messageOf(error).slice(0, MAX_REASON_LENGTH / 2)})`;
    return this.#firstFailure;
  }

  #leaveOut(reason: string, path: string): void {
    const paths = this.#leftOut.get(reason);
    if (paths === undefined) this.#leftOut.set(reason, [path]);
    else paths.push(path);
  }
}
