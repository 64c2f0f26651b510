/** What a process writes outside its working folder: into `../`, and into its home folder. */
import { existsSync } from 'node:fs';
import { mkdir, readdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isSnakemakeJob } from '@synkti/core/tasks/queue/files/kept-files';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { Extras } from '../checkpoint/extras.ts';
import { isBytecodeCache } from '../files/baseline.ts';
import { isHidden, type Skips } from '../files/scan.ts';
import { skipsVirtualEnvironments } from '../output/environments.ts';
import type { KeptSource } from '../output/kept-files.ts';
import type { ExecutionFolders, TaskFolders } from './execution-folders.ts';

/**
 * Returns the folder that packages/node-scripts/run/start.sh chooses as HOME. With `suspend`, it chooses `SUSPENDED_HOME`.
 */
export const taskHomePath = ({ markerFolder }: Pick<TaskFolders, 'markerFolder'>): string => join(markerFolder, 'home');
const SUSPENDED_HOME = 'var-tmp/home';

/** The names that the agent itself uses beside the working folder. */
const AGENT_ENTRY = /^(work(\..*)?|workloads|marker|data\/\d+|inputs\.json|task\.log.*|snapshots|download)$/;

/** Matches where programs keep their tokens and caches: hidden entries, and on macOS `Library`. */
const isCache: Skips = (rawPath) => isHidden(rawPath) || isBytecodeCache(rawPath) || rawPath === 'Library';

/**
 * Creates a home folder for the task, as it has on a real node, and returns the variable HOME. On the user's machine,
 * tasks would otherwise share the agent's home folder, where nobody could tell whose files are whose. Links keep the
 * caches and what a setup has left. If the agent has no HOME, it does nothing.
 */
export async function provideHome(folders: TaskFolders, visible: TaskFolders): Promise<{ readonly HOME?: string }> {
  const shared = process.env.HOME;
  if (shared === undefined) return {};
  await mkdir(taskHomePath(folders), { recursive: true });
  for (const name of ['.cache', ...(process.platform === 'darwin' ? ['Library'] : [])]) {
    await mkdir(join(shared, name), { recursive: true }).catch(() => {});
  }
  const restored = await readdir(taskHomePath(folders));
  for (const name of await readdir(shared).catch(() => []))
    if (!restored.includes(name)) await symlink(join(shared, name), join(taskHomePath(folders), name));
  return { HOME: taskHomePath(visible) };
}

const keepsOutsideFiles = (spec: TaskSpec): boolean => spec.work.kind === 'process' && !isSnakemakeJob(spec);

function skipsUnkept(folder: string): Skips {
  const isEnvironment = skipsVirtualEnvironments(folder);
  return (rawPath) => isCache(rawPath) || isEnvironment(rawPath);
}

/** Returns what a checkpoint has from outside the working folder. */
export function createExtras(
  spec: TaskSpec,
  folders: ExecutionFolders & TaskFolders,
  note: (text: string) => void,
): Extras {
  const home = { checkpointFolder: taskHomePath(folders), workFolder: folders.home };
  const skipsInHome = keepsOutsideFiles(spec) ? skipsUnkept(home.checkpointFolder) : null;
  return new Extras({ resultPath: folders.resultPath, home, skipsInHome, note });
}

/**
 * Returns `../` and the task's home folder. A process with its own user cannot write into `../`, and fails there instead.
 * @param isSaved matches the entries of the home folder that the next execution gets anyway
 */
export function outsideSources(spec: TaskSpec, folders: ExecutionFolders, isSaved: Skips = () => false): KeptSource[] {
  if (!keepsOutsideFiles(spec)) return [];
  const { home } = folders;
  const source = (place: NonNullable<KeptSource['place']>, folder: string, isLeftOut: Skips): KeptSource[] => {
    const isUnkept = skipsUnkept(folder);
    const skips: Skips = (rawPath) => isLeftOut(rawPath) || isUnkept(rawPath);
    return existsSync(folder) ? [{ place, home, folder, visibleFolder: folder, mounts: [], skips }] : [];
  };
  if (spec.suspend === true) return source('~', join(home, SUSPENDED_HOME), isSaved);
  return [
    ...source('..', home, (rawPath) => AGENT_ENTRY.test(rawPath)),
    ...source('~', taskHomePath(folders), isSaved),
  ];
}
