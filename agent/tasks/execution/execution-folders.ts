/**
 * Lays out, creates, and deletes the folders of an execution:
 *
 *     <root>/task.log             the program's output
 *     <root>/snapshots/           staged checkpoint files
 *     <root>/download/            a checkpoint of the whole working folder, or an image, during its restore
 *     <home>/work/                the working directory, which contains the checkpoint folder and the output folder
 *     <home>/marker/consistent    the checkpoint marker
 *     <home>/marker/result.json   the result file
 *     <home>/data/                links to the input data, which the task can only read
 *     <home>/inputs.json          the tasks whose outputs are in that data
 *
 * The root is `<state dir>/tasks/<id>.<run>.<fencing token>`, and only the agent can open it. The home is the same
 * folder, unless the task is a process with its own user. In that case, it is the stable path of stable-paths.ts. Other
 * users can pass through such a home, but they can list neither it nor its parent.
 */
import { chmodSync, existsSync, readdirSync, statSync } from 'node:fs';
import { lstat, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { homeOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { checkpointPathOf, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import { workloadPidFile } from '../../drivers/process-group.ts';
import { removeAsRoot } from '../program/container.ts';
import { runningDir } from '../program/stable-paths.ts';
import { asUser, cleanUpUser, removalCommand, runCommand, type TaskUsers } from '../program/task-users.ts';

export interface ExecutionFolders {
  readonly root: string;
  readonly home: string;
  readonly workFolder: string;
  readonly markerFolder: string;
  readonly markerPath: string;
  readonly stagingFolder: string;
  readonly dataFolder: string;
  readonly inputsPath: string;
  readonly logPath: string;
}

/** The paths that a task's program uses. */
export interface TaskFolders
  extends Pick<ExecutionFolders, 'workFolder' | 'markerFolder' | 'markerPath' | 'dataFolder' | 'inputsPath'> {
  readonly checkpointFolder: string;
  readonly outputFolder: string;
  readonly resultPath: string;
}

export const executionsDir = (stateDir: string): string => join(stateDir, 'tasks');

/**
 * Returns the name of an execution's root folder. It ends with the name of the home if that is not the task's ID, so
 * that a later agent finds the home.
 */
export const executionName = (spec: TaskSpec, fencingToken: number): string =>
  [taskKey(spec), fencingToken, ...(homeOf(spec) === spec.id ? [] : [homeOf(spec)])].join('.');

/** Returns the paths of an execution's folders, and creates nothing. Without `separateHome`, the home is the root. */
export function executionFolders(stateDir: string, executionName: string, separateHome?: string): ExecutionFolders {
  const root = join(executionsDir(stateDir), executionName);
  const home = separateHome ?? root;
  return {
    root,
    home,
    workFolder: join(home, 'work'),
    dataFolder: join(home, 'data'),
    inputsPath: join(home, 'inputs.json'),
    logPath: join(root, 'task.log'),
    markerFolder: join(home, 'marker'),
    markerPath: join(home, 'marker/consistent'),
    stagingFolder: join(root, 'snapshots'),
  };
}

/** Adds the checkpoint folder and the output folder. For a task that lacks one, the working folder stands in. */
export function withTaskFolders(folders: ExecutionFolders, spec: TaskSpec): ExecutionFolders & TaskFolders {
  return {
    ...folders,
    checkpointFolder: join(folders.workFolder, checkpointPathOf(spec) ?? '.'),
    outputFolder: join(folders.workFolder, outputPathOf(spec) ?? '.'),
    // A program that continues from an image does not write its result again, so the image must have it (suspend/files.ts).
    resultPath: join(spec.suspend === true ? join(folders.home, 'exit') : folders.markerFolder, 'result.json'),
  };
}

/** Creates an execution's root, home, working folder, and marker folder. It fails if either of the last two exists. */
export async function createFolders({ root, home, workFolder, markerFolder }: ExecutionFolders): Promise<void> {
  await mkdir(root, { recursive: true, mode: 0o700 });
  await mkdir(home, { recursive: true, mode: 0o711 });
  await mkdir(workFolder, { mode: 0o700 });
  await mkdir(markerFolder, { mode: 0o700 });
}

/** Creates the output folder if it is missing. It throws if its path contains a symbolic link. */
export async function createOutputFolder(folders: TaskFolders, spec: TaskSpec): Promise<void> {
  const output = outputPathOf(spec);
  if (output !== undefined) await rejectLinks(folders.workFolder, output);
  await mkdir(folders.outputFolder, { recursive: true });
}

/**
 * Throws if any part of a path in the working folder is a symbolic link. A setup command can leave such a link behind,
 * and the agent would follow it with its own privileges when it writes to the path or mounts it. None of the task's
 * processes is running yet, so the path cannot change after the check.
 */
export async function rejectLinks(workFolder: string, path: string): Promise<void> {
  let prefix = '';
  for (const name of path.split('/')) {
    prefix = join(prefix, name);
    const stats = await lstat(join(workFolder, prefix)).catch(() => null);
    if (stats?.isSymbolicLink()) {
      throw new Error(`the folder ${path} must be inside the working folder, but ${prefix} is a link`);
    }
  }
}

/** Lets a container write to these folders when it runs as its image's user, whose ID the agent does not know. */
export function makeWorldWritable(...folders: readonly string[]): void {
  for (const folder of folders) chmodSync(folder, 0o777);
}

/**
 * Deletes an execution's folders. Returns null on success, and otherwise the reason for the failure.
 *
 * The agent cannot delete other users' files itself. A task user's files are deleted as that user, and the files of a
 * container that ran as root are deleted from another container. All of this uses `rm`, which follows no links, even if
 * a process replaces a folder in the meantime.
 */
export async function removeFolders(
  { root, home, workFolder, markerFolder }: ExecutionFolders,
  users: TaskUsers,
  engine: () => DockerEngine,
): Promise<string | null> {
  if (!existsSync(root) && !existsSync(home)) return null;
  const owner = existsSync(workFolder) ? statSync(workFolder).uid : null;
  if (owner !== null && users.has(owner)) {
    await cleanUpUser(owner);
    await runCommand(asUser(owner, removalCommand(workFolder, markerFolder)));
  }
  if (await runCommand(removalCommand(home, root))) return null;
  // A separate home belongs to a process task, which cannot have created files as root.
  if (home !== root) return `Cannot delete ${home}, which uses disk space`;
  return removeAsRoot(engine(), root);
}

/** Kills the executions that a previous agent left behind, deletes their folders, and returns how many there were. */
export async function removeOrphanedExecutions(
  stateDir: string,
  users: TaskUsers,
  engine: () => DockerEngine,
  onProblem: (problem: string) => void,
): Promise<number> {
  const parent = executionsDir(stateDir);
  const names = existsSync(parent) ? readdirSync(parent) : [];
  for (const name of names) {
    workloadPidFile(join(parent, name), 'task').killOrphans();
    const [taskId = '', , , home = taskId] = name.split('.');
    const separateHome = existsSync(join(parent, name, 'work')) ? undefined : join(runningDir(stateDir), home);
    const problem = await removeFolders(executionFolders(stateDir, name, separateHome), users, engine);
    if (problem !== null) onProblem(problem);
  }
  return names.length;
}
