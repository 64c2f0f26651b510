/** Runs executions whose checkpoint or output is the whole working folder, each on a node of its own. */

import { mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { S3Client } from '@aws-sdk/client-s3';
import { s3Options } from '@synkti/aws/s3';
import { queueStore } from '@synkti/aws/tasks/store';
import { failure, success } from '@synkti/core/result';
import { keptPrefix, notesKey, workdirKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import { type CheckpointRef, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { wallMs } from '@synkti/core/time';
import { createDataLister, createPacker, hashData, uploadData } from '@synkti/jobs/submit';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import type { DockerEngine } from '../../../drivers/docker-engine.ts';
import { createMeter } from '../../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../../tasks/bucket/download.ts';
import { createUploader } from '../../../tasks/bucket/upload.ts';
import { readManifest } from '../../../tasks/checkpoint/restore.ts';
import { Execution } from '../../../tasks/execution/execution.ts';
import { createFolderCache } from '../../../tasks/inputs/folder-cache.ts';
import { createTaskImages } from '../../../tasks/inputs/images.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import { eventually } from '../../wait.ts';
import { BUCKET, type Bucket, newRoot, openBucket } from '../world.ts';
import { FILES, LIST, SETUP } from './sample-workdir.ts';

let bucket: Bucket;
let count = 0;
const roots: string[] = [];
const executions: Execution[] = [];
const signal = new AbortController().signal;
const nowMs = () => performance.now();
const meter = createMeter(nowMs, () => {});

beforeAll(async () => {
  bucket = await openBucket();
});
afterAll(() => bucket.close());
afterEach(async () => {
  vi.unstubAllEnvs();
  for (const execution of executions.splice(0)) await execution.drop();
  for (const root of roots.splice(0)) rmSync(root, { recursive: true, force: true });
});

function folderWith(files: Readonly<Record<string, string>>): string {
  const root = newRoot();
  roots.push(root);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  }
  return root;
}

/** The program runs the script with the number of its execution as `$SYNKTI_FENCING_TOKEN`. */
async function submit(
  line: object,
  scripts: readonly string[],
  files: Record<string, string>,
  data: readonly string[] = [],
): Promise<TaskSpec> {
  // Without Python, there is no virtual environment, which takes seconds.
  vi.stubEnv('PATH', `${folderWith({ python3: '#!/bin/sh\nexit 1\n' })}:${process.env.PATH}`);
  const cases = scripts.map((script, index) => `${index + 1}) ${script};;`).join('\n');
  const command = ['sh', '-ec', `case $SYNKTI_FENCING_TOKEN in ${cases} esac`];
  const [packer, lister] = [createPacker(), createDataLister()];
  const context = {
    wallMs: wallMs(0),
    newId: () => `job-${++count}`,
    variable: () => undefined,
    pack: packer.pack,
    addData: lister.add,
  };
  const workdir = folderWith(files);
  const paths = data.map((path) => join(workdir, path));
  const task = taskFrom({ command, workdir, data: paths, ...line }, 'Task', context);
  if (!task.ok) throw new Error(task.error);
  for (const { sha256, body } of packer.folders) await bucket.transfer.put(workdirKey(sha256), body, { signal });
  const hashed = await hashData([task.value], lister.folders);
  const client = new S3Client(s3Options(bucket.client, 1));
  for (const one of hashed.data) await uploadData({ client, store: queueStore(client, BUCKET) }, one, { signal });
  client.destroy();
  return hashed.tasks[0] as TaskSpec;
}

function start(spec: TaskSpec, fencingToken = 1, restore: CheckpointRef | null = null) {
  const stateDir = folderWith({});
  const events: WorkerEvent[] = [];
  const containers: unknown[] = [];
  const docker = {
    connect: async () => success(null),
    hasImage: async () => success(true),
    identifyImage: async () => success({ id: 'sha256:1' }),
    async create(_name: string, request: unknown) {
      containers.push(request);
      return failure({ message: 'no Docker in this test', status: 400 });
    },
  };
  const engine = () => docker as unknown as DockerEngine;
  const downloader = createDownloader(bucket.transfer, meter);
  const execution = new Execution({
    spec,
    fencingToken,
    restore,
    stateDir,
    engine,
    downloader,
    nowMs,
    environment: {},
    log() {},
    workload: { environment: {}, processes: true },
    bucket: BUCKET,
    users: createTaskUsers([]),
    images: createTaskImages({ stateDir, engine, isNeeded: () => false, onEvicted() {} }),
    uploader: createUploader(bucket.transfer, meter),
    transfer: bucket.transfer,
    cache: createFolderCache({ root: join(stateDir, 'data'), onEvicted() {} }),
    readSecret: async () => ({ ok: false, error: 'no secrets in this test' }),
    onEvent: (event) => events.push(event),
  });
  executions.push(execution);
  const next = <Type extends WorkerEvent['type']>(type: Type) =>
    eventually(
      () => events.find((event) => event.type === type),
      (event) => event !== undefined,
    ) as Promise<Extract<WorkerEvent, { type: Type }>>;
  return {
    next,
    containers,
    notes: () => bucket.text(notesKey(spec, fencingToken)),
    async log(): Promise<string> {
      const { exitCode, tail, problem } = await next('task-ended');
      expect({ exitCode, problem }, tail).toEqual({ exitCode: 0, problem: null });
      return tail;
    },
    async save() {
      const saved = await execution.save(1, nowMs() + 120_000);
      if (!saved.ok) throw new Error(saved.error);
      const ref = { ...saved.value.checkpoint, doneMs: 0 };
      const { files } = await readManifest(downloader, taskKey(spec), ref, signal);
      return { ref, paths: files.map(({ path }) => path), sentBytes: saved.value.sentBytes };
    },
    async output(): Promise<string[]> {
      const prefix = `tasks/outputs/${taskKey(spec)}/${fencingToken}/`;
      execution.saveOutput(prefix);
      await next('output-saved');
      return bucket
        .keys(prefix)
        .map((key) => key.slice(prefix.length))
        .sort();
    },
  };
}

describe.skipIf(process.platform !== 'linux')('a restore without a marker', () => {
  it.each([
    ['while the task runs', false],
    ['after a stop', true],
  ])('fails a task that leaves a file half written which was open %s', async (_, stops) => {
    const work =
      'echo 1 > whole; exec 3< whole 4> in/half 5>> in/added 6> in/run.log; echo 1 >&4; echo 1 >&5; echo 1 >&6; touch ready; sleep 600';
    const spec = await submit({ checkpoint: '.' }, [work, 'touch in/next', 'ls in'], FILES);
    const first = start(spec);
    await first.next('task-started');
    let saved = await eventually(first.save, ({ paths }) => paths.includes('ready'));
    if (stops) {
      executions.at(-1)?.stop(600_000);
      await first.next('task-ended');
      saved = await first.save();
    }
    const second = start(spec, 2, saved.ref);
    const problem = expect.stringContaining('again: "in/half". ');
    expect(await second.next('task-ended')).toMatchObject({
      exitCode: null,
      problem,
      isPermanent: true,
      hasState: true,
    });
    expect(await start(spec, 3, (await second.save()).ref).log()).toBe('a\nadded\nb\nnext\nrun.log\n');
  });
});

describe('the working folder as the checkpoint', () => {
  it('saves only what the task did, and comes back the same on each further node', async () => {
    const work = `echo new > in/c; echo more >> edited; rm -r old in/b kind; mkdir kind empty; echo 1 > kind/inner
      chmod u+w env/locked; rm env/locked/gone; ln -s env/bin/tool tool; ln -s /etc/passwd outside; ln -s ./in/../kept near`;
    const spec = await submit({ checkpoint: '.', output: '.', setup: SETUP }, [`${work}; ${LIST}`, LIST, LIST], FILES);
    const first = start(spec);
    const listing = await first.log();
    expect(listing).toMatch(/^near \d+n \.\/in\/\.\.\/kept$/m);
    const saved = await first.save();
    expect(saved.paths).toEqual(['edited', 'in/c', 'kind/inner']);
    const second = start(spec, 2, saved.ref);
    expect(await second.log()).toBe(listing);
    const savedAgain = await second.save();
    expect(savedAgain).toMatchObject({ paths: saved.paths, sentBytes: 0 });
    const third = start(spec, 3, savedAgain.ref);
    expect(await third.log()).toBe(listing);
    expect(await third.output()).toEqual(['edited', 'in/c', 'kind/inner', 'near', 'tool']);
  });

  it('notices a file that has kept its size and its time, and leaves out the caches of Python', async () => {
    const work = 'cp -p in/a in/b; mkdir in/__pycache__; touch in/__pycache__/a.pyc';
    const spec = await submit({ checkpoint: '.' }, [work, 'cat in/b'], FILES);
    const first = start(spec);
    await first.log();
    const { ref, paths } = await first.save();
    expect(paths).toEqual(['in/b']);
    expect(await start(spec, 2, ref).log()).toBe('a');
  });

  it('keeps links to the data and to the setup, and the times of the data', async () => {
    await bucket.transfer.put('reference/sub/genome', Buffer.from('acgt\n'), { signal });
    const link =
      'ln -s "$SYNKTI_DATA_DIR/0" ref; ln -s "$(cd ref; pwd -P)/sub/genome" real; ln -s "$(cat place)/tool" linked';
    const times = `'${process.execPath}' -p '["ref", "ref/sub", "real"].map((path) => fs.statSync(path).mtimeMs)'`;
    const read = `cat ref/sub/genome real linked; ${times}`;
    const line = { checkpoint: '.', data: `s3://${BUCKET}/reference`, setup: 'pwd > place; echo built > tool' };
    const spec = await submit(line, [`${link}; ${read}`, read], FILES);
    const first = start(spec);
    const log = await first.log();
    expect(log).toMatch(/^acgt\nacgt\nbuilt\n/);
    const { ref, paths } = await first.save();
    expect(paths).toEqual([]);
    await executions.pop()?.drop();
    rmSync(roots.pop() ?? '', { recursive: true });
    expect(await start(spec, 2, ref).log()).toBe(log);
  });

  it('writes through no link of the setup or of the task', async () => {
    const victim = folderWith({ file: 'intact' });
    // Only the second node's setup finds the sign, and puts a link in the place of the folder.
    const setup = `if [ -e ${victim}/sign ]; then rm -r in; ln -s ${victim} in; else touch in/file; fi`;
    const work = `rm in/file; echo task > in/new; touch ${victim}/sign`;
    const spec = await submit({ checkpoint: '.', setup }, [work, `cat in/new; ls ${victim}`], FILES);
    const first = start(spec);
    await first.log();
    expect(await start(spec, 2, (await first.save()).ref).log()).toBe('task\nfile\nsign\n');
  });

  it('saves the state of a marker, and keeps an output folder inside', async () => {
    const mark = 'touch "$SYNKTI_CHECKPOINT_MARKER"';
    const scripts = [`echo 1 > results/one; rm kept; ${mark}; exec sleep 600`, 'test ! -e kept; echo 2 > results/two'];
    const spec = await submit({ checkpoint: '.', output: 'results' }, scripts, FILES);
    const first = start(spec);
    await first.next('task-marked');
    const second = start(spec, 2, (await first.save()).ref);
    expect(await second.log()).toBe('');
    expect(await second.output()).toEqual(['one', 'two']);
  });

  it('keeps the order of the times that the files have on the machine of the user', async () => {
    const workdir = folderWith({ a: '', b: '', c: '' });
    for (const [name, seconds] of Object.entries({ a: 2e9, b: 1e9, c: 1.5e9 }))
      utimesSync(join(workdir, name), seconds, seconds);
    const spec = await submit(
      { workdir, checkpoint: '.', output: '.', setup: 'touch built' },
      ['touch own; ls -tr', 'ls -tr'],
      {},
    );
    const first = start(spec);
    expect(await first.log()).toBe('b\nc\na\nbuilt\nown\n');
    expect(await start(spec, 2, (await first.save()).ref).log()).toBe('b\nc\na\nbuilt\nown\n');
  });

  it.each(['.', 'ck'])('gives folders their modes back, with the checkpoint %s', async (checkpoint) => {
    const work = 'mkdir -p ck/locked/inner; touch ck/locked/file; chmod 700 ck/in ck/locked/inner; chmod 555 ck/locked';
    const list = 'ls -ld ck/in ck/locked ck/locked/inner | cut -c 1-10';
    const spec = await submit({ checkpoint, output: 'ck' }, [work, list], { 'ck/in/a': 'a' });
    const first = start(spec);
    await first.log();
    expect(await start(spec, 2, (await first.save()).ref).log()).toBe('drwx------\ndr-xr-xr-x\ndrwx------\n');
  });

  it('is one mount of a container, with the output folder inside', async () => {
    const line = { command: undefined, image: 'trainer:3', checkpoint: '.', output: 'results' };
    const execution = start(await submit(line, [], FILES));
    await execution.next('task-ended');
    const request = JSON.stringify(execution.containers);
    expect(request).toContain('"SYNKTI_CHECKPOINT_DIR=/synkti/work"');
    expect(request).toContain('"SYNKTI_OUTPUT_DIR=/synkti/work/results"');
    expect(request.match(/(?<=[:"])\/synkti\/\w+/g)).toEqual(['/synkti/work', '/synkti/work', '/synkti/marker']);
  });

  it('does not take a provided file that changes after the marker for a new one', async () => {
    const work = 'echo 1 > draft; mv draft kept; touch "$SYNKTI_CHECKPOINT_MARKER"; echo 2 > draft; mv draft kept';
    const spec = await submit({ checkpoint: '.' }, [work, 'cat kept'], FILES);
    const first = start(spec);
    await first.log();
    const saved = await first.save().catch((error: Error) => error.message);
    // On a busy machine, the agent can be faster than the task.
    if (typeof saved === 'string') expect(saved).toMatch(/after the checkpoint marker/);
    else expect(await start(spec, 2, saved.ref).log()).toMatch(/^[12]\n/);
  });
});

describe('the files that a task writes beside itself', () => {
  const work =
    'printf done; echo w > model.pt; echo more >> edited; mkdir -p .cache ck out; touch .cache/c ck/state out/o';

  it('are the output ".", without those of the workdir and the setup', async () => {
    const execution = start(await submit({ output: '.', setup: SETUP }, [work], FILES));
    expect(await execution.log()).toBe('done');
    expect(await execution.output()).toEqual(['.cache/c', 'ck/state', 'edited', 'model.pt', 'out/o']);
  });

  it('reach the next task with their executable bit, and no other part of their mode', async () => {
    const make =
      'cd out; echo a > tool; touch empty plain; head -c 17000000 /dev/zero > large; chmod 4700 tool empty large; chmod 666 plain';
    const spec = await submit({ output: 'out' }, [make], FILES);
    const producer = start(spec);
    await producer.log();
    await producer.output();
    const data = `s3://${BUCKET}/tasks/outputs/${taskKey(spec)}/1/`;
    const list = 'cd "$SYNKTI_DATA_DIR/0"; ls -l empty large plain tool | cut -c 1-10';
    const log = await start(await submit({ data }, [list], FILES)).log();
    expect(log).toMatch(/^-rwxr-xr-x\n-rwxr-xr-x\n-rw-r.-r--\n-rwxr-xr-x\n$/);
  });

  it('are named in a note if no output keeps them', async () => {
    const spec = await submit({ output: 'out', checkpoint: 'ck', setup: SETUP }, [work], FILES);
    const execution = start(spec);
    expect(await execution.log()).toBe('done');
    await execution.output();
    expect(await execution.notes()).toBe(
      'Discarded 2 files that the task wrote: "edited", "model.pt". To keep such files, use "--output .".\n',
    );
  });

  it.each([
    [
      'failure',
      { checkpoint: '.', output: 'old' },
      ['.cache/c', 'ck/state', 'edited', 'model.pt', 'old/x', 'old/y', 'out/o'],
    ],
    ['empty-output', { checkpoint: 'ck', output: 'old' }, ['edited', 'model.pt', 'out/o']],
    ['move', { checkpoint: 'ck' }, ['edited', 'model.pt', 'out/o']],
    ['move', { checkpoint: '.' }, []],
  ] as const)('are kept for the reason %s, without the other files of the workdir', async (reason, line, paths) => {
    const spec = await submit({ ...line, setup: SETUP }, [work], FILES);
    const execution = start(spec);
    await execution.log();
    executions.at(-1)?.keepFiles({ reason: reason, byMs: nowMs() + 120_000 });
    await execution.next('files-kept');
    const prefix = keptPrefix(spec, 1);
    expect(bucket.keys(prefix).sort()).toEqual(paths.map((path) => `${prefix}${path}`));
  });

  it('are not named after a failure', async () => {
    const execution = start(await submit({}, [`${work}; exit 3`], FILES));
    expect((await execution.next('task-ended')).tail).toBe('done');
    expect(await execution.notes()).toBe('');
  });

  it('get a note about their checkpoint if the output has only files of the workdir', async () => {
    const execution = start(await submit({ output: 'old', checkpoint: 'ck' }, ['touch ck/model'], FILES));
    await execution.log();
    await execution.output();
    expect(await execution.notes()).toMatch(
      /^The output lacks new files, so the checkpoint is kept\. .* --checkpoint\n$/,
    );
  });
});

describe('local data in the working folder', () => {
  const PROJECT = { 'main.py': '', 'sets/raw/a.csv': 'a\n', 'sets/raw/sub/b.csv': 'b\n', 'model.bin': 'm\n' };
  const DATA = ['sets/raw', 'sets/raw/sub', 'model.bin'];

  it('is at its usual path on each node, and in neither a checkpoint nor the output', async () => {
    // A walk from the top must enter the folders of the data.
    const read = 'cat $(find . -name "*.csv" | sort) model.bin $SYNKTI_DATA_DIR/1/b.csv';
    const scripts = [`${read} > sets/raw/made`, `${read}; cat sets/raw/made`];
    const spec = await submit({ checkpoint: '.', output: '.', setup: 'mkdir -p sets/raw' }, scripts, PROJECT, DATA);
    const first = start(spec);
    await first.log();
    const { ref, paths } = await first.save();
    expect(paths).toEqual(['sets/raw/made']);
    const second = start(spec, 2, ref);
    expect(await second.log()).toBe('a\nb\nm\nb\n'.repeat(2));
    expect(await second.output()).toEqual(['sets/raw/made']);
  });

  it.each([
    ['mkdir -p sets/raw; touch sets/raw/own', 'the setup has written sets/raw, which is the place of the data'],
    ['mkdir other; ln -s other sets', 'sets is a link'],
  ])('does not start after the setup "%s"', async (setup, problem) => {
    const ended = await start(await submit({ setup }, ['true'], PROJECT, DATA)).next('task-ended');
    expect(ended.problem).toContain(problem);
  });
});
