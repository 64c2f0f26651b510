/** What the last save has if the agent was too late for the last marker. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_ENTRY_DELAY_MS } from '@synkti/core/tasks/marked-state';
import { expect, it, onTestFinished } from 'vitest';
import { openFixture, type TaskFixture } from '../world.ts';
import { MemoryBucket } from './memory-bucket.ts';

async function saveAfter(change: (place: TaskFixture) => void) {
  const place = openFixture({ bucket: new MemoryBucket().client() });
  onTestFinished(place.close);
  place.write('state', '1');
  place.marker(0.1);
  await place.checkpoints.onMarkerReplaced();
  place.replace('state', '22');
  place.marker(0.2);
  // A longer wait has the same effect.
  await sleep(2 * MAX_ENTRY_DELAY_MS);
  change(place);
  place.checkpoints.onProgramEnded();
  return place.checkpoints.save(1, performance.now() + 280_000);
}

function exportModel(place: TaskFixture): void {
  mkdirSync(join(place.folder, 'model'));
  place.write('model/weights', 'exported');
}

it('is the marked state if the task has only added files', { skip: process.platform !== 'linux' }, async () => {
  expect(await saveAfter(exportModel)).toMatchObject({
    value: { checkpoint: { progress: 0.2, bytes: 2 }, whyOutdated: undefined },
  });
});

it('is the state of the marker before, with the reason, if the marked one is gone', async () => {
  const saved = await saveAfter((place) => {
    exportModel(place);
    rmSync(join(place.folder, 'state'));
  });
  expect(saved).toMatchObject({
    value: { checkpoint: { progress: 0.1 }, whyOutdated: expect.stringContaining('after the checkpoint marker') },
  });
});
