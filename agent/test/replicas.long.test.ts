import { afterEach, expect, it } from 'vitest';
import { page, startTestCluster, type TestCluster } from './cluster.ts';
import { eventually } from './wait.ts';

/** Replicas of a workload as processes, on nodes of the AWS emulator. */
let cluster: TestCluster | null = null;
afterEach(async () => {
  await cluster?.stop();
  cluster = null;
});

interface Seen {
  readonly id: string;
  readonly health: string | null;
}

/** Returns the running nodes with the health of their replica. */
async function replicas(of: TestCluster): Promise<readonly Seen[]> {
  const running = of.cloud.instances().filter(({ state }) => state === 'running');
  return Promise.all(
    running.map(async ({ instanceId: id, insideIp }) => {
      const slotLabel = (await page(insideIp, '/slot')) as { workloads?: Record<string, { health: string }> } | null;
      return { id, health: Object.values(slotLabel?.workloads ?? {})[0]?.health ?? null };
    }),
  );
}

const healthy = (seen: readonly Seen[]): string[] => seen.filter((s) => s.health === 'healthy').map(({ id }) => id);

it('runs the configured number of replicas, and moves one when its node gets an interruption notice', async () => {
  cluster = await startTestCluster({ nodes: 3, workload: { replicas: 2, memoryMiB: 1 } });
  const of = cluster;
  const before = await eventually(
    () => replicas(of),
    (seen) => seen.length === 3 && healthy(seen).length === 2,
  );
  const spare = before.find(({ health }) => health === null)?.id ?? '';
  expect(spare).not.toBe('');
  const [lost = ''] = healthy(before);
  of.cloud.interrupt(lost, { noticeMs: 15_000 });
  await eventually(
    () => replicas(of),
    (seen) => healthy(seen).includes(spare),
  );
  expect(of.cloud.instances().find(({ instanceId }) => instanceId === lost)?.state).toBe('running');
  const after = await eventually(
    () => replicas(of),
    (seen) => seen.length === 3 && !seen.some(({ id }) => id === lost) && healthy(seen).length === 2,
  );
  expect(healthy(after)).toContain(spare);
});
