/**
 * The tasks on the page of a rehearsal. They come from the memory of the emulator, because calls would count as the
 * cluster's own, and would suffer the faults of the scenario.
 */

import type { PriceBook } from '@synkti/client/prices';
import { type ClusterView, poolName } from '@synkti/client/view';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import type { AwsEmulator } from '@synkti/emulator';
import {
  CachedStore,
  type DetailsQuery,
  NO_TASK_PARTS,
  type QueueReads,
  type TableQuery,
  type TaskAnswers,
  TaskBoard,
  type TaskDetails,
  type TaskParts,
  type TaskTable,
} from '@synkti/live-page';
import type { PoolSettings } from '../pools.ts';

/** The emulator shares this process, so polls may take only this share of its time. */
const BUSY_SHARE = 0.05;
/** On a busy machine, a poll also waits for other programs. */
const MAX_INTERVAL_MS = 5 * SECOND_MS;

export class RehearsedTasks implements TaskAnswers {
  readonly #s3: AwsEmulator['s3'];
  readonly #prices: PriceBook;
  #board: TaskBoard | null = null;
  #nextMs = 0;

  constructor(s3: AwsEmulator['s3'], pools: readonly PoolSettings[]) {
    this.#s3 = s3;
    this.#prices = {
      spot: new Map(
        pools.map((one) => [poolName(one.instanceType, one.zone), [{ fromMs: 0, usdPerHour: one.spotPrice }]]),
      ),
      onDemand: new Map(pools.map(({ instanceType, onDemandPrice }) => [instanceType, onDemandPrice])),
    };
  }

  /** Returns the result of the last poll. @param isWatched true if a browser shows the page, which starts the next poll */
  partsFor(view: ClusterView | null, isWatched: boolean): TaskParts {
    const workload = view?.spec.workloads.find((one) => one.kind === 'tasks');
    if (view === null || workload === undefined) return NO_TASK_PARTS;
    const { bucket } = view.spec;
    const { leaseMs } = workload;
    if (this.#board === null) {
      const reads = memoryReads(this.#s3, bucket);
      const store = new CachedStore(bucket, leaseMs, async () => reads);
      this.#board = new TaskBoard({ store, leaseMs, prices: async () => this.#prices, room: async () => null });
    }
    if ((isWatched || this.#nextMs === 0) && Date.now() >= this.#nextMs) void this.#poll(this.#board);
    return this.#board.partsFor(view);
  }

  async table(query: TableQuery, complete: (text: string) => string): Promise<TaskTable> {
    return this.#openBoard.table(query, complete);
  }

  async details(query: DetailsQuery, complete: (text: string) => string): Promise<TaskDetails> {
    return this.#openBoard.details(query, complete);
  }

  get #openBoard(): TaskBoard {
    if (this.#board === null) throw new UserError('This cluster runs no tasks.');
    return this.#board;
  }

  async #poll(board: TaskBoard): Promise<void> {
    const startMs = Date.now();
    this.#nextMs = Number.POSITIVE_INFINITY;
    // A poll fails only while the bucket is being deleted. The page then keeps the last tasks.
    await board.poll().catch(() => undefined);
    this.#nextMs = startMs + Math.min(MAX_INTERVAL_MS, Math.max(SECOND_MS, (Date.now() - startMs) / BUSY_SHARE));
  }
}

function memoryReads(s3: AwsEmulator['s3'], bucket: string): QueueReads {
  // Only a listing has the ETags. If an object is newer than its listing, the next poll merely reads it again.
  const etags = new Map<string, string>();
  const listSome = async (prefix: string, { after = '' }: { readonly after?: string | undefined } = {}) => {
    const entries = s3
      .objects()
      .filter((one) => one.bucket === bucket && one.key.startsWith(prefix) && one.key > after)
      .map(({ key, etag, size, modifiedMs }) => ({ key, etag, bytes: size, modifiedMs: wallMs(modifiedMs) }));
    for (const { key, etag } of entries) etags.set(key, etag);
    return { entries, nowMs: wallMs(Date.now()), more: false };
  };
  return {
    list: listSome,
    listSome,
    async get(key) {
      if (!s3.hasObject(bucket, key)) return null;
      return { etag: etags.get(key) ?? '', body: (await s3.read(bucket, key)).toString('utf8') };
    },
    async copy(key, write, range) {
      if (!s3.hasObject(bucket, key)) return false;
      await write((await s3.read(bucket, key)).subarray(range?.start, range?.end));
      return true;
    },
  };
}
