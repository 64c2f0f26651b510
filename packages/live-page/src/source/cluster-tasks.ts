/**
 * Polls the tasks of a cluster in AWS for the live page. A long queue needs more list requests, so it is polled less
 * often. Without permission to list the tasks, the page shows the reason instead of the tasks.
 */

import { callOf } from '@synkti/aws/failed-call';
import { deniedAction } from '@synkti/aws/failure';
import { type Room, roomOf } from '@synkti/aws/tasks/room';
import { queueStore } from '@synkti/aws/tasks/store';
import type { Session } from '@synkti/client';
import { NO_PRICES, type PriceBook, readOnDemand, readSpotHistory } from '@synkti/client/prices';
import { type ClusterView, poolName, type Unseen } from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { MINUTE_MS } from '@synkti/core/units';
import { whyUnsupported } from '@synkti/jobs/reports';
import type { DetailsQuery, TableQuery, TaskDetails, TaskTable } from '../task-cards.ts';
import { NO_TASK_PARTS, type TaskAnswers, TaskBoard, type TaskParts } from '../tasks/board.ts';
import { CachedStore } from '../tasks/cached-store.ts';

/** A short queue needs four list requests, and is polled every 10 s, or as often as the nodes if that is more often. */
const MS_PER_LIST = 2_500;
const SHORT_QUEUE_LISTS = 4;
const MAX_INTERVAL_MS = MINUTE_MS;
/** Missing permissions rarely change soon. */
const DENIED_MS = 5 * MINUTE_MS;
const PRICES_MS = 15 * MINUTE_MS;

/** The local cluster costs nothing. */
const freePrices = (attempts: readonly Attempt[]): PriceBook => ({
  spot: new Map(attempts.map((one) => [poolName(one.instanceType, one.zone), [{ fromMs: 0, usdPerHour: 0 }]])),
  onDemand: new Map(attempts.map(({ instanceType }) => [instanceType, 0])),
});

export class ClusterTasks implements TaskAnswers {
  #current: { readonly store: CachedStore; readonly board: TaskBoard } | null = null;
  #session: Session | null = null;
  /** Why the tasks are not readable. */
  #unseen: Unseen | null = null;
  #nextMs = 0;
  #readMs = 0;
  readonly #msPerList: number;
  #prices = { book: NO_PRICES, pools: new Set<string>(), fromMs: 0, readMs: 0 };
  #room: { readonly version: number; readonly value: Promise<Room | null> } | null = null;

  constructor(everyMs: number) {
    this.#msPerList = Math.min(MS_PER_LIST, everyMs / SHORT_QUEUE_LISTS);
  }

  /** Returns why the tasks are not readable, or null. Never rejects. @param failed called with errors of AWS */
  async poll(session: Session, spec: Spec, nowMs: number, failed: (error: unknown) => void): Promise<Unseen | null> {
    this.#session = session;
    const workload = spec.workloads.find((one) => one.kind === 'tasks');
    if (workload === undefined) {
      this.#current = null;
      return null;
    }
    const isNew = this.#current !== null && this.#current.store.bucket !== spec.bucket;
    if (nowMs < this.#nextMs && !isNew) return this.#unseen;
    if (this.#current === null || isNew) this.#current = this.#openBoard(spec.bucket, workload.leaseMs);
    const { store, board } = this.#current;
    try {
      const before = store.lists;
      await board.poll();
      [this.#unseen, this.#readMs] = [null, nowMs];
      this.#nextMs = board.isBehind ? 0 : nowMs + Math.min(MAX_INTERVAL_MS, (store.lists - before) * this.#msPerList);
    } catch (error) {
      failed(error);
      this.#unseen = { what: 'tasks', why: session.explain(error).message };
      // After a temporary error, the last tasks are still useful.
      if (deniedAction(error, callOf(error)) !== null) {
        this.#current = null;
        this.#nextMs = nowMs + DENIED_MS;
      }
    }
    return this.#unseen;
  }

  partsFor(view: ClusterView): TaskParts {
    return this.#current === null ? NO_TASK_PARTS : { ...this.#current.board.partsFor(view), tasksMs: this.#readMs };
  }

  table(query: TableQuery, complete: (text: string) => string): Promise<TaskTable> {
    return this.#ask((board) => board.table(query, complete));
  }

  details(query: DetailsQuery, complete: (text: string) => string): Promise<TaskDetails> {
    return this.#ask((board) => board.details(query, complete));
  }

  async #ask<T>(question: (board: TaskBoard) => Promise<T>): Promise<T> {
    if (this.#current === null) throw new UserError('The page cannot read the tasks of this cluster.');
    return question(this.#current.board).catch((error: unknown) => {
      throw this.#latestSession.explain(error);
    });
  }

  get #latestSession(): Session {
    if (this.#session === null) throw new Error('The tasks have not been polled yet.');
    return this.#session;
  }

  #openBoard(bucket: string, leaseMs: number) {
    const store = new CachedStore(bucket, leaseMs, async () =>
      queueStore(await this.#latestSession.client('s3'), bucket),
    );
    const board = new TaskBoard({
      store,
      leaseMs,
      prices: (attempts, nowMs) => this.#readPrices(attempts, nowMs),
      unsupported: ({ spec }, task) => whyUnsupported(this.#latestSession, spec, task).catch(() => null),
      room: ({ spec }) => {
        if (this.#room?.version !== spec.version) {
          this.#room = { version: spec.version, value: roomOf(this.#latestSession, spec).catch(() => null) };
        }
        return this.#room.value;
      },
    });
    return { store, board };
  }

  /** Asks again for a new pool, for an earlier time, and when the prices are old. A missing price shows in the table. */
  async #readPrices(attempts: readonly Attempt[], nowMs: number): Promise<PriceBook> {
    if (this.#latestSession.local !== undefined) return freePrices(attempts);
    const known = this.#prices;
    const pools = new Map(attempts.map((one) => [`${one.lifecycle} ${poolName(one.instanceType, one.zone)}`, one]));
    const fromMs = attempts.reduce((first, { startedMs }) => Math.min(first, startedMs), nowMs);
    const isCovered = fromMs >= known.fromMs && [...pools.keys()].every((name) => known.pools.has(name));
    if (pools.size === 0 || (isCovered && nowMs - known.readMs < PRICES_MS)) return known.book;
    const session = this.#latestSession;
    const spotPools = [...pools.values()].filter(({ lifecycle }) => lifecycle === 'spot');
    const types = [...pools.values()].flatMap(({ lifecycle, instanceType }) =>
      lifecycle === 'spot' ? [] : instanceType,
    );
    const [spot, onDemand] = await Promise.all([
      readSpotHistory(session, spotPools, fromMs, nowMs).catch(() => known.book.spot),
      readOnDemand(session, types, known.book.onDemand, []).catch(() => known.book.onDemand),
    ]);
    this.#prices = { book: { spot, onDemand }, pools: new Set(pools.keys()), fromMs, readMs: nowMs };
    return this.#prices.book;
  }
}
