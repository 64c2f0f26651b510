/** What a client has of a task's files. A node sends only the blocks that differ, and of a grown block only its new end. */
import type { Result } from '../../result.ts';
import { MIB } from '../../units.ts';
import { bytes, innerPath, readBounded, sha256 } from '../queue/fields.ts';

export const BLOCK_BYTES = MIB;
export const MAX_LIVE_ENTRIES = 50_000;
export const MAX_COPY_TEXT = 16 * MIB;

export interface CopiedFile {
  readonly path: string;
  readonly size: number;
  /** The digest of each block. */
  readonly blocks: readonly string[];
}

/** Leaves out the files beyond the limits, which the node then sends whole. */
export function writeCopy(files: readonly CopiedFile[]): string {
  let length = 0;
  const fitting = files.slice(0, MAX_LIVE_ENTRIES).filter((file) => {
    length += new TextEncoder().encode(JSON.stringify(file)).length + 1;
    return length < MAX_COPY_TEXT;
  });
  return JSON.stringify(fitting);
}

export const parseCopy = (text: string): Result<CopiedFile[]> =>
  readBounded('list of files', text, MAX_COPY_TEXT, (field) =>
    field
      .list(0, MAX_LIVE_ENTRIES)
      .map((file) => file.fields({ path: innerPath, size: bytes, blocks: (list) => list.list(0, MIB).map(sha256) })),
  );
