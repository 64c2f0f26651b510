import { blockagesOf, type Obstacle } from '@synkti/core/tasks/gates/blockage';
import { type Batch, blockedRuns, parseGate } from '@synkti/core/tasks/gates/gate';
import { expandOpenKey, parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import {
  BLOCKED,
  CHECKPOINTS,
  ENDED,
  FAILED,
  KEPT,
  LEASES,
  OPEN,
  parseArrayKey,
  parseLeaseKey,
  parseOpenKey,
  TASKS,
} from '@synkti/core/tasks/queue/keys';
import { parseLease, parseRecordLine } from '@synkti/core/tasks/queue/parse';
import { taskKey } from '@synkti/core/tasks/queue/task';
import type { EmulatorEvent } from '@synkti/emulator';
import type { RecordFound, TaskWrite } from './facts.ts';

type Change = Extract<EmulatorEvent, { type: 'object' }>['change'];

/** Maximum number of stored writes, because a run can have thousands of tasks. */
const MAX_WRITES = 400_000;

/** Number of tasks by state. */
export interface TaskCounts {
  readonly submitted: number;
  readonly waiting: number;
  readonly running: number;
  readonly done: number;
  /** Failed or canceled. */
  readonly ended: number;
  /** Number of tasks per instance. */
  readonly held: ReadonlyMap<string, number>;
}

/**
 * Records every write to the tasks in the bucket, in the order of S3. Reading the bucket instead could miss versions.
 */
export class Register {
  readonly writes: TaskWrite[] = [];
  readonly refusals: { readonly atMs: number; readonly by: string }[] = [];
  readonly problems: string[] = [];
  readonly #states = new Map<string, 'waiting' | 'running' | 'done' | 'ended'>();
  readonly #journals = new Map<string, string>();
  readonly #open = new Set<string>();
  /** The open tasks of each part of an array, by the key of the part. */
  readonly #parts = new Map<string, ReadonlySet<string>>();
  /** By the key of the gate. */
  readonly #gates = new Map<string, readonly Batch[]>();
  /** The tasks whose latest run has failed or was canceled, by ID. */
  readonly #obstacles = new Map<string, Obstacle['state']>();
  readonly #leases = new Set<string>();
  /** By task. */
  readonly #holders = new Map<string, string>();
  readonly #counts = { waiting: 0, running: 0, done: 0, ended: 0 };
  readonly #bucket: string;

  constructor(bucket: string) {
    this.#bucket = bucket;
  }

  observe(event: EmulatorEvent): void {
    if (event.type === 'call') {
      const { service, action, principal, status, atMs } = event.call;
      if (service !== 's3' || action !== 'PutObject' || principal?.kind !== 'node') return;
      if (status === 412 || status === 409) this.refusals.push({ atMs, by: principal.instanceId });
      return;
    }
    if (event.type !== 'object' || event.change.bucket !== this.#bucket) return;
    const { change } = event;
    if (!change.key.startsWith(TASKS)) return;
    const by = change.by.kind === 'node' ? change.by.instanceId : 'user';
    const writes = parseArrayKey(change.key) === null ? [this.#read(change, by)] : this.#readPart(change, by);
    for (const write of writes) if (write !== null && this.writes.length < MAX_WRITES) this.writes.push(write);
  }

  counts(): TaskCounts {
    const held = new Map<string, number>();
    for (const holder of this.#holders.values()) held.set(holder, (held.get(holder) ?? 0) + 1);
    return { submitted: this.#states.size, ...this.#counts, held };
  }

  /** True if no task waits or runs. Final leases remain for some time, so that no node repeats their tasks. */
  get archived(): boolean {
    return this.#open.size === 0 && this.#leases.size === 0;
  }

  get openLeft(): readonly string[] {
    return [...new Set([...this.#open, ...[...this.#gates.values()].flat().flatMap(blockedRuns).map(taskKey)])];
  }

  /** Returns the tasks that wait for one that has failed or was canceled. */
  stuck(): ReadonlyMap<string, Obstacle> {
    const blockages = blockagesOf([...this.#gates.values()].flat(), (id) => this.#obstacles.get(id) ?? null);
    return new Map(
      [...blockages].flatMap(([batch, { obstacle }]) =>
        obstacle === null ? [] : blockedRuns(batch).map((run) => [taskKey(run), obstacle] as const),
      ),
    );
  }

  get leasesLeft(): readonly string[] {
    return [...this.#leases];
  }

  /** Reads the journals and `failed/`. */
  records(): RecordFound[] {
    const found: RecordFound[] = [];
    for (const [key, text] of this.#journals) {
      for (const line of text.split('\n')) {
        if (line.trim() === '') continue;
        const parsed = parseRecordLine(line);
        if (parsed.ok) found.push({ task: taskKey(parsed.value.lease), lease: parsed.value.lease });
        else this.#problem(`${key}: ${parsed.error}`);
      }
    }
    return found;
  }

  #read({ type, key, atMs, text }: Change, by: string): TaskWrite | null {
    const put = type === 'put';
    if (key.startsWith(OPEN)) {
      const entry = parseOpenKey(key);
      if (entry === null) return this.#stray(key);
      if (!put) return this.#dequeue(taskKey(entry), atMs, by);
      this.#enqueue(taskKey(entry));
      return null;
    }
    if (key.startsWith(BLOCKED)) return this.#gate(key, put ? (text() ?? '') : null);
    if (key.startsWith(LEASES)) return this.#lease(key, put ? (text() ?? '') : null, atMs, by);
    if (key.startsWith(ENDED) || key.startsWith(FAILED)) {
      if (put) this.#journals.set(key, text() ?? '');
      else this.#journals.delete(key);
      return null;
    }
    if (key.startsWith(CHECKPOINTS) && !key.startsWith(KEPT)) {
      const [, task = '', token, manifest] = CHECKPOINT_KEY.exec(key) ?? [];
      if (task === '') return this.#stray(key);
      const change = { atMs, by, task, fencingToken: Number(token) };
      if (put) return { ...change, type: 'checkpoint' };
      return { ...change, type: 'checkpoint-deleted', manifest: manifest === undefined ? null : key };
    }
    return null;
  }

  /** A task of an array leaves the queue when a node removes its index from the part. */
  #readPart({ type, key, atMs, text }: Change, by: string): TaskWrite[] {
    const part = type === 'put' ? parseArrayPart(text() ?? '') : null;
    if (part?.ok === false) {
      this.#problem(`${key}: ${part.error}`);
      return [];
    }
    const open = new Set(expandOpenKey(key, part?.value.open ?? []).map(taskKey));
    const removed = [...(this.#parts.get(key) ?? [])].filter((task) => !open.has(task));
    this.#parts.set(key, open);
    for (const task of open) this.#enqueue(task);
    return removed.map((task) => this.#dequeue(task, atMs, by));
  }

  #gate(key: string, body: string | null): null {
    const gate = body === null ? null : parseGate(body);
    if (gate?.ok === false) this.#problem(`${key}: ${gate.error}`);
    const batches = gate?.ok === true ? gate.value.batches : [];
    this.#gates.set(key, batches);
    for (const task of batches.flatMap(blockedRuns).map(taskKey))
      if (!this.#states.has(task)) this.#move(task, 'waiting');
    return null;
  }

  #enqueue(task: string): void {
    this.#open.add(task);
    if (!this.#states.has(task)) this.#move(task, 'waiting');
  }

  #dequeue(task: string, atMs: number, by: string): TaskWrite {
    this.#open.delete(task);
    return { atMs, by, task, type: 'open-deleted' };
  }

  #lease(key: string, body: string | null, atMs: number, by: string): TaskWrite | null {
    const named = parseLeaseKey(key);
    if (named === null) return this.#stray(key);
    const task = taskKey(named);
    if (body === null) {
      this.#leases.delete(task);
      return { atMs, by, task, type: 'lease-deleted' };
    }
    this.#leases.add(task);
    const parsed = parseLease(body);
    if (!parsed.ok) {
      this.#problem(`${key}: ${parsed.error}`);
      return null;
    }
    const { state, fencingToken, holder, nonce, checkpoint } = parsed.value;
    if (state !== 'held' && state !== 'free') this.#leases.delete(task);
    if (holder === null) this.#holders.delete(task);
    else this.#holders.set(task, holder);
    if (state === 'failed' || state === 'canceled') this.#obstacles.set(named.id, state);
    else this.#obstacles.delete(named.id);
    this.#move(task, STANDS[state]);
    return {
      atMs,
      by,
      task,
      type: 'lease',
      state,
      fencingToken,
      holder,
      nonce,
      checkpoint: checkpoint?.manifest ?? null,
    };
  }

  /** Final states do not change, because a node can briefly claim an archived task by mistake. */
  #move(task: string, to: 'waiting' | 'running' | 'done' | 'ended'): void {
    const from = this.#states.get(task);
    if (from === 'done' || from === 'ended') return;
    if (from !== undefined) this.#counts[from]--;
    this.#counts[to]++;
    this.#states.set(task, to);
  }

  #stray(key: string): null {
    this.#problem(`${key} is not the key of a task`);
    return null;
  }

  #problem(text: string): void {
    if (this.problems.length < 20 && !this.problems.includes(text)) this.problems.push(text);
  }
}

const STANDS = { held: 'running', free: 'waiting', done: 'done', failed: 'ended', canceled: 'ended' } as const;

const CHECKPOINT_KEY =
  /^tasks\/checkpoints\/([^/]+)\/(\d+)\/(?:(\d+)\.json$|\d+\.(?:states\.json|details)$|last-upload$|data$|(?:files|packs)\/)/;

export const progressText = ({ waiting, running, done, ended }: TaskCounts): string =>
  `tasks: ${done} done, ${running} running, ${waiting} waiting${ended === 0 ? '' : `, ${ended} failed or canceled`}`;
