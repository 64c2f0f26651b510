import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { TASK_PRIVILEGES, userOptions } from '../drivers/privileges.js';
import { processIds, procFile, signal } from '../drivers/process-group.js';

const KILL_TIMEOUT_MS = 5_000;
const WATCH_MS = 50;

export type TaskUsers = ReturnType<typeof createTaskUsers>;

/**
 * The users for tasks that are processes. On a node, each task has its own user and group. So it cannot use the Docker
 * socket, read the files of the agent or of other tasks, or reach IMDS (lib/node/task-users.ts). In a rehearsal, tasks
 * run as the agent's user.
 */
export function createTaskUsers(ids: readonly number[]) {
  const free = [...ids];
  const waiting: ((user: number) => void)[] = [];
  return {
    /** Waits for a free user. Null: tasks run as the agent's user. */
    async acquire(): Promise<number | null> {
      if (ids.length === 0) return null;
      return free.shift() ?? new Promise((resolve) => waiting.push(resolve));
    },
    release(user: number): void {
      const next = waiting.shift();
      if (next === undefined) free.push(user);
      else next(user);
    },
    /** False: tasks run as the agent's user. */
    exist: ids.length > 0,
    has: (user: number): boolean => ids.includes(user),
  };
}

/** Returns a command that runs another one as this user, without other groups and without the agent's capabilities. */
export const asUser = (user: number, command: readonly string[]): string[] => [
  ...['setpriv', ...userOptions(user), ...TASK_PRIVILEGES, '--'],
  ...command,
];

/**
 * Ends all processes of a user, because a task can start some outside of its process group. `kill -1` also ends
 * processes that fork all the time. But they can end or pause it first, so the agent checks the result.
 */
export async function endProcesses(user: number): Promise<void> {
  for (;;) {
    await run(asUser(user, ['sh', '-c', 'kill -9 -1']), KILL_TIMEOUT_MS);
    const left = (processIds() ?? []).filter((pid) => runsAs(pid, user));
    if (left.length === 0) return;
    for (const pid of left) signal(pid, 'SIGKILL', false);
    await sleep(WATCH_MS);
  }
}

function runsAs(pid: number, user: number): boolean {
  const status = procFile(pid, 'status');
  return status.includes(`\nUid:\t${user}\t`) && !/^State:\t[ZX]/m.test(status);
}

/** Some folders are read-only, such as the module cache of Go. */
const REMOVE = 'rm -rf -- "$@" 2>/dev/null || { chmod -R u+rwX -- "$@"; rm -rf -- "$@"; }';

/** Returns a command that deletes files and folders. */
export const removal = (...paths: readonly string[]): string[] => ['sh', '-c', REMOVE, 'sh', ...paths];

/** The folders of a node in which every user can create files. */
const PUBLIC_FOLDERS = ['/tmp', '/var/tmp', '/dev/shm', '/dev/mqueue', '/run/lock'];

/** Ends the processes of a user, and deletes its files outside its folders and its shared memory of System V. */
export async function endUser(user: number): Promise<void> {
  await endProcesses(user);
  const owned = ['find', ...PUBLIC_FOLDERS, '-xdev', '-user', `${user}`, '-prune'];
  await run(asUser(user, [...owned, '-exec', ...removal('{}'), '+']));
  await run(asUser(user, ['ipcrm', '--all']));
}

/** Gives folders of the agent to the user of a task. */
export async function changeOwner(what: string, paths: readonly string[], user: number): Promise<void> {
  if (await run(['chown', '-R', `${user}:${user}`, ...paths])) return;
  throw new Error(`cannot change the owner of ${what} to user ${user}: the agent needs CAP_CHOWN`);
}

/** Returns true if the command exits with 0. */
export function run([program = '', ...args]: readonly string[], timeoutMs = 0): Promise<boolean> {
  return new Promise((resolve) => {
    // A limit for the output would let a task end the command with many errors.
    const child = spawn(program, args, { stdio: 'ignore', timeout: timeoutMs, killSignal: 'SIGKILL' });
    child.on('error', () => resolve(false));
    child.on('exit', (code) => resolve(code === 0));
  });
}
