import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { digestOf } from '@synkti/aws/chunk-digests';
import { createTransfer, type Transfer } from '@synkti/aws/transfer';
import { chunksOf, packsOf } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { contentKey } from '@synkti/core/tasks/queue/keys';
import { parseManifest } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { parseTaskKey } from '@synkti/core/tasks/queue/task';
import { createS3, type Endpoint, type S3, startEndpoint } from '@synkti/emulator/parts';
import { anyUser } from '@synkti/emulator/test/endpoint';
import { createMeter } from '../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../tasks/bucket/download.ts';
import { createUploader } from '../../tasks/bucket/upload.ts';
import { Checkpoints } from '../../tasks/checkpoint/checkpoint.ts';
import type { CheckpointOrigin } from '../../tasks/checkpoint/origin.ts';
import { describeRestored, type RestoredFile, readManifest, restoreFiles } from '../../tasks/checkpoint/restore.ts';
import { HIDDEN_WRITERS, type Writers } from '../../tasks/program/pause.ts';
import type { JobRunner } from '../../transfer/jobs.ts';

export const BUCKET = 'tasks-bucket';

export interface Bucket {
  readonly s3: S3;
  readonly transfer: Transfer;
  readonly endpoint: Endpoint;
  readonly client: Parameters<typeof createTransfer>[0];
  keys(prefix?: string): string[];
  /** Returns the content of an object, or an empty text if it does not exist. */
  text(key: string): Promise<string>;
  /** Number of requests by action. */
  requests(action: string): number;
  close(): Promise<void>;
}

