/**
 * Manages the Unix users that process tasks run as.
 *
 * On a real node, each running task has a user and a group of its own. That keeps it from using the Docker socket,
 * reading the files of the agent or of other tasks, and reaching IMDS (see lib/node/task-users.ts). Users are reused,
 * so everything that a task leaves behind must be removed first. In a rehearsal, tasks run as the agent's user.
 */
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { invariant } from '@synkti/core/invariant';
import { hash32 } from '@synkti/core/rng';
import { SECOND_MS } from '@synkti/core/units';
import { TASK_PRIVILEGES, userOptions } from '../../drivers/privileges.ts';
import { processIds, readProcFile, sendSignal } from '../../drivers/process-group.ts';

const KILL_TIMEOUT_MS = 5 * SECOND_MS;
const KILL_RETRY_MS = 50;

/** The users of tasks with `suspend`. No account or container has these IDs. lib/node/task-users.ts has the same range. */
export const SUSPEND_USERS = { first: 2_000_000_000, count: 100_000_000 } as const;

/**
 * Returns the user ID of a task with `suspend`. It is the same on every node, because an image runs only as the user
 * that it was made of.
 */
export const suspendUserOf = (taskId: string): number => SUSPEND_USERS.first + (hash32(taskId) % SUSPEND_USERS.count);

const isSuspendUser = (user: number): boolean =>
  user >= SUSPEND_USERS.first && user < SUSPEND_USERS.first + SUSPEND_USERS.count;

export type TaskUsers = ReturnType<typeof createTaskUsers>;

/** Creates a pool of user IDs. If the list is empty, tasks run as the agent's user. */
export function createTaskUsers(ids: readonly number[]) {
  const freeUsers = [...ids];
  const waiters: ((user: number) => void)[] = [];
  const reservedUsers = new Set<number>();
  return {
    /** True if tasks get users of their own. */
    isEnabled: ids.length > 0,
    has: (user: number): boolean => ids.includes(user) || (ids.length > 0 && isSuspendUser(user)),

    /** Waits for a free user. Returns null if tasks run as the agent's user. */
    async acquire(): Promise<number | null> {
      if (ids.length === 0) return null;
      return freeUsers.shift() ?? new Promise((resolve) => waiters.push(resolve));
    },

    /** Like `acquire`, for a task with `suspend`. Throws in the rare case that another task has the same user. */
    reserve(taskId: string): number | null {
      if (ids.length === 0) return null;
      const user = suspendUserOf(taskId);
      if (reservedUsers.has(user)) throw new Error(`another task on this node runs as user ${user}`);
      reservedUsers.add(user);
      return user;
    },

    release(user: number): void {
      if (reservedUsers.delete(user)) return;
      invariant(ids.includes(user) && !freeUsers.includes(user), 'A task user is released only while it is in use.');
      const waiter = waiters.shift();
      if (waiter === undefined) freeUsers.push(user);
      else waiter(user);
    },
  };
}

/** Wraps a command so that it runs as the given user, without supplementary groups or the agent's capabilities. */
export const asUser = (user: number, command: readonly string[]): string[] => [
  'setpriv',
  ...userOptions(user),
  ...TASK_PRIVILEGES,
  '--',
  ...command,
];

/**
 * Kills all of a user's processes, including those that a task started outside its process group. `kill -9 -1` catches
 * even processes that fork constantly. But they could kill or suspend that command first, so the agent checks the
 * result and repeats it until none is left.
 */
export async function killUserProcesses(user: number): Promise<void> {
  for (;;) {
    await runCommand(asUser(user, ['sh', '-c', 'kill -9 -1']), KILL_TIMEOUT_MS);
    const survivors = processesOfUser(user);
    if (survivors.length === 0) return;
    for (const pid of survivors) sendSignal(pid, 'SIGKILL', false);
    await sleep(KILL_RETRY_MS);
  }
}

/** Returns the IDs of a user's live processes. Without /proc, the list is empty. */
export const processesOfUser = (user: number): number[] => (processIds() ?? []).filter((pid) => isRunningAs(pid, user));

/** Returns true if the process belongs to the user and is neither a zombie nor dead. */
function isRunningAs(pid: number, user: number): boolean {
  const status = readProcFile(pid, 'status');
  return status.includes(`\nUid:\t${user}\t`) && !/^State:\t[ZX]/m.test(status);
}

/** Deletes its arguments. The second attempt handles read-only folders, such as Go's module cache. */
const REMOVE_SCRIPT = 'rm -rf -- "$@" 2>/dev/null || { chmod -R -- u+rwX "$@"; rm -rf -- "$@"; }';

/** Returns a command that deletes files and folders. */
export const removalCommand = (...paths: readonly string[]): string[] => ['sh', '-c', REMOVE_SCRIPT, 'sh', ...paths];

/**
 * The folders on a node in which every user can create files. The Deep Learning AMIs mount the instance store
 * at the last one. `find` goes on after a folder that does not exist.
 */
const WORLD_WRITABLE_FOLDERS = ['/tmp', '/var/tmp', '/dev/shm', '/dev/mqueue', '/run/lock', '/opt/dlami/nvme'];

/** Kills a user's processes, and deletes its files in world-writable folders and its System V IPC objects. */
export async function cleanUpUser(user: number): Promise<void> {
  await killUserProcesses(user);
  const findOwnedFiles = ['find', ...WORLD_WRITABLE_FOLDERS, '-xdev', '-user', `${user}`, '-prune'];
  await runCommand(asUser(user, [...findOwnedFiles, '-exec', ...removalCommand('{}'), '+']));
  await runCommand(asUser(user, ['ipcrm', '--all']));
}

/**
 * Hands the agent's folders over to a task user.
 *
 * @param description names the folders in the error message
 */
export async function changeOwner(description: string, paths: readonly string[], user: number): Promise<void> {
  if (await runCommand(['chown', '-R', `${user}:${user}`, ...paths])) return;
  throw new Error(`cannot change the owner of ${description} to user ${user}: the agent needs CAP_CHOWN`);
}

/** Runs a command, and returns true if it exits with code 0. By default, there is no timeout. */
export function runCommand([program = '', ...args]: readonly string[], timeoutMs = 0): Promise<boolean> {
  return new Promise((resolve) => {
    // The output is discarded. If it went to a bounded buffer, a task could abort the command by provoking many errors.
    // `find` fails in a working directory that its user cannot enter, so the command does not inherit the agent's.
    const child = spawn(program, args, { cwd: '/', stdio: 'ignore', timeout: timeoutMs, killSignal: 'SIGKILL' });
    child.on('error', () => resolve(false));
    child.on('exit', (code) => resolve(code === 0));
  });
}
