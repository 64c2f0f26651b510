/**
 * The local cluster: one real agent, and an endpoint on 127.0.0.1 with the services that it and the commands call. Its
 * tasks and secrets outlive it.
 */
import { join } from 'node:path';
import { emulatorKeysFile, storeEmulatorKeys } from '../../aws/emulator-keys.js';
import { leaseKey, OPEN, parseOpenKey, SUBMITTED, TASKS } from '../../core/tasks/queue/keys.js';
import { jsonIn } from '../../core/text/json.js';
import { localNode, networkVariables, pathWith } from '../client/local/machine.js';
import { type Interpreter, LOCAL_BUCKET, type LocalFiles } from '../client/local/place.js';
import { createRunDir, createS3, type S3 } from '../emulator/parts.js';
import { createEmptyPython } from './empty-python.js';
import { Nodes } from './nodes.js';
import { removeTree, scratchFolder } from './scratch.js';
import type { LocalCluster } from './server.js';
import { startServices } from './services.js';
import { freeGossipPort, parametersOf } from './spec.js';

/** Resolves once the node takes tasks. */
export async function startCluster(files: LocalFiles, python: Interpreter | null): Promise<LocalCluster> {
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
    const scratch = scratchFolder(files);
    cleanups.push(() => removeTree(scratch));
    const runDir = await createRunDir(scratch);
    process.env.PATH = pathWith(python, join(runDir.path, 'bin'), process.env.PATH);
    const size = localNode();
    const nodes: Nodes = new Nodes(runDir, size.instanceType);
    const { endpoint, keys, setParameters } = await startServices(files, s3, nodes);
    cleanups.push(
      () => endpoint.close(),
      () => nodes.stop(),
    );
    nodes.machines.watchFile(emulatorKeysFile(endpoint.url) ?? '');
    cleanups.unshift(await storeEmulatorKeys(endpoint.url, keys));
    const gossipPort = await freeGossipPort();
    await nodes.start({
      ...networkVariables(process.env),
      SYNKTI_MOUNT_POINTS: join(scratch, 'running'),
      AWS_ENDPOINT_URL: endpoint.url,
      AWS_ACCESS_KEY_ID: keys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
    });
    // The agent loads meanwhile. This call blocks, so the spec exists before the first request is read.
    const emptyPython = createEmptyPython(runDir.path, python?.version);
    setParameters(parametersOf({ size, python, emptyPython, gossipPort }));
    await nodes.untilServing();
    return { endpoint: endpoint.url, python, hasOpenTasks: () => hasOpenTasks(s3), failed: nodes.failed, stop };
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
