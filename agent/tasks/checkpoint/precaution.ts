/** Replaces hard links of a snapshot with copies, because the task may write into the files before they are uploaded. */
import { MIB } from '../../../core/units.js';
import { readDiskSpace } from '../files/disk-space.js';
import { type FileInfo, hasSameMetadata, identityOf } from '../files/file-info.js';
import { Interference, SMALL_FILE_BYTES, type StagedFile, type Staging } from './staging.js';

interface History {
  /** The files of the last snapshot, by path. */
  readonly previous: ReadonlyMap<string, FileInfo>;
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  /** True for a quiet state, which also gets reflinks of the files that are too large for a plain copy. */
  readonly isQuiet?: boolean;
  readonly isDraining: boolean;
}

/** At most this much is copied, apart from files that the task is known to write in place. */
const COPY_BUDGET_BYTES = 256 * MIB;
/** Copies occupy disk space that the task may need, so one is made only if this multiple of its size is free. */
const FREE_SPACE_FACTOR = 3;

/** Copies the small files first, and then the most recent ones. @throws Interference */
export async function copyAsPrecaution(
  { files, staging }: { readonly files: readonly StagedFile[]; readonly staging: Staging },
  workFolder: string,
  { previous, uploadedFiles, isQuiet = false, isDraining }: History,
): Promise<readonly StagedFile[]> {
  const isSmall = ({ bytes }: FileInfo): number => Number(bytes <= SMALL_FILE_BYTES);
  const linked = files.filter(({ source, copy }) => source !== null && copy === undefined);
  linked.sort((a, b) => isSmall(b) - isSmall(a) || Number(b.changedNs - a.changedNs));
  const copies = new Map<StagedFile, StagedFile>();
  let budgetBytes = COPY_BUDGET_BYTES;
  let spareBytes = (await readDiskSpace(workFolder)).freeBytes / FREE_SPACE_FACTOR;
  for (const file of linked) {
    const earlier = previous.get(file.path) ?? uploadedFiles.get(file.path);
    const isRewritten = earlier !== undefined && identityOf(earlier) === identityOf(file);
    const isCheap = file.bytes <= budgetBytes;
    const isWanted = isCheap || (isRewritten && !isDraining && !hasSameMetadata(earlier, file));
    if (!isWanted && !isQuiet) continue;
    try {
      copies.set(file, await staging.copy(file, !isWanted || file.bytes > spareBytes));
      if (isCheap) budgetBytes -= file.bytes;
      spareBytes -= file.bytes;
    } catch (error) {
      // After an error of the file system, the link may still be enough.
      if (error instanceof Interference) throw error;
    }
  }
  return files.map((file) => copies.get(file) ?? file);
}
