import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { HIDDEN_WRITERS } from '../../../tasks/program/pause.ts';
import { eventually } from '../../wait.ts';
import { contents, openBucket, openFixture, restored, saved } from '../world.ts';

it('uploads finished files at a missed save, so that the last save sends only the rest', async ({ onTestFinished }) => {
  const bucket = await openBucket();
  let [folders, isRestless] = [0, false];
  // The agent reads the mappings after each scan, so this task disturbs every snapshot.
  function mappedInodes(): Set<bigint> {
    if (isRestless) mkdirSync(join(place.folder, `job-${++folders}`));
    return new Set();
  }
  const place = openFixture({ bucket, writers: { ...HIDDEN_WRITERS, mappedInodes } });
  onTestFinished(() => place.close().finally(() => bucket.close()));
  const first = await saved(place, 1);
  const keysBefore = bucket.keys();
  const newKeys = () => bucket.keys().filter((key) => !keysBefore.includes(key));
  place.write('finished', 'a large result');
  isRestless = true;
  let seq = 1;
  const save = () => place.checkpoints.save(++seq, performance.now() + 120_000);
  await eventually(
    async () => {
      expect(await save()).toMatchObject({ ok: false, isBlocked: true, isRestless: true });
      return newKeys();
    },
    (keys) => keys.length > 0,
  );
  // No checkpoint refers to the file yet, but the next one will.
  await place.checkpoints.prune([first]);
  expect(newKeys()).toEqual([expect.stringContaining('/packs/')]);

  place.write('recent', 'new');
  place.checkpoints.onProgramEnded();
  const last = await save();
  if (!last.ok) throw new Error(last.error);
  expect(last.value.sentBytes).toBe('new'.length);
  const copy = await restored(
    bucket,
    { ...last.value.checkpoint, doneMs: 0 },
    undefined,
    undefined,
    join(place.root, 'copy'),
  );
  expect(contents(copy.folder)).toEqual({ finished: 'a large result', recent: 'new' });
});
