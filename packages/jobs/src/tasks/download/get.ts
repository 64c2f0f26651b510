/** Downloads one set of files of a task, or of all tasks of an array. Only the way to list them differs between the sets. */

import { AwsFailure } from '@synkti/aws/explain';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { readKeptSummary, withKeptSave } from '@synkti/aws/tasks/kept';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal, stateText, type TaskView } from '@synkti/aws/tasks/view';
import { whyOutputLost } from '@synkti/core/stored/tasks/records';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { findCredentials } from '@synkti/core/tasks/queue/files/credential-files';
import { leftOutText, NOTHING_KEPT } from '@synkti/core/tasks/queue/files/kept-files';
import type { PathList } from '@synkti/core/tasks/queue/files/path-list';
import { joinUnchanged, type UnchangedFiles } from '@synkti/core/tasks/queue/files/unchanged-files';
import { keptPrefix, outputPrefix } from '@synkti/core/tasks/queue/keys';
import { keepsCheckpoints } from '@synkti/core/tasks/queue/leases';
import { UserError } from '@synkti/core/text/user-error';
import { findTasks } from '../named-tasks.ts';
import { type Downloaded, type DownloadOptions, FolderDownload } from './download.ts';
import { hideDownload, hideReplaced, revealDownload } from './download-rules.ts';
import {
  type KeptSummary,
  type KeptWaitOptions,
  keptCommand,
  mayHaveKeptFiles,
  readKept,
  runName,
  sampleKept,
  waitForKeptFiles,
} from './kept-files.ts';
import { rescuedExecutions } from './left-behind.ts';
import {
  asSubfolders,
  foldersOf,
  listCheckpoint,
  listKept,
  listOutput,
  ObjectGone,
  type RemoteFolder,
} from './remote-files.ts';
import { refuseOtherValues, saveValues, VALUES_FILE, type ValuesByFolder } from './saved-values.ts';

export interface GetOptions extends Omit<DownloadOptions, 'bucket' | 'isAtomic' | 'folder'> {
  /** A function is called only once there is something to download. */
  readonly folder: string | (() => string);
  readonly cluster: string;
  readonly store: QueueStore;
  readonly reader: QueueReader;
  /** The ID of a task or an array, or `id.run`. */
  readonly name: string;
  readonly what: 'output' | 'checkpoint' | 'kept files' | 'rescued files';
  /** With this, the download waits for the files of a task that has just been canceled. */
  readonly waiting?: KeptWaitOptions;
}

/** Files of credentials in a folder of the bucket. */
export interface ExposedCredentials {
  readonly task: TaskView;
  readonly what: 'output' | 'kept files';
  readonly credentials: PathList;
  readonly prefix: string;
  /** True if the node has not recorded the files. Without them, readers would take the folder for incomplete. */
  readonly isWhole?: boolean;
}

interface FilesOfTask {
  readonly gaps?: readonly string[];
  readonly files: RemoteFolder;
  readonly kept?: KeptSummary;
  readonly exposure?: ExposedCredentials | undefined;
}

export interface GetResult extends Downloaded {
  readonly folder: string;
  readonly what: GetOptions['what'];
  /** Sentences on the rescues that are incomplete. */
  readonly gaps: readonly string[];
  /** The tasks whose files are in the folder. */
  readonly tasks: readonly TaskView[];
  /** The files of an output that the tasks did not write, with their paths in the folder. */
  readonly unchangedOutput: UnchangedFiles | null;
  /** The summaries of the tasks, if the files are kept ones. */
  readonly kept: readonly KeptSummary[];
  readonly exposures: readonly ExposedCredentials[];
  /** This is a warning if a rule that may be the user's keeps the files out of submissions. */
  readonly hiddenNote: string | null;
  /** The other tasks of an array, each with a sentence that gives the reason. */
  readonly missing: readonly { readonly id: string; readonly why: string }[];
}

