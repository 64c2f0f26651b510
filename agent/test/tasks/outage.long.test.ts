/** The bundled agents on the AWS emulator, with a gate in front of S3. */
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createStore } from '@synkti/aws/store';
import { ENDED, openKey } from '@synkti/core/tasks/queue/keys';
import { parseRecordLine } from '@synkti/core/tasks/queue/parse';
import { task } from '@synkti/core/test/tasks/worker/bench';
import { ON_LINUX } from '@synkti/testing/programs';
import { expect, it, onTestFinished } from 'vitest';
import { processStat } from '../../drivers/process-group.ts';
import { startTestCluster } from '../cluster.ts';
import { eventually } from '../wait.ts';
import { newRoot } from './world.ts';

const LEASE_MS = 12_000;

/** Forwards connections to the emulator while it is open, and breaks all of them when it closes. */
async function startGate() {
  const sockets = new Set<Socket>();
  let target: URL | null = null;
  const server = createServer((client) => {
    if (target === null) return void client.destroy();
    const upstream = connect(Number(target.port), target.hostname);
    for (const socket of [client, upstream]) {
      sockets.add(socket);
      socket.on('error', () => {}).on('close', () => sockets.delete(socket));
    }
    client.pipe(upstream).pipe(client);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  function close(): void {
    target = null;
    for (const socket of sockets) socket.destroy();
  }
  onTestFinished(() => {
    close();
    server.close();
  });
  const open = (endpoint: string): void => {
    target = new URL(endpoint);
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, open, close };
}

it.for([1, 2])('a process outlasts an outage of S3 in a cluster of %i', ON_LINUX, async (nodes) => {
  const [gate, root] = [await startGate(), newRoot()];
  const { cloud, stop } = await startTestCluster({
    nodes,
    workloads: [{ name: 'batch', kind: 'tasks', memoryMiB: 512, leaseMs: LEASE_MS, stopTimeoutMs: 5_000 }],
    environment: { AWS_ENDPOINT_URL_S3: gate.url },
  });
  onTestFinished(() => stop().then(() => rmSync(root, { recursive: true })));
  gate.open(cloud.endpoint);
  const { region, endpoint, userKeys } = cloud;
  const store = createStore({ region, endpoint, credentials: async () => userKeys, bucket: 'synkti-test' });
  onTestFinished(store.close);
  const read = async (key: string): Promise<string> => {
    const found = await store.call({ op: 'get', key }, 60_000);
    return (found.ok && found.value?.body) || '';
  };
  const script = `echo $$ >> ${root}/starts; until [ -e ${root}/go ]; do sleep 0.2; done; echo finished`;
  const work = { kind: 'process', command: ['sh', '-c', script] } as const;
  const spec = task('job', { work, memoryMiB: 64, gpuMemoryMiB: 0, data: [], checkpoint: null, retries: 0 });
  await store.call({ op: 'put', key: openKey(spec), body: JSON.stringify(spec) }, 60_000);
  const starts = (): string => (existsSync(join(root, 'starts')) ? readFileSync(join(root, 'starts'), 'utf8') : '');
  const pid = Number(await eventually(starts, Boolean));

  gate.close();
  // If it were alone without S3, the node would have forgotten the task by the end of this time.
  await sleep(4 * LEASE_MS + 1_000);
  expect(processStat(pid)?.state).toMatch(/[RSD]/);
  writeFileSync(join(root, 'go'), '');
  await eventually(
    () => processStat(pid),
    (stat) => stat === null,
  );
  gate.open(cloud.endpoint);

  const journal = await eventually(() => cloud.s3.objects().find(({ key }) => key.startsWith(ENDED)), Boolean);
  const record = parseRecordLine((await read(journal?.key ?? '')).trim());
  expect(record).toMatchObject({ value: { lease: { state: 'done', fencingToken: 1, tail: 'finished\n' } } });
  expect(starts()).toBe(`${pid}\n`);
  expect(cloud.instances()).toHaveLength(nodes);
});
