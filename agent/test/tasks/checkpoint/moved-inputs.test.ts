/** A task that works through its submitted inputs moves them, which changes what a checkpoint of `.` consists of. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { Snapshots } from '../../../tasks/checkpoint/snapshot.ts';
import { CLOCK_TICK_MS } from '../../../tasks/checkpoint/staging.ts';
import { Baseline } from '../../../tasks/files/baseline.ts';
import type { Writers } from '../../../tasks/program/pause.ts';
import { newRoot } from '../world.ts';

async function provideInputs() {
  const root = newRoot();
  onTestFinished(() => rmSync(root, { recursive: true }));
  const work = join(root, 'work');
  for (const name of ['a-library', 'inbox', 'finished']) mkdirSync(join(work, name), { recursive: true });
  for (let index = 0; index < 640; index++) writeFileSync(join(work, 'a-library', `${index}`), '');
  for (let index = 0; index < 20; index++) writeFileSync(join(work, 'inbox', `${index}`), `input ${index}`);
  const baseline = await Baseline.read(work);
  await sleep(CLOCK_TICK_MS);
  const moved: string[] = [];
  function moveNext(): void {
    const name = `${moved.length}`;
    renameSync(join(work, 'inbox', name), join(work, 'finished', name));
    moved.push(name);
  }
  return { root, work, baseline, moved, moveNext };
}

it('saves the state at the pause of a task that moves an input whenever it runs', async () => {
  const { root, work, baseline, moved, moveNext } = await provideInputs();
  let isPaused = false;
  let movedAtPause: string[] = [];
  const writers: Writers = {
    mappedInodes() {
      if (!isPaused) moveNext();
      return new Set();
    },
    async pause() {
      moveNext();
      [isPaused, movedAtPause] = [true, [...moved].sort()];
      async function resume(): Promise<void> {
        isPaused = false;
        moveNext();
      }
      return { isOver: false, resume };
    },
  };
  const paths = { workFolder: work, markerPath: join(root, 'marker'), stagingFolder: join(root, 'staging') };
  const snapshots = new Snapshots({ ...paths, checkpointFolder: work, baseline, mayPause: true }, writers);
  const result = await snapshots.take({ uploadedFiles: new Map() });
  await snapshots.close();
  if (!result.ok) throw new Error(result.error.reason);
  expect(result.value.files.map(({ path }) => path)).toEqual(movedAtPause.map((name) => `finished/${name}`));
  expect(result.value.deleted).toEqual(movedAtPause.map((name) => `inbox/${name}`));
});

it('accepts a move that follows the moment while the files of a setup are still being checked', async () => {
  const { baseline, moveNext } = await provideInputs();
  moveNext();
  const touched = await baseline.refresh();
  // The check yields after each batch of entries, and the inputs fill less than one.
  setImmediate(() => setImmediate(moveNext));
  expect(await baseline.hasOnlyTouched(touched)).toBe(true);
  expect(await baseline.hasOnlyTouched(touched)).toBe(false);
});
