import { expect, it, onTestFinished } from 'vitest';
import { queueReader } from '../../../../aws/tasks/reader.js';
import { zip } from '../../../../aws/zip.js';
import { writeKeptFiles } from '../../../../core/tasks/queue/files/kept-files.js';
import { keptKey, workdirKey } from '../../../../core/tasks/queue/keys.js';
import { defaultFiles } from '../../../../tools/client/run/default-files.js';
import { START } from '../../../../tools/client/tasks/run-layout.js';
import { startBucket } from '../tasks/bucket.js';
import { specOf } from '../tasks/fake-queue.js';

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
  const body = zip([{ path, bytes: Buffer.from('true') }]);
  const workdir = { sha256: 'a'.repeat(64), bytes: body.length };
  const work = kind === 'process' ? { kind, command: ['sh', path] } : { kind, image: 'python', args: [], gpus: 0 };
  const spec = specOf('fit', { output: 'out', work, workdir });
  await bucket.put(workdirKey(workdir.sha256), body);
  await bucket.put(keptKey(spec, 1), writeKeptFiles({ files: 1, bytes: 4, emptyFolders: [], links: [], leftOut: [] }));
  await bucket.complete(spec, output);
  expect(await defaultFiles({ cluster: 'training', store, reader: queueReader(store, 60_000) }, 'fit')).toBe(expected);
});
