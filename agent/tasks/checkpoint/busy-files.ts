/**
 * Remembers how a task has interfered with snapshots, and plans the next attempt from that: which files are copied at
 * one moment (moment.ts), and which of them is taken at the moment itself. A wrong plan only costs an attempt.
 */
import { MIB, SECOND_MS } from '@synkti/core/units';
import { type FileInfo, identityOf, NS_PER_MS } from '../files/file-info.ts';
import { type FolderScan, parentOf, quote } from '../files/scan.ts';
import { COMPANION_SUFFIXES } from './live-database.ts';
import type { MomentRequest } from './moment.ts';
import { type Interference, SMALL_FILE_BYTES } from './staging.ts';

/** A file or folder that has changed within this time will probably change again. */
const RECENT_MS = 10 * SECOND_MS;
/** A large file is costly to copy, so it must have grown, or have changed within this time. */
const IN_PROGRESS_MS = SECOND_MS;
const MAX_RECENT_FILES = 256;
const MAX_RECENT_BYTES = 8 * MIB;
const MAX_RECENT_FOLDERS = 32;
/** The most characters of a path in the reason for a missed save. The whole reason must fit into the lease. */
const MAX_NAME_LENGTH = 50;

type CapturePlan = Pick<MomentRequest, 'database' | 'reflinked'>;
export const NO_PLAN: CapturePlan = { database: null, reflinked: null };

export class BusyFiles {
  /** The identities of the files that the task has written while the agent needed them unchanged. */
  readonly #written = new Set<string>();
  /** The identity of the last file that was overwritten during a moment. */
  #overwritten: string | null = null;
  /** The files of the last scan, and the identities of those that have grown since an earlier one. */
  #scanned: FolderScan['files'] = new Map();
  #grown = new Set<string>();
  #planCount = 0;
  hasInterfered = false;

  /** Remembers that the task has disturbed a snapshot, and which file it has written or overwritten. */
  record({ file, isOverwritten }: Pick<Interference, 'file' | 'isOverwritten'>): void {
    this.hasInterfered = true;
    if (file !== null) this.#written.add(identityOf(file));
    if (file !== null && isOverwritten) this.#overwritten = identityOf(file);
  }

  /**
   * Notes which files have grown since the last scan. An attempt fails at one file only, so the attempts alone would
   * not find the result files of many running jobs.
   */
  observe({ files }: FolderScan): void {
    const hasGrown = (file: FileInfo): boolean => {
      const earlier = this.#scanned.get(file.path);
      const isLonger = earlier !== undefined && identityOf(earlier) === identityOf(file) && earlier.bytes < file.bytes;
      return isLonger || this.#grown.has(identityOf(file));
    };
    this.#grown = new Set(
      mostRecent([...files.values()], MAX_RECENT_FILES)
        .filter(hasGrown)
        .map(identityOf),
    );
    this.#scanned = files;
  }

  /**
   * Selects the files to copy at one moment.
   *
   * @param candidates are the files whose content the bucket lacks
   * @param mustCopy says which of these the task is known to be writing
   * @param guesses is true to add the files that changed last
   */
  select(
    scan: FolderScan,
    candidates: readonly FileInfo[],
    mustCopy: (file: FileInfo) => boolean,
    guesses: boolean,
  ): FileInfo[] {
    const selected = new Set(candidates.filter((file) => mustCopy(file) || this.#written.has(identityOf(file))));
    let budgetBytes = MAX_RECENT_BYTES;
    for (const file of guesses && this.hasInterfered ? mostRecent(candidates, MAX_RECENT_FILES) : []) {
      const isCheap = file.bytes <= Math.min(SMALL_FILE_BYTES, budgetBytes);
      if (isCheap) budgetBytes -= file.bytes;
      const isInProgress = file.changedNs > BigInt(Date.now() - IN_PROGRESS_MS) * NS_PER_MS;
      if (isCheap || isInProgress || this.#grown.has(identityOf(file))) selected.add(file);
    }
    const inodes = new Set([...selected].flatMap(({ path }) => databaseFamily(path, scan)).map(({ inode }) => inode));
    return [...scan.files.values()].filter(({ inode, path }) => inodes.has(inode) && !scan.symlinks.has(path));
  }

  /** Selects the folders in which files may come and go during the moment. */
  foldersFor(scan: FolderScan, files: readonly FileInfo[], guesses: boolean): Set<string> {
    const folders = [...scan.folders].map(([path, { changedNs }]) => ({ path, changedNs }));
    const recent = guesses && this.hasInterfered ? mostRecent(folders, MAX_RECENT_FOLDERS) : [];
    return new Set([...files.map(({ path }) => parentOf(path)), ...recent.map(({ path }) => path)]);
  }

  /**
   * Says which file to take at the moment itself. That takes longer than the other steps, and can fail beside a fast
   * log. So the plans take turns, and every third plan takes no file then, unless only one file is busy.
   */
  plan(
    scan: FolderScan,
    files: readonly FileInfo[],
    isMapped: (file: FileInfo) => boolean,
    hasReflinks: boolean,
  ): CapturePlan {
    const turn = this.#planCount++ % 3;
    const overwritten = files.find((file) => identityOf(file) === this.#overwritten);
    const suspects = [...(overwritten === undefined ? [] : [overwritten]), ...mostRecent(files, files.length)];
    // A database in rollback mode has no companion between two transactions, so an overwritten file may be one too.
    const database = suspects.map(({ path }) => databaseFamily(path, scan)).find(({ length }) => length > 1)?.[0];
    const reflinked = files.length === 1 ? files[0] : (overwritten ?? files.find(isMapped));
    const identity = (file: FileInfo | undefined): string | null => (file === undefined ? null : identityOf(file));
    // A resting database must not keep another file from its reflink.
    const isOtherFile =
      hasReflinks &&
      reflinked !== undefined &&
      databaseFamily(reflinked.path, scan).length === 1 &&
      database !== undefined;
    return {
      database: turn === 2 || (turn === 1 && isOtherFile) ? null : identity(database ?? overwritten),
      reflinked: !hasReflinks || (turn === 2 && files.length > 1) ? null : identity(reflinked),
    };
  }
}

/** Returns the reason why a save was missed, with advice on how to prevent that. */
export function describeInterference({ path }: Interference, isPaused: boolean, hasMarker: boolean): string {
  const name = quote((path === '/' ? './' : path).slice(-MAX_NAME_LENGTH));
  const problem = `${name} changes too often for a copy of the folder at one moment`;
  if (isPaused) return `${problem}. The pause does not stop its writer`;
  const other = hasMarker ? 'rest for a second after each marker' : 'leave longer gaps between the changes';
  return `${problem}. Set checkpoint.pause (--checkpoint-pause), or ${other}`;
}

/** Returns a database followed by its companions, given the path of any of them. Another file is returned alone. */
function databaseFamily(path: string, { files }: FolderScan): FileInfo[] {
  const base = path.replace(/-(wal|journal)$/, '');
  const paths = files.has(base) ? [base, ...COMPANION_SUFFIXES.map((suffix) => base + suffix)] : [path];
  return paths.flatMap((one) => files.get(one) ?? []);
}

/** Returns at most `count` of the entries that have changed within `RECENT_MS`, the latest first. */
function mostRecent<T extends { readonly changedNs: bigint }>(entries: readonly T[], count: number): T[] {
  const sinceNs = BigInt(Date.now() - RECENT_MS) * NS_PER_MS;
  const recent = entries.filter(({ changedNs }) => changedNs > sinceNs);
  return recent.sort((a, b) => Number(b.changedNs - a.changedNs)).slice(0, count);
}
