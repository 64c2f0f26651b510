/**
 * Prepares the working folder that a user submitted with a task:
 *
 *     download -> unpack -> run the setup command    once per node, in the folder cache
 *     copy                                           once per execution
 *
 * The cached folder contains `work` and, after a setup, `python`. The latter is a virtual environment that is active
 * during the setup and in the tasks, so `pip install` needs no privileges and changes nothing outside. Tasks share the
 * virtual environment and cannot modify it.
 *
 * With `setupFiles`, the setup runs in a second cached folder that has only these files. That folder is named after
 * their digest, so all working folders with the same setup files share it. The node computes the digest, because a task
 * that could claim a digest would decide what the tasks of others run.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { appendFile, chmod, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { unzip, zip } from '../../../aws/zip.js';
import { rankedTimeUs } from '../../../core/tasks/continuation/edits.js';
import { isAtOrBelow } from '../../../core/tasks/queue/files/file-names.js';
import { workdirKey } from '../../../core/tasks/queue/keys.js';
import type { Workdir } from '../../../core/tasks/queue/task.js';
import { EMPTY_PYTHON } from '../../../core/tasks/rules.js';
import { workdirName } from '../../../core/tasks/worker/queue/cached-data.js';
import { messageOf } from '../../../core/text/error-message.js';
import { MIB, SECOND_MS } from '../../../core/units.js';
import { workloadPidFile } from '../../drivers/process-group.js';
import { Damaged, type Downloader } from '../bucket/download.js';
import { RUNNABLE_DATA_MODE } from '../files/modes.js';
import { setTime } from '../files/open-folder.js';
import { type Program, startProcess } from '../program/program.js';
import { changeOwner, cleanUpUser, runCommand, type TaskUsers } from '../program/task-users.js';
import type { Fill, FillTarget } from './folder-cache.js';
import { sealFolder } from './seal.js';

interface WorkdirOptions {
  readonly workdir: Workdir;
  readonly downloader: Downloader;
  readonly users: TaskUsers;
  /** The variables that all tasks share. A single task's variables must not influence a folder that others use too. */
  readonly environment: Readonly<Record<string, string>>;
}

class SetupFailed extends Error {
  override readonly name = 'SetupFailed';
  /** The end of the setup's output, which goes into the log of each task that was waiting for it. */
  readonly output: Buffer;
  constructor(message: string, output: Buffer) {
    super(message);
    this.output = output;
  }
}

type Files = ReturnType<typeof unzip>;

/** The files of `setupFiles`. Equal files give an equal archive, because it has no times. */
const SETUP_ARCHIVE = 'setup.zip';
/** The output of the setup stays in its folder, for the tasks that use the folder later. */
export const SETUP_LOG = 'setup.log';
const MAX_OUTPUT_BYTES = MIB;
/** The time between SIGTERM and SIGKILL when a setup is canceled because no task needs the folder any longer. */
const STOP_TIMEOUT_MS = 5 * SECOND_MS;

/** Returns the path of a folder in the node's cache, and fills it first if the cache lacks it. */
type Acquire = (name: string, fill: Fill, runsSetup: boolean) => Promise<string>;

/** Gives an execution its copy of the working folder. Returns the variables that activate the virtual environment. */
export async function prepareWorkdir(
  options: WorkdirOptions,
  acquire: Acquire,
  target: string,
  searchPath?: string,
): Promise<Readonly<Record<string, string>>> {
  const { setup, setupFiles } = options.workdir;
  const unpacked = await acquire(
    workdirName(options.workdir),
    fillWithWorkdir(options),
    setup !== undefined && setupFiles === undefined,
  );
  const variables = await copyWorkdir(unpacked, target, searchPath);
  if (setup === undefined || setupFiles === undefined) return variables;
  const archive = await readFile(join(unpacked, SETUP_ARCHIVE));
  const digest = createHash('sha256').update(archive).digest('hex');
  const fill: Fill = async (fillTarget) => {
    workloadPidFile(fillTarget.scratch, 'task').killOrphans();
    await writeFiles(unzip(archive), join(fillTarget.folder, 'work'));
    await runSetup(setup, options, fillTarget);
  };
  const prepared = await acquire(`setup ${digest} ${setup}`, fill, true);
  // This copy comes second, because only a setup can create links, and a later copy would follow them.
  return copyWorkdir(prepared, target, searchPath);
}

export const fillWithWorkdir =
  (options: WorkdirOptions): Fill =>
  async (target) => {
    const { workdir, downloader } = options;
    const { folder, scratch, signal, freeUpSpace } = target;
    // A previous agent may have left a setup running in this folder.
    workloadPidFile(scratch, 'task').killOrphans();
    const archive = join(scratch, 'workdir.zip');
    await rm(archive, { force: true });
    // The archive and its unpacked files are on the disk at the same time.
    await freeUpSpace(2 * workdir.bytes);
    const from = { bucket: null, key: workdirKey(workdir.sha256) };
    await downloader.downloadFile(from, workdir.bytes, workdir.sha256, archive, signal);
    const files = await unpack(archive);
    await writeFiles(files, join(folder, 'work'));
    const { setup, setupFiles } = workdir;
    if (setupFiles !== undefined) {
      // Ranks depend on the other files too. In the archive, they would change its digest and repeat the setup.
      const needed = files.filter(({ path }) => setupFiles.some((top) => isAtOrBelow(path, top)));
      await writeFile(join(folder, SETUP_ARCHIVE), zip(needed.map(({ rank: _, ...file }) => file)), { mode: 0o600 });
    } else if (setup !== undefined) await runSetup(setup, options, target);
  };

