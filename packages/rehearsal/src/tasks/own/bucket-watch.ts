import { createHash } from 'node:crypto';
import { sum } from '@synkti/core/sum';
import { contentIdOf, type Manifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { CHECKPOINTS, LEASES, LOGS, logKey, OUTPUTS, outputPrefix } from '@synkti/core/tasks/queue/keys';
import { isFullTail } from '@synkti/core/tasks/queue/leases';
import { parseLease, parseManifest } from '@synkti/core/tasks/queue/parse';
import { type Lease, taskKey } from '@synkti/core/tasks/queue/task';
import type { EmulatorEvent } from '@synkti/emulator';
import type { Contents, StoredCheckpoint, StoredTask } from './facts.ts';

interface Seen {
  lease: Lease;
  readonly checkpoints: StoredCheckpoint[];
  readonly lowestProgress: Map<number, number>;
}

/** Records the checkpoints and outputs that reach the bucket. Checkpoints are deleted before the rehearsal ends. */
export class BucketWatch {
  readonly #bucket: string;
  readonly #tasks = new Map<string, Seen>();
  /** By the key of the manifest. */
  readonly #manifests = new Map<string, { readonly contents: Contents; readonly isConfirmed: boolean }>();
  /** The sizes of output files by their keys, for each prefix of a holder. */
  readonly #outputs = new Map<string, Map<string, number>>();
  readonly #logs = new Set<string>();

  constructor(bucket: string) {
    this.#bucket = bucket;
  }

  observe(event: EmulatorEvent): void {
    if (event.type !== 'object' || event.change.bucket !== this.#bucket) return;
    const { type, key, size, text } = event.change;
    if (key.startsWith(OUTPUTS)) this.#output(key, type === 'put' ? size : null);
    if (type !== 'put') return;
    if (key.startsWith(LOGS)) this.#logs.add(key);
    if (key.startsWith(LEASES)) {
      const lease = parseLease(text() ?? '');
      if (lease.ok) this.#lease(lease.value);
    } else if (key.startsWith(CHECKPOINTS) && key.endsWith('.json')) {
      const manifest = parseManifest(text() ?? '');
      if (manifest.ok)
        this.#manifests.set(key, { contents: contentsOf(manifest.value), isConfirmed: manifest.value.isConfirmed });
    }
  }

  lacksLog(task: string): boolean {
    const lease = this.#tasks.get(task)?.lease;
    return lease !== undefined && isFullTail(lease.tail) && !this.#logs.has(logKey(lease, lease.fencingToken));
  }

  stored(task: string): StoredTask {
    const seen = this.#tasks.get(task);
    if (seen === undefined) {
      return { lease: null, checkpoints: [], lowestProgress: new Map(), outputFiles: { files: 0, bytes: 0 } };
    }
    const { lease } = seen;
    const prefix = outputPrefix(lease, lease.output?.fencingToken ?? lease.fencingToken);
    const sizes = [...(this.#outputs.get(prefix)?.values() ?? [])];
    return { ...seen, outputFiles: { files: sizes.length, bytes: sum(sizes) } };
  }

  /** @param size null: the object was deleted */
  #output(key: string, size: number | null): void {
    const prefix = `${key.split('/', 4).join('/')}/`;
    const sizes = this.#outputs.get(prefix) ?? new Map<string, number>();
    this.#outputs.set(prefix, sizes);
    if (size === null) sizes.delete(key);
    else sizes.set(key, size);
  }

  #lease(lease: Lease): void {
    const seen: Seen = this.#tasks.get(taskKey(lease)) ?? { lease, checkpoints: [], lowestProgress: new Map() };
    this.#tasks.set(taskKey(lease), seen);
    // A node can claim an archived task by mistake, and then deletes that lease. It must not replace the final one.
    if (seen.lease !== lease && seen.lease.state !== 'held' && seen.lease.state !== 'free') return;
    seen.lease = lease;
    const { checkpoint, progress, fencingToken: holder } = lease;
    if (progress !== null) seen.lowestProgress.set(holder, Math.min(progress, seen.lowestProgress.get(holder) ?? 1));
    if (checkpoint === null || seen.checkpoints.some(({ manifest }) => manifest === checkpoint.manifest)) return;
    const { contents = null, isConfirmed = false } = this.#manifests.get(checkpoint.manifest) ?? {};
    seen.checkpoints.push({ ...checkpoint, contents, isConfirmed });
  }
}

/** These files only keep a folder in Git. If they counted, a checkpoint without any state would not look empty. */
const PLACEHOLDER = /(^|\/)\.(gitkeep|keep|gitignore)$/;

function contentsOf({ files }: Manifest): Contents {
  const lines = files.filter(({ path }) => !PLACEHOLDER.test(path)).map((file) => `${contentIdOf(file)} ${file.path}`);
  return { files: lines.length, digest: createHash('sha256').update(lines.sort().join('\n')).digest('hex') };
}
