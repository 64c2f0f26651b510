/** This version opens the bucket that each release has filled, and finishes its work. record.ts describes the tasks. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { unzip } from '@synkti/aws/zip';
import { isPlayed } from '@synkti/testing/campaign';
import { hasPython } from '@synkti/testing/programs';
import { isLater, PREVIOUS, RELEASES } from '@synkti/testing/releases';
import { beforeAll, describe, expect, it } from 'vitest';
import { openCluster, type StoredCluster } from './cluster.ts';
import { bytesOf, type Recording, readRecording, treeOf, valuesIn } from './recording.ts';

/** These objects coordinate nodes, so running a task writes them again. All others hold what users have stored. */
const COORDINATION = /^(slots\/|events\/|tasks\/(lease\/|blocked\/|index\/|submitted$|logs\/progress\/))/;
/** These fields depend on the time of the question, or on the cluster's present nodes. */
const OF_THE_MOMENT = new Set(['nowMs', 'cluster', 'costUsd', 'costWithout', 'overdue', 'waiting', 'nonce']);

/** A task that was running waits now, because its node is gone, and it has used more since the release was asked. */
function lasting(answer: object): object {
  const isOpen = 'ended' in answer && answer.ended === false;
  function keep(this: { readonly endedMs?: unknown }, key: string, value: unknown): unknown {
    // Each renewal of a lease rounds this time again, and the bucket was read after the release had answered.
    if (isOpen && key === 'setupMs' && this.endedMs == null) return undefined;
    if (OF_THE_MOMENT.has(key) || value === 'running' || (isOpen && key === 'usage')) return undefined;
    // A list is sorted by state.
    return key === 'tasks' && Array.isArray(value) ? value.toSorted((a, b) => a.id.localeCompare(b.id)) : value;
  }
  return JSON.parse(JSON.stringify(answer, keep));
}

/** The fingerprint of a call depends on the version of cloudpickle, so the program needs the one that has made the calls. */
function unpackCloudpickle({ objects }: Recording, home: string): string {
  const archives = objects.filter(({ key }) => /^tasks\/workdirs\/.*\.zip$/.test(key));
  const files = archives.flatMap((one) => unzip(bytesOf(one))).filter(({ path }) => path.includes('/cloudpickle/'));
  mkdirSync(join(home, 'lib/cloudpickle'), { recursive: true });
  for (const { path, bytes } of files) writeFileSync(join(home, 'lib/cloudpickle', basename(path)), bytes);
  return join(home, 'lib');
}

const PLAYED = RELEASES.filter((release, index) => release === PREVIOUS || isPlayed(index, RELEASES.length));

