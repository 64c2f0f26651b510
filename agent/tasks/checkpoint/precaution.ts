/** Replaces descriptors of a snapshot with copies, because the task may write into the files before they are uploaded. */
import { MIB } from '@synkti/core/units';
import { type FileInfo, hasSameMetadata, identityOf } from '../files/file-info.ts';
import { SMALL_FILE_BYTES, type StagedFile, type Staging } from './staging.ts';

interface PrecautionOptions {
  /** The files of the last snapshot, by path. */
  readonly previous: ReadonlyMap<string, FileInfo>;
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  /** True for a quiet state, which also gets reflinks of the files that are too large for a plain copy. */
  readonly isQuiet?: boolean;
  readonly isDraining: boolean;
  /** Receives the time that the copy of a large new file has taken. */
  readonly onNewFileCopied: (tookMs: number) => void;
}

/** At most this much is copied, apart from files that the task is known to write in place. */
const COPY_BUDGET_BYTES = 256 * MIB;
/** `synkti.checkpoint.save` only ever replaces these files, so their descriptors are enough. */
const SAVED_VALUE = /(^|\/)synkti-([\da-f]{32}-)?state\.pickle$/;

/**
 * Copies the files that a snapshot only keeps open, as far as the budget allows, so that a later write cannot spoil
 * them. It copies the small files first, and then the most recent ones, and returns all files.
 *
 * @throws Interference
 */
export async function copyAsPrecaution(
  { files, staging }: { readonly files: readonly StagedFile[]; readonly staging: Staging },
  { previous, uploadedFiles, isQuiet = false, isDraining, onNewFileCopied }: PrecautionOptions,
): Promise<readonly StagedFile[]> {
  const isSmall = ({ bytes }: FileInfo): number => Number(bytes <= SMALL_FILE_BYTES);
  const held = files.filter((file) => file.source?.kind === 'held' && (isSmall(file) || !SAVED_VALUE.test(file.path)));
  held.sort((a, b) => isSmall(b) - isSmall(a) || Number(b.changedNs - a.changedNs));
  const copies = new Map<StagedFile, StagedFile>();
  let budgetBytes = COPY_BUDGET_BYTES;
  for (const file of held) {
    const earlier = previous.get(file.path) ?? uploadedFiles.get(file.path);
    const isRewritten = earlier !== undefined && identityOf(earlier) === identityOf(file);
    const isCheap = file.bytes <= budgetBytes;
    const allowsPlainCopy = isCheap || (isRewritten && !isDraining && !hasSameMetadata(earlier, file));
    if (!allowsPlainCopy && !isQuiet) continue;
    const startMs = performance.now();
    const copy = await staging.copy(file, !allowsPlainCopy);
    if (!isRewritten && !isSmall(file)) onNewFileCopied(performance.now() - startMs);
    copies.set(file, copy);
    if (isCheap && copy !== file) budgetBytes -= file.bytes;
  }
  return files.map((file) => copies.get(file) ?? file);
}
