/**
 * A real program changes its checkpoint folder at random, while the agent saves it and kills it at random moments. Each
 * restored folder must be a state from the program's diary that docs/design/checkpoints.md allows.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, watch } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRng } from '@synkti/core/rng';
import { MAX_ENTRY_DELAY_MS, MAX_WRITE_DELAY_MS } from '@synkti/core/tasks/marked-state';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { MKFS_XFS, PYTHON } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startProcess } from '../../../tasks/program/program.ts';
import { type Bucket, newRoot, openBucket, openFixture, restored } from '../world.ts';
import { mountXfs } from './xfs.ts';

const PROGRAM = join(import.meta.dirname, 'random-files.py');
const FIRST_SEED = Number(process.env.SYNKTI_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.SYNKTI_SEEDS ?? 4) }, (_, index) => FIRST_SEED + index);
const ROUNDS = 2;
/** A file's times can lag behind the clock. */
const TICK_MS = 20;
const DELAYS_MS: Readonly<Record<string, number>> = { entry: MAX_ENTRY_DELAY_MS, write: MAX_WRITE_DELAY_MS };

interface Step {
  readonly kind: string;
  readonly beganMs: number;
  readonly endedMs: number;
  readonly state: string;
}

let bucket: Bucket;
let fencingTokens = 0;
beforeAll(async () => {
  bucket = await openBucket();
});
afterAll(() => bucket.close());

const describeFolders = (...folders: readonly string[]): string[] =>
  execFileSync(PYTHON ?? '', [PROGRAM, 'describe', ...folders], { encoding: 'utf8' }).split('\n');

/** Returns the states since each marker, up to the first change that is too late to be part of its checkpoint. */
function markedStates(steps: readonly Step[]): string[] {
  let markedMs: number | null = null;
  return steps.flatMap(({ kind, beganMs, endedMs, state }) => {
    if (kind === 'mark') markedMs = endedMs;
    else if (markedMs !== null && beganMs - markedMs > (DELAYS_MS[kind] ?? Infinity) + TICK_MS) markedMs = null;
    return markedMs === null ? [] : [state];
  });
}

/** Returns true if a state is that at a marker, apart from longer files and later writes through the mapping. */
function isMarkedState(steps: readonly Step[], state: string): boolean {
  const files: Record<string, string> = JSON.parse(state);
  const states: Record<string, string>[] = steps.map((step) => JSON.parse(step.state));
  return states.some((marked, index) => {
    if (steps[index]?.kind !== 'mark' || String(Object.keys(marked)) !== String(Object.keys(files))) return false;
    return Object.entries(marked).every(([name, atMarker]) => {
      const [content = ''] = atMarker.split(' ');
      const hasGrown = files[name]?.startsWith(content) === true && !files[name].startsWith(`${content} `);
      const existedLater = states.slice(index).some((later) => later[name] === files[name]);
      return files[name] === atMarker || ((name === 'mapped' || hasGrown) && existedLater);
    });
  });
}

