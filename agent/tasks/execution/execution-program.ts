/** Starts an execution's program in its prepared folders, as a process or as a container, and sets its variables. */

import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { deviceVariables } from '@synkti/core/sizes/gpus';
import { withValues } from '@synkti/core/tasks/queue/arrays/placeholders';
import { keepsOtherFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { commandOf, START, STDOUT } from '@synkti/core/tasks/queue/files/run-layout';
import {
  checkpointPathOf,
  hasAutomaticCheckpoints,
  isProjectTask,
  outputPathOf,
} from '@synkti/core/tasks/queue/files/task-folders';
import { hasStdoutFile } from '@synkti/core/tasks/queue/reports/streams';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { shellScriptOf } from '@synkti/core/tasks/resume-command';
import { threadVariables } from '@synkti/core/tasks/threads';
import type { Access } from '../../roles/access.ts';
import { readsOutputs } from '../inputs/inputs-file.ts';
import { type ContainerOptions, startContainer } from '../program/container.ts';
import { processEnvironment, type StartResult, startProcess } from '../program/program.ts';
import type { CommandWrapper } from '../program/stable-paths.ts';
import type { ExecutionVersions } from '../versions/execution-versions.ts';
import { resolveHubCache } from '../versions/models.ts';
import { type ExecutionFolders, makeWorldWritable, type TaskFolders } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';
import type { ProgramStreams } from './execution-streams.ts';
import { provideHome, taskHomePath } from './outside-files.ts';
import type { PendingContainer } from './pending-container.ts';

type ContainerWork = Extract<TaskSpec['work'], { readonly kind: 'container' }>;

/** What an execution has prepared for its program. */
interface ProgramPreparation {
  readonly folders: ExecutionFolders & TaskFolders;
  /** The same folders as the program sees them. */
  readonly visibleFolders: TaskFolders;
  /** The cached folder for each of the task's data URLs. */
  readonly cachedData: readonly string[];
  /** The variables and secrets of the cluster and the task. */
  readonly variables: Readonly<Record<string, string>>;
  readonly access: Access;
  /** The user ID for a process, or null if it runs as the agent's user. */
  readonly user: number | null;
  /** Mounts a process's folders at their stable path. It is null if that is unnecessary or impossible. */
  readonly mount: CommandWrapper | null;
  /** The container whose image has been pulled, or null for a process. */
  readonly container: PendingContainer | null;
}

/** Where a task's folders are mounted in its container. */
const CONTAINER_FOLDERS: TaskFolders = {
  workFolder: '/synkti/work',
  checkpointFolder: '/synkti/checkpoint',
  outputFolder: '/synkti/output',
  markerFolder: '/synkti/marker',
  markerPath: '/synkti/marker/consistent',
  resultPath: '/synkti/marker/result.json',
  dataFolder: '/synkti/data',
  inputsPath: '/synkti/inputs.json',
};
const DOCKER_DEFAULT_SHM_MIB = 64;
/** An image has no account for the agent's user, but many programs need a home folder and a user name. */
const ACCOUNT_VARIABLES = { HOME: '/tmp', USER: 'synkti', LOGNAME: 'synkti' };

/**
 * Returns the task's folders as its container sees them. If the working folder is the checkpoint folder or the output
 * folder, the container sees that folder only once.
 */
export function containerFolders(spec: TaskSpec): TaskFolders {
  const { workFolder } = CONTAINER_FOLDERS;
  const output = outputPathOf(spec);
  const isWhole = checkpointPathOf(spec) === '.';
  return {
    ...CONTAINER_FOLDERS,
    ...((isWhole || hasAutomaticCheckpoints(spec)) && {
      checkpointFolder: join(workFolder, checkpointPathOf(spec) ?? '.'),
    }),
    ...((isWhole || output === '.') && { outputFolder: join(workFolder, output ?? '.') }),
  };
}

/** Adds words to the end of the task's command. */
export function withArguments(options: ExecutionContext, added: readonly string[]): ExecutionContext {
  if (added.length === 0) return options;
  // The first word after a shell's script becomes its `$0`, which `"$@"` leaves out.
  const words = shellScriptOf(commandOf(options.spec))?.isLast ? ['sh', ...added] : added;
  const { work } = options.spec;
  const longer =
    work.kind === 'process'
      ? { ...work, command: [...work.command, ...words] }
      : { ...work, args: [...work.args, ...words] };
  return { ...options, spec: { ...options.spec, work: longer } };
}

/**
 * Starts the task's program as a process or as a container. For a process, it first links the cached data into the data
 * folder, and starts to watch which models it uses.
 */
export async function startProgram(
  options: ExecutionContext,
  { streams, ...prepared }: ProgramPreparation & { readonly streams: ProgramStreams },
  versions: ExecutionVersions,
  signal: AbortSignal,
): Promise<StartResult> {
  const { spec, workload, devices = [] } = options;
  const { folders, cachedData } = prepared;
  if (spec.work.kind === 'process') {
    if (cachedData.length > 0) await mkdir(folders.dataFolder);
    for (const [index, folder] of cachedData.entries()) await symlink(folder, join(folders.dataFolder, String(index)));
    const environment = {
      // In a mount namespace, the program knows its working folder under another path.
      PWD: prepared.visibleFolders.workFolder,
      ...(prepared.user === null &&
        (isProjectTask(spec) || keepsOtherFiles(spec)) &&
        (await provideHome(folders, prepared.visibleFolders))),
      ...buildEnvironment(options, prepared),
      ...deviceVariables(devices),
    };
    await versions.watchModels(hubCachePath(spec, prepared, environment), prepared.user);
    return startProcess({
      command: spec.work.command,
      cwd: folders.workFolder,
      environment,
      user: prepared.user,
      mount: prepared.mount,
      logPath: folders.logPath,
      output: streams.output,
      memoryMiB: spec.memoryMiB,
      note: options.note,
      stateDir: folders.root,
    });
  }
  if (workload.useImageUser) {
    makeWorldWritable(folders.workFolder, folders.checkpointFolder, folders.outputFolder, folders.markerFolder);
  }
  const container = { ...describeContainer(spec.work, options, prepared), ...streams, signal };
  if (prepared.container === null) throw new Error('the image of the task has not been pulled');
  return prepared.container.start((engine, image) => startContainer(engine, { ...container, image }));
}

/** Returns the path at which the agent finds the Hugging Face cache of a process. */
function hubCachePath(
  spec: TaskSpec,
  { folders, visibleFolders, user }: ProgramPreparation,
  given: ProgramPreparation['variables'],
): string {
  const variables = processEnvironment(user, folders.workFolder, given);
  // The start script of `synkti run` moves the home folder out of the working folder.
  const isMoved =
    variables.HOME === folders.workFolder ? usesRunStartScript(spec) : variables.HOME === taskHomePath(visibleFolders);
  return resolveHubCache({ ...variables, ...(isMoved && { HOME: taskHomePath(folders) }) }, folders.workFolder);
}

/**
 * Returns the path of the Hugging Face cache if it is the default one in the task's own home folder, which is not part
 * of the checkpoint or the results. Otherwise, it returns null.
 */
export function privateHubCache(options: ExecutionContext, prepared: ProgramPreparation): string | null {
  const path = hubCachePath(options.spec, prepared, buildEnvironment(options, prepared));
  return path === resolveHubCache({ HOME: taskHomePath(prepared.folders) }, prepared.folders.workFolder) ? path : null;
}

const usesRunStartScript = ({ work }: TaskSpec): boolean => work.kind === 'process' && work.command[1] === START;

/**
 * Returns a program's variables: those of the cluster and the task, of the node, for its credentials, and the `SYNKTI_`
 * ones that describe the execution and its folders.
 */
export function buildEnvironment(
  { spec, fencingToken, environment: nodeVariables, devices = [] }: ExecutionContext,
  {
    visibleFolders,
    cachedData,
    variables,
    access,
  }: Omit<ProgramPreparation, 'folders' | 'user' | 'mount' | 'container'>,
): Record<string, string> {
  return {
    ...variables,
    ...(spec.cpus === undefined ? {} : threadVariables(spec.cpus, variables)),
    // A task cannot override the variables that describe the node, except for the Region that its SDK uses.
    ...Object.fromEntries(Object.entries(nodeVariables).filter(([name]) => !name.startsWith('AWS_'))),
    ...access.environment,
    ...(spec.cpus === undefined ? {} : { SYNKTI_CPUS: String(spec.cpus) }),
    ...(devices.length === 0 ? {} : { SYNKTI_GPUS: String(devices.length) }),
    SYNKTI_TASK_ID: spec.id,
    SYNKTI_RUN: String(spec.run),
    SYNKTI_FENCING_TOKEN: String(fencingToken),
    SYNKTI_RESULT_FILE: visibleFolders.resultPath,
    ...(spec.checkpoint === null || spec.suspend === true
      ? {}
      : {
          SYNKTI_CHECKPOINT_DIR: visibleFolders.checkpointFolder,
          SYNKTI_CHECKPOINT_MARKER: visibleFolders.markerPath,
        }),
    ...(spec.output === undefined ? {} : { SYNKTI_OUTPUT_DIR: visibleFolders.outputFolder }),
    ...(cachedData.length === 0 ? {} : { SYNKTI_DATA_DIR: visibleFolders.dataFolder }),
    ...(hasStdoutFile(spec) && usesRunStartScript(spec) && { SYNKTI_STDOUT_FILE: STDOUT }),
    ...(readsOutputs(spec) ? { SYNKTI_INPUTS_FILE: visibleFolders.inputsPath } : {}),
  };
}

function describeContainer(
  { image, args, gpus, directory = '.', hasPlaceholders }: ContainerWork,
  options: ExecutionContext,
  prepared: ProgramPreparation,
): Omit<ContainerOptions, 'signal'> {
  const { spec, fencingToken, workload, devices = [] } = options;
  const { useImageUser = false, needsInstanceMetadata = false } = workload;
  return {
    name: `synkti-task-${taskKey(spec)}.${fencingToken}`,
    task: taskKey(spec),
    image,
    args: hasPlaceholders === true ? withValues(args, Object.keys(spec.each ?? {}), spec.environment) : args,
    user: useImageUser ? null : `${process.geteuid?.()}:${process.getegid?.()}`,
    network: needsInstanceMetadata ? 'host' : 'bridge',
    hosts: prepared.access.hosts,
    capDrop: prepared.access.capDrop,
    gpus,
    devices,
    memoryMiB: spec.memoryMiB,
    // Data loaders pass their batches through shared memory. What they use counts toward the container's memory limit.
    shmSizeMiB: workload.shmSizeMiB ?? Math.max(DOCKER_DEFAULT_SHM_MIB, spec.memoryMiB),
    environment: { ...(useImageUser ? {} : ACCOUNT_VARIABLES), ...buildEnvironment(options, prepared) },
    workingDirectory: spec.workdir === undefined ? null : join(CONTAINER_FOLDERS.workFolder, directory),
    mounts: listMounts(options, prepared),
    logPath: prepared.folders.logPath,
  };
}

/** Returns the mounts of a container, which gets only the folders that its task uses. */
function listMounts(
  { spec, rehearsal }: ExecutionContext,
  { folders, visibleFolders, cachedData }: ProgramPreparation,
): ContainerOptions['mounts'] {
  const writable = (name: keyof TaskFolders) =>
    visibleFolders[name] === CONTAINER_FOLDERS[name]
      ? [{ source: folders[name], target: CONTAINER_FOLDERS[name], readOnly: false }]
      : [];
  const shared = rehearsal?.shared ?? null;
  return [
    ...(spec.workdir === undefined ? [] : writable('workFolder')),
    ...(spec.checkpoint === null ? [] : writable('checkpointFolder')),
    ...writable('markerFolder'),
    ...(spec.output === undefined ? [] : writable('outputFolder')),
    ...cachedData.map((source, index) => ({
      source,
      target: `${CONTAINER_FOLDERS.dataFolder}/${index}`,
      readOnly: true,
    })),
    ...(readsOutputs(spec)
      ? [{ source: folders.inputsPath, target: CONTAINER_FOLDERS.inputsPath, readOnly: true }]
      : []),
    ...(shared === null ? [] : [{ source: shared, target: shared, readOnly: false }]),
  ];
}
