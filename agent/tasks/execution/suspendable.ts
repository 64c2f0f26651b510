/**
 * Starts the program of a task with `suspend`. It continues the newest image, or else the one before it, or else starts
 * over. The last two happen within the same execution, so they use none of the task's retries.
 */
import { join } from 'node:path';
import { parseTaskKey, taskKey } from '@synkti/core/tasks/queue/task';
import type { ImageFacts } from '@synkti/core/tasks/suspend/facts';
import type { Restart } from '@synkti/core/tasks/worker/port';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import type { Invocation } from '../../drivers/privileges.ts';
import type { Access } from '../../roles/access.ts';
import { Unavailable } from '../bucket/download.ts';
import { Checkpoints } from '../checkpoint/checkpoint.ts';
import { readOrigin, type StoredCheckpoint } from '../checkpoint/origin.ts';
import { describeRestored, type RestoredFile, restoredBytes, restoreFiles } from '../checkpoint/restore.ts';
import type { Saver } from '../checkpoint/saver.ts';
import { isDiskFullError } from '../files/disk-space.ts';
import { CREATE_VENV_SCRIPT, venvVariables } from '../inputs/workdir.ts';
import { type Program, processEnvironment } from '../program/program.ts';
import { changeOwner } from '../program/task-users.ts';
import { type CredentialsRelay, openCredentialsRelay } from '../suspend/credentials.ts';
import { criuMessageOf } from '../suspend/criu.ts';
import { IMAGE_FOLDER, RECORD_PROVIDED_SCRIPT, TaskFiles } from '../suspend/files.ts';
import { Images, readFacts } from '../suspend/images.ts';
import { findChangedFile } from '../suspend/inspect.ts';
import { FENCING_TOKEN_FILE, writeNodeFiles } from '../suspend/node-files.ts';
import { SuspendableProcess } from '../suspend/process.ts';
import { type SandboxConfig, VISIBLE_HOME } from '../suspend/sandbox.ts';
import type { Suspension } from '../suspend/self-test.ts';
import type { ExecutionFolders } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';
import { OversizedData, refuseOversizedData } from './full-disk.ts';

/** What an execution has prepared for the program of a task with `suspend`. */
export interface SuspendablePreparation {
  readonly folders: ExecutionFolders;
  readonly user: number | null;
  readonly data: readonly { readonly folder: string; readonly version: string }[];
  readonly access: Access;
  /** Returns all variables of a new program. */
  readonly environmentWith: (access: Access) => Readonly<Record<string, string>>;
  /** Fills the empty working folder for a new program. */
  readonly fillWorkFolder: () => Promise<void>;
  readonly addToLog: (text: string) => void;
  readonly signal: AbortSignal;
}

export interface SuspendableStart {
  readonly program: Program;
  readonly saver: Saver;
  readonly listUntouched: TaskFiles['listUntouched'];
  /**
   * Why and from where the program starts instead. It is absent if the program continues the image that the worker
   * asked for, or if there was none.
   */
  readonly restart?: Restart;
}

interface StartContext extends SuspendablePreparation {
  readonly options: ExecutionContext;
  readonly cpu: string;
  readonly place: SandboxConfig;
  readonly files: TaskFiles;
  /** The PATH that is the same on all nodes. */
  readonly path: string | undefined;
}

interface RunningProgram {
  readonly process: SuspendableProcess;
  readonly relay: CredentialsRelay;
  /** The image that the program continues, or null if it is new. */
  readonly image: (StoredCheckpoint & { readonly files: readonly RestoredFile[] }) | null;
}

/**
 * Runs the setup, and then the command. The setup belongs to the task, and not to the node, because the image must have
 * the libraries that it installs.
 */
const SETUP_SCRIPT = `${CREATE_VENV_SCRIPT}
XDG_CACHE_HOME=/var/tmp/setup-cache sh -c "$1" || { code=$?; echo "synkti: The setup exited with code $code."; exit $code; }
rm -rf /var/tmp/setup-cache
(cd .. && ${RECORD_PROVIDED_SCRIPT})
shift
exec "$@"`;

/**
 * Removes the variables by which a rehearsal finds the processes of a node. It would otherwise end a moved program with
 * its first node.
 */
const WITHOUT_NODE_MARKS = { EMULATOR_MACHINE: undefined, SYNKTI_CONTAINER_OWNER: undefined };