describe.each(PLAYED)('the bucket of release $version', ({ version }) => {
  const recording = readRecording(version);
  const { answers, downloads, halfDone, failed, plainResult, executor } = recording;
  const has = (id: string): boolean => `tasks show ${id}` in answers;
  let cluster: StoredCluster;
  beforeAll(async () => {
    cluster = await openCluster(recording);
    return () => cluster.close();
  });

  async function synkti(words: string, codes = [0]): Promise<string> {
    const { code, stdout, stderr } = await cluster.synkti(words);
    expect(codes, `synkti ${words}\n${stdout}${stderr}`).toContain(code);
    return stdout;
  }

  async function download(words: string, codes = [0]): Promise<string> {
    const folder = mkdtempSync(join(cluster.home, 'got-'));
    await synkti(`tasks get ${words} ${folder}`, codes);
    return folder;
  }

  async function logOf(id: string): Promise<string> {
    await synkti(`tasks follow ${id} --interval 1s`);
    return await synkti(`tasks logs ${id}`);
  }

  /** The task has taken only the last two steps, and its files are those of a run without Synkti. */
  async function expectResumed(id: string): Promise<void> {
    // Some stored tasks ignore SIGPIPE, and their stderr can land between two lines of the result.
    const log = (await logOf(id)).replaceAll('yes: standard output: Broken pipe\n', '');
    for (const text of ['starts after step 2\n', plainResult]) expect(log, id).toContain(text);
    // Tasks have outputs since 0.3.0.
    if (!('done' in downloads)) return;
    const path = join(await download(id), id.includes('run') ? 'out' : '', 'result');
    expect(readFileSync(path, 'utf8'), id).toBe(plainResult);
  }

  const questions = (isLog: boolean) => Object.entries(answers).filter(([words]) => words.includes(' logs ') === isLog);

  it('gives the tasks, results, notes, and usage that the release gave', async () => {
    for (const [words, answer] of questions(false)) {
      expect.soft(valuesIn(await synkti(`${words} --json`)).map(lasting), words).toMatchObject(answer.map(lasting));
    }
  });

  it('gives the logs that the release gave', async () => {
    for (const [words, answer] of questions(true)) {
      const lines = (answer as readonly { text: string }[]).map(({ text }) => `${text}\n`);
      const { code, stdout, stderr } = await cluster.synkti(words);
      const count = stdout.split('\n').length - 1;
      expect.soft([code, stdout], words).toEqual([0, lines.slice(0, count).join('')]);
      // Some releases printed the node's notes as the last lines of the log.
      for (const note of lines.slice(count)) expect.soft(stderr, words).toContain(note.trim());
    }
  });

  it('gives the files that the release gave', async () => {
    for (const [words, tree] of Object.entries(downloads)) {
      // One task of the sweep has no output.
      expect.soft(treeOf(await download(words, words === 'sweep' ? [0, 1] : [0])), words).toEqual(tree);
    }
    // The first two releases could not download a checkpoint.
    for (const id of [...halfDone, ...failed]) {
      const step = join(await download(`${id} --checkpoint`), id.includes('run') ? 'ck' : '', 'step');
      expect(readFileSync(step, 'utf8'), id).toBe('2\n');
    }
  });

  it('is not changed by reading it', () => expect([...cluster.changed]).toEqual([]));

  it('has half-done tasks, which a node finishes from their checkpoints', async () => {
    await cluster.startNode();
    for (const id of halfDone) await expectResumed(id);
  });

  it('has waiting tasks, which run afterwards', async () => {
    expect(await logOf('waiting')).toContain('waited\n');
    if (has('blocked')) expect(await logOf('blocked')).toContain(plainResult);
    if (has('reader')) expect(await logOf('reader')).toContain('rows\n');
  });

  it('has failed tasks, which can be continued and retried', async () => {
    for (const id of failed) {
      const flags = `--id continued-${id} --continue ${id}`;
      const submit = `submit ${flags} --workdir . --checkpoint ck --output out --env KINDS=none -- sh steps.sh`;
      await synkti(id.includes('run') ? `run --detach ${flags} train.py` : submit);
    }
    await synkti(`tasks retry ${failed.join(' ')}`);
    for (const id of failed) for (const one of [id, `continued-${id}`]) await expectResumed(one);
  });

  if (has('sweep-0')) {
    it('has a sweep, whose continuation runs only the failed task', async () => {
      const script = join(cluster.home, 'again.sh');
      writeFileSync(script, 'mkdir -p out; echo again | tee out/text');
      const members = isLater(version, '0.4.0') ? '--each N=2,3,5' : '--array 0-2';
      const output = 'sweep' in downloads ? ' --output out' : '';
      await synkti(`submit --id again --continue sweep ${members}${output} -- sh ${script}`);
      await synkti('tasks follow again --interval 1s');
      const logs = [await synkti('tasks logs again-0'), await synkti('tasks logs again-1')];
      expect(logs).toEqual([expect.stringMatching(/^member 0/), 'again\n']);
      const { sweep } = downloads;
      if (sweep === undefined) return;
      const files = treeOf(await download('again'));
      expect(files).toMatchObject({
        '0/text': sweep['0/text'],
        '1/text': expect.any(String),
        '2/text': sweep['2/text'],
      });
    });
  }

  const options = { tags: ['stored-python'], skip: executor !== null && !hasPython(executor.python) };
  if (executor !== null) {
    it("has an Executor's work, which keeps its results and finishes its last call", options, async () => {
      const path = [join(import.meta.dirname, '../../python'), unpackCloudpickle(recording, cluster.home)];
      const env = { ...cluster.environment, PYTHONPATH: path.join(':') };
      const program = [`python${executor.python}`, ['-B', 'calls.py']] as const;
      const { stdout } = await promisify(execFile)(...program, { cwd: cluster.folder, env });
      const [outcomes = '', last] = stdout.split('\n');
      expect([JSON.parse(outcomes), last]).toEqual([executor.outcomes, 'wait']);
    });
  }

  it('keeps the bytes of each object that still exists after that work', async () => {
    for (const object of recording.objects.filter(({ key }) => !COORDINATION.test(key))) {
      const bytes = await cluster.read(object.key);
      // A node deletes the open object and the checkpoints of a task that is done.
      if (bytes === null) expect.soft(object.key).toMatch(/^tasks\/(open|checkpoints|failed)\//);
      else expect.soft(bytes.equals(bytesOf(object)), object.key).toBe(true);
    }
  });
});
