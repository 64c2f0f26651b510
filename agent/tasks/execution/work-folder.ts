/**
 * The contents of an execution's working folder. The workdir, the setup, local data, and the results of other tasks provide
 * them, a checkpoint adds to them, and the task changes them.
 * This class fills the folder in that order, and knows which files are the task's own.
 */

import { lstatSync } from 'node:fs';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Overlay } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { discardedText } from '@synkti/core/tasks/queue/files/discarded-files';
import { isAtOrBelow, toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { keepsOtherFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { OWN_FOLDER } from '@synkti/core/tasks/queue/files/run-layout';
import {
  checkpointPathOf,
  hasAutomaticCheckpoints,
  isProjectTask,
  outputPathOf,
} from '@synkti/core/tasks/queue/files/task-folders';
import type { CheckpointRef, TaskSpec, Workdir } from '@synkti/core/tasks/queue/task';
import { isAfterSuccess, type KeepReason } from '@synkti/core/tasks/worker/port';
import type { WrittenFile } from '@synkti/core/tasks/written-files';
import { SECOND_MS } from '@synkti/core/units';
import type { CheckpointsOptions } from '../checkpoint/checkpoint.ts';
import type { Extras } from '../checkpoint/extras.ts';
import type { CheckpointOrigin } from '../checkpoint/origin.ts';
import { describeRestored } from '../checkpoint/restore.ts';
import { RestoredRows } from '../checkpoint/restored-rows.ts';
import { CLOCK_TICK_MS } from '../checkpoint/staging.ts';
import { Baseline, isBytecodeCache } from '../files/baseline.ts';
import { type FileInfo, NS_PER_MS } from '../files/file-info.ts';
import { readRegularFile } from '../files/open-folder.ts';
import {
  correctFutureTimes,
  type FileTimes,
  folderTimes,
  setTimes,
  shiftToJustBefore,
} from '../files/provided-times.ts';
import { isHidden, type Skips, scanFolder } from '../files/scan.ts';
import type { PreparedWorkdir } from '../inputs/workdir.ts';
import { skipsVirtualEnvironments } from '../output/environments.ts';
import { FileKeeper, type FileSelection, type KeptSource, readKeptSoFar } from '../output/kept-files.ts';
import { type ProvidedFiles, readProvidedFiles, saveOutput } from '../output/output.ts';
import type { Mount } from '../output/output-links.ts';
import { storedPathsNote } from '../output/stored-paths.ts';
import { changeOwner } from '../program/task-users.ts';
import { provideData } from './data-links.ts';
import { type ExecutionFolders, rejectLinks, type TaskFolders } from './execution-folders.ts';
import type { ExecutionInputs } from './execution-inputs.ts';
import type { ExecutionContext } from './execution-options.ts';
import { createExtras, outsideSources } from './outside-files.ts';
import { findOrigin, isOfWorkFolder, restoreOrigin, withResumeArguments } from './restore-state.ts';
import { applyResultLayers, noteShadowedOutputs } from './result-layers.ts';

export type InitialState = Pick<CheckpointsOptions, 'origin' | 'restored' | 'preparedMs' | 'baseline' | 'overlay'> & {
  readonly rows: RestoredRows;
};

export interface KeepRequest {
  readonly reason: KeepReason;
  readonly byMs: number;
  readonly checkpoint?: CheckpointRef;
}

/**
 * The most modification times that a checkpoint stores. A workdir has at most this many files, and a checkpoint need
 * not grow by those of large data too.
 */
const MAX_STORED_TIMES = 20_000;
/** A look for files to keep ends after this many entries, because a drain waits for it. */
const MAX_PROBED_ENTRIES = 1_000;

const MAX_LOCALE_BYTES = 100;

const ALL: Skips = () => true;

const isMove = (reason: KeepReason): boolean => reason === 'interruption' || reason === 'move';

export class WorkFolder {
  readonly extras: Extras;
  readonly #options: ExecutionContext;
  readonly #folders: ExecutionFolders & TaskFolders;
  readonly #inputs: ExecutionInputs;
  readonly #signal: AbortSignal;
  readonly #keeper: FileKeeper;
  /** A cancellation can follow a success, so each has its own upload. */
  readonly #successKeeper: FileKeeper;
  #providedOutput: ProvidedFiles = new Map();
  /** The modification times of the user's files. */
  #times: FileTimes = new Map();
  /** Those that come from the workdir, as the user's machine had them. */
  #archived: FileTimes = new Map();
  /** The paths of the files that come from the user's machine. */
  #sent: ReadonlySet<string> = new Set();
  #noted: Promise<void> | undefined;
  /** The corrected times of the files whose modification times lay in the future. */
  #corrected: FileTimes = new Map();
  #origin: CheckpointOrigin | null = null;
  #rows: RestoredRows | undefined;
  /**
   * The provided files. It is null for a task with `suspend`, whose program runs the setup itself, and keeps its own
   * list.
   */
  #baseline: Baseline | null = null;
  #overlay: Omit<Overlay, 'deleted'> | null = null;
  /** What the program needs at the end of its command to resume from the restored files. */
  addedArguments: readonly string[] = [];
  /** For a task with `suspend`, returns the raw paths of the provided files that are untouched. */
  listUntouched: (() => Promise<ReadonlySet<string>>) | null = null;

  constructor(
    options: ExecutionContext,
    folders: ExecutionFolders & TaskFolders,
    inputs: ExecutionInputs,
    signal: AbortSignal,
  ) {
    this.#options = options;
    this.#folders = folders;
    this.#inputs = inputs;
    this.#signal = signal;
    this.extras = createExtras(options.spec, folders, options.note);
    this.#keeper = new FileKeeper({ ...options, home: folders.home });
    this.#successKeeper = new FileKeeper({ ...options, home: folders.home, isAfterSuccess: true });
  }

  /** Adds the data, the results of other tasks, and the links to the copy of the user's folder, and sets the times. */
  async complete(copy: PreparedWorkdir | null): Promise<void> {
    const { workFolder, outputFolder } = this.#folders;
    const { spec } = this.#options;
    if (copy === null) return;
    const archived = copy.times;
    const dataOptions = { ...this.#options, ...this.#folders, cached: this.#inputs.cachedFolders };
    const dataTimes = await provideData(dataOptions);
    const layerOptions = { ...dataOptions, sent: new Map([...archived, ...dataTimes]) };
    const resultTimes = await applyResultLayers(layerOptions);
    await noteShadowedOutputs(layerOptions);
    await createProjectLinks(
      workFolder,
      spec.workdir?.links ?? [],
      (path) => archived.has(path) && !resultTimes.has(path),
    );
    const nowUs = Date.now() * 1_000;
    // As in `restore`, which learns only later what an automatic checkpoint is of.
    const isEdited = sourceOf(spec) !== null && checkpointPathOf(spec) !== '.' && !hasAutomaticCheckpoints(spec);
    const given = new Map([
      ...(isEdited ? shiftToJustBefore(archived, nowUs) : archived),
      ...dataTimes,
      ...resultTimes,
    ]);
    this.#corrected = correctFutureTimes(given, nowUs);
    const times = new Map([...given, ...this.#corrected]);
    await setTimes(workFolder, new Map([...times, ...folderTimes(times)]));
    this.#times = times;
    this.#archived = new Map([...archived].filter(([path]) => !resultTimes.has(path)));
    this.#sent = new Set([...layerOptions.sent.keys()].filter((path) => !resultTimes.has(path)));
    if (outputFolder !== workFolder) this.#providedOutput = await readProvidedFiles(outputFolder, workFolder);
  }

  /** Creates the checkpoint folder, and restores the task's checkpoint into it if there is one. */
  async restore(visible: TaskFolders): Promise<void> {
    const { spec } = this.#options;
    const { workFolder, checkpointFolder } = this.#folders;
    const path = checkpointPathOf(spec);
    if (path !== undefined) await rejectLinks(workFolder, path);
    const options = {
      ...this.#options,
      folders: this.#folders,
      dataBytes: this.#inputs.dataBytes,
      signal: this.#signal,
    };
    const { origin, addedArguments } = withResumeArguments(options, await findOrigin(options));
    this.addedArguments = addedArguments;
    // The user can have edited a file before the old task's last save. Only a checkpoint of `.` knows which files those are.
    if (origin !== null && sourceOf(spec) !== null && hasAutomaticCheckpoints(spec) && !isOfWorkFolder(spec, origin))
      await setTimes(workFolder, shiftToJustBefore(this.#archived, Date.now() * 1_000));
    const mayBeWhole = path === '.' || hasAutomaticCheckpoints(spec);
    const overlay = mayBeWhole ? this.#describeOverlay(origin?.manifest.details.overlay, visible) : null;
    this.#baseline = await Baseline.read(workFolder, {
      overlay: overlay ?? undefined,
      dated: new Set([...this.#times.keys()].map(toRaw)),
      ignores: this.#ignores,
    });
    [this.#origin, this.#overlay] = [origin, overlay];
    if (origin !== null) await restoreOrigin(options, origin, overlay?.places ?? []);
    if (origin !== null) this.extras.restore(origin.manifest.details);
    await mkdir(checkpointFolder, { recursive: true });
  }

  get hasRestoredFiles(): boolean {
    return (this.#origin?.manifest.files.length ?? 0) > 0;
  }

  /** Gives the folders to the task's user. From then on, each change is the task's. */
  async handOver(user: number | null): Promise<InitialState> {
    const { workFolder, markerFolder, checkpointFolder } = this.#folders;
    const [origin, baseline, overlay] = [this.#origin, this.#baseline, this.#overlay];
    if (user !== null) {
      await baseline?.ignoring(() => changeOwner("the task's folders", [workFolder, markerFolder], user));
    }
    const whole = baseline && overlay && { baseline, overlay };
    // Otherwise, the task's first write could leave a file's times as they are.
    if (whole !== null || outputPathOf(this.#options.spec) === '.') await sleep(CLOCK_TICK_MS);
    const isWhole = origin !== null && isOfWorkFolder(this.#options.spec, origin);
    const options = isWhole ? { followsLinks: false, skips: await this.#skipsProvided() } : {};
    const saved = { workFolder, checkpointFolder: isWhole ? workFolder : checkpointFolder };
    const restored = origin ? await describeRestored(origin.manifest, saved.checkpointFolder, options) : [];
    this.#rows = new RestoredRows(origin?.manifest.details.growing ?? [], saved, this.extras.home);
    return { origin, restored, rows: this.#rows, preparedMs: Date.now(), ...whole };
  }

  /** Uploads the output folder. All of the task's processes must have ended. */
  async saveOutput(prefix: string, visible: TaskFolders): ReturnType<typeof saveOutput> {
    const { spec, note, uploader } = this.#options;
    const folders = this.#folders;
    const isWhole = folders.outputFolder === folders.workFolder;
    const skipsProvided = isWhole ? await this.#skips().catch(() => this.#ignores) : () => false;
    const examine = async (files: readonly FileInfo[]): Promise<void> => {
      const text = await storedPathsNote(files, folders.home, visible.workFolder);
      if (text !== null) note(text);
    };
    const saved = await saveOutput({
      home: folders.home,
      folder: folders.outputFolder,
      visibleFolder: visible.outputFolder,
      mounts: this.#mounts(visible, ['checkpointFolder', 'workFolder']),
      providedFiles: this.#providedOutput,
      skips: withoutEnvironments(spec, folders.outputFolder, skipsProvided),
      ...(isProjectTask(spec) && { examine }),
      prefix,
      uploader,
      progress: this.#options,
      signal: this.#signal,
    });
    if (!saved.ok) return saved;
    const { fileCount, unchanged } = saved.value;
    // If the output has no new files, the task's other files are kept, so no note may call them discarded.
    if (fileCount > unchanged.length) await this.#noteDiscarded();
    else if (fileCount > 0 && checkpointFolderOf(spec) !== undefined && !hasAutomaticCheckpoints(spec)) {
      note(
        `The output lacks new files, so the checkpoint is kept. To download it: synkti tasks get ${spec.id} --checkpoint`,
      );
    }
    return saved;
  }

  /**
   * Uploads the task's files that no output has: see `FileKeeper.keep`.
   * @param visible is null if the program never started. The folder may then even be that of another task.
   */
  keep({ reason, byMs, checkpoint }: KeepRequest, visible: TaskFolders | null): Promise<void> {
    const select = async (): Promise<FileSelection> => ({
      sources: visible === null ? [] : await this.#keptSources(reason, visible),
      ...(isMove(reason) && { earlier: await readKeptSoFar(this.#options) }),
    });
    const keeper = isAfterSuccess(reason) ? this.#successKeeper : this.#keeper;
    return keeper.keep(select, byMs, reason === 'cancel' ? { ...(checkpoint && { checkpoint }) } : null);
  }

  /**
   * Returns false if the task has written nothing that is kept beside its output and checkpoint folders. It never rejects.
   * @param isHurried if true, it does not examine the working folder, which can take seconds
   */
  async mayHaveOtherFiles(isHurried: boolean): Promise<boolean> {
    if (isHurried && keepsOtherFiles(this.#options.spec)) return true;
    const sources = await this.#keptSources('done', this.#folders).catch(() => null);
    for (const { folder, home, skips } of sources ?? []) {
      let count = 0;
      const skipsLater: Skips = (rawPath) =>
        count > MAX_PROBED_ENTRIES || skips(rawPath) || ++count > MAX_PROBED_ENTRIES;
      const scanned = await scanFolder(folder, home, { followsLinks: false, skips: skipsLater });
      if (!scanned.ok || scanned.value.files.size > 0 || count > MAX_PROBED_ENTRIES) return true;
    }
    return sources === null;
  }

  async #keptSources(reason: KeepReason, visible: TaskFolders): Promise<KeptSource[]> {
    const { spec } = this.#options;
    const { home, workFolder: folder } = this.#folders;
    const skips = await keptPartOf(spec, reason, folder, () => this.#skips());
    const mounts = this.#mounts(visible, ['checkpointFolder', 'outputFolder']);
    const inside = skips === null ? [] : [{ home, folder, visibleFolder: visible.workFolder, mounts, skips }];
    const isSaved: Skips = (rawPath) => isMove(reason) && this.extras.savedInHome.has(rawPath);
    return [...inside, ...outsideSources(spec, this.#folders, isSaved)];
  }

  /** Resolves when the folder can be deleted. */
  async close(): Promise<void> {
    this.#rows?.close();
    await Promise.all([this.#keeper.close(), this.#successKeeper.close(), this.#noted]);
  }

  /** Lists the task's own files, those nearest to the top first. */
  readonly listWritten = async (): Promise<WrittenFile[]> => {
    const { workFolder } = this.#folders;
    const skips = withoutEnvironments(this.#options.spec, workFolder, await this.#skips());
    const scanned = await scanFolder(workFolder, workFolder, { followsLinks: false, skips, name: 'working folder' });
    if (!scanned.ok) throw new Error(scanned.error.reason);
    return [...scanned.value.files.values()].flatMap(({ path, bytes, createdNs, changedNs, modifiedNs }) => {
      // A new mode or a hard link touches a file too.
      if (Math.abs(Number(modifiedNs / 1_000n) - (this.#times.get(path) ?? Number.NaN)) <= 1) return [];
      const [createdMs, changedMs] = [Number(createdNs / NS_PER_MS), Number(changedNs / NS_PER_MS)];
      return { path, bytes, createdMs, changedMs, replacesSent: this.#sent.has(path) };
    });
  };

  /** Names the files that the task wrote outside its output folder, those nearest to the top first. It never rejects. */
  async #noteDiscarded(): Promise<void> {
    const { spec, note } = this.#options;
    const { workFolder } = this.#folders;
    if (outputPathOf(spec) === '.' || keepsOtherFiles(spec)) return;
    const skips = await keptPartOf(spec, 'empty-output', workFolder, () => this.#skips()).catch(() => null);
    const scanned = skips && (await scanFolder(workFolder, workFolder, { followsLinks: false, skips }));
    // The scan lists the files of a folder before its subfolders.
    if (scanned?.ok && scanned.value.files.size > 0) note(discardedText([...scanned.value.files.keys()]));
  }

  /** Notes a missing locale, and the versions that the program has used. */
  noteAfterEnd(hasStarted: boolean, isDone: boolean): Promise<void> {
    const { spec, note } = this.#options;
    const { markerFolder, home } = this.#folders;
    const reported = this.#inputs.versions.finish(isDone && spec.suspend === true ? join(home, 'python') : null);
    this.#noted = Promise.all([reported, hasStarted ? missingLocaleNotes(markerFolder) : []]).then(([, notes]) =>
      notes.forEach(note),
    );
    return this.#noted;
  }

  /**
   * Matches what is never the task's own: bytecode caches, and the repository of `--git`. Git rewrites its index even
   * in commands that only read.
   */
  readonly #ignores: Skips = (rawPath) =>
    isBytecodeCache(rawPath) || (rawPath === '.git' && this.#options.spec.requires?.includes('git') === true);

  #mounts(visible: TaskFolders, names: readonly (keyof TaskFolders)[]): Mount[] {
    return names.map((name) => ({ folder: this.#folders[name], visibleFolder: visible[name] }));
  }

  /** Returns a filter that leaves the files which the task has written. Its stdout is none of them. */
  async #skips(): Promise<Skips> {
    const skipsProvided = await this.#skipsProvided();
    return (rawPath) => rawPath === OWN_FOLDER || skipsProvided(rawPath);
  }

  /**
   * Returns a filter that skips the provided files which the task has not touched, and those that are never its own.
   */
  async #skipsProvided(): Promise<Skips> {
    if (this.#baseline !== null) return this.#baseline.skipsFor(await this.#baseline.refresh());
    const untouched = await this.listUntouched?.();
    return (rawPath) => untouched?.has(rawPath) === true || this.#ignores(rawPath);
  }

  /**
   * Describes the provided files for a checkpoint of the whole working folder. They keep one modification time in all
   * executions, so that the results of earlier executions do not look outdated. With another workdir, those results are
   * outdated.
   */
  #describeOverlay(earlier: Overlay | undefined, visible: TaskFolders): Omit<Overlay, 'deleted'> {
    const source = this.#options.spec.workdir?.sha256 ?? null;
    const secondUs = (Math.floor(Date.now() / SECOND_MS) - 1) * 1_000_000;
    // The setup has run after the user's last edit.
    const nowUs = [...this.#times.values()].reduce((last, us) => Math.max(last, us + 1), secondUs);
    const corrected = [...this.#corrected]
      .slice(0, MAX_STORED_TIMES)
      .map(([path, modifiedUs]) => ({ path: toRaw(path), modifiedUs }));
    const times = earlier?.source === source ? (earlier.times ?? []) : corrected;
    return {
      source,
      providedUs: earlier?.source === source ? earlier.providedUs : nowUs,
      ...(times.length > 0 && { times }),
      places: [dirname(visible.workFolder), ...this.#inputs.cachedFolders].map(toRaw),
    };
  }
}

/** A task with `suspend` has no checkpoint folder. */
const checkpointFolderOf = (spec: TaskSpec): string | undefined =>
  spec.suspend === true ? undefined : checkpointPathOf(spec);

const rawPathsOf = (...paths: (string | undefined)[]): string[] =>
  paths.flatMap((path) => (path === undefined ? [] : toRaw(path)));

/**
 * Extends a filter to skip virtual environments, which are not results of `synkti run`. A checkpoint keeps them,
 * because the resumed program expects them.
 */
function withoutEnvironments(spec: TaskSpec, scanned: string, skips: Skips): Skips {
  if (!isProjectTask(spec)) return skips;
  const isEnvironment = skipsVirtualEnvironments(scanned);
  return (rawPath) => skips(rawPath) || isEnvironment(rawPath);
}

/**
 * Returns the filter for the part of the working folder that is kept, or null if none is: see core/tasks/queue/files/kept-files.ts.
 * @param provided returns a filter that skips what the task has not written
 */
async function keptPartOf(
  spec: TaskSpec,
  reason: KeepReason,
  workFolder: string,
  provided: () => Promise<Skips>,
): Promise<Skips | null> {
  const [output, checkpoint] = [outputPathOf(spec), checkpointFolderOf(spec)];
  const isMoving = isMove(reason);
  const hasNamed = reason === 'failure' || reason === 'cancel' || reason === 'interruption';
  const hasOthers = reason === 'empty-output' || (keepsOtherFiles(spec) && !(isMoving && checkpoint === '.'));
  if (!hasNamed && !hasOthers) return null;
  const skipsProvided = await provided();
  const named = rawPathsOf(output, checkpoint);
  const isOnPath = (rawPath: string) => named.some((top) => isAtOrBelow(rawPath, top) || isAtOrBelow(top, rawPath));
  // As in a checkpoint, the working folder itself counts without the provided files.
  const skipsRest = named.includes('.') ? skipsProvided : ALL;
  const skipsUnnamed: Skips = hasNamed ? (rawPath) => !isOnPath(rawPath) && skipsRest(rawPath) : ALL;
  // Beside an output, users expect a checkpoint folder to be deleted.
  const apart = output === undefined ? [] : named;
  const isEnvironment = skipsVirtualEnvironments(workFolder);
  // The working folder can be the home folder too, in which programs keep their tokens under hidden names.
  const skipsOthers: Skips = hasOthers
    ? (rawPath) => skipsProvided(rawPath) || isHidden(rawPath) || apart.includes(rawPath) || isEnvironment(rawPath)
    : ALL;
  const saved = rawPathsOf(checkpoint);
  return withoutEnvironments(
    spec,
    workFolder,
    (rawPath) =>
      (isMoving && (saved.includes(rawPath) || skipsProvided(rawPath))) ||
      (skipsUnnamed(rawPath) && skipsOthers(rawPath)),
  );
}

/**
 * Creates the symbolic links of the workdir, because an archive has only files. They are relative, because the working
 * folder has another path in a container. What a setup or another task has put in the place of a link, or of a folder
 * above it, stays.
 * @param isCopy true for a file that the archive has in the place of a link
 */
async function createProjectLinks(
  workFolder: string,
  links: NonNullable<Workdir['links']>,
  isCopy: (path: string) => boolean,
): Promise<void> {
  for (const { path, target } of links) {
    const linkPath = join(workFolder, path);
    try {
      await rejectLinks(workFolder, dirname(path));
      await mkdir(dirname(linkPath), { recursive: true });
    } catch {
      continue;
    }
    if (isCopy(path)) await rm(linkPath, { force: true });
    if (lstatSync(linkPath, { throwIfNoEntry: false }) === undefined)
      await symlink(relative(dirname(linkPath), join(workFolder, target)) || '.', linkPath);
  }
}

/** Returns a note if packages/node-scripts/run/start.sh has found that the node lacks the user's locale. It never rejects. */
async function missingLocaleNotes(markerFolder: string): Promise<string[]> {
  // The task has written the file, so only a locale's name may pass from it into a note.
  const name = String(await readRegularFile(`${markerFolder}/missing-locale`, MAX_LOCALE_BYTES).catch(() => ''));
  if (!/^[a-z]{2,3}_[A-Z]{2}[\w.@-]*$/.test(name)) return [];
  return [
    `The node lacks your locale ${name}, so the program used a neutral one with UTF-8. It may sort text, and write numbers and dates, differently. To see whether that matters, run it on your machine with LC_ALL=C.UTF-8.`,
  ];
}
