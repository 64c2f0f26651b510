import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { isGroupRunning } from '../drivers/process-group.ts';
import { page, startTestCluster, type TestCluster } from './cluster.ts';
import { eventually } from './wait.ts';

/** Runs the bundled agent as processes on the AWS emulator. */
let cluster: TestCluster | null = null;
afterEach(async () => {
  await cluster?.stop();
  cluster = null;
});

const live = (of: TestCluster) =>
  of.cloud.instances().filter(({ state }) => state === 'running' || state === 'pending');
const healthOf = async (of: TestCluster) =>
  Promise.all(live(of).map(async ({ insideIp }) => (await page(insideIp, '/health'))?.ok === true));
const allServe = (count: number) => (seen: readonly boolean[]) => seen.length === count && seen.every((ok) => ok);
const countOf = (of: TestCluster, action: string, principal = 'node') =>
  of.cloud
    .calls()
    .reduce((sum, call) => sum + (call.action === action && call.principal === principal ? call.count : 0), 0);

describe('agent on the AWS emulator', () => {
  it('reports the preparation, and joins when the boot script is done', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synkti-prepared-'));
    const marker = join(folder, 'prepared');
    try {
      cluster = await startTestCluster({ nodes: 1, environment: { SYNKTI_PREPARED_FILE: marker } });
      const { cloud } = cluster;
      const state = () => cloud.instances()[0]?.tags['synkti:state'] ?? '';
      await eventually(state, (tag) => /^preparing \d+ \d+$/.test(tag), 30_000);
      writeFileSync(marker, '');
      await eventually(() => healthOf(cluster as TestCluster), allServe(1), 30_000);
      await eventually(state, (tag) => tag === 'serving', 30_000);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

  it('passes its environment to workloads, except its setting for malloc', async () => {
    cluster = await startTestCluster({
      nodes: 1,
      environment: { MALLOC_MMAP_THRESHOLD_: '32768', OTHER: 'inherited' },
      workload: { command: ['sh', '-c', 'echo "$OTHER [$MALLOC_MMAP_THRESHOLD_]"; exec sleep 300'] },
    });
    const log = `${cluster.cloud.runDir}/${cluster.cloud.instances()[0]?.instanceId}/state/logs/web.log`;
    const output = await eventually(
      () => (existsSync(log) ? readFileSync(log, 'utf8') : ''),
      (text) => text.includes('\n'),
    );
    expect(output).toBe('inherited []\n');
  });

  // packages/rehearsal/test/rehearse.test.ts interrupts a node.
  it('finds its peers, launches a replacement, and terminates the instance after SIGTERM', async () => {
    cluster = await startTestCluster({ nodes: 2 });
    const { cloud } = cluster;
    await eventually(() => healthOf(cluster as TestCluster), allServe(2));
    const [first] = live(cluster);
    if (first?.pid == null) throw new Error('no process');
    await eventually(
      async () => ((await page(first.insideIp, '/members')) as unknown as unknown[] | null)?.length,
      (count) => count === 2,
    );
    process.kill(first.pid, 'SIGTERM');
    await eventually(
      () => cloud.instances().find(({ instanceId }) => instanceId === first.instanceId)?.state ?? 'gone',
      (state) => state !== 'running',
    );
    expect(countOf(cluster, 'TerminateInstances')).toBe(1);
    await eventually(() => healthOf(cluster as TestCluster), allServe(2));
    const slots = live(cluster).map(({ tags }) => `${tags['synkti:slot']}.${tags['synkti:generation']}`);
    const slot = Number(first.tags['synkti:slot']);
    expect(slots.sort()).toEqual(slot === 0 ? ['0.2', '1.1'] : ['0.1', '1.2']);
    const keys = cloud.s3.objects().map(({ key }) => key);
    expect(keys.some((key) => key.startsWith(`incidents/${first.instanceId}`))).toBe(true);
    expect(keys.some((key) => key.startsWith(`final-logs/${first.instanceId}`))).toBe(true);
  });

  it('restarts after SIGKILL, and ends the workload of the previous agent', async () => {
    cluster = await startTestCluster({ nodes: 1 });
    await eventually(() => healthOf(cluster as TestCluster), allServe(1));
    const [only] = live(cluster);
    if (only?.pid == null) throw new Error('no process');
    const note = `${cluster.cloud.runDir}/${only.instanceId}/state/workloads/web.json`;
    const workload = (JSON.parse(readFileSync(note, 'utf8')) as { pid: number }).pid;
    expect(isGroupRunning(workload)).toBe(true);
    process.kill(only.pid, 'SIGKILL');
    await eventually(
      () => isGroupRunning(workload),
      (runs) => !runs,
    );
    await eventually(() => healthOf(cluster as TestCluster), allServe(1));
    expect(countOf(cluster, 'TerminateInstances')).toBe(0);
  });

  it('continues to run if a workload never becomes healthy, and reports it', async () => {
    cluster = await startTestCluster({ nodes: 1, workload: { command: ['/no/such/program'] } });
    const [only] = live(cluster);
    const health = await eventually(
      () => page(only?.insideIp ?? '', '/health'),
      (seen) => seen?.workload === 'unhealthy',
    );
    expect(health).toMatchObject({ ok: false, phase: 'serving' });
    expect(countOf(cluster, 'RegisterTargets')).toBe(0);
  });
});
