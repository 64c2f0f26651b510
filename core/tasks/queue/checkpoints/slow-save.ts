/** Tells the user what a slow save has to do, and how to make it faster. */

import { sumOf } from '../../../sum.ts';
import { countText, showBytes } from '../../../text/format.ts';
import { MIB } from '../../../units.ts';

/** The files that a save has to read. */
export interface ChangedFiles {
  readonly count: number;
  readonly bytes: number;
  /** The path of the largest one. */
  readonly largest: string;
}

/** With smaller files, the requests take longer than the bytes. */
const SMALL_AVERAGE_BYTES = MIB / 4;
const MANY_FILES = 1_000;
/** Any volume and any link move this much in a moment. */
const LITTLE_BYTES = 16 * MIB;
export const BUSY_NODE_REMEDY = 'check the load of the node, and reserve CPUs for its tasks';
/** The whole problem must fit into a lease, with the remedy at its end. */
const MAX_NAME_LENGTH = 32;

export function summarizeChanges(
  files: readonly { readonly path: string; readonly bytes: number }[],
): ChangedFiles | undefined {
  const [first] = files;
  if (first === undefined) return undefined;
  const largest = files.reduce((most, file) => (file.bytes > most.bytes ? file : most), first);
  return { count: files.length, bytes: sumOf(files, ({ bytes }) => bytes), largest: largest.path };
}

/** Why a state is not saved. */
export interface SaveProblem {
  /** It has no final period. */
  readonly why: string;
  /** Only a slow save has one. It does not hold if S3 was failing meanwhile. */
  readonly remedy?: string | undefined;
  /** True if the time for the save has run out. */
  readonly isLate?: boolean;
  /** True if the task has changed its files too often for a snapshot. */
  readonly isRestless?: boolean | undefined;
}

/** @param start says that a save is too slow */
export function slowSave(start: string, { count, bytes, largest }: ChangedFiles): SaveProblem {
  const name = largest.length > MAX_NAME_LENGTH ? `...${largest.slice(3 - MAX_NAME_LENGTH)}` : largest;
  const files =
    count === 1
      ? `${name} (${showBytes(bytes)})`
      : `${countText(count, 'file')} (${showBytes(bytes)}), such as ${name}`;
  const areMany = count >= MANY_FILES && bytes < count * SMALL_AVERAGE_BYTES;
  const why = `${start} for ${files}`;
  if (!areMany && bytes < LITTLE_BYTES) return { why, remedy: `That is little, so ${BUSY_NODE_REMEDY}` };
  const remedy = areMany ? 'write fewer files' : 'raise machine.rootVolumeThroughput';
  return { why, remedy: `Change less between saves, or ${remedy}` };
}
