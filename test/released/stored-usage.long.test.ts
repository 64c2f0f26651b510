/** Every task has a usage. What nodes store of it must be plain JSON, which each release can read. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { queueReader } from '../../aws/tasks/reader.js';
import { arrayParts } from '../../core/tasks/queue/arrays/arrays.js';
import { ENDED, LEASES } from '../../core/tasks/queue/keys.js';
import { parseLease } from '../../core/tasks/queue/parse.js';
import { usagePrefix } from '../../core/tasks/queue/reports/usage-report.js';
import type { TaskSpec } from '../../core/tasks/queue/task.js';
import { parseNote, writeNote } from '../../core/tasks/worker/drain/note.js';
import { wallMs } from '../../core/time.js';
import { withReportedUsage } from '../../tools/client/tasks/reports/reported-usage.js';
import { task } from '../core/tasks/worker/bench.js';
import { LEASE } from '../core/tasks/worker/samples.js';
import { Scene } from '../core/tasks/worker/scene.js';
import { earlierRelease } from '../formats/release.js';
import { FakeQueue } from '../tools/client/tasks/fake-queue.js';
import { NEEDS_HISTORY, RELEASES } from './releases.js';
import { repeatedKeys } from './strict-json.js';

const usage = { peakMemoryMiB: 10, cpuMs: 500 };
const start = { totalMs: 900, dataMs: 700, boot: { launchedMs: wallMs(1_000), readyMs: wallMs(2_000) } };
const ENDING = { signal: null, problem: null, tail: '', longLog: false, usage };

/** Runs a task that fails once, and then succeeds. */
function play(change: Partial<TaskSpec> = {}): Scene {
  const scene = new Scene({ checkpoint: { folder: 'ck', intervalMs: null, notify: { by: 'none' } }, ...change });
  scene.start = start;
  for (const exitCode of [1, 0]) {
    scene.mark();
    scene.saved();
    scene.send({ type: 'task-usage', ...scene.execution, usage: { ...usage, cpuMs: 1 } });
    scene.pass(90_000);
    scene.exit(exitCode, ENDING);
    scene.pass(90_000);
  }
  return scene;
}

/** Returns each JSON text that the node has written under a prefix. */
const writtenBy = (scene: Scene, prefix = ''): string[] =>
  scene
    .effects('store')
    .flatMap(({ call }) => (call.op === 'put' && call.key.startsWith(prefix) ? call.body.trimEnd().split('\n') : []));

async function shownAttempts(scene: Scene, name: string) {
  const store = new FakeQueue();
  for (const [key, { body }] of scene.s3.objects) store.put(key, body);
  const tasks = await withReportedUsage(store, (await queueReader(store, 60_000).read([name])).tasks);
  return tasks.flatMap(({ lease }) => lease?.attempts ?? []);
}

const shownUsage = async (scene: Scene, name: string) => (await shownAttempts(scene, name)).map(({ usage }) => usage);

describe.each([
  ['a task that each release knows', {}, '0.1.0'],
  ['a task with a time limit', { timeLimitMs: 3_600_000 }, '0.2.0'],
  ['a task with a feature', { format: 2, requires: ['cpus'], cpus: 1 }, '0.4.0'],
] as const)('the usage of %s', (_, change, since) => {
  it('is stored as plain JSON, and read back', async () => {
    const scene = play(change);
    expect(writtenBy(scene, ENDED)).toHaveLength(1);
    expect(writtenBy(scene).flatMap(repeatedKeys)).toEqual([]);
    expect(await shownUsage(scene, 'a')).toEqual([usage, usage]);
    expect(await shownAttempts(scene, 'a')).toMatchObject(Array(2).fill({ checkpoints: { count: 1 } }));
    expect((await shownAttempts(scene, 'a')).at(-1)?.start).toEqual(start);
    expect(scene.s3.under(usagePrefix('a')).length > 0).toBe(since === '0.1.0');
  });

  const readers = RELEASES.slice(RELEASES.findIndex(({ version }) => version === since));
  it.for(readers)('does not keep release $version from reading the task', NEEDS_HISTORY, async (release) => {
    const [earlier, scene] = [await earlierRelease(release), play(change)];
    for (const text of writtenBy(scene, LEASES)) {
      const lease = JSON.parse(text);
      const note = { type: 'yours', task: 'a.1', lease, etag: '"1"' } as const;
      expect(earlier.parseLease(text)).toEqual({ ok: true, value: lease });
      expect(earlier.parseNote(writeNote(note))).toEqual({ ok: true, value: note });
    }
    for (const text of writtenBy(scene, ENDED)) {
      expect(earlier.parseRecordLine(text)).toEqual({ ok: true, value: JSON.parse(text) });
    }
  });
});

