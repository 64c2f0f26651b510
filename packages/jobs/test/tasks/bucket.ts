/** A cluster's bucket in the emulator, into which a test writes tasks and their files as nodes do. */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PersistentS3Client } from '@synkti/aws/persistent-s3';
import { USER_RETRIES } from '@synkti/aws/retry';
import { queueStore } from '@synkti/aws/tasks/store';
import { partBytes, transferWith, type UploadedPart } from '@synkti/aws/transfer';
import { userS3Options } from '@synkti/client/test/internals';
import { contentKey, journalKey, leaseKey, manifestKey, openKey, outputPrefix } from '@synkti/core/tasks/queue/keys';
import { type CheckpointRef, type Lease, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { createS3, type Service } from '@synkti/emulator/parts';
import { clientConfig, startTestEndpoint } from '@synkti/emulator/test/endpoint';
import type { WireRequest, WireResponse } from '@synkti/emulator/test/internals';
import { checkpointOf, leaseOf } from './fake-queue.ts';

export type Files = Readonly<Record<string, string | Buffer>>;

/** Runs in the place of S3. `answer` returns the real response. */
type Intercept = (request: WireRequest, answer: () => Promise<WireResponse>) => Promise<WireResponse>;

export type TestBucket = Awaited<ReturnType<typeof startBucket>>;

export async function startBucket(name: string, others: readonly Service[] = []) {
  const directory = mkdtempSync(join(tmpdir(), 'task-bucket-'));
  /** An object gets a time that is `ageMs` in the past. */
  const hooks: { intercept: Intercept | null; ageMs: number } = { intercept: null, ageMs: 0 };
  const s3 = createS3({ directory: join(directory, 's3'), wallClock: () => Date.now() - hooks.ageMs });
  s3.createBucket(name);
  const handle = async (request: WireRequest): Promise<WireResponse> => {
    const answer = async (): Promise<WireResponse> => s3.service.handle(request);
    return hooks.intercept === null ? answer() : hooks.intercept(request, answer);
  };
  const endpoint = await startTestEndpoint([{ ...s3.service, handle }, ...others]);
  const client = new PersistentS3Client(
    { ...clientConfig(endpoint.url), ...userS3Options({ endpoint: endpoint.url }) },
    USER_RETRIES,
  );
  const transfer = transferWith(client, name);
  const { signal } = new AbortController();
  let journals = 0;

  async function put(key: string, content: string | Buffer): Promise<void> {
    const body = Buffer.from(content);
    const size = partBytes(body.length);
    if (body.length <= 2 * size) return transfer.put(key, body, { signal });
    const id = await transfer.createUpload(key, signal);
    const parts: UploadedPart[] = [];
    for (let at = 0; at < body.length; at += size) {
      parts.push(await transfer.putPart(key, id, parts.length + 1, body.subarray(at, at + size), signal));
    }
    await transfer.completeUpload(key, id, parts, signal);
  }

  /** Writes the record of a task that has ended. */
  const archive = (spec: TaskSpec, lease: Lease): Promise<void> =>
    put(journalKey(spec.submittedMs, 'i-1', ++journals), `${JSON.stringify({ spec, lease })}\n`);

  return {
    directory,
    url: endpoint.url,
    s3,
    client,
    hooks,
    put,
    archive,
    store: queueStore(client, name),

    /** Uploads the output folder, and archives the task as done. */
    async complete(spec: TaskSpec, files: Files, fencingToken = 1): Promise<void> {
      const all = Object.entries(files);
      for (const [path, content] of all) await put(`${outputPrefix(spec, fencingToken)}${path}`, content);
      const bytes = all.reduce((sum, [, content]) => sum + Buffer.byteLength(content), 0);
      await archive(spec, leaseOf(spec, 'done', { fencingToken, output: { fencingToken, files: all.length, bytes } }));
    },

    /** Saves a checkpoint of a task that runs. */
    async save(spec: TaskSpec, seq: number, contents: Files, links: Files = {}): Promise<CheckpointRef> {
      const files = [];
      for (const [path, content] of Object.entries(contents)) {
        const sha256 = createHash('sha256').update(content).digest('hex');
        const key = contentKey(spec, 1, 1, sha256);
        await put(key, content);
        files.push({
          path,
          bytes: Buffer.byteLength(content),
          sha256,
          key,
          mode: path.endsWith('.sh') ? 0o755 : 0o644,
        });
      }
      const list = Object.entries(links).map(([path, target]) => ({ path, target: String(target) }));
      const manifest = manifestKey(spec, 1, seq);
      await put(
        manifest,
        JSON.stringify({
          format: 1,
          task: taskKey(spec),
          fencingToken: 1,
          seq,
          files,
          emptyFolders: ['empty'],
          links: list,
        }),
      );
      const checkpoint = checkpointOf(spec, { seq, manifest });
      await put(openKey(spec), JSON.stringify(spec));
      await put(leaseKey(spec), JSON.stringify(leaseOf(spec, 'held', { checkpoint })));
      return checkpoint;
    },

    async close(): Promise<void> {
      client.destroy();
      await endpoint.close();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
