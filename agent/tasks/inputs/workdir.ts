/**
 * Prepares the working folder that a user submitted with a task:
 *
 *     download -> unpack -> run the setup command    once per node, in the folder cache
 *     copy                                           once per execution
 *
 * A cached folder contains `work` and, after a setup, `python`. The latter is a virtual environment that is active
 * during the setup and in the tasks, so `pip install` needs no privileges and changes nothing outside. Tasks share the
 * virtual environment and cannot modify it.
 *
 * The setup runs in a second cached folder, which has the `setupFiles`, or else all files. That folder is named after
 * their digest without times, so all working folders with the same setup files share it. The node computes the digest,
 * because a task that could claim a digest would decide what the tasks of others run.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { appendFile, chmod, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { unzip, zip } from '@synkti/aws/zip';
import { isLocalType } from '@synkti/core/hardware/instance-sizes';
import { read } from '@synkti/core/spec/field';
import { archivedTimeUs, namesItsSetup } from '@synkti/core/stored/tasks/archives';
import { installerFailureIn } from '@synkti/core/stored/tasks/tails';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import { INSTALLER_FAILURE, type InstallerFailure } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Workdir } from '@synkti/core/tasks/queue/task';
import { EMPTY_PYTHON } from '@synkti/core/tasks/rules';
import { MAX_PINS_TEXT } from '@synkti/core/tasks/versions/pins';
import { workdirName } from '@synkti/core/tasks/worker/queue/cached-data';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { readEnd } from '../../drivers/log-file.ts';
import { workloadPidFile } from '../../drivers/process-group.ts';
import { Damaged, type Downloader } from '../bucket/download.ts';
import { RUNNABLE_DATA_MODE } from '../files/modes.ts';
import { readRegularFile, setTime } from '../files/open-folder.ts';
import { type FileTimes, withoutRewritten } from '../files/provided-times.ts';
import { runningSetups } from '../program/activity.ts';
import { type Program, startProcess } from '../program/program.ts';
import { asUser, changeOwner, cleanUpUser, runCommand, type TaskUsers } from '../program/task-users.ts';
import { BYTECODE_PENDING } from './bytecode.ts';
import { downloadsFolder, type Fill, type FillTarget, removeFolder } from './folder-cache.ts';
import { sealFolder } from './seal.ts';

interface WorkdirOptions {
  readonly workdir: Workdir;
  readonly downloader: Downloader;
  readonly users: TaskUsers;
  /** The variables that all tasks share. A single task's variables must not influence a folder that others use too. */
  readonly environment: Readonly<Record<string, string>>;
}

export class SetupFailed extends Error {
  override readonly name = 'SetupFailed';
  /** The end of the setup's output, which goes into the log of each task that was waiting for it. */
  readonly output: Buffer;
  readonly installer: InstallerFailure;
  constructor(message: string, output: Buffer, installer: InstallerFailure = {}) {
    super(message);
    this.output = output;
    this.installer = installer;
  }
}

/** The installer of `synkti run` could not download the pinned packages. That can pass. */
export class DownloadFailed extends SetupFailed {}

export const isDownloadFailure = (error: unknown): boolean =>
  error instanceof DownloadFailed || (error instanceof Error && error.cause instanceof DownloadFailed);

type ArchiveFiles = ReturnType<typeof unzip>;

/** The archive of the files that the setup sees. */
const SETUP_ARCHIVE = 'setup.zip';
const SETUP_DIGEST = 'setup.sha256';
/** The file that lists the modification times with which the files were unpacked. */
const TIMES_FILE = 'times.json';
/** The file with the output of the setup. It stays in the cached folder, for the tasks that use the folder later. */
export const SETUP_LOG = 'setup.log';
const MAX_OUTPUT_BYTES = MIB;
/** The time between SIGTERM and SIGKILL when a setup is canceled because no task needs the folder any longer. */
const STOP_TIMEOUT_MS = 5 * SECOND_MS;

/** What a cached folder has. No task sees one that has only an archive. */
export type CachedContents = 'archive' | 'files' | 'setup';

/** What the node asks of the installer of `synkti run`. packages/node-scripts/run/pins.py explains the actions. */
export type InstallerRequest =
  { readonly action: 'resolve' | 'refresh' } | { readonly action: 'repeat' | 'check'; readonly pins: string };

