/** Which state of its folder a task gets back, with real programs, the real worker, and the emulator's S3. */
import { appendFileSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Transfer } from '@synkti/aws/transfer';
import { MAX_WRITE_DELAY_MS } from '@synkti/core/tasks/marked-state';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type LiveCluster, openCluster } from '../live-cluster.ts';
import { contents, openFixture, restored, saved, type TaskFixture } from '../world.ts';

let cluster: LiveCluster;
beforeEach(async () => {
  cluster = await openCluster();
});
afterEach(() => cluster.close());

/** Shell functions for the programs. `put` replaces a file of the checkpoint folder by renaming. */
const LIB = `D=$SYNKTI_CHECKPOINT_DIR; N=$SYNKTI_FENCING_TOKEN
put() { echo $2 > $D/new; mv $D/new $D/$1; }
mark() { echo > $SYNKTI_CHECKPOINT_MARKER.new; mv $SYNKTI_CHECKPOINT_MARKER.new $SYNKTI_CHECKPOINT_MARKER; }
say() { echo "$*" >> $DIARY; }
`;
const submit = (script: string, more: object = {}) =>
  cluster.submit({ command: ['sh', '-c', LIB + script], checkpoint: 'state', ...more });

/** Starts a node, and interrupts it when the task has said this. */
async function interruptAfter(line: string, fencingToken: number): Promise<void> {
  const node = cluster.start();
  await expect.poll(cluster.diary).toContain(line);
  node.interrupt();
  await expect.poll(cluster.lease).toMatchObject({ state: 'free', fencingToken });
}

describe('a task with markers', () => {
  it('does not start from a save that was stopped halfway, also before the first marker of an execution', async () => {
    await submit(`say "$N has" $(cat $D/model $D/optimizer)
      case $N in 1) put model 100; put optimizer 100; mark;; 2) put model 200;; 3) exit;; esac
      say "$N waits"; exec sleep 1000`);
    await interruptAfter('1 waits', 1);
    await interruptAfter('2 waits', 2);
    cluster.start();
    await expect.poll(cluster.diary).toContainEqual(expect.stringMatching(/^3 has/));
    expect(cluster.diary()).toContain('3 has 100 100');
  });

  it('continues from the marker that it replaced directly before it failed', async () => {
    await submit('say "$N has" $(cat $D/step); [ $N = 2 ] || { put step 7; mark; exit 1; }');
    cluster.start();
    await expect.poll(cluster.lease).toMatchObject({ state: 'done', failures: 1 });
    expect(cluster.diary()).toEqual(['1 has', '2 has 7']);
  });

  it('saves in the handler of a POST request that takes its time', async () => {
    const port = await cluster.freePort();
    const server = `const fs = require('fs'), { SYNKTI_CHECKPOINT_DIR: dir, SYNKTI_CHECKPOINT_MARKER: marker } = process.env;
      require('http').createServer((_, response) => setTimeout(() => {
        fs.writeFileSync(dir + '/step', '7'); fs.writeFileSync(marker, ''); response.end();
      }, 2500)).listen(${port}, '127.0.0.1', () => fs.appendFileSync(process.env.DIARY, 'listens\\n'));`;
    const checkpoint = { folder: 'state', notify: `http://localhost:${port}/save` };
    await cluster.submit({ command: [process.execPath, '-e', server], checkpoint });
    await interruptAfter('listens', 1);
    expect((await cluster.lease())?.checkpoint?.bytes).toBe(1);
  });
});