/** Each function lists the files of one task, or returns the reason why it has none. */
const FILE_SETS = {
  output: findOutput,
  checkpoint: findCheckpoint,
  'kept files': findKeptFiles,
  'rescued files': findRescuedFiles,
};

/** No task has files of the wanted kind. */
export class NoFiles extends UserError {
  gaps: GetResult['gaps'] = [];
}

/**
 * How often the download of a checkpoint is tried. A task that runs deletes old checkpoints. Each new attempt downloads
 * only the files that have changed.
 */
const MAX_ATTEMPTS = 5;

/**
 * Downloads the files of a task or an array into a folder. It also records a sweep's values there, and updates the
 * `.synktiignore` files of earlier downloads.
 *
 * @throws NoFiles, other UserErrors, AwsFailure, and errors of the SDK
 */
export async function getFiles(options: GetOptions): Promise<GetResult> {
  const { store, name, what, force } = options;
  let listed = await findFiles(options);
  if (what === 'rescued files' && listed.remote.files.length === 0)
    throw Object.assign(new NoFiles(`"${name}" has no rescued files.`), { gaps: listed.gaps });
  const folder = typeof options.folder === 'string' ? options.folder : options.folder();
  const download = new FolderDownload({ ...options, folder, bucket: store.bucket, isAtomic: what === 'checkpoint' });
  try {
    for (let attempt = 1; ; attempt++, listed = await findFiles(options)) {
      const { remote, values, ...found } = listed;
      if (!force) refuseOtherValues(folder, values);
      try {
        const downloaded = await download.download(remote);
        saveValues(folder, values);
        return { ...downloaded, ...found, folder, what, hiddenNote: updateIgnoreRules(folder, what, listed) };
      } catch (error) {
        const mayHaveSaved = what === 'checkpoint' && found.tasks.some(({ state }) => !isFinal(state));
        if (!(error instanceof ObjectGone && mayHaveSaved)) throw error;
        if (attempt < MAX_ATTEMPTS) continue;
        throw new AwsFailure(
          `"${name}" replaces its checkpoints faster than they download. Use a faster connection, or wait until it has ended.`,
        );
      }
    }
  } finally {
    download.close();
  }
}

/** Later submissions send outputs and checkpoints, but no other files. Returns the `hiddenNote`. */
function updateIgnoreRules(folder: string, what: GetOptions['what'], { remote, values }: Listed): string | null {
  const files = [...remote.files.map(({ path }) => path), ...remote.links.keys()];
  if (what === 'rescued files') hideDownload(folder);
  else if (what === 'kept files') hideReplaced(folder, files);
  else return revealDownload(folder, [...files, ...foldersOf(remote), ...(values.size > 0 ? [VALUES_FILE] : [])]);
  return null;
}

/** Returns the subfolder for a member of an array, which is its index. */
export const subfolderOf = ({ id }: TaskView): string => String(splitMemberId(id)?.index);

interface Listed extends Omit<GetResult, keyof Downloaded | 'hiddenNote' | 'folder' | 'what'> {
  readonly remote: RemoteFolder;
  readonly values: ValuesByFolder;
}

