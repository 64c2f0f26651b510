/** The local cluster: a rehearsal with one node, real leases, and no faults, whose tasks and secrets outlive it. */
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { secretPrefix } from '../../../core/tasks/cluster-secrets.js';
import { leaseKey, OPEN, parseOpenKey, SUBMITTED, TASKS } from '../../../core/tasks/queue/keys.js';
import { PYTHON } from '../../../core/tasks/rules.js';
import { NEW_WORK_SIGNAL } from '../../../core/tasks/worker/port.js';
import { jsonIn } from '../../../core/text/json.js';
import {
  type Interpreter,
  LOCAL_BUCKET,
  LOCAL_CLUSTER,
  LOCAL_REGION,
  type LocalFiles,
} from '../../client/local/place.js';
import {
  type AwsEmulator,
  deploy,
  type EmulatorEvent,
  type JsonObject,
  signal,
  startEmulator,
} from '../../emulator/index.js';
import { findBundles } from '../bundles.js';
import { NODE_MACHINE, planFromUserData } from '../node/boot.js';
import { ALL_ZONES, LOCAL_STACK, subnetOf } from '../pools.js';
import { findEngine } from '../service/docker.js';
import { mapResources, members, withoutWait, withSpec } from '../stack/change.js';
import { templateHooks } from '../stack/hooks.js';
import { listOf } from '../stack/places.js';
import { type LocalNode, localNode, networkVariables, pathWith, scratchFolder } from './machine.js';
import type { LocalCluster } from './server.js';

export async function startCluster(files: LocalFiles, python: Interpreter | null): Promise<LocalCluster> {
  const { stack: assetsDir } = findBundles();
  const node = localNode();
  const engine = findEngine();
  const scratch = scratchFolder(files);
  const cloud: AwsEmulator = await startEmulator({
    // A new node must not get the ID of one that has left leases.
    seed: randomUUID(),
    region: LOCAL_REGION,
    zones: ALL_ZONES.map((name) => ({ name, subnetId: subnetOf(name) })),
    pools: ALL_ZONES.map((zone) => ({
      zone,
      instanceType: node.instanceType,
      spotPrice: 0,
      onDemandPrice: 0,
      capacity: null,
    })),
    launchDelayMs: 0,
    faults: { describeLagMs: 0 },
    hasUsedSpot: true,
    runDir: scratch,
    durable: { directory: files.bucket, bucket: LOCAL_BUCKET, prefix: TASKS },
    machine: {
      ...NODE_MACHINE,
      // Only on Linux can the metadata service tell the users of this machine apart, so the agent gets the user's keys.
      hidesRole: true,
      environment: (place) => ({
        ...NODE_MACHINE.environment(place),
        ...networkVariables(process.env),
        ...(engine && { SYNKTI_DOCKER_SOCKET: engine.socket }),
        SYNKTI_MOUNT_POINTS: join(scratch, 'running'),
        AWS_ACCESS_KEY_ID: cloud.userKeys.accessKeyId,
        AWS_SECRET_ACCESS_KEY: cloud.userKeys.secretAccessKey,
      }),
      containers: engine,
      command: [],
      plan: planFromUserData(),
    },
    onEvent: (event) =>
      event.type === 'trouble' ? process.stderr.write(`${event.message}\n`) : react(event, cloud, files),
  });
  const stop = async (): Promise<void> => {
    await cloud.stop();
    await rm(scratch, { recursive: true, force: true }).catch(() => {});
  };
  try {
    process.env.PATH = pathWith(python, join(cloud.runDir, 'bin'), process.env.PATH);
    loadSecrets(cloud, files);
    const hooks = templateHooks({ hidesPackages: true, gossip: 'local' });
    await deploy({ stackName: LOCAL_STACK, template: templateOf(assetsDir, node, python), assetsDir, hooks }, cloud);
  } catch (error) {
    await stop();
    throw error;
  }
  return { endpoint: cloud.endpoint, python, hasOpenTasks: () => hasOpenTasks(cloud), stop };
}

/** Fits the template that bin/rehearsed.ts wrote to this machine. */
function templateOf(folder: string, { instanceType, ...offer }: LocalNode, python: Interpreter | null): unknown {
  const text = readFileSync(join(folder, `${LOCAL_STACK}.template.json`), 'utf8').replaceAll('m7g.large', instanceType);
  const edit = (spec: JsonObject): object => {
    const queue = members(listOf(spec.workloads)[0]);
    const environment = { ...members(queue.environment), ...(python && { [PYTHON]: python.version }) };
    // A new node would have the same disk, and none of the installed packages.
    return { ...spec, workloads: [{ ...queue, ...offer, environment }], policy: { repair: false } };
  };
  return mapResources(withoutWait(withSpec(JSON.parse(text), LOCAL_CLUSTER, edit)), (resource) =>
    resource.Type === 'AWS::S3::Bucket'
      ? { ...resource, Properties: { ...members(resource.Properties), BucketName: LOCAL_BUCKET } }
      : resource,
  );
}

function react(event: EmulatorEvent, cloud: AwsEmulator, files: LocalFiles): void {
  if (event.type === 'object' && event.change.key === SUBMITTED) {
    for (const { pid } of cloud.instances()) if (pid !== null) signal(pid, NEW_WORK_SIGNAL);
  }
  if (event.type === 'call' && /^(Create|Put|Delete|Restore)Secret/.test(event.call.action)) saveSecrets(cloud, files);
}

/** A task that has just ended keeps its open object for a moment, so its lease decides. */
async function hasOpenTasks({ s3 }: AwsEmulator): Promise<boolean> {
  for (const { bucket, key } of s3.objects()) {
    if (bucket !== LOCAL_BUCKET || !key.startsWith(OPEN)) continue;
    const task = parseOpenKey(key);
    const lease = task && (await s3.read(LOCAL_BUCKET, leaseKey(task)).catch(() => null));
    const { state = '' } = (jsonIn(String(lease)) ?? {}) as { readonly state?: string };
    if (!['done', 'failed', 'canceled'].includes(state)) return true;
  }
  return false;
}

function loadSecrets({ secrets }: AwsEmulator, files: LocalFiles): void {
  if (!existsSync(files.secrets)) return;
  const saved = jsonIn(readFileSync(files.secrets, 'utf8'));
  if (typeof saved !== 'object' || saved === null) throw new Error(`${files.secrets} is damaged. Delete it.`);
  for (const [name, SecretString] of Object.entries(saved)) secrets.create(name, { SecretString });
}

function saveSecrets({ secrets }: AwsEmulator, files: LocalFiles): void {
  const names = secrets.names().filter((name) => name.startsWith(secretPrefix(LOCAL_CLUSTER)));
  const text = JSON.stringify(Object.fromEntries(names.map((name) => [name, secrets.read(name).SecretString])));
  writeFileSync(`${files.secrets}.new`, text, { mode: 0o600, flush: true });
  renameSync(`${files.secrets}.new`, files.secrets);
}
