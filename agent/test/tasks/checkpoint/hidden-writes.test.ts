/** A task overwrites a file after its marker and sets the modification time back, while the agent holds it open. */
import { renameSync, rmSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { CLOCK_TICK_MS } from '../../../tasks/checkpoint/staging.ts';
import type { Writers } from '../../../tasks/program/pause.ts';
import { createInProcessRunner } from '../../../transfer/in-process.ts';
import type { JobRunner } from '../../../transfer/jobs.ts';
import { type Bucket, contents, openBucket, openFixture, restored, type TaskFixture } from '../world.ts';

let bucket: Bucket;
let place: TaskFixture;
beforeAll(async () => {
  bucket = await openBucket();
});
afterEach(() => place.close());
afterAll(() => bucket.close());

const pathOf = (name: string): string => join(place.folder, name);

/** Each content gets the same modification time. */
function writeModel(content: string): void {
  place.write('model', content);
  utimesSync(pathOf('model'), 1_000, 1_000);
}

async function mark(): Promise<void> {
  await sleep(CLOCK_TICK_MS);
  place.marker();
  await sleep(CLOCK_TICK_MS);
}

/** Ends the program, and returns the files of its last save, or `skipped` if the agent has refused the marker. */
async function lastSave(): Promise<Record<string, string> | string> {
  place.checkpoints.onProgramEnded();
  const result = await place.checkpoints.save(1, performance.now() + 60_000);
  if (!result.ok) return result.isBlocked ? 'skipped' : result.error;
  const { folder, root } = await restored(bucket, { ...result.value.checkpoint, doneMs: 0 });
  const files = contents(folder);
  rmSync(root, { recursive: true });
  return files;
}

it.for([
  ['overwritten and deleted', 'new', () => rmSync(pathOf('model')), 'skipped'],
  ['overwritten and renamed', 'new', () => renameSync(pathOf('model'), pathOf('other')), 'skipped'],
  ['only deleted', null, () => rmSync(pathOf('model')), { mapped: '', model: 'old' }],
] as const)('judges a file that is %s between its opening and its copy', async ([, content, removeName, expected]) => {
  let hasActed = false;
  // A mapped file causes a pause, which ends after the openings and before the copies.
  const resume = async (): Promise<void> => {
    if (hasActed) return;
    hasActed = true;
    if (content !== null) writeModel(content);
    removeName();
  };
  const writers: Writers = {
    pause: async () => ({ isOver: false, resume }),
    mappedInodes: () => new Set([statSync(pathOf('mapped'), { bigint: true }).ino]),
  };
  place = openFixture({ bucket, writers, mayPause: true });
  place.write('mapped', '');
  writeModel('old');
  await mark();
  await place.checkpoints.onMarkerReplaced();
  expect(hasActed).toBe(true);
  expect(await lastSave()).toEqual(expected);
});

it('skips the marker if a file without a copy is overwritten and deleted before its upload', async () => {
  const runner = createInProcessRunner(bucket.transfer);
  const run: JobRunner['run'] = (job, signal, link) => {
    if (job.type === 'pack') {
      writeModel('new');
      rmSync(pathOf('model'));
    }
    return runner.run(job, signal, link);
  };
  place = openFixture({ bucket, jobs: { ...runner, run } });
  writeModel('old');
  await mark();
  expect(await lastSave()).toBe('skipped');
});

it.skipIf(process.platform !== 'linux').for([
  ['overwritten and replaced', 'new', 'skipped'],
  ['only replaced', null, { model: 'old' }],
] as const)('judges the held version of a file that is %s', async ([, content, expected]) => {
  place = openFixture({ bucket });
  place.write('model', 'one');
  await place.checkpoints.measure();
  await mark();
  place.replace('model', 'two');
  await place.checkpoints.onMarkerReplaced();
  writeModel('old');
  await mark();
  if (content !== null) writeModel(content);
  place.replace('model', 'next');
  expect(await lastSave()).toEqual(expected);
});
