/**
 * Executions of one task save, commit, and delete, while they are killed at any request, lose their lease without
 * noticing, and have requests arrive long after their death. Each checkpoint that the lease names must restore whole.
 */
import { createHash } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { seededRng } from '@synkti/core/rng';
import { detailsKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { parseStates, statesKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { packsOf } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { parseManifest } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { describe, expect, it } from 'vitest';
import { contents, restored, type TaskFixture } from '../world.ts';
import { MemoryBucket, type Network, originOf, resume } from './memory-bucket.ts';

const FIRST_SEED = Number(process.env.SYNKTI_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.SYNKTI_SEEDS ?? 16) }, (_, at) => FIRST_SEED + at);
const EXECUTIONS = 7;
const FILES = 12;

const digestOf = (folder: string): string =>
  createHash('sha256')
    .update(JSON.stringify(contents(folder)))
    .digest('hex');

type Origin = Readonly<Record<'start' | 'otherState', CheckpointRef | null>>;

class Story {
  readonly bucket = new MemoryBucket();
  readonly problems: string[] = [];
  readonly #rng: ReturnType<typeof seededRng>;
  readonly #usesMarker: boolean;
  #lease: { fencingToken: number; checkpoint: CheckpointRef | null } = { fencingToken: 0, checkpoint: null };
  /** The digest of the folder at each save, by the key of its manifest. An older state may be any earlier folder. */
  readonly #digests = new Map<string, string>();
  readonly #allDigests = new Set([createHash('sha256').update('{}').digest('hex')]);
  /** The keys of the objects that pair two states. A marked state has none, nor has a restored older state that stays unchanged. */
  readonly #pairs = new Set<string>();
  /** The requests that are still on their way. */
  readonly #late: (() => void)[] = [];

  constructor(seed: number) {
    this.#rng = seededRng(String(seed));
    this.#usesMarker = seed % 2 === 0;
    this.bucket.onDeleted = () => this.#checkObjects();
  }

