/**
 * Saves two tasks at once, whose files vanish after their markers, and prints what it saw. limits.long.test.ts runs it with
 * a low limit of open files: `many-files.ts FOLDER COUNT`.
 */
import { hash } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { HIDDEN_WRITERS } from '../../../tasks/program/pause.ts';
import { newRoot, openFixture, saved } from '../world.ts';
import { MemoryBucket, originOf } from './memory-bucket.ts';

const [parent, count] = [process.argv[2], Number(process.argv[3])];
/** The first files are too large for the spool, and too many for the descriptors. */
const contentOf = (n: number) => Buffer.alloc(n < 2_500 ? (n % 10 === 0 ? 70_000 : 17_000) : 20, `${n} `);

const tasks = [0, 1].map(() => {
  const bucket = new MemoryBucket().client();
  const writers = { ...HIDDEN_WRITERS, mappedInodes: () => new Set<bigint>() };
  const place = openFixture({ bucket, writers, restored: { files: [], root: newRoot(parent) } });
  for (let n = 0; n < count; n++) place.write(String(n), contentOf(n));
  return { bucket, place };
});
let mostDescriptors = 0;
setInterval(() => {
  mostDescriptors = Math.max(mostDescriptors, readdirSync('/proc/self/fd').length);
}, 50).unref();
const rightFiles = await Promise.all(
  tasks.map(async ({ bucket, place }) => {
    await place.checkpoints.measure();
    place.marker();
    await place.checkpoints.onMarkerReplaced();
    rmSync(place.folder, { recursive: true });
    const { manifest } = await originOf(bucket, await saved(place, 1, 600_000));
    await place.close();
    return manifest.files.filter(({ path, chunks }) => chunks?.[0]?.sha256 === hash('sha256', contentOf(Number(path))))
      .length;
  }),
);
process.stdout.write(JSON.stringify({ rightFiles, mostDescriptors }));