/** The file in the cached folder that has the installer's answer, if it has given one. */
export const INSTALLER_REPLY = 'reply.json';

/** Runs a setup in its cached folder. It can run there again, and then starts with empty folders. */
export type SetupFill = (target: FillTarget, request?: InstallerRequest) => Promise<void>;

/** Returns the path of a folder in the node's cache, and fills it first if the cache lacks it. */
type AcquireFolder = (name: string, fill: SetupFill, contents: CachedContents) => Promise<string>;

export interface PreparedWorkdir {
  /** The variables that activate the virtual environment. */
  readonly variables: Readonly<Record<string, string>>;
  /** The times that the caller must give to the user's files. */
  readonly times: FileTimes;
}

/**
 * Gives an execution its copy of the working folder. Unless the node has cached them, it first downloads the archive
 * and runs the setup.
 */
export async function prepareWorkdir(
  options: WorkdirOptions,
  acquire: AcquireFolder,
  target: string,
  searchPath?: string,
): Promise<PreparedWorkdir> {
  const { sha256, setup, setupFiles } = options.workdir;
  const setupSeesAllFiles = setup !== undefined && setupFiles === undefined;
  const name = setupSeesAllFiles ? `archive ${sha256}` : workdirName(options.workdir);
  const unpacked = await acquire(name, fillWithWorkdir(options), setupSeesAllFiles ? 'archive' : 'files');
  const times = await readTimes(unpacked);
  if (!setupSeesAllFiles) await copyWorkdir(unpacked, target);
  if (setup === undefined) return { variables: {}, times };
  const archive = join(unpacked, SETUP_ARCHIVE);
  const digest = await readFile(join(unpacked, SETUP_DIGEST), 'utf8');
  const fill: SetupFill = async (fillTarget, request) => {
    // A previous agent may have left a setup running in this folder.
    workloadPidFile(fillTarget.scratch, 'task').killOrphans();
    for (const name of ['work', 'python', INSTALLER_REPLY]) await removeFolder(join(fillTarget.folder, name));
    await writeFiles(await unpack(archive), fillTarget.folder);
    await runSetup(setup, options, fillTarget, request);
  };
  const prepared = await acquire(`${setupSeesAllFiles ? 'workdir' : 'setup'} ${digest} ${setup}`, fill, 'setup');
  // This copy comes second, because only a setup can create links, and a later copy would follow them.
  await copyWorkdir(prepared, target);
  return {
    variables: existsSync(join(prepared, 'python', 'bin')) ? venvVariables(prepared, searchPath) : {},
    times: await withoutRewritten(target, times, await readTimes(prepared)),
  };
}

const sha256Hex = (content: Buffer | string): string => createHash('sha256').update(content).digest('hex');

const readTimes = async (folder: string): Promise<FileTimes> =>
  new Map(existsSync(join(folder, TIMES_FILE)) ? JSON.parse(await readFile(join(folder, TIMES_FILE), 'utf8')) : []);

function writeTimes(files: ArchiveFiles, folder: string): Promise<void> {
  const times = files.map((file) => [file.path, archivedTimeUs(file)]).filter(([, us]) => us !== undefined);
  return writeFile(join(folder, TIMES_FILE), JSON.stringify(times), { mode: 0o600 });
}

/** Returns a fill that downloads a workdir, and stores its files, the archive for its setup, or both. */
export const fillWithWorkdir =
  (options: WorkdirOptions): Fill =>
  async (target) => {
    const { workdir, downloader } = options;
    const { folder, scratch, signal, freeUpSpace } = target;
    const archive = join(scratch, 'workdir.zip');
    await rm(archive, { force: true });
    // The archive and its unpacked files are on the disk at the same time.
    await freeUpSpace(2 * workdir.bytes);
    const from = { bucket: null, key: workdirKey(workdir.sha256) };
    await downloader.downloadFile(from, workdir.bytes, workdir.sha256, archive, signal);
    const files = await unpack(archive);
    const { setup, setupFiles } = workdir;
    const store = (name: string, content: Buffer | string) => writeFile(join(folder, name), content, { mode: 0o600 });
    if (setup === undefined) return writeFiles(files, folder);
    if (setupFiles !== undefined) {
      await writeFiles(files, folder);
      const needed = files.filter(({ path }) => setupFiles.some((top) => isAtOrBelow(path, top)));
      await store(SETUP_ARCHIVE, zip(needed));
      return store(SETUP_DIGEST, sha256Hex(zip(needed.map(({ rank: _, modifiedUs: __, ...file }) => file))));
    }
    await writeTimes(files, folder);
    await chmod(archive, 0o600);
    await rename(archive, join(folder, SETUP_ARCHIVE));
    if (namesItsSetup(files)) return store(SETUP_DIGEST, workdir.sha256);
    await store(
      SETUP_DIGEST,
      sha256Hex(JSON.stringify(files.map(({ path, bytes, isData }) => [path, sha256Hex(bytes), isData]))),
    );
  };