describe('a task without markers', () => {
  it('that is stopped during a save continues from the last quiet state, and says so', async () => {
    // The program overwrites its files in place, and reads the newest checkpoint without any check.
    await submit(`if [ $N != 1 ]; then say "$N has" $(cat $D/model $D/optimizer); exec cmp $D/model $D/optimizer; fi
      echo 10 > $D/model; echo 10 > $D/optimizer
      until [ -e $DIARY.go ]; do sleep 0.1; done; sleep 3
      echo 20 > $D/model; say saves; exec sleep 1000`);
    const node = cluster.start();
    await expect.poll(node.quietStates).toBe(1);
    writeFileSync(`${cluster.diaryPath}.go`, '');
    await expect.poll(cluster.diary).toContain('saves');
    // The torn state becomes quiet, too.
    await expect.poll(node.quietStates).toBe(2);
    node.interrupt();
    await expect.poll(cluster.lease).toMatchObject({ state: 'free' });
    const next = cluster.start();
    await expect.poll(cluster.lease).toMatchObject({ state: 'done', failures: 0 });
    expect(cluster.diary()).toEqual(['saves', '2 has 20 10', '3 has 10 10']);
    expect(next.logged('task-run')).toMatchObject([{ fallback: false }, { fallback: true }]);
  });

  it('has lost all work if its folder has not changed', async () => {
    await submit('sleep 1.5; say waits; exec sleep 1000');
    await interruptAfter('waits', 1);
    const lease = await cluster.lease();
    expect(lease?.checkpoint?.doneMs).toBe(0);
    expect(lease?.attempts[0]?.redoneMs).toBeGreaterThan(1_000);
  });

  it('leaves only the states of its last two checkpoints in the bucket', async () => {
    const place = openFixture({ bucket: cluster.bucket });
    const refs = [];
    for (const seq of [1, 2, 3, 4]) {
      place.replace('state', `state ${seq}`);
      refs.push(await saved(place, seq));
    }
    await place.checkpoints.prune(refs.slice(-2));
    await place.close();
    const names = cluster.bucket.keys('tasks/checkpoints/').map((key) => key.split('/').at(-1)?.split('-')[0]);
    const manifests = ['3.json', '3.states.json', '4.json', '4.states.json', '500000003.json', '500000004.json'];
    const details = ['3', '4', '500000003', '500000004'].map((seq) => `${seq}.details`);
    expect(names.sort()).toEqual([...manifests, ...details, '2', '3', '4'].sort());
  });
});

describe('the output folder', () => {
  it('is uploaded under its own names, with files behind links, and with a note on other links', async () => {
    const script = `cd $SYNKTI_OUTPUT_DIR; mkdir final; echo weights > 'final/model 1.bin'
      ln -s 'final/model 1.bin' last; ln -s /etc/passwd outside; ln -s final latest`;
    await submit(script, { output: 'state' });
    cluster.start();
    await expect.poll(cluster.lease).toMatchObject({ state: 'done', output: { files: 2, bytes: 16 } });
    const keys = ['tasks/outputs/job.1/1/final/model 1.bin', 'tasks/outputs/job.1/1/last'];
    expect(cluster.bucket.keys('tasks/outputs/').sort()).toEqual(keys);
    expect((await cluster.lease())?.tail).toMatch(/lacks 2 entries, .*"latest", "outside"/);
  });
});

