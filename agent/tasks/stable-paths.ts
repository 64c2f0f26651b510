import { accessSync, constants, statSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { delimiter, join, resolve } from 'node:path';
import { run } from './task-users.js';

/**
 * Programs store absolute paths in their checkpoints, and Lightning ignores a part of its state if they differ later. So
 * a process sees its folders in `<state dir>/running/<id>` in all executions of a task. A link would not do, because
 * programs resolve it. A stale execution must not write there after its successor has started:
 *
 * - On a real node, the folders are at this path. The successor first drops the stale execution, which ends all
 *   processes of its user.
 * - In a rehearsal, all nodes share a file system and a user. Each execution keeps folders of its own, and mounts them
 *   at the path in a mount namespace of its own.
 */
export const runningDir = (stateDir: string): string => join(stateDir, 'running');

interface Occupant {
  drop(): Promise<void>;
}

const occupants = new Map<string, Occupant>();

/** Resolves when the previous execution in this folder has ended and is deleted. */
export async function occupy(folder: string, execution: Occupant): Promise<void> {
  const previous = occupants.get(folder);
  occupants.set(folder, execution);
  await previous?.drop();
}

export function vacate(folder: string, execution: Occupant): void {
  if (occupants.get(folder) === execution) occupants.delete(folder);
}

/** Returns a command that runs another one in a changed environment. */
export type Wrapper = (command: readonly string[]) => readonly string[];

/** Root can create a mount namespace. Other users need a user namespace too, in which they keep their ID. */
const NAMESPACES = [
  { enter: ['unshare', '--mount'], leave: [] },
  {
    enter: ['unshare', '--mount', '--map-current-user', '--keep-caps'],
    leave: ['setpriv', '--inh-caps=-all', '--ambient-caps=-all', '--'],
  },
] as const;

const MOUNT = 'mount --bind "$1" "$2" && cd "$2/work" && shift 2 && exec "$@"';

/** The first of the namespaces that has worked on this machine. */
let working: (typeof NAMESPACES)[number] | undefined;

/** Returns a wrapper whose command starts in `<target>/work`, and finds `source` at `target`. Null: it is impossible. */
export async function mountAt(source: string, target: string): Promise<Wrapper | null> {
  if (process.platform !== 'linux') return null;
  // It stays, because its removal would detach the mounts of other executions.
  await mkdir(target, { recursive: true, mode: 0o711 });
  for (const namespace of working === undefined ? NAMESPACES : [working]) {
    const { enter, leave } = namespace;
    const wrap: Wrapper = (command) => [...enter, 'sh', '-c', MOUNT, 'sh', source, target, ...leave, ...command];
    if (working === undefined && !(await run(wrap(['/usr/bin/env', '-S', 'true'])))) continue;
    working = namespace;
    return wrap;
  }
  return null;
}

/** Returns true if execvp(3) would find an executable file with this name. */
export function isRunnable(name: string, cwd: string, path = '/usr/bin:/bin'): boolean {
  return (name.includes('/') ? [''] : path.split(delimiter)).some((folder) => {
    const file = resolve(cwd, folder, name);
    try {
      accessSync(file, constants.X_OK);
      return statSync(file).isFile();
    } catch {
      return false;
    }
  });
}
