/** A real agent on a node with four GPUs. `nvidia-smi` and the Docker Engine are scripted, so no real GPU runs. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { task } from '@synkti/core/test/tasks/worker/bench';
import { expect, it, onTestFinished } from 'vitest';
import { startTestCluster } from '../../cluster.ts';
import { startScriptedEngine } from '../../drivers/scripted-engine.ts';
import { newRoot } from '../world.ts';

it('gives each service and each task its own GPU, as a container and as a command', async () => {
  const root = newRoot();
  const diary = join(root, 'diary');
  writeFileSync(diary, '');
  writeFileSync(join(root, 'nvidia-smi'), '#!/bin/sh\nyes 23028 | head -n 4\n', { mode: 0o755 });
  const engine = await startScriptedEngine();
  engine.images.add('model:1');
  const command = (name: string) => ['sh', '-c', `echo ${name} $CUDA_VISIBLE_DEVICES >> ${diary}; exec sleep 1000`];
  const cluster = await startTestCluster({
    nodes: 1,
    environment: { PATH: `${root}:${process.env.PATH}`, SYNKTI_DOCKER_SOCKET: engine.socketPath },
    workloads: [
      { name: 'model', kind: 'container', image: 'model:1', gpus: 1 },
      { name: 'embed', kind: 'process', command: command('service'), gpuMemoryMiB: 20_000 },
      { name: 'batch', kind: 'tasks', memoryMiB: 8_000, gpuMemoryMiB: 44_000 },
    ],
  });
  const { cloud } = cluster;
  const s3 = new S3Client({ region: cloud.region, endpoint: cloud.endpoint, credentials: cloud.userKeys });
  onTestFinished(async () => {
    s3.destroy();
    await cluster.stop();
    await engine.close();
    rmSync(root, { recursive: true });
  });
  for (const spec of [
    task('a', { work: { kind: 'container', image: 'model:1', args: [], gpus: 1 }, checkpoint: null }),
    task('b', { work: { kind: 'process', command: command('task') }, gpuMemoryMiB: 20_000, checkpoint: null }),
  ]) {
    await s3.send(new PutObjectCommand({ Bucket: 'synkti-test', Key: openKey(spec), Body: JSON.stringify(spec) }));
  }

  const requests = () =>
    [...engine.containers.values()].flatMap(
      ({ config }) => (config.HostConfig as { DeviceRequests: { DeviceIDs?: string[] }[] }).DeviceRequests,
    );
  const lines = () => readFileSync(diary, 'utf8').trim().split('\n').sort();
  await expect.poll(() => [requests().length, lines().length]).toEqual([2, 2]);
  const ofTask = lines()[1]?.split(' ')[1];
  expect(lines()[0]).toBe('service 1');
  expect([...requests().flatMap(({ DeviceIDs = [] }) => DeviceIDs), ofTask].sort()).toEqual(['0', '2', '3']);
});