/** A bucket in the AWS emulator, and its client. */
export async function openBucket(): Promise<Bucket> {
  const directory = mkdtempSync(join(tmpdir(), 'synkti-bucket-'));
  const s3 = createS3({ directory });
  s3.createBucket(BUCKET);
  const endpoint = await startEndpoint({
    host: '127.0.0.1',
    port: 0,
    services: [s3.service],
    keyOf: anyUser,
  });
  const client = {
    region: 'us-east-1',
    endpoint: endpoint.url,
    bucket: BUCKET,
    credentials: async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' }),
  };
  const transfer = createTransfer(client);
  return {
    s3,
    transfer,
    endpoint,
    client,
    keys: (prefix = '') =>
      s3.objects().flatMap(({ bucket, key }) => (bucket === BUCKET && key.startsWith(prefix) ? [key] : [])),
    async text(key) {
      if (!s3.objects().some((object) => object.key === key)) return '';
      const chunks = await transfer.get({ bucket: null, key }, null, 2 ** 26, AbortSignal.timeout(120_000));
      return Buffer.concat(chunks).toString();
    },
    requests: (action) =>
      endpoint.history.counts().reduce((sum, one) => sum + (one.action === action ? one.count : 0), 0),
    async close() {
      transfer.close();
      await endpoint.close();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

/** The folders of a task on a node, with the checkpoints of one execution. */
export interface TaskFixture {
  readonly root: string;
  readonly folder: string;
  readonly checkpoints: Checkpoints;
  readonly skipped: string[];
  readonly notes: string[];
  write(path: string, content: string | Buffer): void;
  /** Creates a new file and renames it, as the documentation recommends. */
  replace(path: string, content: string | Buffer): void;
  marker(progress?: number): void;
  close(): Promise<void>;
}

export const TASK = { id: 'train', run: 1 };

interface PlaceOptions {
  readonly bucket: Bucket;
  readonly run?: number;
  readonly origin?: CheckpointOrigin;
  readonly fencingToken?: number;
  readonly restored?: { readonly files: readonly RestoredFile[]; readonly root: string };
  readonly transfer?: Transfer;
  readonly jobs?: JobRunner;
  readonly nowMs?: () => number;
  readonly writers?: Writers;
  readonly mayPause?: boolean;
}

export const newRoot = (parent = tmpdir()): string => mkdtempSync(join(parent, 'synkti-task-'));

export function openFixture({
  bucket,
  run = TASK.run,
  origin,
  fencingToken = 1,
  restored,
  transfer = bucket.transfer,
  jobs,
  nowMs = () => performance.now(),
  writers = HIDDEN_WRITERS,
  mayPause = false,
}: PlaceOptions): TaskFixture {
  const root = restored?.root ?? newRoot();
  const folder = join(root, 'work', 'state');
  mkdirSync(folder, { recursive: true });
  mkdirSync(join(root, 'marker'), { recursive: true });
  const skipped: string[] = [];
  const notes: string[] = [];
  const checkpoints = new Checkpoints({
    task: { ...TASK, run },
    origin: origin ?? null,
    fencingToken,
    checkpointFolder: folder,
    workFolder: join(root, 'work'),
    markerPath: join(root, 'marker', 'consistent'),
    stagingFolder: join(root, 'snapshots'),
    restored: restored?.files ?? [],
    uploader: createUploader(
      transfer,
      createMeter(
        () => performance.now(),
        () => {},
      ),
      jobs,
    ),
    transfer,
    nowMs,
    writers,
    mayPause,
    onNote: (text) => notes.push(text),
    onSkipped: (paths) => skipped.push(...paths),
  });
  const put = (path: string, content: string | Buffer): void => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content);
  };
  const replace = (path: string, content: string | Buffer): void => {
    put(`${path}.new`, content);
    renameSync(`${path}.new`, path);
  };
  return {
    root,
    folder,
    checkpoints,
    skipped,
    notes,
    write: (path, content) => put(join(folder, path), content),
    replace: (path, content) => replace(join(folder, path), content),
    marker: (progress) =>
      replace(join(root, 'marker', 'consistent'), progress === undefined ? '' : `{"progress":${progress}}`),
    async close() {
      await checkpoints.close();
      rmSync(root, { recursive: true, force: true });
    },
  };
}

/** Saves a checkpoint, or fails the test. */
export async function saved(place: TaskFixture, seq: number, inMs = 120_000): Promise<CheckpointRef> {
  const outcome = await place.checkpoints.save(seq, performance.now() + inMs);
  if (!outcome.ok) throw new Error(outcome.error);
  return { ...outcome.value.checkpoint, doneMs: 0 };
}

/** Rewrites a checkpoint as releases up to 0.10.0 have stored it by default, with one object for each file. */
export async function storeAsWholeFiles(transfer: Transfer, ref: Pick<CheckpointRef, 'manifest'>): Promise<void> {
  const signal = AbortSignal.timeout(120_000);
  const read = async (key: string) => Buffer.concat(await transfer.get({ bucket: null, key }, null, 2 ** 30, signal));
  const manifest = parseManifest(String(await read(ref.manifest)));
  if (!manifest.ok) throw new Error(manifest.error);
  const { task, fencingToken, seq, emptyFolders, isConfirmed } = manifest.value;
  const packs = new Map<string, Buffer>();
  for (const key of packsOf(manifest.value.files).keys()) packs.set(key, await read(key));
  const files = [];
  for (const file of manifest.value.files) {
    const parts = chunksOf(file).flatMap(
      ({ pack, offset, bytes }) => packs.get(pack.key)?.subarray(offset, offset + bytes) ?? [],
    );
    const content = Buffer.concat(parts);
    const sha256 = digestOf(content);
    const key = contentKey(parseTaskKey(task), fencingToken, seq, sha256);
    await transfer.put(key, content, { signal });
    files.push({ path: file.path, bytes: file.bytes, mode: file.mode, sha256, key });
  }
  const text = JSON.stringify({ format: 1, task, fencingToken, seq, files, emptyFolders });
  await transfer.put(ref.manifest, Buffer.from(isConfirmed ? `${text}\n` : text), { signal });
  if (packs.size > 0) await transfer.remove([...packs.keys()], signal);
}

/** Restores a checkpoint to a new folder. */
export async function restored(
  bucket: Bucket,
  ref: CheckpointRef,
  task = `${TASK.id}.${TASK.run}`,
  jobs?: JobRunner,
  root = newRoot(),
) {
  const downloader = createDownloader(
    bucket.transfer,
    createMeter(
      () => performance.now(),
      () => {},
    ),
    jobs,
  );
  const signal = AbortSignal.timeout(120_000);
  const manifest = await readManifest(downloader, task, ref, signal);
  await restoreFiles(downloader, manifest, join(root, 'work', 'state'), signal);
  const files = await describeRestored(manifest, join(root, 'work', 'state'));
  return { root, files, folder: join(root, 'work', 'state'), manifest };
}

/** Returns all files in a folder with their content. */
export function contents(folder: string, prefix = ''): Record<string, string> {
  const found: Record<string, string> = {};
  for (const name of readdirSync(join(folder, prefix)).sort()) {
    const path = prefix === '' ? name : `${prefix}/${name}`;
    if (statSync(join(folder, path)).isDirectory()) Object.assign(found, contents(folder, path));
    else found[path] = readFileSync(join(folder, path), 'latin1');
  }
  return found;
}
