/** Connects the model of a save to the real code that decides what an execution uploads and deletes. */
import { layOutPack } from '@synkti/core/tasks/chunks/chunk';
import { PackLedger } from '@synkti/core/tasks/chunks/ledger';
import { manifestObjects } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { chunksOf, type ManifestFile, packsOf } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { checkpointPrefix, manifestKey } from '@synkti/core/tasks/queue/keys';
import { parseManifest } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef, Run } from '@synkti/core/tasks/queue/task';
import type { ModelS3 } from '@synkti/testing/model-s3';

export interface Content {
  readonly path: string;
  readonly bytes: number;
  readonly sha256: string;
}

export interface Bookkeeping {
  readonly fencingToken: number;
  /** Returns the entry of a file in save `seq`. `onUploaded` is null if the bucket has its content. */
  plan(seq: number, content: Content): { readonly entry: ManifestFile; readonly onUploaded: (() => void) | null };
  retain(seq: number, entries: readonly ManifestFile[]): void;
  findGarbage(keep: readonly CheckpointRef[]): readonly string[];
  recordDeletions(keys: readonly string[]): void;
}

const MODE = 0o644;

function filesIn(s3: ModelS3, checkpoint: CheckpointRef | null): readonly ManifestFile[] {
  const parsed = checkpoint === null ? null : parseManifest(s3.objects.get(checkpoint.manifest)?.body ?? '');
  return parsed?.ok === true ? parsed.value.files : [];
}

/** Each file is one chunk in a pack of its own. */
export function openBooks(s3: ModelS3, task: Run, fencingToken: number, origin: CheckpointRef | null): Bookkeeping {
  const files = filesIn(s3, origin);
  const keys = [...packsOf(files).keys(), ...(origin === null ? [] : manifestObjects(origin.manifest, true))];
  const ledger = new PackLedger(task, fencingToken, {
    states: origin === null ? [] : [origin],
    keys,
    chunks: files.flatMap(chunksOf),
  });
  let packs = 0;
  return {
    fencingToken,
    plan(seq, { path, bytes, sha256 }) {
      const known = ledger.find(sha256);
      if (known !== undefined) return { entry: { path, bytes, mode: MODE, chunks: [known] }, onUploaded: null };
      const fresh = layOutPack(ledger.newPackKey(seq, String(++packs).padStart(16, '0')), [{ sha256, bytes }]);
      return { entry: { path, bytes, mode: MODE, chunks: fresh }, onUploaded: () => ledger.recordChunks(fresh) };
    },
    retain: (seq, entries) => ledger.retain(seq, [...packsOf(entries).keys(), manifestKey(task, fencingToken, seq)]),
    findGarbage(keep) {
      ledger.prune(keep);
      ledger.recordListing(s3.under(checkpointPrefix(task)));
      return ledger.garbage;
    },
    recordDeletions: (deleted) => ledger.recordDeletions(deleted),
  };
}