async function unpack(archive: string): Promise<ArchiveFiles> {
  try {
    return unzip(await readFile(archive));
  } catch (error) {
    throw new Damaged(`the working folder cannot be unpacked: ${messageOf(error)}`);
  }
}

/**
 * Writes an archive's files and their times into a cached folder. The paths need no check here, because `unzip` rejects
 * any that would leave the folder.
 */
async function writeFiles(files: ArchiveFiles, cachedFolder: string): Promise<void> {
  const folder = join(cachedFolder, 'work');
  await writeTimes(files, cachedFolder);
  await mkdir(folder, { mode: 0o700 });
  const createdFolders = new Set<string>();
  for (const { path, bytes, isData, ...times } of files) {
    const parent = join(folder, dirname(path));
    if (!createdFolders.has(parent)) await mkdir(parent, { recursive: true });
    createdFolders.add(parent);
    await writeFile(join(folder, path), bytes, { mode: isData ? RUNNABLE_DATA_MODE : 0o755 });
    const modifiedUs = archivedTimeUs(times);
    if (modifiedUs !== undefined) setTime(join(folder, path), modifiedUs);
  }
}

/**
 * Returns a script that creates a virtual environment in which the machine image's packages stay visible. If Python or
 * its `venv` module is missing, the setup runs without one. In a rehearsal, the visible packages would be those of the
 * user's own machine.
 *
 * Systems of the Red Hat family install compiled packages into `lib64`, and Synkti reads only `lib`. Since Python 3.15,
 * `venv` no longer links the two: https://github.com/python/cpython/pull/137139
 */
const createVenvScript = (...flags: readonly string[]): string => `command -v python3 >/dev/null &&
  mkdir -p "$VIRTUAL_ENV/lib" && { [ -e "$VIRTUAL_ENV/lib64" ] || ln -s lib "$VIRTUAL_ENV/lib64"; } &&
  ${['python3 -m venv', ...flags].join(' ')} $([ -n "$${EMPTY_PYTHON}" ] || echo --system-site-packages) "$VIRTUAL_ENV" >/dev/null 2>&1 ||
  { rm -rf "$VIRTUAL_ENV"/*; unset VIRTUAL_ENV; }`;

export const CREATE_VENV_SCRIPT = createVenvScript();
/**
 * Creates the environment without pip. The installer of `synkti run` has a faster way to add that: see
 * packages/node-scripts/run/bootstrap.py.
 */
const CREATE_BARE_VENV_SCRIPT = createVenvScript('--without-pip');