async function unpack(archive: string): Promise<Files> {
  try {
    return unzip(await readFile(archive));
  } catch (error) {
    throw new Damaged(`the working folder cannot be unpacked: ${messageOf(error)}`);
  }
}

/** The paths need no check here, because `unzip` rejects any that would leave the folder. */
async function writeFiles(files: Files, folder: string): Promise<void> {
  await mkdir(folder, { mode: 0o700 });
  const createdFolders = new Set<string>();
  for (const { path, bytes, isData, rank } of files) {
    const parent = join(folder, dirname(path));
    if (!createdFolders.has(parent)) await mkdir(parent, { recursive: true });
    createdFolders.add(parent);
    await writeFile(join(folder, path), bytes, { mode: isData ? RUNNABLE_DATA_MODE : 0o755 });
    if (rank !== undefined) setTime(join(folder, path), rankedTimeUs(rank));
  }
}

/**
 * Creates a virtual environment in which the machine image's packages stay visible. If Python or its `venv` module is
 * missing, the setup runs without one. In a rehearsal, the visible packages would be those of the user's own machine.
 */
export const CREATE_VENV_SCRIPT = `command -v python3 >/dev/null &&
  python3 -m venv $([ -n "$${EMPTY_PYTHON}" ] || echo --system-site-packages) "$VIRTUAL_ENV" >/dev/null 2>&1 ||
  { rm -rf "$VIRTUAL_ENV"/*; unset VIRTUAL_ENV; }`;

/** Runs the user's setup command as a task user, who owns the folders only for that time. */
async function runSetup(setup: string, options: WorkdirOptions, target: FillTarget): Promise<void> {
  const { folder, scratch, signal } = target;
  const workFolder = join(folder, 'work');
  const venvFolder = join(folder, 'python');
  const cacheFolder = join(folder, 'cache');
  const logPath = join(folder, SETUP_LOG);
  for (const path of [venvFolder, cacheFolder]) await mkdir(path);
  const user = await options.users.acquire();
  try {
    if (user !== null) await changeOwner('the working folder', [workFolder, venvFolder, cacheFolder], user);
    const started = await startProcess({
      command: ['sh', '-c', `${CREATE_VENV_SCRIPT}\n${setup}`],
      cwd: workFolder,
      environment: {
        ...options.environment,
        ...venvVariables(folder, options.environment.PATH),
        // In a rehearsal, the setup keeps using the developer's own cache.
        ...(user === null ? {} : { XDG_CACHE_HOME: cacheFolder }),
      },
      user,
      logPath,
      stateDir: scratch,
    });
    if (!started.ok) throw new SetupFailed(`the setup did not start: ${started.error.reason}`, Buffer.alloc(0));
    await waitForSetup(started.value, logPath, signal);
  } finally {
    if (user !== null) {
      await cleanUpUser(user);
      // Another task will get the same user later, and must not be able to change these folders.
      await chmod(logPath, 0o600).catch(() => {});
      await reclaimFolders(workFolder, venvFolder, cacheFolder).finally(() => options.users.release(user));
    }
    await rm(cacheFolder, { recursive: true, force: true });
  }
}

/** Waits for the setup's program, and stops it if the signal aborts. Rejects unless the setup succeeded. */
async function waitForSetup(program: Program, logPath: string, signal: AbortSignal): Promise<void> {
  const cancel = () => program.stop(STOP_TIMEOUT_MS);
  signal.addEventListener('abort', cancel);
  if (signal.aborted) cancel();
  const exit = await program.ended;
  signal.removeEventListener('abort', cancel);
  signal.throwIfAborted();
  if (exit.exitCode === 0) return;
  const output = (await readFile(logPath)).subarray(-MAX_OUTPUT_BYTES);
  const outcome = exit.exitCode === null ? `was ended by ${exit.signal}` : `exited with code ${exit.exitCode}`;
  throw new SetupFailed(`the setup ${outcome}`, output);
}

async function reclaimFolders(workFolder: string, venvFolder: string, cacheFolder: string): Promise<void> {
  for (const folder of [workFolder, venvFolder, cacheFolder]) await sealFolder(folder);
  // Each execution's copy inherits this mode, which keeps other tasks out of it.
  await chmod(workFolder, 0o700);
}

/** Returns the variables that activate a cached folder's virtual environment. */
export function venvVariables(cachedFolder: string, searchPath = process.env.PATH): Readonly<Record<string, string>> {
  const venvFolder = join(cachedFolder, 'python');
  return {
    VIRTUAL_ENV: venvFolder,
    PATH: `${join(venvFolder, 'bin')}:${searchPath ?? '/usr/local/bin:/usr/bin:/bin'}`,
  };
}

/** Copies the cached files to an execution. Returns the variables that activate the virtual environment, if any. */
async function copyWorkdir(
  cachedFolder: string,
  target: string,
  searchPath?: string,
): Promise<Readonly<Record<string, string>>> {
  // On file systems that support it, the copies share their disk blocks.
  const copy = process.platform === 'linux' ? ['cp', '-a', '--reflink=auto'] : ['cp', '-a'];
  if (!(await runCommand([...copy, `${join(cachedFolder, 'work')}/.`, target]))) {
    throw new Error('cannot copy the working folder. The disk may be full');
  }
  return existsSync(join(cachedFolder, 'python', 'bin')) ? venvVariables(cachedFolder, searchPath) : {};
}

/** If the error comes from a failed setup, appends that setup's output to a task's log. */
export async function appendSetupOutput(error: unknown, logPath: string): Promise<void> {
  if (error instanceof SetupFailed) await appendFile(logPath, error.output).catch(() => {});
}
