/** The command line's view of the model of S3. Tests can change it before each request. */
import type { ByteRange, ListBound, QueueStore } from '@synkti/aws/tasks/store';
import type { StoredObject, StoreListing } from '@synkti/core/cloud/store-calls';
import { journalKey, leaseKey, openKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import { type Attempt, type CheckpointRef, type Lease, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { USER } from '@synkti/core/test/tasks/worker/samples';
import { wallMs } from '@synkti/core/time';
import { ModelS3 } from '@synkti/testing/model-s3';

export const NOW_MS = Date.parse('2026-11-24T10:00:00Z');

export class FakeQueue implements QueueStore {
  readonly bucket = 'synkti-training';
  readonly #model = new ModelS3(null, () => this.nowMs);
  readonly objects: ReadonlyMap<string, StoredObject> = this.#model.objects;
  readonly calls: string[] = [];
  nowMs = NOW_MS;
  /** Runs before each request. It can throw SDK errors, or change the bucket like another client. */
  before: (op: string, key: string) => void = () => {};
  #journals = 0;

  put(key: string, body: string): void {
    this.#model.put('', key, body);
  }

  delete(key: string): void {
    this.#model.remove('', key);
  }

  keys(prefix = ''): string[] {
    return this.#model.under(prefix);
  }

  submit(spec: TaskSpec): void {
    this.put(openKey(spec), JSON.stringify(spec));
  }

  hold(lease: Lease): void {
    this.put(leaseKey(lease), JSON.stringify(lease));
  }

  leaseOf(task: { readonly id: string; readonly run: number }): Lease | null {
    const stored = this.objects.get(leaseKey(task));
    return stored === undefined ? null : (JSON.parse(stored.body) as Lease);
  }

  /** Archives a task step by step, like a node. */
  *archive(spec: TaskSpec, lease: Lease): Generator<void, void> {
    this.hold(lease);
    yield;
    this.put(journalKey(wallMs(this.nowMs), 'i-1', ++this.#journals), `${JSON.stringify({ spec, lease })}\n`);
    yield;
    this.delete(openKey(spec));
    yield;
    this.delete(leaseKey(spec));
  }

  async #begin(op: string, key: string): Promise<void> {
    await Promise.resolve();
    this.calls.push(`${op} ${key}`);
    this.before(op, key);
  }

  async list(prefix: string): Promise<Omit<StoreListing, 'more'>> {
    await this.#begin('list', prefix);
    const { entries, nowMs } = this.#model.list(prefix, null, Number.POSITIVE_INFINITY);
    return { entries, nowMs };
  }

  /** Set it to a few keys per page to test several pages with little data. */
  pageKeys = 1_000;

  async listSome(prefix: string, { pages, after = '' }: ListBound): Promise<StoreListing> {
    const { entries, nowMs } = await this.list(prefix);
    const behind = entries.filter(({ key }) => key > after);
    const most = pages * this.pageKeys;
    return { entries: behind.slice(0, most), nowMs, more: behind.length > most };
  }

  async get(key: string): Promise<StoredObject | null> {
    await this.#begin('get', key);
    return this.objects.get(key) ?? null;
  }

  async announce(): Promise<void> {}

  async create(key: string, body: string): Promise<boolean> {
    await this.#begin('create', key);
    const stored = this.objects.get(key);
    if (stored === undefined) this.put(key, body);
    return stored === undefined || stored.body === body;
  }

  async replace(key: string, body: string, etag: string): Promise<boolean> {
    await this.#begin('replace', key);
    if (this.objects.get(key)?.etag !== etag) return false;
    this.put(key, body);
    return true;
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      await this.#begin('remove', key);
      this.delete(key);
    }
  }

  async copy(key: string, write: (chunk: Uint8Array) => Promise<void>, range?: ByteRange): Promise<boolean> {
    await this.#begin('copy', key);
    const stored = this.objects.get(key);
    if (stored !== undefined) await write(Buffer.from(stored.body).subarray(range?.start, range?.end));
    return stored !== undefined;
  }
}

export function specOf(id: string, change: Partial<TaskSpec> = {}): TaskSpec {
  const fields = { id, command: ['true'], checkpoint: 'ckpt' };
  const parsed = taskFrom(fields, id, { wallMs: wallMs(NOW_MS - 600_000), newId: () => id, ...USER });
  if (!parsed.ok) throw new Error(parsed.error);
  return { ...parsed.value, ...change };
}

export function leaseOf(spec: TaskSpec, state: Lease['state'], change: Partial<Lease> = {}): Lease {
  const fencingToken = change.fencingToken ?? 1;
  return {
    format: 1,
    id: spec.id,
    run: spec.run,
    state,
    fencingToken,
    holder: state === 'held' ? 'i-1' : null,
    nonce: `n-${fencingToken}`,
    checkpoint: null,
    progress: null,
    attempts: [
      attemptOf(fencingToken, state === 'held' || state === 'free' ? {} : { endedMs: wallMs(NOW_MS), end: 'done' }),
    ],
    failures: 0,
    saveProblem: null,
    tail: '',
    ...change,
  };
}

export const attemptOf = (fencingToken: number, change: Partial<Attempt> = {}): Attempt => ({
  fencingToken,
  instanceId: `i-${fencingToken}`,
  instanceType: 'm7g.large',
  zone: 'us-east-1a',
  lifecycle: 'spot',
  startedMs: wallMs(NOW_MS - 300_000),
  endedMs: null,
  end: null,
  exitCode: null,
  share: 0.5,
  redoneMs: 0,
  ...change,
});

export const checkpointOf = (spec: TaskSpec, change: Partial<CheckpointRef> = {}): CheckpointRef => ({
  fencingToken: 1,
  seq: 3,
  manifest: `tasks/checkpoints/${taskKey(spec)}/1/3.json`,
  bytes: 5_000_000,
  progress: 0.6,
  doneMs: 240_000,
  ...change,
});

/** Returns an error in the format of the SDK. */
export const sdkError = (code: string, status: number): Error =>
  Object.assign(new Error(code), { name: code, $metadata: { httpStatusCode: status } });