/** Runs the program until it is killed, and returns the checkpoints with the times at which their saves began. */
async function execute(
  start: Parameters<typeof openFixture>[0]['restored'] & {},
  seed: string,
  marks: boolean,
  mayPause: boolean,
) {
  const rng = seededRng(seed);
  const { root } = start;
  const [folder, markerPath, diary] = [join(root, 'work/state'), join(root, 'marker/consistent'), join(root, 'diary')];
  for (const path of ['work/state', 'marker']) mkdirSync(join(root, path), { recursive: true });
  const started = await startProcess({
    command: [PYTHON ?? '', PROGRAM, seed, diary, marks ? 'marks' : ''],
    cwd: root,
    environment: { SYNKTI_CHECKPOINT_DIR: folder, SYNKTI_CHECKPOINT_MARKER: markerPath },
    user: null,
    logPath: join(root, 'log'),
    stateDir: root,
  });
  if (!started.ok) throw new Error(started.error.reason);
  const program = started.value;
  const place = openFixture({
    bucket,
    fencingToken: ++fencingTokens,
    restored: start,
    writers: program.writers,
    mayPause,
  });
  const { checkpoints } = place;
  const watcher = watch(join(root, 'marker'), () => existsSync(markerPath) && void checkpoints.onMarkerReplaced());
  const saves: { ref: CheckpointRef; beganMs: number }[] = [];
  const save = async (): Promise<void> => {
    const beganMs = Date.now();
    const result = await checkpoints.save(saves.length + 1, performance.now() + 120_000);
    if (result.ok) saves.push({ ref: { ...result.value.checkpoint, doneMs: 0 }, beganMs });
    // Without a marker, only a task that never rests may keep a save from succeeding.
    else if (!marks && (mayPause || !result.isRestless)) throw new Error(result.error);
  };
  try {
    await expect.poll(() => existsSync(marks ? markerPath : diary)).toBe(true);
    while (saves.length < 4) await sleep(rng.next() * 300).then(save);
    await sleep(rng.next() * 200);
  } finally {
    program.stop(0);
    await program.ended;
    watcher.close();
  }
  checkpoints.onProgramEnded();
  await save();
  expect(readFileSync(join(root, 'log'), 'utf8')).toBe('');
  const lines = readFileSync(diary, 'utf8').split('\n');
  const entries: Step[] = lines.slice(0, -1).map((line) => JSON.parse(line));
  const steps = entries.filter(({ state }) => state !== undefined);
  // The program may have been killed between a change and the entry with its result.
  const [last, state = ''] = [entries.at(-1), describeFolders(folder)[0]];
  if (last !== undefined && last.state === undefined) steps.push({ ...last, endedMs: Date.now(), state });
  await place.close();
  return { saves, steps };
}

async function play(parent: string | undefined, seed: number): Promise<void> {
  const marks = seed % 2 === 0;
  let start: Parameters<typeof execute>[0] = { root: newRoot(parent), files: [] };
  for (let round = 1; round <= ROUNDS; round++) {
    const { saves, steps } = await execute(start, `${seed}-${round}`, marks, seed % 4 === 0 || seed % 4 === 3);
    const copies = await Promise.all(
      saves.map(({ ref }) => restored(bucket, ref, undefined, undefined, newRoot(parent))),
    );
    const states = describeFolders(...copies.map(({ folder }) => folder));
    for (const [index, { beganMs }] of saves.entries()) {
      if (marks && isMarkedState(steps, states[index] ?? '')) continue;
      // Without a marker, a checkpoint is at least as new as the start of its save.
      const recent = steps.slice(
        Math.max(
          0,
          steps.findLastIndex(({ endedMs }) => endedMs < beganMs),
        ),
      );
      const allowed = marks ? markedStates(steps) : recent.map(({ state }) => state);
      // The most similar state makes a failure readable.
      const words = new Set(states[index]?.split(' '));
      const likeness = (state: string): number => -state.split(' ').filter((word) => !words.has(word)).length;
      const closest =
        allowed.find((state) => state === states[index]) ?? allowed.sort((a, b) => likeness(b) - likeness(a))[0];
      expect(states[index], `SYNKTI_SEED=${seed}, execution ${round}, save ${index + 1}`).toBe(closest);
    }
    const next = round < ROUNDS ? copies.pop() : undefined;
    for (const { root } of copies) rmSync(root, { recursive: true });
    start = next ?? start;
  }
}

/** Waits for all programs even if one seed fails, so that none is left running. */
async function playAll(parent: string | undefined): Promise<void> {
  for (let first = 0; first < SEEDS.length; first += 2) {
    const plays = SEEDS.slice(first, first + 2).map((seed) => play(parent, seed));
    const results = await Promise.allSettled(plays);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }
}

describe.skipIf(PYTHON === null)('a folder that changes at random', { tags: 'python' }, () => {
  it('is restored in an allowed state', async () => {
    await playAll(undefined);
  });

  it.skipIf(!existsSync('/dev/shm'))('is restored in an allowed state on tmpfs', async () => {
    await playAll('/dev/shm');
  });

  it.skipIf(MKFS_XFS === null)('is restored in an allowed state on XFS', { tags: 'xfs' }, async (context) => {
    await playAll(mountXfs(context));
  });
});
