/**
 * Builds the task worker and its host when the tasks workload starts (see bridge.ts). Before that, it cleans up the
 * executions that a previous agent left behind.
 */

import type { ClientConfig } from '@synkti/aws/client';
import { PersistentS3Client } from '@synkti/aws/persistent-s3';
import { NODE_RETRIES } from '@synkti/aws/retry';
import { s3Options } from '@synkti/aws/s3';
import { createStore } from '@synkti/aws/store';
import { queueReader } from '@synkti/aws/tasks/reader';
import { queueStore } from '@synkti/aws/tasks/store';
import { createTransfer, type Transfer } from '@synkti/aws/transfer';
import { volumeUsdPerHour } from '@synkti/core/billing';
import { safetyView } from '@synkti/core/node/drain/safety';
import type { NodeState } from '@synkti/core/node/state';
import { asLaunched } from '@synkti/core/sizes/fit';
import type { Device } from '@synkti/core/sizes/gpus';
import { volumeFor } from '@synkti/core/slots/volume';
import type { Spec, TasksWorkload } from '@synkti/core/spec/spec';
import { CRIU_PROBLEMS } from '@synkti/core/tasks/queue/keys';
import { abilitiesKey, RENEW_ABILITIES_MS, writeAbilities } from '@synkti/core/tasks/queue/nodes/abilities';
import { NEW_WORK_SIGNAL } from '@synkti/core/tasks/worker/port';
import { admitIfSafe } from '@synkti/core/tasks/worker/queue/admission';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { splitImage } from '../drivers/docker-images.ts';
import { measureMachine, memoryForTasks } from '../machine/machine-size.ts';
import type { Identity } from '../metadata/identity.ts';
import { createTransferProcesses } from '../transfer/processes.ts';
import { readBootTimes } from './boot.ts';
import { createController } from './controller.ts';
import { removeOrphanedExecutions } from './execution/execution-folders.ts';
import { TasksHost, type TasksHostOptions } from './host.ts';
import { dataDir } from './inputs/data.ts';
import { listCachedDigests } from './inputs/folder-cache.ts';
import { outputFinder } from './inputs/producers.ts';
import { pathWithPython } from './inputs/python.ts';
import { recordFinder } from './inputs/source.ts';
import { removeOrphanedContainers } from './program/container.ts';
import { createTaskUsers } from './program/task-users.ts';
import { findSuspension, type Suspension } from './suspend/self-test.ts';

interface LoadOptions
  extends Pick<
    TasksHostOptions,
    | 'clock'
    | 'stateDir'
    | 'rehearsal'
    | 'environment'
    | 'readSecret'
    | 'access'
    | 'engine'
    | 'describeNode'
    | 'findNodes'
    | 'sendRequest'
    | 'sendResponse'
    | 'log'
    | 'onPublish'
    | 'onHealth'
  > {
  readonly spec: Spec;
  readonly workload: TasksWorkload;
  /** The node's GPUs, minus what its services use. */
  readonly devices: readonly Device[];
  readonly identity: Identity;
  readonly client: ClientConfig;
  /** Returns the state of the node's controller, or null if that has not started yet. */
  readonly node: () => NodeState | null;
  /** The user IDs for process tasks. If there are none, tasks run as the agent's user. */
  readonly taskUsers: readonly number[];
}

const STORE_TIMEOUT_MS = 10 * SECOND_MS;

const ABILITIES_ATTEMPT_MS = 10 * SECOND_MS;

/**
 * Creates the task worker and its host. Before that, it ends the executions that a previous agent left behind, tests
 * CRIU if the workload asks for suspension, and publishes the node's abilities.
 */