/** Runs the user's setup command as a task user, who owns the folders only for that time. */
async function runSetup(
  setup: string,
  options: WorkdirOptions,
  target: FillTarget,
  request?: InstallerRequest,
): Promise<void> {
  const { folder, scratch, signal } = target;
  const workFolder = join(folder, 'work');
  const venvFolder = join(folder, 'python');
  const cacheFolder = join(folder, 'cache');
  const downloads = downloadsFolder(dirname(folder));
  const logPath = join(folder, SETUP_LOG);
  for (const path of [venvFolder, cacheFolder]) await mkdir(path);
  if (request !== undefined) await writeFile(join(cacheFolder, 'request.json'), JSON.stringify(request));
  const user = await options.users.acquire();
  try {
    if (user !== null) await changeOwner('the working folder', [workFolder, venvFolder, cacheFolder], user);
    const started = await startProcess({
      command: ['sh', '-c', `${request === undefined ? CREATE_VENV_SCRIPT : CREATE_BARE_VENV_SCRIPT}\n${setup}`],
      cwd: workFolder,
      environment: {
        ...options.environment,
        ...venvVariables(folder, options.environment.PATH),
        ...(request !== undefined && { SYNKTI_PINS: cacheFolder }),
        // In a rehearsal, the setup keeps using the developer's own cache.
        ...(user === null ? {} : { XDG_CACHE_HOME: cacheFolder }),
        ...(isLocalType(options.environment.SYNKTI_INSTANCE_TYPE) && {
          PIP_CACHE_DIR: join(downloads, 'pip'),
          UV_CACHE_DIR: join(downloads, 'uv'),
        }),
      },
      user,
      logPath,
      stateDir: scratch,
    });
    if (!started.ok) throw new SetupFailed(`the setup did not start: ${started.error.reason}`, Buffer.alloc(0));
    await waitForSetup(started.value, folder, signal, request?.action === 'repeat');
    const reply = await readRegularFile(join(cacheFolder, INSTALLER_REPLY), MAX_PINS_TEXT / 8).catch(() => null);
    if (reply !== null) await writeFile(join(folder, INSTALLER_REPLY), reply, { mode: 0o600 });
    // The installer leaves the bytecode of the node's own Python to the node. A local task can write it itself.
    const isLocal = isLocalType(options.environment.SYNKTI_INSTANCE_TYPE);
    const isInstalled = request !== undefined && request.action !== 'check';
    if (isInstalled && !isLocal && !existsSync(join(venvFolder, 'conda-meta')))
      await writeFile(join(folder, BYTECODE_PENDING), '');
  } finally {
    if (user !== null) {
      await cleanUpUser(user);
      // uv's cache has as many files as the environment, and this is much faster than taking each of them back.
      await runCommand(asUser(user, ['find', cacheFolder, '-mindepth', '1', '-delete']));
      // Another task will get the same user later, and must not be able to change these folders.
      await chmod(logPath, 0o600).catch(() => {});
      await reclaimFolders(workFolder, venvFolder, cacheFolder).finally(() => options.users.release(user));
    }
    await rm(cacheFolder, { recursive: true, force: true });
  }
}

/** Waits for the setup's program, and stops it if the signal aborts. Rejects unless the setup succeeded. */
async function waitForSetup(program: Program, folder: string, signal: AbortSignal, isPinned: boolean): Promise<void> {
  const logPath = join(folder, SETUP_LOG);
  const cancel = () => program.stop(STOP_TIMEOUT_MS);
  signal.addEventListener('abort', cancel);
  if (signal.aborted) cancel();
  runningSetups.set(logPath, program);
  const exit = await program.ended;
  runningSetups.delete(logPath);
  signal.removeEventListener('abort', cancel);
  signal.throwIfAborted();
  if (exit.exitCode === 0) return;
  const { bytes: output } = await readEnd(logPath, MAX_OUTPUT_BYTES);
  const outcome = exit.exitCode === null ? `was ended by ${exit.signal}` : `exited with code ${exit.exitCode}`;
  const left = await readRegularFile(join(folder, 'python', 'failure.json'), MAX_OUTPUT_BYTES).catch(() => '');
  const reported = read('failure', left.toString(), (field) => field.fields(INSTALLER_FAILURE));
  const installer = reported.ok ? reported.value : installerFailureIn(output.toString());
  if (isPinned && installer.problem === 'index')
    throw new DownloadFailed(
      `the setup ${outcome}, because it could not download the packages that the task has been using`,
      output,
    );
  throw new SetupFailed(`the setup ${outcome}`, output, installer);
}

/** Takes a setup's folders back from its user, so that no later task of that user can change them. */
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

async function copyWorkdir(cachedFolder: string, target: string): Promise<void> {
  // On file systems that support it, the copies share their disk blocks.
  const copy = process.platform === 'linux' ? ['cp', '-a', '--reflink=auto'] : ['cp', '-a'];
  if (!(await runCommand([...copy, `${join(cachedFolder, 'work')}/.`, target]))) {
    throw new Error('cannot copy the working folder. The disk may be full');
  }
}

/** If the error comes from a failed setup, appends that setup's output to a task's log. */
export async function appendSetupOutput(error: unknown, logPath: string): Promise<void> {
  if (error instanceof SetupFailed) await appendFile(logPath, error.output).catch(() => {});
}
