/** Lists the working folders and the local data of old and new tasks, so that `--continue` can compare them. */
import { etagOf, type QueueStore } from '@synkti/aws/tasks/store';
import { listWorkdir } from '@synkti/aws/tasks/workdir-listing';
import type { Transfer } from '@synkti/aws/transfer';
import { zipListing } from '@synkti/aws/zip';
import { type PlacedData, placeData, withContinuedTimes } from '@synkti/core/tasks/continuation/data';
import type { Listing } from '@synkti/core/tasks/continuation/edits';
import { localDataOf, localDataUrl } from '@synkti/core/tasks/queue/data/data-urls';
import { type LocalListing, listingKey, parseListing } from '@synkti/core/tasks/queue/data/local-data';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { digestOf, type HashedData } from '../data/local-data.ts';
import type { PackedFolder } from '../upload/workdir.ts';

export interface BucketAccess {
  readonly store: QueueStore;
  readonly transfer: Pick<Transfer, 'get'>;
}

/** Returns a function that calls `read` only once for each key, and then returns the same result. */
export function memoize<A, T>(keyOf: (argument: A) => unknown, read: (argument: A) => T): typeof read {
  const known = new Map<unknown, T>();
  return (argument) => {
    const key = keyOf(argument);
    if (!known.has(key)) known.set(key, read(argument));
    return known.get(key) as T;
  };
}

/** Returns a key that is equal for two tasks only if they have the same files. */
export const filesKey = ({ workdir, data }: TaskSpec): string =>
  JSON.stringify([workdir?.sha256, workdir?.dataLinks, data]);

/**
 * Lists the files of tasks, from the current submission if it has them, and otherwise from the bucket. It caches each
 * listing.
 */
export class TaskFiles {
  readonly #bucket: BucketAccess;
  readonly #folders: readonly PackedFolder[];
  readonly #uploads: HashedData[];

  constructor(bucket: BucketAccess, folders: readonly PackedFolder[], data: readonly HashedData[]) {
    this.#bucket = bucket;
    this.#folders = folders;
    this.#uploads = [...data];
  }

  /** Returns the archive of a task's working folder, if it belongs to this submission. */
  archiveOf({ workdir }: TaskSpec): Buffer | undefined {
    return this.#folders.find(({ sha256 }) => sha256 === workdir?.sha256)?.body;
  }

  /** Lists the working folder of a task. Returns null if the bucket has lost the archive. */
  readonly workdirOf = memoize(
    ({ workdir }: TaskSpec) => workdir?.sha256,
    async (spec): Promise<Listing | null> => {
      const { store, transfer } = this.#bucket;
      const archive = this.archiveOf(spec);
      if (archive !== undefined) return zipListing(archive);
      if (spec.workdir !== undefined && (await etagOf(store, workdirKey(spec.workdir.sha256))) === null) return null;
      return listWorkdir(transfer, spec.workdir, new AbortController().signal);
    },
  );

  /**
   * Lists the local data of a task, by its path in the working folder. If the bucket has lost a listing, its files are
   * missing here, so all files in their place count as new.
   */
  readonly dataOf = memoize(
    filesKey,
    async (spec): Promise<PlacedData> => placeData(spec, await Promise.all(spec.data.map(this.#listingOf))),
  );

  readonly #listingOf = memoize(
    (url: string) => url,
    async (url): Promise<LocalListing | null> => {
      const digest = localDataOf(url)?.listing;
      if (digest === undefined) return null;
      const text = this.uploadOf(url)?.listing.toString() ?? (await this.#bucket.store.get(listingKey(digest)))?.body;
      const listing = parseListing(text ?? '');
      return listing.ok ? listing.value : null;
    },
  );

  /** Returns the local data behind a URL, if this submission uploads it. */
  uploadOf(url: string): HashedData | undefined {
    const digest = localDataOf(url)?.listing;
    return this.#uploads.find(({ sha256 }) => sha256 === digest);
  }

  /**
   * Gives a task listings of its own, in which only edited files are newer than the sources' results. Nodes cache data by
   * its listing, so other tasks with the same folder see no change, and nodes of each release apply the times.
   */
  async withDataTimes(task: TaskSpec, sources: readonly TaskSpec[], editedMs: number): Promise<TaskSpec> {
    if (sources.length === 0) return task;
    const old = await Promise.all(new Set(sources.map(this.dataOf)));
    const entries = sources.reduce((most, { data }) => Math.max(most, data.length), 0);
    const timed = withContinuedTimes(await this.dataOf(task), old, editedMs, entries);
    const listings = await Promise.all(task.data.map(this.#listingOf));
    const data = task.data.map((url, index) => {
      const [local, upload] = [localDataOf(url), this.uploadOf(url)];
      if (local === null || upload === undefined) return url;
      const files = timed.flatMap(({ entry, file }) => (entry === index ? file : []));
      const listing = Buffer.from(JSON.stringify({ ...listings[index], files }));
      const sha256 = digestOf(listing);
      const timedUrl = localDataUrl({ ...local, listing: sha256 });
      if (this.uploadOf(timedUrl) === undefined) this.#uploads.push({ ...upload, listing, sha256 });
      return timedUrl;
    });
    return { ...task, data };
  }
}
