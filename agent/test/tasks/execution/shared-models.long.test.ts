/** Tasks with users of their own, whose programs load models with a stand-in for huggingface_hub. `npm run bench` uses the library. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { OWN_FOLDER, START } from '@synkti/core/tasks/queue/files/run-layout';
import { withMetadata } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { embeddedFile } from '@synkti/embedded';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ModelStore } from '../../../tasks/models/model-store.ts';
import { eventually } from '../../wait.ts';
import { type Bucket, openBucket } from '../world.ts';
import { createBareNode, taskWith, uploadWorkdir } from './bare-node.ts';

const isRoot = process.platform === 'linux' && process.getuid?.() === 0;
/** A node ends all processes of a task's user, so no other test may have the same. */
const USERS = [70_320, 70_321];
const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex');
const [WEIGHTS, OTHER] = [hashOf('weights'), hashOf('other')];
const REPOSITORY = 'models--acme--tiny';

let bucket: Bucket;
/** A Python with the stand-in. A setup would take seconds on each node. */
let python: string;
beforeAll(async () => {
  bucket = await openBucket();
  python = mkdtempSync(join(tmpdir(), 'synkti-python-'));
  if (!isRoot) return;
  const script = `/usr/bin/python3 -m venv --without-pip .; chmod 755 .; cd lib/*/site-packages; mkdir huggingface_hub
touch huggingface_hub/__init__.py; cp "$0" huggingface_hub/file_download.py`;
  execFileSync('sh', ['-ec', script, join(import.meta.dirname, '_hub.py')], { cwd: python });
});
afterAll(async () => {
  rmSync(python, { recursive: true });
  await bucket.close();
});

function openNode() {
  const node = createBareNode(bucket, {
    users: isRoot ? USERS : [],
    environment: { PATH: `${python}/bin:/usr/bin:/bin` },
  });
  onTestFinished(() => node.close());
  return node;
}

