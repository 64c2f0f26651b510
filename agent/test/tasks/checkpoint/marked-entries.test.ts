/** A task replaces or creates a file directly after its marker, and no scan has seen the file before. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ON_LINUX } from '@synkti/testing/programs';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Snapshots } from '../../../tasks/checkpoint/snapshot.ts';
import { CLOCK_TICK_MS } from '../../../tasks/checkpoint/staging.ts';
import { Baseline } from '../../../tasks/files/baseline.ts';
import { type Bucket, contents, openBucket, openFixture, restored, type TaskFixture } from '../world.ts';

let bucket: Bucket;
let place: TaskFixture;
beforeAll(async () => {
  bucket = await openBucket();
});
beforeEach(() => {
  place = openFixture({ bucket });
  // A save then judges the folder once.
  place.checkpoints.onProgramEnded();
});
afterEach(() => place.close());
afterAll(() => bucket.close());

/** Replaces the marker, and changes a file before the agent can react. */
async function markAndReplace(path: string, content: string): Promise<void> {
  await sleep(CLOCK_TICK_MS);
  place.marker();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, CLOCK_TICK_MS);
  place.replace(path, content);
}

/** Returns the saved files, or `skipped` if the agent has refused the marker. */
async function save(seq = 1): Promise<Record<string, string> | string> {
  const result = await place.checkpoints.save(seq, performance.now() + 60_000);
  if (!result.ok) return result.isBlocked ? 'skipped' : result.error;
  const { folder, root } = await restored(bucket, { ...result.value.checkpoint, doneMs: 0 });
  const files = contents(folder);
  rmSync(root, { recursive: true });
  return files;
}

describe('a checkpoint', ON_LINUX, () => {
  it.for(['log', 'step-2/log'])('leaves out %s, which the task has created after the marker', async (path) => {
    place.write('model', '1');
    await markAndReplace(path, 'new');
    expect(await save()).toEqual({ model: '1' });
  });

  it('leaves out a new file of a subfolder that a scan has found', async () => {
    place.write('step-1/model', '1');
    await sleep(CLOCK_TICK_MS);
    await place.checkpoints.measure();
    await markAndReplace('step-1/log', 'new');
    expect(await save()).toEqual({ 'step-1/model': '1' });
  });

  it('does not lack a replaced file that the task created two markers ago', async () => {
    place.write('status', 'marked');
    place.marker();
    await sleep(CLOCK_TICK_MS);
    place.write('model', '1');
    await markAndReplace('status', 'later');
    expect(await save()).toBe('skipped');
  });

  it('does not lack a replaced file that existed before the agent watched the folder', async () => {
    const earlier = place;
    earlier.write('status', 'marked');
    await sleep(CLOCK_TICK_MS);
    place = openFixture({ bucket, restored: { root: earlier.root, files: [] } });
    place.checkpoints.onProgramEnded();
    await markAndReplace('status', 'later');
    expect(await save()).toBe('skipped');
    await earlier.close();
  });

  it('does not lack a replaced file of a subfolder that the task has deleted and created again', async () => {
    place.write('latest/model', '1');
    await sleep(CLOCK_TICK_MS);
    await place.checkpoints.measure();
    rmSync(join(place.folder, 'latest'), { recursive: true });
    place.write('latest/status', 'marked');
    await markAndReplace('latest/status', 'later');
    expect(await save()).toBe('skipped');
  });

  it('of the working folder does not lack a replaced file of a provided subfolder', async () => {
    place.write('data/input', '');
    const snapshots = new Snapshots({
      checkpointFolder: place.folder,
      workFolder: place.folder,
      markerPath: join(place.root, 'marker/consistent'),
      stagingFolder: join(place.root, 'staging'),
      baseline: await Baseline.read(place.folder),
    });
    // Scans skip the untouched folder, so the agent forgets its name.
    for (let count = 0; count < 3; count++) {
      place.marker();
      await sleep(CLOCK_TICK_MS);
      await snapshots.measure();
    }
    place.write('data/status', 'marked');
    await markAndReplace('data/status', 'later');
    expect(await snapshots.take({ uploadedFiles: new Map() })).toMatchObject({ error: { missedMarker: {} } });
    await snapshots.close();
  });

  it('does not lack a replaced file of a new subfolder', async () => {
    place.write('step-1/status', 'marked');
    await markAndReplace('step-1/status', 'later');
    expect(await save()).toBe('skipped');
  });
});
