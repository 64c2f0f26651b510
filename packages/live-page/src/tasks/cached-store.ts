/**
 * Reads the queue for a page that polls it. It keeps open objects, leases, and usage reports until a listing shows that
 * they have changed. The lease of a running task changes with each renewal, even if nothing has happened. So only some
 * renewed leases are read again after each listing, and a listing shows the others as unchanged.
 */
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { StoredObject, StoreEntry, StoreListing } from '@synkti/core/cloud/store-calls';
import { LEASES, LOGS, OPEN } from '@synkti/core/tasks/queue/keys';
import { isApparentlyFree } from '@synkti/core/tasks/queue/leases';

export type QueueReads = Pick<QueueStore, 'list' | 'listSome' | 'get' | 'copy'>;

export const RENEWALS_PER_LISTING = 25;
const PAGE_KEYS = 1_000;
const USAGE = `${LOGS}usage/`;

const refuseWrite = (): Promise<never> => Promise.reject(new Error('The page does not change the queue.'));

export class CachedStore implements QueueStore {
  readonly bucket: string;
  /** The number of list requests for the queue so far. Those for one task's logs have a limit of their own. */
  lists = 0;
  readonly #open: () => Promise<QueueReads>;
  readonly #leaseMs: number;
  /** The object that was read longest ago comes first. */
  readonly #objects = new Map<string, StoredObject>();
  #watchedLease: string | null = null;

  readonly create = refuseWrite;
  readonly replace = refuseWrite;
  readonly remove = refuseWrite;
  readonly announce = refuseWrite;

  /** @param open is called for each request, because new credentials need a new client */
  constructor(bucket: string, leaseMs: number, open: () => Promise<QueueReads>) {
    this.bucket = bucket;
    this.#leaseMs = leaseMs;
    this.#open = open;
  }

  /** Names the lease that the user looks at, which is always kept current. */
  watch(leaseKey: string): void {
    if (leaseKey === this.#watchedLease) return;
    this.#watchedLease = leaseKey;
    for (const key of this.#objects.keys()) if (key.startsWith(USAGE)) this.#objects.delete(key);
  }

  async list(prefix: string): Promise<Omit<StoreListing, 'more'>> {
    const listing = await (await this.#open()).list(prefix);
    const { entries, nowMs } = prefix.startsWith(LOGS) ? listing : this.#counted(listing);
    const listed = new Map(entries.map((entry) => [entry.key, entry]));
    let renewals = 0;
    for (const [key, known] of this.#objects) {
      const entry = listed.get(key);
      if (!key.startsWith(prefix) || entry?.etag === known.etag) continue;
      const canWait = entry !== undefined && this.#looksRenewed(entry, known, nowMs);
      if (canWait && ++renewals > RENEWALS_PER_LISTING) listed.set(key, { ...entry, etag: known.etag });
      else this.#objects.delete(key);
    }
    return { entries: [...listed.values()], nowMs };
  }

  async listSome(...args: Parameters<QueueStore['listSome']>): Promise<StoreListing> {
    return this.#counted(await (await this.#open()).listSome(...args));
  }

  async get(key: string): Promise<StoredObject | null> {
    const stored = this.#objects.get(key) ?? (await (await this.#open()).get(key));
    if (stored !== null && [OPEN, LEASES, USAGE].some((prefix) => key.startsWith(prefix))) {
      this.#objects.set(key, stored);
    }
    return stored;
  }

  async copy(...args: Parameters<QueueStore['copy']>): Promise<boolean> {
    return (await this.#open()).copy(...args);
  }

  /** A lease that was not written lately has had its last write, so its holder has ended the task or has failed. */
  #looksRenewed({ key, bytes, modifiedMs }: StoreEntry, known: StoredObject, nowMs: number): boolean {
    if (!key.startsWith(LEASES) || key === this.#watchedLease || nowMs - modifiedMs > this.#leaseMs / 2) return false;
    return !isApparentlyFree(bytes) && !isApparentlyFree(Buffer.byteLength(known.body));
  }

  #counted<T extends Pick<StoreListing, 'entries'>>(listing: T): T {
    this.lists += Math.max(1, Math.ceil(listing.entries.length / PAGE_KEYS));
    return listing;
  }
}
