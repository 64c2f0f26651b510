/**
 * A marked state is judged by a scan (marked-state.ts in the core), but the files that the task is writing are copied a
 * little later. This checks that the verdict also holds for those copies. If not, the next attempt judges a new scan.
 */
import { isDraft, isJournal, type LateChange, MAX_WRITE_DELAY_MS } from '@synkti/core/tasks/marked-state';
import { type FileInfo, hasSameMetadata, NS_PER_MS } from '../files/file-info.ts';
import { type FolderScan, quote, withFiles } from '../files/scan.ts';
import type { GrowingFiles } from './growing-files.ts';
import type { Marker } from './marker.ts';
import { Interference } from './staging.ts';

interface JudgedState {
  readonly marker: Marker;
  readonly scan: FolderScan;
  /** The scan without the entries that the verdict leaves out, and with the marked versions of replaced files. */
  readonly content: FolderScan;
  /** The changes after the marker that the verdict has accepted. */
  readonly changes: readonly LateChange[];
  /** The files of the content that were to be copied. */
  readonly busy: readonly FileInfo[];
  readonly isMapped: (file: FileInfo) => boolean;
}

/**
 * Returns the copies that belong to the checkpoint, and whether any of them can be newer than the scan.
 *
 * @throws Interference
 */
export function laterStateOf(
  { marker, scan, content, changes, busy, isMapped }: JudgedState,
  copies: readonly FileInfo[],
  growingFiles: GrowingFiles,
): { readonly files: readonly FileInfo[]; readonly hasMovedOn: boolean } {
  const copied = new Set(copies.map(({ path }) => path));
  const gone = busy.filter(({ path }) => !copied.has(path));
  const added = copies.filter(({ path }) => !content.files.has(path) && !isDraft(path));
  const known = copies.filter(({ path }) => content.files.has(path));
  const newer = known.filter((file) => isMapped(file) || !hasSameMetadata(content.files.get(file.path), file));
  const journals = [...gone, ...added].filter(({ path }) => isJournal(path));
  const lost = gone.find(({ path }) => !isJournal(path));
  if (lost !== undefined) throw new Interference(lost.path);
  if (newer.length === 0 && journals.length === 0) return { files: known, hasMovedOn: false };

  // A later line of a log can refer to an entry that the verdict has not seen, has left out, or has taken back.
  const omitted = [...scan.files.values()].find(
    ({ path, inode }) => !isDraft(path) && content.files.get(path)?.inode !== inode,
  );
  const unjudged = added.find(({ path }) => !isJournal(path)) ?? omitted;
  if (unjudged !== undefined) throw new Interference(unjudged.path);
  if (content.folders.size < scan.folders.size || content.symlinks.size < scan.symlinks.size)
    throw new Interference('/');

  growingFiles.observe(withFiles(scan, [...scan.files.values(), ...newer]));
  function isAccepted(file: FileInfo): boolean {
    if (isJournal(file.path)) return true;
    if (content.files.get(file.path)?.inode !== file.inode) return false;
    if (isMapped(file) || growingFiles.hasOnlyGrown(file, marker.changedNs)) return true;
    const change = changes.find(({ path, kind }) => path === file.path && kind === 'written');
    const isInTime = file.changedNs - marker.changedNs <= BigInt(MAX_WRITE_DELAY_MS) * NS_PER_MS;
    return change !== undefined && (isInTime || change.isOfLoneDatabase === true);
  }
  const rejected = newer.find((file) => !isAccepted(file));
  if (rejected !== undefined) throw new Interference(rejected.path, rejected);
  return { files: [...known, ...added], hasMovedOn: true };
}

/** Returns the reason why a marker was skipped, with the way out. */
export function describeOvertaking({ path, kind }: LateChange): string {
  const subject = path.endsWith('/') ? `an entry of ${quote(`.${path === '/' ? '' : '/'}${path}`)}` : quote(path);
  return `${subject} was ${kind} after the checkpoint marker, before the agent had taken its snapshot. Rest for a second after each marker`;
}
