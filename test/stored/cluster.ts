/** A cluster of this version around a recorded bucket. It has the parts of the local cluster, and starts without a node. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { main } from '@synkti/cli';
import { LOCAL_BUCKET, LOCAL_CLUSTER, LOCAL_REGION, localFiles } from '@synkti/client/local';
import { SUBMITTED } from '@synkti/core/tasks/queue/keys';
import { createRunDir, createS3 } from '@synkti/emulator/parts';
import { createEmptyPython } from '@synkti/local-cluster';
import {
  describedType,
  freeGossipPort,
  Nodes,
  parametersOf,
  removeTree,
  startServices,
} from '@synkti/local-cluster/test/internals';
import { vi } from 'vitest';
import { bytesOf, type Recording } from './recording.ts';

/** The node waits this long before it takes over the tasks of the recorded one. */
const LEASE_MS = 6_000;
const SIZE = { instanceType: 'local.2xlarge', maxTasks: 20, memoryMiB: 16_384, gpuMemoryMiB: 0, leaseMs: LEASE_MS };

export type StoredCluster = Awaited<ReturnType<typeof openCluster>>;

export async function openCluster({ bucket, objects, project, executor }: Recording) {
  const runDir = await createRunDir();
  const [home, folder] = [join(runDir.path, 'home'), join(runDir.path, 'project')];
  for (const path of [localFiles(home).folder, folder]) mkdirSync(path, { recursive: true });
  for (const [name, text] of Object.entries(project)) writeFileSync(join(folder, name), text);

  const nodes = new Nodes(runDir, SIZE.instanceType);
  /** These keys were written or deleted after the recording. */
  const changed = new Set<string>();
  let recordedMs: number | undefined;
  const s3 = createS3({
    directory: join(runDir.path, 'bucket'),
    wallClock: () => recordedMs ?? Date.now(),
    onChange: ({ key }) => {
      if (recordedMs === undefined) changed.add(key);
      if (key === SUBMITTED) nodes.announceWork();
    },
  });
  s3.createBucket(bucket);
  const { endpoint, keys, setParameters } = await startServices(localFiles(home), s3, nodes, describedType(SIZE, []));
  const client = new S3Client({
    region: LOCAL_REGION,
    endpoint: endpoint.url,
    credentials: { ...keys },
    forcePathStyle: true,
  });
  for (const object of objects) {
    const { key: Key, contentType: ContentType, metadata: Metadata } = object;
    recordedMs = object.modifiedMs;
    // The client would sign with the time of the last response.
    client.config.systemClockOffset = 0;
    await client.send(new PutObjectCommand({ Bucket: bucket, Key, ContentType, Metadata, Body: bytesOf(object) }));
  }
  recordedMs = undefined;
  client.destroy();

  const emptyPython = executor && createEmptyPython(runDir.path, executor.python);
  const parameters = parametersOf({ size: SIZE, python: null, emptyPython, gossipPort: await freeGossipPort() });
  // Tasks store the name of their bucket.
  setParameters(JSON.parse(JSON.stringify(parameters).replaceAll(LOCAL_BUCKET, bucket)));
  const account = {
    AWS_ENDPOINT_URL: endpoint.url,
    AWS_ACCESS_KEY_ID: keys.accessKeyId,
    AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
  };
  const environment = {
    ...account,
    PATH: process.env.PATH,
    HOME: home,
    NO_COLOR: '1',
    AWS_REGION: LOCAL_REGION,
    AWS_EC2_METADATA_DISABLED: 'true',
    SYNKTI_CLUSTER: LOCAL_CLUSTER,
  };

  return {
    /** The user's project. */
    folder,
    /** A folder for downloads. */
    home,
    environment,
    changed,
    /** Returns null if the object is gone. */
    read: async (key: string) => (s3.hasObject(bucket, key) ? await s3.read(bucket, key) : null),
    synkti: (words: string) => runCommand(words.split(' '), folder, environment),
    async startNode(): Promise<void> {
      await nodes.start({ ...account, SYNKTI_MOUNT_POINTS: join(runDir.path, 'running') });
      await nodes.untilServing();
    },
    async close(): Promise<void> {
      await nodes.stop();
      await endpoint.close();
      await removeTree(runDir.path);
    },
  };
}

/** Runs the command line in this process, because starting hundreds of them would take most of the test's time. */
async function runCommand(words: readonly string[], cwd: string, environment: NodeJS.ProcessEnv) {
  const printed = { stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).map((name) =>
    vi.spyOn(process[name], 'write').mockImplementation((chunk) => {
      printed[name] += Buffer.from(chunk).toString();
      return true;
    }),
  );
  const { argv, env, exitCode } = process;
  const [folder, listeners] = [process.cwd(), [process.stdout, process.stderr].map((one) => one.listeners('error'))];
  try {
    Object.assign(process, { argv: ['node', 'synkti', ...words], env: { ...environment }, exitCode: 0 });
    process.chdir(cwd);
    await main(words);
    return { code: Number(process.exitCode), ...printed };
  } finally {
    for (const spy of spies) spy.mockRestore();
    Object.assign(process, { argv, env, exitCode });
    process.chdir(folder);
    for (const [at, stream] of [process.stdout, process.stderr].entries()) {
      const added = stream.listeners('error').filter((one) => !listeners[at]?.includes(one));
      for (const listener of added) stream.off('error', listener as () => void);
    }
  }
}
