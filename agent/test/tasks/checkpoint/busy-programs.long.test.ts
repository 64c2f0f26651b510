/**
 * Programs that never rest are saved while they run, and then killed with SIGKILL. Each save must be whole, as the
 * program's own check says, or be missed with the way out. Only a program that has asked for it may be stopped.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, watch } from 'node:fs';
import { join } from 'node:path';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { isPlayed } from '@synkti/testing/campaign';
import { MKFS_XFS, PYTHON } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import { startProcess } from '../../../tasks/program/program.ts';
import { type Bucket, newRoot, openBucket, openFixture, restored } from '../world.ts';
import { mountXfs } from './xfs.ts';

const PROGRAM = join(import.meta.dirname, 'busy-programs.py');
const SAVES = Number(process.env.SYNKTI_SAVES ?? 2);

/** `saved`: saves succeed without a pause. `either`: that depends on luck. `paused`: the task has `checkpoint.pause`. */
type Case = readonly [program: string, outcome: 'saved' | 'either' | 'paused'];

const QUICK: readonly Case[] = [
  ['logs ab slow', 'saved'],
  ['results slow', 'saved'],
  ['sqlite wal unsynced slow', 'saved'],
  ['mapped ab', 'paused'],
];
const ON_ANY_DISK: readonly Case[] = [
  ['logs a', 'saved'],
  ['queue', 'saved'],
  ['logs ab slow marker', 'saved'],
  ['sqlite wal large', 'saved'],
  ['sqlite wal marker', 'saved'],
  ['sqlite delete', 'saved'],
  ['sqlite delete marker', 'saved'],
  ['sqlite delete large', 'either'],
  ['sqlite truncate', 'saved'],
  ['sqlite delete large unsynced', 'either'],
  ['sqlite delete large unsynced', 'paused'],
  ['mapped ab resting', 'saved'],
  ['mapped ab', 'either'],
];
const WITH_REFLINKS = ['mapped a', 'header'];

let bucket: Bucket;
let fencingTokens = 0;
beforeAll(async () => {
  bucket = await openBucket();
});
afterAll(() => bucket.close());

async function play([name, outcome]: Case, { onTestFinished }: TestContext, disk?: string): Promise<void> {
  const root = newRoot(disk);
  const [cwd, markerPath, logPath] = [join(root, 'work/state'), join(root, 'marker/consistent'), join(root, 'log')];
  for (const path of ['work/state', 'marker']) mkdirSync(join(root, path), { recursive: true });
  const command = [PYTHON ?? '', PROGRAM, 'write', name];
  const environment = { SYNKTI_CHECKPOINT_MARKER: markerPath };
  const started = await startProcess({ command, cwd, environment, user: null, logPath, stateDir: root });
  if (!started.ok) throw new Error(started.error.reason);
  const program = started.value;
  const [{ writers }, mayPause] = [program, outcome === 'paused'];
  const place = openFixture({
    bucket,
    fencingToken: ++fencingTokens,
    restored: { root, files: [] },
    writers,
    mayPause,
  });
  const { checkpoints } = place;
  const watcher = watch(join(root, 'marker'), () => existsSync(markerPath) && void checkpoints.onMarkerReplaced());
  onTestFinished(async () => {
    watcher.close();
    program.stop(0);
    await program.ended;
    await place.close();
  });
  const refs: CheckpointRef[] = [];
  let count = 0;
  async function save(): Promise<void> {
    const result = await checkpoints.save(++count, performance.now() + 120_000);
    if (result.ok) refs.push({ ...result.value.checkpoint, doneMs: 0 });
    else expect(result.error).toMatch(name.includes('marker') ? /a second after each marker/ : /--checkpoint-pause/);
  }

  await expect.poll(() => readFileSync(logPath, 'utf8')).toContain('ready');
  if (name.includes('marker')) await expect.poll(() => existsSync(markerPath)).toBe(true);
  while (outcome === 'either' ? count < SAVES / 2 : refs.length < SAVES) await save();
  // A program that gets no processor for a while needs no pause, or has not yet logged the end of one.
  while (mayPause && !readFileSync(logPath, 'utf8').includes('continued')) await save();
  program.stop(0);
  await program.ended;
  checkpoints.onProgramEnded();
  const savedBefore = refs.length;
  await save();
  if (!name.includes('marker')) expect(refs).toHaveLength(savedBefore + 1);
  expect(readFileSync(logPath, 'utf8')).toMatch(mayPause ? /^ready\n(continued\n)+$/ : /^ready\n$/);

  const copies = await Promise.all(refs.map((ref) => restored(bucket, ref)));
  const check = spawnSync(PYTHON ?? '', [PROGRAM, 'check', name, ...copies.map(({ folder }) => folder)]);
  for (const copy of copies) rmSync(copy.root, { recursive: true });
  expect([check.status, String(check.stderr)]).toEqual([0, '']);
}

const played = (cases: readonly Case[]): Case[] => cases.filter((_, index) => isPlayed(index, cases.length));

describe.skipIf(PYTHON === null || process.platform !== 'linux')('a busy program', { tags: 'python' }, () => {
  const plain = [...ON_ANY_DISK, ...WITH_REFLINKS.map((name): Case => [name, 'either'])];
  it.for([...QUICK, ...played(plain)])('%s: %s', (one, context) => play(one, context));

  const onXfs = [...QUICK, ...ON_ANY_DISK, ...WITH_REFLINKS.map((name): Case => [name, 'saved'])];
  it.skipIf(MKFS_XFS === null).for(played(onXfs))('on XFS, %s: %s', { tags: 'xfs' }, (one, context) =>
    play(one, context, mountXfs(context)),
  );
});
