/**
 * The local cluster: one real agent, and an endpoint on 127.0.0.1 with the services that it and the commands call. Its
 * tasks and secrets outlive it.
 */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { emulatorKeysFile, storeEmulatorKeys } from '@synkti/aws/emulator-keys';
import {
  LOCAL_BUCKET,
  type LocalFiles,
  localNode,
  type NodeSetup,
  pathWith,
  userVariables,
  visibleGpus,
} from '@synkti/client/local';
import { leaseKey, OPEN, parseOpenKey, SUBMITTED, TASKS } from '@synkti/core/tasks/queue/keys';
import { messageOf } from '@synkti/core/text/error-message';
import { jsonIn } from '@synkti/core/text/json';
import { HOUR_MS } from '@synkti/core/units';
import { createRunDir, createS3, type S3 } from '@synkti/emulator/parts';
import { createEmptyPython } from './empty-python.ts';
import { expireObjects } from './expiry.ts';
import { describedType } from './instance.ts';
import { Nodes } from './nodes.ts';
import { removeTree, scratchFolder } from './scratch.ts';
import type { LocalCluster } from './server.ts';
import { startServices } from './services.ts';
import { chooseSetup } from './setup.ts';
import { freeGossipPort, parametersOf } from './spec.ts';

const UNKNOWN_GPUS =
  'Only CUDA knows which GPUs your CUDA_VISIBLE_DEVICES means, so tasks share all of those, and containers can get others. To assign them, name whole GPUs by the UUIDs of nvidia-smi -L.';

/** Resolves once the node takes tasks. */
export async function startCluster(files: LocalFiles, offered: NodeSetup): Promise<LocalCluster> {
  const cleanups: (() => Promise<unknown>)[] = [];
  const stop = async (): Promise<void> => {
    for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp().catch(() => {});
  };
  try {
    const s3 = createS3({
      directory: files.bucket,
      durable: { directory: files.bucket, bucket: LOCAL_BUCKET, prefix: TASKS },
      onChange: ({ key }) => key === SUBMITTED && nodes.announceWork(),
    });
    s3.createBucket(LOCAL_BUCKET);
    const { python, settings, notes } = await chooseSetup(files, offered, await hasOpenTasks(s3));
    const scratch = scratchFolder(files);
    // A loss of power leaves the disk of the last node, and not every system empties its temporary folder.
    for (const name of readdirSync(scratch)) await removeTree(join(scratch, name));
    const runDir = await createRunDir(scratch);
    // If the user has deleted the cluster's folder, a successor may have taken over this one.
    cleanups.push(async () => existsSync(runDir.path) && removeTree(scratch));
    process.env.PATH = pathWith(python, join(runDir.path, 'bin'), process.env.PATH);
    const size = localNode(undefined, settings.variables);
    const gpus = size.gpuMemoryMiB === 0 ? [] : visibleGpus(settings.variables);
    const nodes: Nodes = new Nodes(runDir, size.instanceType);
    const { endpoint, keys, setParameters } = await startServices(files, s3, nodes, describedType(size, gpus));
    cleanups.push(
      () => endpoint.close(),
      () => nodes.stop(),
    );
    nodes.machines.watchFile(emulatorKeysFile(endpoint.url) ?? '');
    cleanups.unshift(await storeEmulatorKeys(endpoint.url, keys));
    const gossipPort = await freeGossipPort();
    await nodes.start({
      ...userVariables(join(runDir.path, 'settings'), settings),
      SYNKTI_MOUNT_POINTS: join(scratch, 'running'),
      AWS_ENDPOINT_URL: endpoint.url,
      AWS_ACCESS_KEY_ID: keys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
    });
    // The agent loads meanwhile. This call blocks, so the spec exists before the first request is read.
    const emptyPython = createEmptyPython(runDir.path, python?.version);
    setParameters(parametersOf({ size, python, emptyPython, gossipPort }));
    await nodes.untilServing();
    const expire = (): void =>
      void expireObjects(s3, Date.now()).catch((error) =>
        process.stderr.write(`Cannot delete old uploads: ${messageOf(error)}\n`),
      );
    const timer = setInterval(expire, HOUR_MS / 2);
    cleanups.push(async () => clearInterval(timer));
    expire();
    return {
      endpoint: endpoint.url,
      python,
      settings,
      scratch,
      notes: gpus.some(({ index }) => index === null) ? [...notes, UNKNOWN_GPUS] : notes,
      hasOpenTasks: () => hasOpenTasks(s3),
      failed: nodes.failed,
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** A task that has just ended keeps its open object for a moment, so its lease decides. */
async function hasOpenTasks(s3: S3): Promise<boolean> {
  for (const { bucket, key } of s3.objects()) {
    if (bucket !== LOCAL_BUCKET || !key.startsWith(OPEN)) continue;
    const task = parseOpenKey(key);
    const lease = task && (await s3.read(LOCAL_BUCKET, leaseKey(task)).catch(() => null));
    const { state = '' } = (jsonIn(String(lease)) ?? {}) as { readonly state?: string };
    if (!['done', 'failed', 'canceled'].includes(state)) return true;
  }
  return false;
}
