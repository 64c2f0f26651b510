/** Connects the model of a save to the real code that decides what an execution uploads and deletes, in either format. */
import { layOutPack } from '../../../core/tasks/chunks/chunk.js';
import { PackLedger } from '../../../core/tasks/chunks/ledger.js';
import { manifestObjects } from '../../../core/tasks/queue/checkpoints/checkpoint-states.js';
import { chunksOf, type Manifest, type ManifestFile, packsOf } from '../../../core/tasks/queue/checkpoints/manifest.js';
import { checkpointPrefix, manifestKey } from '../../../core/tasks/queue/keys.js';
import { parseManifest } from '../../../core/tasks/queue/parse.js';
import type { CheckpointRef, Run } from '../../../core/tasks/queue/task.js';
import {
  findUploadedKey,
  keyForSave,
  newContents,
  prune,
  recordDeletions,
  recordManifestKeys,
  recordUpload,
} from '../../../core/tasks/worker/running/contents.js';
import type { ModelS3 } from './s3.js';

export interface Content {
  readonly path: string;
  readonly bytes: number;
  readonly sha256: string;
}

export interface Bookkeeping {
  readonly fencingToken: number;
  readonly format: Manifest['format'];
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

export function wholeFiles(s3: ModelS3, task: Run, fencingToken: number, origin: CheckpointRef | null): Bookkeeping {
  const inherited = filesIn(s3, origin).flatMap(chunksOf);
  const contents = newContents(task, fencingToken, new Map(inherited.map(({ sha256, pack }) => [sha256, pack.key])));
  return {
    fencingToken,
    format: 1,
    plan: (seq, { path, bytes, sha256 }) => ({
      entry: { path, sha256, key: keyForSave(contents, seq, sha256), bytes, mode: MODE },
      onUploaded: findUploadedKey(contents, sha256) === null ? () => recordUpload(contents, seq, sha256) : null,
    }),
    retain: (seq, entries) => recordManifestKeys(contents, seq, packsOf(entries).keys()),
    findGarbage: (keep) => prune(contents, keep),
    recordDeletions: (keys) => recordDeletions(contents, keys),
  };
}

/** Each file is one chunk in a pack of its own. */
export function chunks(s3: ModelS3, task: Run, fencingToken: number, origin: CheckpointRef | null): Bookkeeping {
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
    format: 2,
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
