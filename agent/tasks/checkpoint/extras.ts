/**
 * What a checkpoint has beside its folder: the task's reported result, and the files in its home folder. Both are small, so their
 * contents are in the checkpoint's details.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isLog, type OpenMode } from '@synkti/core/tasks/open-files';
import type { CheckpointDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { isCredentialFile } from '@synkti/core/tasks/queue/files/credential-files';
import { toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { pathsText } from '@synkti/core/tasks/queue/files/path-list';
import { MAX_RESULT_BYTES } from '@synkti/core/tasks/queue/reports/result-file';
import { MIB } from '@synkti/core/units';
import { type FileInfo, isUnchanged, toFileInfo, totalBytes } from '../files/file-info.ts';
import { setTime } from '../files/open-folder.ts';
import { type Skips, scanFolder } from '../files/scan.ts';
import { type FolderPaths, TaskFolder } from '../files/task-folder.ts';
import { wasJustChanged } from './staging.ts';
import { readIn } from './task-files.ts';

export interface ExtrasOptions {
  readonly resultPath: string;
  /** The task's home folder, with the folder of the agent that contains it. */
  readonly home: FolderPaths;
  /** Matches the entries of the home folder that would not become kept files. It is null if none would. */
  readonly skipsInHome: Skips | null;
  readonly note: (text: string) => void;
}

const MAX_HOME_BYTES = 8 * MIB;
const MAX_HOME_FILES = 1_000;

const topOf = (path: string): string => path.replace(/\/.*/s, '');

export class Extras {
  readonly home: FolderPaths;
  /** The raw names of the entries of the home folder that the latest snapshot has. */
  savedInHome: ReadonlySet<string> = new Set();
  /** The time up to which the restored checkpoint has the reported work, if that is known. */
  savedMs: number | undefined;
  readonly #options: ExtrasOptions;
  /** The contents that the latest snapshot has, in Base64. */
  #contents = new Map<bigint, FileInfo & { readonly content: string }>();
  readonly #named = new Set<string>();

  constructor(options: ExtrasOptions) {
    this.#options = options;
    this.home = options.home;
  }

  /** None of the task's processes may be running yet. */
  restore({ result, resultUs, home = [] }: CheckpointDetails): void {
    const write = (path: string, content: string, mode: number): void => {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, content, { encoding: 'base64', flag: 'wx' });
      chmodSync(path, mode);
    };
    // The user of an image does not own the file. Nobody else can enter its folder.
    if (result !== undefined) {
      write(this.#options.resultPath, result, 0o666);
      // The time tells live-curves.ts that this is no new report.
      setTime(this.#options.resultPath, resultUs ?? 0);
    }
    this.savedMs = result === undefined ? 0 : resultUs && resultUs / 1_000;
    for (const { path, content, mode, modifiedUs } of home) {
      write(join(this.home.checkpointFolder, path), content, mode);
      setTime(join(this.home.checkpointFolder, path), modifiedUs);
    }
    this.savedInHome = new Set(home.map(({ path }) => toRaw(topOf(path))));
  }

  /**
   * Lists the files of the home folder that fit into a checkpoint, and names the others in a note. A subfolder is saved as a whole
   * or not at all, because a program would take a part of a download for all of it.
   */
  async listHome(): Promise<FileInfo[]> {
    const { skipsInHome, note } = this.#options;
    if (skipsInHome === null) return [];
    const [counts, lacking] = [new Map<string, number>(), new Set<string>()];
    const skips: Skips = (rawPath) => {
      const top = topOf(rawPath);
      if (lacking.has(top) || skipsInHome(rawPath)) return true;
      counts.set(top, (counts.get(top) ?? 0) + 1);
      if (Math.max(counts.size, counts.get(top) ?? 0) > MAX_HOME_FILES) lacking.add(top);
      return lacking.has(top);
    };
    const scanned = await scanFolder(this.home.checkpointFolder, this.home.workFolder, { followsLinks: false, skips });
    if (!scanned.ok) return [];
    const { files, symlinks, escapedNames } = scanned.value;
    // The links at the top lead to the user's own home, in a local task.
    for (const [path, { rawPath }] of symlinks) if (path.includes('/')) lacking.add(topOf(rawPath));
    const groups = Map.groupBy(
      [...files.values()].filter(({ path }) => !isCredentialFile(path)),
      ({ rawPath }) => topOf(rawPath),
    );
    const fitting: FileInfo[] = [];
    for (const [top, group] of [...groups].sort(([, a], [, b]) => totalBytes(a) - totalBytes(b))) {
      const fits =
        fitting.length + group.length <= MAX_HOME_FILES && totalBytes([...fitting, ...group]) <= MAX_HOME_BYTES;
      const isPlain = escapedNames.size === 0 || group.every(({ path, rawPath }) => toRaw(path) === rawPath);
      if (fits && isPlain && !lacking.has(top)) fitting.push(...group);
      else lacking.add(top);
    }
    const paths = [...lacking].filter((top) => !this.#named.has(top)).map((top) => `~/${Buffer.from(top, 'latin1')}`);
    for (const top of lacking) this.#named.add(top);
    if (paths.length > 0) {
      note(
        `The checkpoint lacks ${pathsText({ files: paths.length, paths })}, because it holds at most ${MAX_HOME_BYTES / MIB} MiB in ${MAX_HOME_FILES} plain files of the home directory. If the program needs them to resume, let it write them into its working directory.`,
      );
    }
    return fitting;
  }

  /** Reads the result and these files of the home folder. @param modeOf tells how a file is open in a state without a marker */
  read(
    listed: readonly FileInfo[],
    modeOf: (file: FileInfo) => OpenMode | undefined,
  ): Pick<CheckpointDetails, 'result' | 'resultUs' | 'home'> {
    const earlier = this.#contents;
    this.#contents = new Map();
    const contentOf = (folder: FolderPaths, file: FileInfo): string | undefined => {
      const known = earlier.get(file.inode);
      const content = isUnchanged(known, file)
        ? known?.content
        : readIn(folder, file.rawPath, file.bytes)?.toString('base64');
      if (content !== undefined) this.#contents.set(file.inode, { ...file, isVolatile: wasJustChanged(file), content });
      return content;
    };
    const isHalfWritten = (file: FileInfo): boolean => /write|stream/.test(modeOf(file) ?? '') && !isLog(file.path);
    const broken = new Set(listed.filter(isHalfWritten).map(({ path }) => topOf(path)));
    const home = listed.flatMap((file) => {
      const content = broken.has(topOf(file.path)) ? undefined : contentOf(this.home, file);
      const modifiedUs = Math.min(Number(file.modifiedNs / 1_000n), Number.MAX_SAFE_INTEGER);
      return content === undefined ? [] : { path: file.path, mode: file.mode, modifiedUs, content };
    });
    this.savedInHome = new Set(home.map(({ path }) => toRaw(topOf(path))));
    const folder = { ...this.home, checkpointFolder: dirname(this.#options.resultPath) };
    const file = statIn(folder, basename(this.#options.resultPath));
    const result =
      file && file.bytes <= MAX_RESULT_BYTES && modeOf(file) === undefined ? contentOf(folder, file) : undefined;
    return { ...(result && { result, resultUs: Date.now() * 1_000 }), ...(home.length > 0 && { home }) };
  }
}

function statIn(paths: FolderPaths, name: string): FileInfo | null {
  const folder = new TaskFolder(paths);
  try {
    return toFileInfo(name, folder.stat(name));
  } catch {
    return null;
  } finally {
    folder.close();
  }
}