export async function loadTasks({ devices, ...options }: LoadOptions): Promise<TasksHost> {
  const { spec, workload, identity, clock, log, stateDir, engine } = options;
  const users = createTaskUsers(options.taskUsers);

  const onProblem = (reason: string) => log('warn', 'task-folders-not-deleted', { why: reason });
  const orphanedContainers = await removeOrphanedContainers(engine());
  const orphans = orphanedContainers + (await removeOrphanedExecutions(stateDir, users, engine, onProblem));
  if (orphans > 0) log('warn', 'orphaned-tasks-ended', { tasks: orphans });

  const { cpus, freeMemoryMiB } = measureMachine(identity.instanceType, options.rehearsal);
  const memoryMiB = memoryForTasks(spec, workload, identity.instanceType, freeMemoryMiB);
  const capacity = {
    cpus,
    memoryMiB,
    gpuMemoryMiB: workload.gpuMemoryMiB,
    devices,
    ...asLaunched(identity, spec.launch.pools),
  };
  const { instanceId: id, instanceType, zone, lifecycle } = identity;
  const volume = volumeFor(spec.launch, instanceType, identity.diskGiB ?? 0);
  const worker = { id, instanceType, zone, lifecycle, ...(volume && { volumeUsdPerHour: volumeUsdPerHour(volume) }) };
  const admit = admitIfSafe(worker, capacity, () => {
    const node = options.node();
    return node === null ? null : safetyView(node);
  });
  const clientConfig = { ...options.client, bucket: spec.bucket };
  const transfer = createTransfer(clientConfig);
  const suspension = await prepareSuspension(options, transfer);
  const cachedData = await listCachedDigests(dataDir(stateDir));
  const controller = createController(
    { identity: worker, workload, capacity, preset: spec.gossip.preset, cachedData, admit, cpu: suspension?.cpu },
    clock(),
  );

  const queue = queueStore(new PersistentS3Client(s3Options(clientConfig, 1), NODE_RETRIES), spec.bucket);
  const store = createStore(clientConfig);
  await publishAbilities({ store, nodeId: id, workload });
  const host = new TasksHost({
    ...options,
    controller,
    bucket: spec.bucket,
    processPath: await pathWithPython(workload.environment, stateDir, log),
    nodeId: identity.instanceId,
    boot: await readBootTimes(stateDir, identity.launchedMs, clock().wallMs),
    store,
    transfer,
    suspension,
    findOutputs: outputFinder(queueReader(queue, workload.leaseMs), spec.bucket),
    findRecord: recordFinder(queueReader(queue, workload.leaseMs), queue),
    jobs: createTransferProcesses(clientConfig, log),
    users,
    needsImage: (image) => isServiceImage(options.node()?.spec ?? spec, image),
  });
  if (options.rehearsal?.shared) process.on(NEW_WORK_SIGNAL, () => host.push({ type: 'work-announced' }));
  return host;
}

/**
 * Tests CRIU, and returns what the node needs to suspend tasks, or undefined if it cannot. If the workload asks for
 * suspension and the test fails, it stores the reason for `synkti status`.
 */
async function prepareSuspension(
  { workload, identity, stateDir, taskUsers, rehearsal, log }: Omit<LoadOptions, 'devices'>,
  transfer: Transfer,
): Promise<Suspension | undefined> {
  if (workload.suspend === undefined) return undefined;
  const found = await findSuspension({
    stateDir,
    criuFolder: workload.suspend.criuFolder,
    hasTaskUsers: taskUsers.length > 0,
    emulatedType: rehearsal?.mountPoints == null ? undefined : identity.instanceType,
  });
  const key = `${CRIU_PROBLEMS}${identity.instanceId}`;
  const signal = AbortSignal.timeout(STORE_TIMEOUT_MS);
  if (found.ok) log('info', 'criu-works', { ...found.value });
  else log('error', 'criu-fails', { why: found.error });
  // An earlier agent on this node may have stored a problem.
  const stored = found.ok
    ? transfer.remove([key], signal)
    : transfer.put(key, Buffer.from(found.error), { contentType: 'text/plain; charset=utf-8', signal });
  await stored.catch((error) => log('warn', 'criu-problem-not-stored', { why: messageOf(error) }));
  return found.ok ? found.value : undefined;
}

function isServiceImage({ workloads }: Spec, image: string): boolean {
  const { name, tag } = splitImage(image);
  return workloads.some((workload) => {
    const serviceImage = workload.kind === 'container' ? splitImage(workload.image) : null;
    return serviceImage?.name === name && serviceImage.tag === tag;
  });
}

/**
 * Uploads the list of this node's abilities (core/tasks/queue/nodes/abilities.ts), and keeps renewing it in the
 * background. It resolves after the first attempt.
 */
export async function publishAbilities(node: Pick<TasksHostOptions, 'store' | 'nodeId' | 'workload'>): Promise<void> {
  const body = writeAbilities(node.workload.inspection === true ? ['inspection'] : []);
  const { ok } = await node.store.call({ op: 'put', key: abilitiesKey(node.nodeId), body }, ABILITIES_ATTEMPT_MS);
  setTimeout(() => void publishAbilities(node), ok ? RENEW_ABILITIES_MS : ABILITIES_ATTEMPT_MS).unref();
}
