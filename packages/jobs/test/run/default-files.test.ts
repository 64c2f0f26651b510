import { queueReader } from '@synkti/aws/tasks/reader';
import { ARRAY_INDEX_VARIABLE } from '@synkti/core/tasks/queue/arrays/arrays';
import { writeKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { START } from '@synkti/core/tasks/queue/files/run-layout';
import { keptKey } from '@synkti/core/tasks/queue/keys';
import { withMetadata } from '@synkti/core/tasks/queue/metadata';
import { expect, it, onTestFinished } from 'vitest';
import { chooseDefaultDownload } from '../../src/run/default-files.ts';
import { startBucket } from '../tasks/bucket.ts';
import { specOf } from '../tasks/fake-queue.ts';

it.each([
  ['process', 'a.sh', {}, 'output'],
  ['process', START, {}, 'kept files'],
  ['container', 'a.sh', {}, 'output'],
  ['container', START, {}, 'kept files'],
  ['process', START, { model: '1' }, 'output'],
] as const)('a %s with %s, kept files, and the output %j gives its %s', async (kind, path, output, expected) => {
  const bucket = await startBucket('synkti-training');
  onTestFinished(() => bucket.close());
  const { store } = bucket;
  const workdir = { sha256: 'a'.repeat(64), bytes: 100 };
  const work = kind === 'process' ? { kind, command: ['sh', path] } : { kind, image: 'python', args: [], gpus: 0 };
  const plain = specOf('fit', { output: 'out', work, workdir });
  const spec = path === START ? withMetadata(plain, { runPlace: { root: '/p', directory: '.' } }) : plain;
  await bucket.put(keptKey(spec, 1), writeKeptFiles({ files: 1, bytes: 4, emptyFolders: [], links: [], leftOut: [] }));
  await bucket.complete(spec, output);
  expect(await chooseDefaultDownload({ cluster: 'training', store, reader: queueReader(store, 60_000) }, 'fit')).toBe(
    expected,
  );
});

it('a sweep of run gives its outputs, even if one member has only kept files', async () => {
  const bucket = await startBucket('synkti-training');
  onTestFinished(() => bucket.close());
  const { store } = bucket;
  const member = (index: number) =>
    specOf(`fit-${index}`, {
      output: 'out',
      work: { kind: 'process', command: ['sh', START] },
      workdir: { sha256: 'a'.repeat(64), bytes: 100 },
      environment: { [ARRAY_INDEX_VARIABLE]: `${index}` },
    });
  const kept = writeKeptFiles({ files: 1, bytes: 4, emptyFolders: [], links: [], leftOut: [] });
  await bucket.put(keptKey(member(0), 1), kept);
  await bucket.complete(member(0), {});
  await bucket.complete(member(1), { model: '1' });
  expect(await chooseDefaultDownload({ cluster: 'training', store, reader: queueReader(store, 60_000) }, 'fit')).toBe(
    'output',
  );
});