it('needs few writes for the members of an array, and loses none', async () => {
  const scene = new Scene({ checkpoint: null });
  for (const [key, part] of arrayParts(task('b'), [...Array(40).keys()]))
    scene.s3.put('cli', key, JSON.stringify(part));
  scene.pass(60_000);
  for (let n = 0; n < 40; n++) {
    const { spec, fencingToken = 0 } = scene.effects('run-task').at(-1) ?? {};
    scene.send({ type: 'task-ended', task: `${spec?.id}.1`, fencingToken, exitCode: 0, ...ENDING });
    scene.pass(1_000);
  }
  expect(await shownUsage(scene, 'b')).toEqual(Array(40).fill(usage));
  expect(await shownUsage(scene, 'b-7')).toContainEqual(usage);
  expect(writtenBy(scene, usagePrefix('b')).length).toBeLessThan(5);
  expect(scene.bench.state.usageReports).toEqual([]);
});

it('needs no request for the times of checkpoints, and reports the last checkpoint of a slow drain', async () => {
  const scene = new Scene({ checkpoint: { folder: 'ck', intervalMs: null, notify: { by: 'none' } } });
  scene.send({ type: 'task-usage', ...scene.execution, usage: { ...usage, cpuMs: 1 } });
  for (let n = 0; n < 5; n++) {
    scene.pass(70_000);
    scene.mark();
    scene.saved();
  }
  expect(writtenBy(scene, usagePrefix('a'))).toHaveLength(1);
  scene.leave();
  scene.send({ type: 'stop', timeoutMs: 100_000 });
  scene.mark();
  scene.exit(null, { ...ENDING, signal: 'SIGTERM' });
  scene.pass(30_000);
  scene.saved();
  scene.pass(1_000);
  expect(writtenBy(scene, usagePrefix('a'))).toHaveLength(2);
  expect(await shownAttempts(scene, 'a')).toMatchObject([{ usage, checkpoints: { count: 6 } }]);
});

describe('the form of release 0.4.0', () => {
  const samples = readFileSync(new URL('../formats/stored-0.4.0.txt', import.meta.url), 'utf8');
  const text = /^tasks\/lease\/long\.1\t(.*)/m.exec(samples)?.[1] ?? '';

  it('is not plain JSON', () => expect(repeatedKeys(text)).toEqual(['attempts']));

  it('keeps a lease valid if its usage is damaged', () => {
    expect(parseLease(text.replace('"cpuMs":0', '"cpuMs":-1'))).toEqual({ ok: true, value: JSON.parse(text) });
  });

  it('is read in a handoff', () => {
    const extras = LEASE.attempts.map(() => ({ usage, saveProblem: 'a name with "]}," and \\ in it ]},' }));
    const note = JSON.stringify({ type: 'yours', task: 'train-7.1', lease: LEASE, etag: '"1"' });
    const read = parseNote(`{"lease":${JSON.stringify({ extras })},${note.slice(1)}`);
    expect(read).toMatchObject({ value: { lease: { attempts: extras } } });
  });
});
