/** What users can download of a task without an output. The tasks run with the real worker and the emulator's S3. */
import { mkdirSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { S3Client } from '@aws-sdk/client-s3';
import { queueReader } from '@synkti/aws/tasks/reader';
import { queueStore } from '@synkti/aws/tasks/store';
import { leftOutText, parseKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { KEPT, notesKey } from '@synkti/core/tasks/queue/keys';
import { findUnneededCheckpoints } from '@synkti/jobs/download';
import { type GetOptions, getFiles } from '@synkti/jobs/test/internals';
import { describe, expect, it, onTestFinished, type TestContext } from 'vitest';
import { listData } from '../../../tasks/inputs/data.ts';
import { outputFinder } from '../../../tasks/inputs/producers.ts';
import { FileKeeper } from '../../../tasks/output/kept-files.ts';
import { eventually } from '../../wait.ts';
import { openCluster } from '../live-cluster.ts';
import { BUCKET, contents, newRoot } from '../world.ts';

async function run(context: TestContext, script: string, fields: object, change: object = {}) {
  const cluster = await openCluster();
  const client = new S3Client({ ...cluster.bucket.client, forcePathStyle: true });
  context.onTestFinished(() => cluster.close().finally(() => client.destroy()));
  await cluster.submit({ command: ['sh', '-c', script], retries: 0, ...fields }, change);
  cluster.start();
  const store = queueStore(client, BUCKET);
  const reader = queueReader(store, 60_000);
  const { tasks } = await eventually(
    () => reader.read(['job']),
    (found) => /done|failed/.test(found.tasks[0]?.state ?? ''),
  );
  let downloads = 0;
  async function get(what: GetOptions['what']) {
    const folder = join(cluster.root, `local-${downloads++}`);
    const place = { cluster: 'test', client, store, reader, signal: context.signal, onProgress() {} };
    return { ...(await getFiles({ ...place, name: 'job', folder, what, force: false })), folder };
  }
  const files = async (what: GetOptions['what']) => contents((await get(what)).folder);
  return { cluster, store, tasks, lease: tasks[0]?.lease, get, files };
}

describe.concurrent('a task that fails', () => {
  it('keeps its two folders as it left them, and gets no checkpoint from that', async (context) => {
    const script = `mkdir -p a/ck/empty a/ck/step; echo 1 > a/ck/step/state; ln -s step a/ck/latest; echo x > a/other
      echo half > out/.part; mkfifo out/pipe; exit 3`;
    const { get, lease } = await run(context, script, { checkpoint: 'a/ck', output: 'out' });
    context.expect(lease).toMatchObject({ state: 'failed', checkpoint: null });
    const { folder, kept } = await get('kept files');
    context.expect(readlinkSync(join(folder, 'a/ck/latest'))).toBe('step');
    context
      .expect(contents(folder))
      .toEqual({ 'a/ck/latest/state': '1\n', 'a/ck/step/state': '1\n', 'out/.part': 'half\n' });
    context.expect(kept).toMatchObject([{ emptyFolders: ['a/ck/empty'], leftOut: [{ paths: ['out/pipe'] }] }]);
    await context.expect(get('output')).rejects.toThrow(/that it left:\n {2}synkti tasks get job --failed$/);
  });

  it.for(['.', 'ck'])(
    'resumes in %s from the state that it marked just before, also after its last attempt',
    async (checkpoint, context) => {
      const script =
        'cd "$SYNKTI_CHECKPOINT_DIR"; echo $SYNKTI_FENCING_TOKEN >> runs; : > "$SYNKTI_CHECKPOINT_MARKER"; exit 1';
      const { files } = await run(context, script, { checkpoint, retries: 1 });
      context.expect(await files('checkpoint')).toEqual({ runs: '1\n2\n' });
      context.expect(await files('kept files')).toEqual({ [join(checkpoint, 'runs')]: '1\n2\n' });
    },
  );

  it('keeps what it wrote if it has no output', async (context) => {
    const { files } = await run(context, 'echo w > model; exit 1', {});
    context.expect(await files('kept files')).toEqual({ model: 'w\n' });
  });

  it('loses its kept files to tasks clean, once they are old enough', async (context) => {
    const { cluster, store, tasks, get } = await run(context, 'echo 1 > out/log; exit 1', { output: 'out' });
    context.expect((await findUnneededCheckpoints(store, tasks, 0)).keys).toEqual([]);
    await store.remove((await findUnneededCheckpoints(store, tasks, Number.POSITIVE_INFINITY)).keys);
    context.expect(cluster.bucket.keys(KEPT)).toEqual([]);
    await context.expect(get('kept files')).rejects.toThrow('has no kept files');
  });
});

describe.concurrent('a task that is done', () => {
  it('keeps its other files if its output is empty, apart from hidden ones and its checkpoint', async (context) => {
    const script = 'mkdir outputs .cache; echo w > outputs/model; touch .cache/c outputs/.lock ck/state';
    const { cluster, lease, files, get } = await run(context, script, { checkpoint: 'ck', output: 'model' });
    context.expect(lease?.state).toBe('done');
    context.expect(await files('kept files')).toEqual({ 'outputs/model': 'w\n' });
    context.expect(await cluster.bucket.text(notesKey({ id: 'job', run: 1 }, 1))).toBe('');
    await context.expect(get('output')).rejects.toThrow(/that it left:\n {2}synkti tasks get job --kept$/);
  });

  it('keeps all that it wrote if it has no output, apart from hidden paths and credentials', async (context) => {
    const script = `mkdir -p .cache a/.b; echo w > model; echo s > ck/state; touch .cache/c a/.b/c id_rsa
      printf '{"access_token": "t"}' > token.json`;
    const { get, lease } = await run(context, script, { checkpoint: 'ck' });
    context.expect(lease).toMatchObject({ state: 'done', hasKeptFiles: true });
    const { folder, kept } = await get('kept files');
    context.expect(contents(folder)).toEqual({ model: 'w\n', 'ck/state': 's\n' });
    context.expect(kept[0]?.leftOut).toMatchObject([{ paths: ['id_rsa', 'token.json'] }]);
  });

  it.for([
    ['is a job of Snakemake', 'touch model ../other', {}, { environment: { SNAKEMAKE_ON_SYNKTI: '1' } }],
    ['has named its output', 'touch model out/a', { output: 'out' }, {}],
    ['has written only hidden files', 'touch .a ../.b', {}, {}],
  ] as const)('keeps nothing else if it %s', async ([, script, fields, change], context) => {
    const { cluster, lease } = await run(context, script, fields, change);
    context.expect([lease?.state, lease?.hasKeptFiles, cluster.bucket.keys(KEPT)]).toEqual(['done', undefined, []]);
  });

  it('has credentials in its output, whose deletion leaves the rest complete', async (context) => {
    const { cluster, store, lease, get, files } = await run(context, 'echo secret > .netrc; echo w > model', {
      output: '.',
    });
    const credentials = { files: 1, paths: ['.netrc'] };
    context.expect(lease?.output).toMatchObject({ files: 2, credentials });
    context.expect((await get('output')).exposures).toMatchObject([{ credentials, isWhole: false }]);
    await store.remove(['tasks/outputs/job.1/1/.netrc']);
    context.expect(await files('output')).toEqual({ model: 'w\n' });
    const findOutputs = (name: string) => outputFinder(queueReader(store, 60_000), BUCKET)(name, {});
    const asData = () => listData('task:job', cluster.bucket.transfer, context.signal, findOutputs);
    context.expect((await asData()).objects).toMatchObject([{ path: 'model' }]);
    await store.remove(['tasks/outputs/job.1/1/model']);
    await context.expect(asData()).rejects.toThrow('have expired or were deleted');
    await context.expect(get('output')).rejects.toThrow('uploaded 2 files');
  });
});

describe('the limits of kept files', () => {
  /** The upload of `slow` never ends by itself, and that of `broken` fails. Returns the summary. */
  async function keep(sizes: Record<string, number>, limits: object) {
    const workFolder = join(newRoot(), 'work');
    onTestFinished(() => rmSync(join(workFolder, '..'), { recursive: true }));
    mkdirSync(workFolder);
    for (const [path, size] of Object.entries(sizes)) writeFileSync(join(workFolder, path), 'x'.repeat(size));
    const home = join(workFolder, '..');
    const source = { home, folder: workFolder, visibleFolder: workFolder, mounts: [], skips: () => false };
    const select = async () => ({ sources: [source] });
    let summary = '';
    const keeper: FileKeeper = new FileKeeper({
      ...limits,
      home,
      spec: { id: 'job', run: 1 },
      fencingToken: 1,
      nowMs: () => 0,
      note: (text) => expect.fail(text),
      uploader: {
        async uploadTo(_key, { path }, { signal }) {
          if (path === 'broken') throw new Error('no access');
          if (path !== 'slow') return;
          void keeper.keep(select, 0);
          await new Promise((_, reject) => signal.addEventListener('abort', reject));
        },
        async putJson(_key, text) {
          summary = text;
        },
      },
    });
    await keeper.keep(select, 600_000);
    await keeper.close();
    const kept = parseKeptFiles(summary);
    if (!kept.ok) throw new Error(kept.error);
    return { ...kept.value, leftOut: kept.value.leftOut.map(leftOutText) };
  }

  it('prefer small files, and name the rest with the largest first', async () => {
    expect(await keep({ a: 9, b: 20, c: 4, log: 6 }, { maxBytes: 10 })).toMatchObject({
      files: 2,
      bytes: 10,
      leftOut: ['Left out, because the limit is 10 B: "b", "a".'],
    });
  });

  it('cost only the entries beyond their number', async () => {
    expect(await keep({ a: 1, b: 1, c: 1 }, { maxEntries: 2 })).toMatchObject({
      files: 2,
      leftOut: ['Left out, because the limit is 2 files and folders: "c".'],
    });
  });

  it('name the uploads that fail or take too long', async () => {
    expect(await keep({ log: 1, broken: 2, slow: 3 }, {})).toMatchObject({
      files: 1,
      leftOut: [
        'Left out, because the upload failed (no access): "broken".',
        'Left out, because the time for the upload was over: "slow".',
      ],
    });
  });
});