describe('the tasks of a node', { skip: !isRoot }, () => {
  const FILES = {
    [START]: embeddedFile('run-start.sh'),
    [`${OWN_FOLDER}/environment.py`]: embeddedFile('run-environment.py'),
    [`${OWN_FOLDER}/cached_models.py`]: embeddedFile('run-cached-models.py'),
    [`${OWN_FOLDER}/project.sh`]: '',
  };
  const PRELUDE = `hub=$HOME/.cache/huggingface/hub; blobs=$hub/${REPOSITORY}/blobs
load() { python3 -c 'import sys, huggingface_hub.file_download as hub; hub.load(*sys.argv[1:])' "$@"; }`;
  const IN_BLOBS = 'mkdir -p $blobs; cd $blobs';

  /** Returns a function that runs a script, and waits until the node has seen its files. */
  function runner(node = openNode()) {
    return async (script: string, root = '/project', fields: Partial<TaskSpec> = {}): Promise<string> => {
      const workdir = await uploadWorkdir(bucket, FILES);
      const command = ['sh', START, 'sh', '-c', `${PRELUDE}\n${script}`];
      const task = taskWith({ work: { kind: 'process', command }, workdir, ...fields });
      const { tail, problem } = await node.run(withMetadata(task, { runPlace: { root } }));
      await ModelStore.of(node.cache).settled(hashOf(root).slice(0, 32));
      return problem ?? tail;
    };
  }

  it("get their project's files as ordinary files of their own", async () => {
    const run = runner();
    expect(await run('load weights; chmod 4777 $blobs/*')).toBe('downloaded weights\n');
    expect(await run(`load weights; cd $blobs; stat -c '%F %a %h' *; [ -O ${WEIGHTS} ] && echo own`)).toBe(
      'cached weights\nregular file 644 1\nown\n',
    );
    expect(await run(`load weights; cd $blobs; printf ' tuned' >> ${WEIGHTS}; mv * moved; tar c moved | tar xO`)).toBe(
      'cached weights\nweights tuned',
    );
    expect(await run('umask 77; load weights; stat -c %a $blobs/*')).toBe('cached weights\n600\n');
    expect(await run('load weights', '/another')).toBe('downloaded weights\n');
    const environment = { HF_HOME: '/elsewhere' };
    expect(await run('load weights', '/project', { environment })).toBe('downloaded weights\n');
  });

  it('see the same folders as on a node without models, before and after they load one', async () => {
    const run = runner();
    const list = `find $HOME -printf '%P %y %m %n\\n' | sort`;
    const script = `${list}; load weights > /dev/null; ${list}`;
    const onNewNode = await run(script);
    expect(onNewNode).toMatch(/^ d 755 \d\n d 755 \d\n\.cache d/);
    await run('load other; load third models--b');
    expect(await run(script)).toBe(onNewNode);
    expect(await run('load other; load third models--b')).toBe('cached other\ncached third\n');
  });

  it('get each file once, however many of their processes load it', async () => {
    const run = runner();
    await run('load weights');
    expect(await run('for i in 1 2 3; do load weights | cat & done; wait; rm $blobs/*; load weights')).toBe(
      `${'cached weights\n'.repeat(3)}downloaded weights\n`,
    );
  });

  it('get nothing for a wrong request, and end although a request is open', async () => {
    const run = runner();
    await run('load weights');
    const ask = `import socket, sys
for text in ["../x/${WEIGHTS}\\n", "models--b/${WEIGHTS}\\n", "x" * 400 + "\\n", "${REPOSITORY}/${WEIGHTS}\\n"]:
    node = socket.socket(socket.AF_UNIX)
    node.connect("../.models/socket")
    node.sendall(text.encode())
    print(node.recv(1))`;
    expect(await run(`stat -c %a ../.models ../.models/socket; python3 -c '${ask}'`)).toBe(
      "711\n600\nb''\nb''\nb''\nb'y'\n",
    );
  });

  it('get no copy that would take the room which they have reserved', async () => {
    const run = runner();
    await run('load weights');
    expect(await run('load weights', '/project', { diskGiB: 1_000_000 })).toBe('downloaded weights\n');
  });

  it('get no file with the wrong hash, and none that its task has only linked', async () => {
    const node = openNode();
    const run = runner(node);
    writeFileSync(join(node.stateDir, 'private'), 'other', { mode: 0o600 });
    await run(
      `${IN_BLOBS}; printf damaged > ${WEIGHTS}; ln -s ${join(node.stateDir, 'private')} ${OTHER}; mkfifo ${hashOf('')}`,
    );
    expect(readdirSync(node.cache.root).filter((name) => name.startsWith('model-'))).toEqual([]);
    expect(await run('load weights; load other')).toBe('downloaded weights\ndownloaded other\n');
  });

  it('get a file that Xet has stored for all repositories', async () => {
    const run = runner();
    const shared = `../../blobs/ab/${'ab'.repeat(32)}`;
    await run(`${IN_BLOBS}; mkdir -p ../../blobs/ab; printf weights > ${shared}; ln -s ${shared} ${WEIGHTS}`);
    expect(await run('load weights')).toBe('cached weights\n');
  });

  it('keep their files while they run, however little room there is', async () => {
    const node = openNode();
    const run = runner(node);
    await run('load weights');
    const go = join(node.stateDir, 'go');
    const reading = run(`load weights; until [ -e ${go} ]; do sleep 0.05; done; cat $blobs/*`);
    const log = (): string => readFileSync(join(node.stateDir, 'tasks/job.1.2/task.log'), { encoding: 'utf8' });
    await eventually(
      () => Promise.resolve().then(log).catch(String),
      (text) => text === 'cached weights\n',
    );
    await node.cache.freeUpSpace(Number.MAX_SAFE_INTEGER);
    writeFileSync(go, '');
    expect(await reading).toBe('cached weights\nweights');
    await node.cache.freeUpSpace(Number.MAX_SAFE_INTEGER);
    expect(await run('load weights')).toBe('downloaded weights\n');
  });
});

describe('the store', () => {
  async function storeOn(diskBytes: number) {
    const { cache, stateDir } = openNode();
    await cache.hasSpace();
    const store = new ModelStore(cache, async () => ({ bytes: diskBytes, freeBytes: diskBytes }));
    const add = async (text: string): Promise<void> => {
      writeFileSync(join(stateDir, text), text);
      await store.add('project', { repository: REPOSITORY, sha256: hashOf(text) }, await open(join(stateDir, text)));
    };
    const contents = async (): Promise<string[]> => {
      const files = [WEIGHTS, OTHER].map((sha256) => store.acquire('project', { repository: REPOSITORY, sha256 }));
      return (await Promise.all(files)).flatMap((file) => (file === null ? [] : readFileSync(file.path, 'utf8')));
    };
    return { store, add, contents };
  }

  it('uses at most a quarter of the disk, and replaces only files that no task has', async () => {
    const { add, contents } = await storeOn(40);
    await add('weights');
    await expect(add('far-too-large')).rejects.toThrow('no room');
    await add('other');
    expect(await contents()).toEqual(['other']);
    await expect(add('weights')).rejects.toThrow('no room');
  });

  it('verifies nothing in a drain', async () => {
    const { store, add, contents } = await storeOn(1_000);
    store.onNodeDraining();
    await expect(add('weights')).rejects.toThrow('aborted');
    expect([store.isAccepting, await contents()]).toEqual([false, []]);
  });
});
