/** What the archive of a working folder can lack, because of the release that packed it. */
import { OWN_FOLDER } from '../../tasks/queue/files/run-layout.ts';

interface ArchivedFile {
  readonly rank?: number;
  readonly modifiedUs?: number;
  readonly isExecutable?: boolean;
}

/**
 * Returns the time that each node gives to a file of a workdir. An archive from before 0.8.0 has at most ranks, which become
 * times in the year 2000, one second apart.
 */
export const archivedTimeUs = ({ rank = 0, modifiedUs }: ArchivedFile): number | undefined =>
  modifiedUs ?? (rank === 0 ? undefined : (Date.UTC(2000, 0) + rank * 1_000) * 1_000);

/**
 * True for an archive from before 0.8.0. The path of its task's virtual environment followed from the digest of the whole
 * archive, and a checkpoint can contain that path.
 */
export const namesItsSetup = (files: readonly ArchivedFile[]): boolean =>
  files.every(({ modifiedUs }) => modifiedUs === undefined);

/** Releases before 0.5.0 marked all files as executable. */
export const hasModes = (files: Iterable<ArchivedFile>): boolean =>
  [...files].some(({ isExecutable, rank = 0 }) => isExecutable !== true || rank > 0);

/** Before 0.8.0, which added this file, the same dependencies could give another list of packages. */
export const hasStableLists = (files: ReadonlyMap<string, unknown>): boolean =>
  files.has(`${OWN_FOLDER}/environment.py`);