/**
 * Starts the program of a task with `suspend` from the newest usable image of its memory, or else from the beginning.
 * If it cannot use the requested image, it says why in the task's log and in `restart`.
 */
export async function startSuspendable(
  options: ExecutionContext,
  { cpu, bundle }: Suspension,
  prepared: SuspendablePreparation,
): Promise<SuspendableStart> {
  const { folders, user, data, addToLog } = prepared;
  const place = {
    home: folders.home,
    user,
    data: data.map(({ folder }) => folder),
    bundle,
    logPath: folders.logPath,
    memoryMiB: options.spec.memoryMiB,
    note: options.note,
  };
  const path = await writeNodeFiles(place, options.fencingToken, options.processPath);
  const context = { ...prepared, options, cpu, place, path, files: new TaskFiles(place) };
  const { running: restored, problem } = await continueNewestUsableImage(context);
  const running = restored ?? (await startNew(context));
  const { program } = running.process;
  void program.ended.then(running.relay.close);
  const started = {
    program,
    saver: createImages(context, running),
    listUntouched: () => context.files.listUntouched(),
  };
  if (problem === null) return started;
  const outcome = restored === null ? 'The task starts over' : 'The task continues from an older image';
  const reason = `${outcome}, because its image cannot be continued: ${problem}.`;
  addToLog(reason);
  options.log('warn', 'task-not-restored', {
    task: taskKey(options.spec),
    fencingToken: options.fencingToken,
    why: reason,
  });
  return { ...started, restart: { from: restored?.image?.checkpoint ?? null, reason } };
}

/**
 * Continues the newest image, or else the older one. `problem` says why the newest image does not run. An outage of S3
 * or a full disk rejects instead, because another node could still continue the image, whereas starting over here would
 * lose its work.
 */
async function continueNewestUsableImage(
  context: StartContext,
): Promise<{ running: RunningProgram | null; problem: string | null }> {
  const { options, cpu, signal } = context;
  const { restore, downloader, spec } = options;
  if (restore === null) return { running: null, problem: null };
  if (restore.cpu !== undefined && restore.cpu !== cpu) {
    return { running: null, problem: 'no node with a matching CPU took the task in time' };
  }
  let problem: string | null = null;
  const recordProblem = (error: unknown): null => {
    if (signal.aborted || error instanceof Unavailable || error instanceof OversizedData || isDiskFullError(error))
      throw error;
    logCriuError(options, error);
    problem ??= messageOf(error);
    return null;
  };
  const newest = await readOrigin(downloader, taskKey(spec), restore, signal).catch(recordProblem);
  for (const image of [newest, newest?.otherState]) {
    if (image == null || image.manifest.files.length === 0) continue;
    const running = await continueImage(context, image).catch(recordProblem);
    if (running !== null) return { running, problem };
  }
  return { running: null, problem: problem ?? 'it is empty' };
}

function logCriuError({ spec, fencingToken, log }: ExecutionContext, error: unknown): void {
  const why = criuMessageOf(error);
  if (why !== undefined) log('info', 'criu-failed', { task: taskKey(spec), fencingToken, why });
}

/** Clears the task's folders, downloads an image of its memory, and restores the program from it. */
async function continueImage(
  context: StartContext,
  { checkpoint, manifest }: StoredCheckpoint,
): Promise<RunningProgram> {
  const { options, place, files, signal, addToLog } = context;
  const download = join(context.folders.root, 'download');
  const startMs = performance.now();
  await files.clear();
  const bytes = restoredBytes(manifest);
  await refuseOversizedData(0, options, bytes);
  await options.cache.freeUpSpace(bytes);
  await restoreFiles(options.downloader, manifest, download, signal);
  await files.adoptImage(download);
  const downloadedMs = performance.now();
  const facts = await readFacts(place.home);
  await verifyImageFitsNode(context, facts);
  const restoredFiles = await describeRestored(manifest, join(place.home, IMAGE_FOLDER));
  const { connections, credentials } = facts;
  const relay = await openCredentialsRelay(context.access, credentials);
  const { environment } = buildInvocation(context, relay);
  const process = await SuspendableProcess.restore(place, files, facts, signal, environment).catch((error) => {
    relay.close();
    throw error;
  });
  const times = {
    downloadMs: Math.round(downloadedMs - startMs),
    restoreMs: Math.round(performance.now() - downloadedMs),
  };
  options.log('info', 'task-restored', { task: taskKey(options.spec), fencingToken: options.fencingToken, ...times });
  // Each run counts its executions from 1.
  const { run } = parseTaskKey(manifest.task);
  const earlier =
    run === options.spec.run
      ? `The log of execution ${checkpoint.fencingToken} has its earlier output.`
      : `Its earlier output belongs to run ${run}, and is not in the logs of this run.`;
  addToLog(`The program continues from its image. ${earlier}`);
  if (connections > 0) addToLog(`The move to this node has closed ${countText(connections, 'idle TCP connection')}.`);
  return { process, relay, image: { checkpoint, manifest, files: restoredFiles } };
}

