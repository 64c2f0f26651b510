/**
 * Gives a process task the same absolute paths in all of its executions: `<state dir>/running/<task id>`.
 *
 * Programs store absolute paths in their checkpoints, and PyTorch Lightning ignores part of its state if they have
 * changed. A symbolic link is not enough, because programs resolve it. With a shared path, a stale execution must be
 * kept from writing there after its successor has started:
 *
 * - On a real node, the folders really are at this path. The successor first drops the stale execution, which kills all
 *   processes of that execution's user.
 * - In a rehearsal, all nodes share one file system and one user. Each execution keeps its own folders, and mounts them
 *   at the stable path in a private mount namespace.
 *
 * A task that continues another one gets the paths of that task. If both are on one real node, the later one waits.
 */

import { accessSync, constants, statSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { delimiter, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { runCommand } from './task-users.ts';

export const runningDir = (stateDir: string): string => join(stateDir, 'running');

interface Occupant {
  readonly taskId: string;
  drop(): Promise<void>;
}

const OCCUPANT_POLL_MS = 500;

/** The execution that most recently claimed each folder. */
const occupants = new Map<string, Occupant>();

/**
 * Claims a folder for an execution, and resolves once an earlier execution of its task has been dropped. It first waits
 * while another task has the folder, because that one is not stale.
 * @param onClaimed is called once the folder is the execution's to delete
 */
export async function occupy(
  folder: string,
  execution: Occupant,
  { signal, note, onClaimed }: { signal: AbortSignal; note(text: string): void; onClaimed(): void },
): Promise<void> {
  for (let other = occupants.get(folder); other && other.taskId !== execution.taskId; other = occupants.get(folder)) {
    note(`The task waits for the end of ${other.taskId}, which has the same working directory on this node.`);
    await sleep(OCCUPANT_POLL_MS, undefined, { signal });
  }
  onClaimed();
  const previous = occupants.get(folder);
  occupants.set(folder, execution);
  await previous?.drop();
}

/** Gives up the claim, unless a successor has already taken over the folder. */
export function vacate(folder: string, execution: Occupant): void {
  if (occupants.get(folder) === execution) occupants.delete(folder);
}

/** Turns a command into one that runs it in a modified environment. */
export type CommandWrapper = (command: readonly string[]) => readonly string[];

/**
 * The ways to create a mount namespace, in the order in which they are tried. Root can create one directly. Other users
 * also need a user namespace, in which they keep their ID and give up their new capabilities after the mount.
 */
const NAMESPACE_METHODS = [
  { unshare: ['unshare', '--mount'], dropCapabilities: [] },
  {
    unshare: ['unshare', '--mount', '--map-current-user', '--keep-caps'],
    dropCapabilities: ['setpriv', '--inh-caps=-all', '--ambient-caps=-all', '--'],
  },
] as const;

const MOUNT_SCRIPT = 'mount --bind "$1" "$2" && cd "$2/work" && shift 2 && exec "$@"';

/** The first method that has worked on this machine. Once it is known, nothing is probed again. */
let supportedMethod: (typeof NAMESPACE_METHODS)[number] | undefined;

/**
 * Returns a wrapper that mounts `source` at `target` and starts its command in `<target>/work`. Returns null if this
 * machine allows no mount namespace.
 */
export async function createMountWrapper(source: string, target: string): Promise<CommandWrapper | null> {
  if (process.platform !== 'linux') return null;
  // The mount point is never deleted, because that would detach the mounts of other executions.
  await mkdir(target, { recursive: true, mode: 0o711 });
  for (const method of supportedMethod === undefined ? NAMESPACE_METHODS : [supportedMethod]) {
    const prefix = [...method.unshare, 'sh', '-c', MOUNT_SCRIPT, 'sh', source, target, ...method.dropCapabilities];
    const wrap: CommandWrapper = (command) => [...prefix, ...command];
    // The probe includes `env -S`, because `withoutPrivileges` starts the program with it, and not every `env` has it.
    if (supportedMethod === undefined && !(await runCommand(wrap(['/usr/bin/env', '-S', 'true'])))) continue;
    supportedMethod = method;
    return wrap;
  }
  return null;
}

/** Returns true if execvp(3) would find an executable file with this name. */
export function isRunnable(name: string, cwd: string, searchPath = '/usr/bin:/bin'): boolean {
  const folders = name.includes('/') ? [''] : searchPath.split(delimiter);
  return folders.some((folder) => {
    const file = resolve(cwd, folder, name);
    try {
      accessSync(file, constants.X_OK);
      return statSync(file).isFile();
    } catch {
      return false;
    }
  });
}