  async play(): Promise<void> {
    const zombies: Promise<void>[] = [];
    for (let count = 0; count < EXECUTIONS; count++) {
      // The next holder takes over when this one has died, or in the middle of its work.
      await new Promise<void>((takeOver) => void zombies.push(this.#execute(true, takeOver).finally(takeOver)));
    }
    await Promise.all(zombies);
    for (const apply of this.#late.splice(0)) apply();
    await this.#execute(false, () => {});
    await this.#checkRestore();
  }

  #chance(probability: number): boolean {
    return this.#rng.next() < probability;
  }

  #below(limit: number): number {
    return Math.floor(this.#rng.next() * limit);
  }

  async #execute(hasFaults: boolean, takeOver: () => void): Promise<void> {
    const fencingToken = ++this.#lease.fencingToken;
    const start = this.#lease.checkpoint;
    const death = new AbortController();
    const [diesAt, losesLeaseAt] = hasFaults ? [this.#below(45), this.#below(60)] : [-1, -1];
    let requests = 0;
    const network: Network = async ({ keys, signal }, apply) => {
      const index = requests++;
      for (let turns = this.#below(3); turns > 0; turns--) await nextTurn();
      if (index === losesLeaseAt) takeOver();
      if (index === diesAt) death.abort();
      if (this.#late.length > 0 && this.#chance(0.1)) this.#late.splice(this.#below(this.#late.length), 1)[0]?.();
      if (!death.signal.aborted && !(hasFaults && this.#chance(0.04))) return apply();
      // The request is lost, or takes effect now or much later, wholly or in part. Its sender never learns which.
      const some = this.#chance(0.5) ? keys : keys.filter(() => this.#chance(0.5));
      const arrive = (): void =>
        void Promise.resolve()
          .then(() => apply(some))
          .catch(() => {});
      if (this.#chance(0.3)) arrive();
      else if (this.#chance(0.6)) this.#late.push(arrive);
      if (death.signal.aborted && !signal.aborted) throw Object.assign(new Error('dead'), { name: 'AccessDenied' });
      throw Object.assign(new Error('lost'), { code: 'ECONNRESET' });
    };
    await this.#checkRestore();
    const [reader, client] = [this.bucket.client(), this.bucket.client(network)];
    const place = await resume(reader, start, { fencingToken, client });
    const otherState = start && ((await originOf(reader, start)).otherState?.checkpoint ?? null);
    try {
      await this.#work(place, fencingToken, { start, otherState }, death.signal, hasFaults);
    } finally {
      await place.close();
    }
  }

  /** Saves, commits, and prunes as the worker does: see saves.ts. */
  async #work(
    place: TaskFixture,
    token: number,
    { start, otherState }: Origin,
    death: AbortSignal,
    hasFaults: boolean,
  ) {
    const isHolder = (): boolean => this.#lease.fencingToken === token && !death.aborted;
    const startDigest = digestOf(place.folder);
    let previous = start;
    let mayFallBack = otherState !== null && !this.#usesMarker;
    for (let seq = 1; seq <= 6 && !death.aborted; seq++) {
      if (!mayFallBack || !hasFaults || this.#chance(0.5)) {
        mayFallBack = false;
        this.#changeFiles(place);
      }
      if (this.#usesMarker) place.marker();
      const digest = digestOf(place.folder);
      this.#allDigests.add(digest);
      const saved = await place.checkpoints.save(seq, performance.now() + 120_000, death);
      if (!saved.ok && isHolder()) this.problems.push(`save ${token}/${seq} has failed: ${saved.error}`);
      // The worker can give up on a save that succeeds after all.
      if (!saved.ok || !isHolder() || (hasFaults && this.#chance(0.15))) continue;
      const checkpoint = { ...saved.value.checkpoint, doneMs: 0 };
      const pair = statesKey(checkpoint.manifest);
      if (this.bucket.objects.has(pair) || (!this.#usesMarker && digest !== startDigest)) this.#pairs.add(pair);
      this.#digests.set(checkpoint.manifest, digest);
      this.#commit(checkpoint);
      const keep = [checkpoint, previous, mayFallBack ? otherState : null].filter((one) => one !== null);
      previous = checkpoint;
      await place.checkpoints.prune(keep).catch(() => {});
      if (mayFallBack && otherState !== null && isHolder() && this.#chance(0.5)) return this.#commit(otherState);
    }
  }

  #changeFiles(place: TaskFixture): void {
    for (let changes = readdirSync(place.folder).length === 0 ? FILES : 1 + this.#below(5); changes > 0; changes--) {
      const path = `file-${this.#below(FILES)}`;
      // Contents come back, so that a save meets chunks that are garbage, or are about to be.
      const version = this.#below(8);
      if (this.#chance(0.15)) rmSync(join(place.folder, path), { force: true });
      else place.replace(path, `${version}${this.#chance(0.5) ? path : ''}`.repeat(version * 300));
    }
  }

  #commit(checkpoint: CheckpointRef): void {
    this.#lease.checkpoint = checkpoint;
    this.#checkObjects();
  }

  #statesInLease(): CheckpointRef[] {
    const { checkpoint } = this.#lease;
    if (checkpoint === null) return [];
    if (!this.#pairs.has(statesKey(checkpoint.manifest))) return [checkpoint];
    const states = parseStates(String(this.bucket.objects.get(statesKey(checkpoint.manifest))));
    if (states.ok) return [states.value.newest, states.value.quiet];
    this.problems.push(`${checkpoint.manifest} has lost its other state`);
    return [checkpoint];
  }

  /** This runs after each deletion, and after each commit. */
  #checkObjects(): void {
    const { objects } = this.bucket;
    for (const { manifest: key } of this.#statesInLease()) {
      const manifest = parseManifest(String(objects.get(key)));
      const needed = [key, detailsKey(key), ...(manifest.ok ? packsOf(manifest.value.files).keys() : [])];
      for (const missing of needed.filter((one) => !objects.has(one))) this.problems.push(`${key} lacks ${missing}`);
    }
  }

  async #checkRestore(): Promise<void> {
    for (const state of this.#statesInLease()) {
      const { root, folder } = await restored(this.bucket.client(), state);
      const digest = digestOf(folder);
      rmSync(root, { recursive: true });
      const isRight = this.#allDigests.has(digest) && digest === (this.#digests.get(state.manifest) ?? digest);
      if (!isRight) this.problems.push(`${state.manifest} restores other files`);
    }
  }

  /** The objects that belong to none of the last execution's last two saves. */
  leftovers(): string[] {
    const { objects } = this.bucket;
    const isRecent = new RegExp(`/${this.#lease.fencingToken}/(packs/)?(50000000)?[56][.-]`);
    const manifests = [...objects].flatMap(([key, body]) => (isRecent.test(key) ? parseManifest(String(body)) : []));
    const needed = packsOf(manifests.flatMap((manifest) => (manifest.ok ? manifest.value.files : [])));
    return [...objects.keys()].filter((key) => !isRecent.test(key) && !needed.has(key));
  }
}

describe('savers and cleaners that are killed at any request', () => {
  it.concurrent.each(SEEDS)('leave each checkpoint whole that the lease names (SYNKTI_SEED=%d)', async (seed) => {
    const story = new Story(seed);
    await story.play();
    expect(story.problems).toEqual([]);
    expect(story.leftovers()).toEqual([]);
  });
});