describe('a save', () => {
  const stateIn = async (ref: Awaited<ReturnType<typeof saved>>) => {
    const { folder, root } = await restored(cluster.bucket, ref);
    const found = contents(folder);
    rmSync(root, { recursive: true });
    return found;
  };

  it('notices a replaced file with the same size and time', async () => {
    const place = openFixture({ bucket: cluster.bucket });
    const path = join(place.folder, 'state');
    for (const [index, text] of ['one', 'two'].entries()) {
      writeFileSync(`${path}.new`, text);
      utimesSync(`${path}.new`, 1_000, 1_000);
      renameSync(`${path}.new`, path);
      expect(await stateIn(await saved(place, index + 1))).toEqual({ state: readFileSync(path, 'utf8') });
    }
    await place.close();
  });

  it('is not repeated because the task renames a file during the upload', async () => {
    let renames = 0;
    const put: Transfer['put'] = (key, body, options) => {
      if (key.includes('/packs/'))
        renameSync(join(place.folder, `name-${renames}`), join(place.folder, `name-${++renames}`));
      return cluster.bucket.transfer.put(key, body, options);
    };
    const place: TaskFixture = openFixture({
      bucket: cluster.bucket,
      transfer: { ...cluster.bucket.transfer, put },
    });
    place.write('name-0', 'content');
    expect(await stateIn(await saved(place, 1))).toEqual({ 'name-0': 'content' });
    await place.close();
  });

  it('refuses a folder from which the task deleted a file after its marker', async () => {
    const place = openFixture({ bucket: cluster.bucket });
    place.write('model', '1');
    place.write('optimizer', '1');
    place.marker();
    await sleep(20);
    rmSync(join(place.folder, 'optimizer'));
    place.checkpoints.onProgramEnded();
    const refused = await place.checkpoints.save(1, performance.now() + 60_000);
    expect(refused).toMatchObject({ ok: false, isBlocked: true, error: expect.stringContaining('was deleted after') });
    await place.close();
  });

  it('has the first marked state after an unmarked save, however late the agent sees the longer log', async () => {
    const place = openFixture({ bucket: cluster.bucket });
    place.write('log', 'step 1\n');
    await saved(place, 1);
    place.replace('state', '2');
    place.marker();
    await sleep(MAX_WRITE_DELAY_MS + 50);
    appendFileSync(join(place.folder, 'log'), 'step 3\n');
    expect(await stateIn(await saved(place, 2))).toEqual({ log: 'step 1\nstep 3\n', state: '2' });
    place.marker();
    await sleep(MAX_WRITE_DELAY_MS + 50);
    place.write('log', 'rewritten, and longer than before\n');
    place.checkpoints.onProgramEnded();
    expect(await place.checkpoints.save(3, performance.now() + 60_000)).toMatchObject({ isBlocked: true });
    await place.close();
  });

  it.for([
    ['a database', 'SQLite format 3\0', () => {}, true],
    ['another kind of file', 'A model, and then: ', () => {}, false],
    [
      'a database beside a changing model',
      'SQLite format 3\0',
      (place: TaskFixture) => place.replace('model', '2'),
      false,
    ],
    [
      'a database beside a deleted model',
      'SQLite format 3\0',
      (place: TaskFixture) => rmSync(`${place.folder}/model`),
      false,
    ],
  ] as const)('of %s, whose markers the agent always sees late', async ([, header, changeState, isSaved]) => {
    const place = openFixture({ bucket: cluster.bucket });
    place.write('model', '1');
    place.write('db', `${header}0`);
    place.checkpoints.onProgramEnded();
    const results = [];
    for (const step of [1, 2]) {
      if (step === 2) changeState(place);
      await sleep(20);
      place.marker();
      await sleep(MAX_WRITE_DELAY_MS + 50);
      place.write('db-journal', '');
      place.write('db', `${header}${step}`);
      rmSync(join(place.folder, 'db-journal'));
      results.push((await place.checkpoints.save(step, performance.now() + 60_000)).ok);
    }
    expect(results).toEqual([false, isSaved]);
    await place.close();
  });

  it('keeps the contents of a manifest that arrived although its upload failed', async () => {
    let isAnswerLost = false;
    const transfer: Transfer = {
      ...cluster.bucket.transfer,
      async put(key, body, options) {
        await cluster.bucket.transfer.put(key, body, options);
        if (isAnswerLost && key.endsWith('.json')) throw new Error('no answer');
      },
    };
    const place = openFixture({ bucket: cluster.bucket, transfer });
    place.write('state', 'one');
    place.marker();
    const first = await saved(place, 1);
    place.replace('state', 'two');
    place.marker();
    isAnswerLost = true;
    const manifest = first.manifest.replace('1.json', '2.json');
    while (!cluster.bucket.keys().includes(manifest)) await place.checkpoints.save(2, performance.now() + 300);
    await place.checkpoints.prune([first]);
    expect(await stateIn({ ...first, seq: 2, manifest })).toEqual({ state: 'two' });
    await place.close();
  });
});