/** Lists the remote files of the named tasks as one folder, with the reason for each task that has none. */
async function findFiles(options: GetOptions): Promise<Listed> {
  const { name, what, store, signal, waiting } = options;
  const { tasks: picked, snapshot } = await findTasks(options, [name]);
  if ((what === 'kept files' || what === 'checkpoint') && waiting !== undefined) {
    await inParallel(picked, (task) => waitForKeptFiles(store, task, { ...waiting, signal, nowMs: snapshot.nowMs }));
  }
  const isArray = !picked.some(({ id, key }) => name === id || name === key);
  // The members that have an output, or will get one, lack nothing, so they must not be reported as missing.
  const candidates = what === 'kept files' && picked.some(mayHaveKeptFiles) ? picked.filter(mayHaveKeptFiles) : picked;
  const results = await inParallel(candidates, async (task) => ({ task, files: await FILE_SETS[what](task, options) }));
  const found = results.flatMap(({ task, files }) => (typeof files === 'string' ? [] : [{ task, ...files }]));
  const missing = results.flatMap(({ task, files }) =>
    typeof files === 'string' ? [{ id: task.id, why: files }] : [],
  );
  const [first] = found;
  if (first === undefined) {
    const article = what === 'output' ? 'an ' : what === 'checkpoint' ? 'a ' : '';
    const none = isArray ? `No task of the array "${name}" has ${article}${what}. ` : '';
    const hasKept = isArray && what === 'output' && (await sampleKept(store, picked)).some(({ files }) => files > 0);
    const orAll = hasKept ? `\nTo download the files that all its tasks left:\n  synkti tasks get ${name} --kept` : '';
    // The reasons are single lines, because they also appear in JSON.
    const why = missing[0]?.why.replace(/: (?=synkti [^:]*$)/, ':\n  ');
    throw new NoFiles(`${none}${why}${orAll}`);
  }
  const byIndex = new Map(found.map(({ task, files }) => [subfolderOf(task), files]));
  const tasks = found.map(({ task }) => task);
  const unchanged = joinUnchanged(
    tasks.map((task) => [isArray ? `${subfolderOf(task)}/` : '', task.lease?.output?.unchanged]),
  );
  const unchangedOutput = what === 'output' ? (unchanged ?? null) : null;
  const hasValues = isArray && what !== 'rescued files';
  const values = new Map(tasks.flatMap((task) => (hasValues && task.values ? [[subfolderOf(task), task.values]] : [])));
  const kept = found.flatMap((one) => one.kept ?? []);
  const exposures = found.flatMap(({ exposure }) => exposure ?? []);
  const remote = isArray ? asSubfolders(byIndex) : first.files;
  const gaps = found.flatMap((one) => one.gaps ?? []);
  return { remote, values, tasks, missing, unchangedOutput, kept, exposures, gaps };
}

/** Lists the output of a task, or returns the reason why it has none. */
async function findOutput(task: TaskView, { store }: GetOptions): Promise<FilesOfTask | string> {
  const { id, state, lease } = task;
  const orCheckpoint =
    (lease?.checkpoint?.bytes ?? 0) === 0 ? null : ' To download its last checkpoint, add --checkpoint.';
  const output = state === 'done' ? lease?.output : undefined;
  if (output !== undefined && output.files > 0) {
    const files = await listOutput(store, task, output);
    const location = { task, what: 'output', prefix: outputPrefix(task, output.fencingToken) } as const;
    return { files, exposure: exposureIn(files, { ...location, isWhole: output.credentials === undefined }) };
  }
  if (output !== undefined)
    return `Task "${id}" wrote no file into its output folder.${orCheckpoint ?? ''}${await keptFilesHint(store, task)}`;
  if (state !== 'done') {
    const next = isFinal(state) ? '' : ` To wait for it: synkti tasks follow ${id}`;
    return `Task "${id}" ${stateText(state)}, and only a task that is done has an output.${orCheckpoint ?? next}${await keptFilesHint(store, task)}`;
  }
  if (lease?.hasKeptFiles === true) return `Task "${id}" has no output folder.${await keptFilesHint(store, task)}`;
  const whyLost = whyOutputLost((await specOf(store, task))?.output, lease);
  if (whyLost !== null) {
    return `Task "${id}" kept no files, because ${whyLost}. To run it again:\n  synkti tasks retry ${id} --from-start`;
  }
  return `Task "${id}" kept no files, because it has no output folder. Submit it again with --output FOLDER.`;
}

/** Returns a sentence that offers the kept files of a task, or an empty text if it has none. */
async function keptFilesHint(store: QueueStore, task: TaskView): Promise<string> {
  const [kept] = await sampleKept(store, [task]);
  // The node of a canceled task may still be uploading.
  return kept === undefined && task.lease?.keepsFiles !== true
    ? ''
    : ` To download the files that it left: ${keptCommand(runName(task), task.state)}`;
}

