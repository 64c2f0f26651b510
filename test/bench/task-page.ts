/**
 * `synkti ui` with 10,000 tasks, on the emulator and in Chromium: the time from the start to the first table, and the
 * requests to S3 in a minute in which no task starts or ends. Limit: 30 list requests per minute.
 */
import { S3Client } from '@aws-sdk/client-s3';
import { storeEmulatorKeys } from '@synkti/aws/emulator-keys';
import { inParallel } from '@synkti/aws/parallel';
import { pause } from '@synkti/aws/pause';
import { type QueueStore, queueStore } from '@synkti/aws/tasks/store';
import { openClusterPage } from '@synkti/cli/test/internals';
import { arrayMemberSpec, arrayParts, recordLine } from '@synkti/core/tasks/queue/arrays/arrays';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { journalKey, leaseKey, openKey } from '@synkti/core/tasks/queue/keys';
import { serializeLease } from '@synkti/core/tasks/queue/leases';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { leaseOf } from '@synkti/jobs/test/tasks/fake-queue';
import { LEASE_MS, pythonTask } from '@synkti/live-page/test/task-scene';
import { startCluster } from '@synkti/rehearsal/test/cluster';
import { clientConfig } from '@synkti/rehearsal/test/internals';
import { launchBrowser } from '@synkti/testing/browser';
import { BROWSER } from '@synkti/testing/programs';
import { atMost } from './_limits.ts';

const INDEXES = [...Array(10_000).keys()];
const IDLE_MS = 60_000;
const RENEWALS = 3;

/** Fills the queue, and returns the tasks that run. */
type Fill = (store: QueueStore) => Promise<readonly TaskSpec[]>;

const sweep: Fill = async (store) => {
  const hundred = INDEXES.slice(0, 100).map(String);
  const task = pythonTask('grid', { each: { X: hundred, Y: hundred } });
  const member = (index: number): TaskSpec => arrayMemberSpec({ task }, memberId('grid', index), '');
  for (const [key, part] of arrayParts(task, INDEXES.slice(9_000))) await store.create(key, JSON.stringify(part));
  await inParallel(INDEXES.slice(0, 900), (n) => {
    const specs = INDEXES.slice(10 * n, 10 * n + 10).map(member);
    const lines = specs.map((spec) => `${recordLine({ spec, lease: leaseOf(spec, 'done') })}\n`);
    return store.create(journalKey(wallMs(Date.now()), 'i-1', n), lines.join(''));
  });
  return INDEXES.slice(9_000, 9_100).map(member);
};

const singleTasks: Fill = async (store) => {
  const template = pythonTask('t');
  const specs = INDEXES.map((index) => ({ ...template, id: `t-${index}` }));
  await inParallel(specs, (spec) => store.create(openKey(spec), JSON.stringify(spec)));
  return [];
};

async function measure(name: string, fill: Fill): Promise<void> {
  const workload = { kind: 'tasks', name: 'tasks', memoryMiB: 1_280, maxTasks: 50, leaseMs: LEASE_MS };
  const { cloud, spec } = await startCluster(2, {}, workload);
  const removeKeys = await storeEmulatorKeys(cloud.endpoint, cloud.userKeys);
  const client = new S3Client({ ...clientConfig(cloud), forcePathStyle: true });
  const browser = await launchBrowser();
  const stop = new AbortController();
  try {
    const store = queueStore(client, spec.bucket);
    const running = await fill(store);
    const renew = async (nonce: string): Promise<void> => {
      const etags = new Map(cloud.s3.objects().map(({ key, etag }) => [key, etag]));
      await inParallel(running, (task) => {
        const [key, body] = [leaseKey(task), serializeLease(leaseOf(task, 'held', { nonce }))];
        const etag = etags.get(key);
        return etag === undefined ? store.create(key, body) : store.replace(key, body, etag);
      });
    };
    await renew('first');
    const page = await browser.newPage();
    const count = (action: string): number =>
      cloud.calls().reduce((sum, call) => sum + (call.action === action ? call.count : 0), 0);
    const [startMs, cpu] = [performance.now(), process.cpuUsage()];
    const url = await new Promise<string>((resolve, reject) => {
      const flags = { endpoint: cloud.endpoint, cluster: spec.cluster, json: true };
      const write = (line: string): void => resolve((JSON.parse(line) as { url: string }).url);
      openClusterPage({ flags, everyMs: 10_000, port: undefined, signal: stop.signal, write }).catch(reject);
    });
    const readMs = performance.now() - startMs;
    await page.goto(url);
    await page.getByText('of 10,000 tasks done').waitFor({ timeout: 0 });
    const { user, system } = process.cpuUsage(cpu);
    const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
    const [lists, reads] = [count('ListObjectsV2'), count('GetObject')];
    process.stdout.write(
      `${name}\n  first table after ${seconds(performance.now() - startMs)}, of which ${seconds(readMs)} to read; ${seconds((user + system) / 1_000)} of CPU time with the emulator; ${lists} lists, ${reads} reads\n`,
    );
    for (let n = 0; n < RENEWALS; n++) await Promise.all([renew(`n-${n}`), pause(IDLE_MS / RENEWALS, stop.signal)]);
    const idleLists = count('ListObjectsV2') - lists;
    process.stdout.write(
      `  per minute: ${idleLists} lists ${atMost(idleLists, 30)}, ${count('GetObject') - reads} reads\n`,
    );
  } finally {
    stop.abort();
    await browser.close();
    client.destroy();
    await removeKeys();
    await cloud.stop();
  }
}

if (BROWSER === null) process.stdout.write('skipped: it needs Chromium\n');
else {
  await measure('a sweep: 9,000 done in 900 journals, 100 running, 900 waiting', sweep);
  await measure('10,000 single tasks that wait', singleTasks);
}