/** Throws if the CPU, the data, or a file that the program uses differs from when the image was made. */
async function verifyImageFitsNode({ options, cpu, data, user }: StartContext, facts: ImageFacts): Promise<void> {
  if (facts.cpu !== cpu) throw new Error('it needs another CPU');
  const changedUrl = options.spec.data.find((_, index) => facts.dataVersions[index] !== data[index]?.version);
  if (changedUrl !== undefined) throw new Error(`the data ${changedUrl} has changed`);
  const changedFile = await findChangedFile(facts.outsideFiles, user);
  if (changedFile !== null) throw new Error(`the program uses ${changedFile}, which differs on this node`);
}

async function startNew(context: StartContext): Promise<RunningProgram> {
  const { place, files, signal } = context;
  await files.clear();
  await context.fillWorkFolder();
  if (place.user !== null) await changeOwner("the task's folders", [context.folders.workFolder], place.user);
  await files.recordProvided(signal);
  signal.throwIfAborted();
  const relay = await openCredentialsRelay(context.access, null);
  const process = await SuspendableProcess.start(place, files, buildInvocation(context, relay)).catch((error) => {
    relay.close();
    throw error;
  });
  return { process, relay, image: null };
}

function buildInvocation({ options, user, path, environmentWith }: StartContext, relay: CredentialsRelay): Invocation {
  const given = environmentWith(relay.access);
  // A task's own PATH takes precedence, as it does for other tasks.
  const variables = path === undefined || given.PATH !== options.processPath ? given : { ...given, PATH: path };
  const { work, workdir } = options.spec;
  const command = work.kind === 'process' ? work.command : [];
  const setup = workdir?.setup;
  const environment = processEnvironment(user, `${VISIBLE_HOME}/work`, {
    // In a rehearsal, the task has no user of its own, and would get the folders of its node.
    HOME: `${VISIBLE_HOME}/work`,
    TMPDIR: '/var/tmp',
    ...variables,
    ...(setup === undefined ? {} : venvVariables(VISIBLE_HOME, variables.PATH)),
    SYNKTI_FENCING_TOKEN_FILE: FENCING_TOKEN_FILE,
  });
  return {
    command: setup === undefined ? command : ['sh', '-c', SETUP_SCRIPT, 'sh', setup, ...command],
    environment: { ...environment, ...WITHOUT_NODE_MARKS },
  };
}

/** Creates the object that dumps the program's memory and saves each dump as a checkpoint. */
function createImages(context: StartContext, { process, relay, image }: RunningProgram): Images {
  const { options, folders, files, cpu, data, signal } = context;
  const { spec, fencingToken, cache, log } = options;
  const checkpoints = new Checkpoints({
    ...options,
    ...folders,
    task: spec,
    workFolder: folders.home,
    // Without a marker, each checkpoint also keeps the one before it, which is the older image.
    markerPath: join(folders.root, 'no-marker'),
    checkpointFolder: join(folders.home, IMAGE_FOLDER),
    origin: image && { ...image, isConfirmed: false, otherState: null },
    restored: image?.files ?? [],
    onSkipped() {},
  });
  return new Images({
    home: folders.home,
    process,
    files,
    checkpoints,
    facts: { cpu, dataVersions: data.map(({ version }) => version), credentials: relay.address },
    intervalMs: spec.checkpoint?.intervalMs ?? null,
    freeUpSpace: cache.freeUpSpace,
    onDumped: (dump) => log('info', 'task-dumped', { task: taskKey(spec), fencingToken, ...dump }),
    onFailed: (error) => logCriuError(options, error),
    signal,
  });
}