/** Describes the files of a remote folder whose names suggest credentials, or returns undefined if there are none. */
function exposureIn(
  { files }: RemoteFolder,
  location: Omit<ExposedCredentials, 'credentials'>,
): ExposedCredentials | undefined {
  const credentials = findCredentials(files.map(({ path }) => path));
  return credentials && { ...location, credentials };
}

/** Lists the kept files of a task, or returns the reason why it has none. */
async function findKeptFiles(task: TaskView, { store }: GetOptions): Promise<FilesOfTask | string> {
  const { id, run, state, lease } = task;
  const kept = await readKept(store, task);
  if (kept !== null) {
    const files = await listKept(store, kept);
    return { files, kept, exposure: exposureIn(files, { task, what: 'kept files', prefix: kept.prefix }) };
  }
  if (!mayHaveKeptFiles(task)) {
    const orOutput =
      state === 'done' && lease?.output !== undefined ? ' To download its output, leave out --kept or --failed.' : '';
    const orEarlier = run === 1 ? '' : ` For an earlier run, name it, such as ${id}.${run - 1}.`;
    return `Task "${id}" ${stateText(state)}, and has no kept files.${orOutput}${orEarlier}`;
  }
  const orCheckpoint = lease?.checkpoint == null ? '' : ' To download its last checkpoint, use --checkpoint instead.';
  return `Task "${id}" has no kept files: it left none, they were deleted, or its node was lost.${orCheckpoint}`;
}

/**
 * Lists what nodes have rescued at the interruptions of a task, with one subfolder for each execution. A node uploads the
 * summary last, so files can be there without it.
 */
async function findRescuedFiles(task: TaskView, { store, name }: GetOptions): Promise<FilesOfTask | string> {
  const [folders, gaps] = [new Map<string, RemoteFolder>(), [] as string[]];
  for (const { fencingToken } of rescuedExecutions(task)) {
    const summary = await readKeptSummary(store, task, fencingToken);
    const remote = await listKept(store, {
      ...(summary ?? NOTHING_KEPT),
      task,
      prefix: keptPrefix(task, fencingToken),
    });
    const path = `execution-${fencingToken}`;
    if (remote.files.length > 0) folders.set(path, remote);
    const isCutShort = summary === null && remote.files.length > 0;
    const lacks = isCutShort ? ['Its node has not finished the upload.'] : (summary?.leftOut.map(leftOutText) ?? []);
    const shown = task.array === name ? `${subfolderOf(task)}/${path}` : path;
    for (const text of lacks) gaps.push(`The rescue of ${shown} is incomplete. ${text}`);
  }
  return folders.size + gaps.length === 0
    ? `Task "${task.id}" has no rescued files.`
    : { files: asSubfolders(folders), gaps };
}

/** Lists the last checkpoint of a task, or returns the reason why it has none. */
async function findCheckpoint(task: TaskView, options: GetOptions): Promise<FilesOfTask | string> {
  const { store, reader } = options;
  const { id, state, lease } = task;
  if (state === 'done' && !keepsCheckpoints(lease?.output)) {
    const hint = lease?.output === undefined ? '' : ' To download its output, leave out --checkpoint.';
    return `Task "${id}" is done, so its checkpoints are deleted.${hint}`;
  }
  const checkpoint = (await withKeptSave(store, task)).lease?.checkpoint ?? (await specOf(store, task))?.resume ?? null;
  if (checkpoint === null)
    return `Task "${id}" ${stateText(state)}, and has saved no checkpoint.${await keptFilesHint(store, task)}`;
  try {
    return { files: await listCheckpoint(store, checkpoint) };
  } catch (error) {
    if (!(error instanceof ObjectGone)) throw error;
    const now = isFinal(state)
      ? task
      : ((await reader.read([task.key])).tasks.find(({ key }) => key === task.key) ?? task);
    const hasChanged = now.state !== state || now.lease?.checkpoint?.manifest !== lease?.checkpoint?.manifest;
    return hasChanged ? findCheckpoint(now, options) : `The last checkpoint of task "${id}" was deleted.`;
  }
}
