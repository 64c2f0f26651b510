/**
 * Boots a node from its user data. It downloads the files with the node's credentials, verifies them, and finds the program
 * of the agent's systemd unit.
 */

import { readFileSync } from 'node:fs';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import {
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  paginateListObjectsV2,
  S3Client,
  type S3ServiceException,
} from '@aws-sdk/client-s3';
import { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import { type BootingNode, type BootPlan, DeployError, type MachinePlace, unzip } from '@synkti/emulator';
import { executionLogFolder } from '../tasks/execution-log.ts';
import {
  type Fetch,
  fileOf,
  folderOf,
  hereOf,
  type NodePlan,
  nodeFilesDir,
  readUserData,
  sha256,
} from './user-data.ts';

/** Variable of agents that can share a Docker engine. */
const OWNER = 'SYNKTI_CONTAINER_OWNER';

/** The default port of the agents' status pages. */
export const PAGES_PORT = 7947;

/** Environment that the agent's unit sets on a real node. */
export const NODE_MACHINE = {
  unit: 'synkti',
  powerOffExitCodes: [POWER_OFF_EXIT_CODE],
  mainPorts: [PAGES_PORT],
  environment: ({ address, ports, tunnel, directory, mark }: MachinePlace): Readonly<Record<string, string>> => ({
    SYNKTI_BIND_ADDRESS: address,
    SYNKTI_LOCAL_PORTS: [...ports].map((pair) => pair.join('=')).join(','),
    ...(tunnel && { SYNKTI_TUNNEL: `${tunnel.udp},${tunnel.tcp}`, SYNKTI_HTTP: String(ports.get(PAGES_PORT)) }),
    SYNKTI_STATE_DIR: `${directory}/state`,
    // Nodes run as the current user, who cannot start programs as other users.
    SYNKTI_TASK_USERS: '',
    SYNKTI_SERVICE_USERS: '',
    // All nodes share the Docker engine of this machine, also with other programs.
    [OWNER]: mark,
    SYNKTI_SHARED_FOLDER: executionLogFolder(dirname(directory)),
    SYNKTI_MOUNT_POINTS: join(dirname(directory), 'running'),
  }),
};

/** What `aws s3 cp` prints if it may not read an object. */
const CLI_FORBIDDEN = 'fatal error: An error occurred (403) when calling the HeadObject operation: Forbidden';

/** Creates `MachineOptions.plan` for one emulator. */
export function planFromUserData(): (node: BootingNode) => Promise<BootPlan> {
  const fetched = new Map<string, Promise<void>>();
  return async (node) => {
    const { instanceId, userData } = node;
    if (userData === null) throw new DeployError('UNSUPPORTED', `${instanceId} has no user data that starts an agent.`);
    const plan = readUserData(Buffer.from(userData, 'base64').toString('utf8'), instanceId);
    const directory = nodeFilesDir(node.runDir);
    const s3 = clientOf(node);
    let step = '';
    try {
      for (const fetch of plan.fetches) {
        step = `aws s3 ${fetch.kind === 'file' ? 'cp' : 'sync'} s3://${fetch.bucket}/${fetch.key} ${fetch.path}`;
        await look(s3, fetch);
        const folder = folderOf(directory, fetch);
        const bringing = fetched.get(folder) ?? bring(s3, fetch, plan, directory);
        fetched.set(folder, bringing);
        // Do not cache errors, because the next node may succeed.
        await bringing.catch((error) => {
          fetched.delete(folder);
          throw error;
        });
      }
    } catch (error) {
      const { name, message } = error instanceof Error ? error : { name: '', message: String(error) };
      // Like the boot script, which names the command that has failed, but not its error.
      const isForbidden = (error as Partial<S3ServiceException>).$metadata?.httpStatusCode === 403;
      const answer = isForbidden && step.startsWith('aws s3 cp') ? CLI_FORBIDDEN : `${name}: ${message}`;
      node.print(`${answer}\nsynkti: This node cannot boot: ${step} failed`);
      throw new DeployError(
        'RESOURCE',
        `${instanceId} cannot download a file of its user data: ${name}: ${message}`,
        null,
        error,
      );
    } finally {
      s3.destroy();
    }
    // Create this folder here, because no boot script runs.
    const { SYNKTI_PREPARED_FILE: _, ...environment } = plan.environment;
    const command = plan.command.map((word) => hereOf(plan, word, directory) ?? word);
    const isSharing = command.some((word) => word.startsWith(directory) && readFileSync(word).includes(OWNER));
    const failurePrefix = plan.endsOnFailure ? 'synkti: The agent failed: ' : undefined;
    // Former agents would remove the containers of other nodes and programs.
    return {
      command: isSharing ? command : ['env', 'SYNKTI_DOCKER_SOCKET=/dev/null', ...command],
      environment,
      failurePrefix,
    };
  };
}

function clientOf({ credentials, endpoint, region, instanceId }: BootingNode): S3Client {
  const keys = credentials();
  if (keys === null) {
    throw new DeployError('RESOURCE', `${instanceId} has no IAM role, so it cannot download its agent from S3.`);
  }
  return new S3Client({ endpoint, region, credentials: keys, forcePathStyle: true, maxAttempts: 5 });
}

/** Every node must have permission to download, although one copy of the files is enough here. */
async function look(s3: S3Client, { kind, bucket, key }: Fetch): Promise<void> {
  if (kind === 'file') await s3.send(new HeadObjectCommand({ Bucket: bucket, Key: key }));
  else await s3.send(new ListObjectsV2Command({ Bucket: bucket, Prefix: key, MaxKeys: 1 }));
}

async function bring(s3: S3Client, fetch: Fetch, plan: NodePlan, directory: string): Promise<void> {
  const folder = folderOf(directory, fetch);
  const half = `${folder}.half`;
  await rm(half, { recursive: true, force: true });
  await mkdir(half, { recursive: true });
  if (fetch.kind === 'file') {
    const bytes = await download(s3, fetch.bucket, fetch.key);
    const digest = plan.digests.get(fetch.path);
    if (digest !== undefined && sha256(bytes) !== digest) {
      throw new Error(`${fetch.path} has the SHA-256 digest ${sha256(bytes)}. Expected: ${digest}`);
    }
    if (plan.unpacked.has(fetch.path)) {
      for (const { path, bytes: content } of unzip(bytes)) await put(half, path, content);
    } else await writeFile(fileOf(directory, fetch).replace(folder, half), bytes, { mode: 0o755 });
  } else {
    for await (const key of keysOf(s3, fetch))
      await put(half, key.slice(fetch.key.length), await download(s3, fetch.bucket, key));
  }
  await rm(folder, { recursive: true, force: true });
  await rename(half, folder);
}

async function download(s3: S3Client, Bucket: string, Key: string): Promise<Buffer> {
  const { Body } = await s3.send(new GetObjectCommand({ Bucket, Key }));
  return Buffer.from((await Body?.transformToByteArray()) ?? []);
}

async function* keysOf(client: S3Client, { bucket, key }: Fetch): AsyncGenerator<string> {
  for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket: bucket, Prefix: key })) {
    for (const { Key } of Contents) if (Key !== undefined && !Key.endsWith('/')) yield Key;
  }
}

async function put(folder: string, path: string, bytes: Buffer): Promise<void> {
  const target = resolve(join(folder, path));
  if (!target.startsWith(folder + sep)) throw new Error(`the key ${path} points outside its folder`);
  await mkdir(dirname(target), { recursive: true });
  await writeFile(target, bytes, { mode: 0o755 });
}
