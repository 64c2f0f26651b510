/**
 * Local data is a folder or a file of the submitter's machine that a task names in `data`. The bucket has it as:
 *
 *     tasks/workdirs/pieces/<sha256>    up to 8 MiB of a file; all files and versions with these bytes share the object
 *     tasks/workdirs/<sha256>.json      the listing of one version: its files, each with the digests of its pieces
 *
 * The task names the digest of the listing, and a node verifies the listing and each piece. So a task reads the version
 * of its submission or fails, whatever happens to the bucket later. The objects are beside the working folders, because
 * the permissions and the lifecycle rule of that prefix are the ones that they need.
 *
 * A listing is written or renewed only after all of its pieces were seen to be younger than `WORKDIR_RENEWAL_MS`. The
 * reconciler can therefore tell from the age of one object whether it has to look at the pieces.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { type Field, optional, Problem, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MIB } from '../../../units.ts';
import { bytes, innerPath, readBounded, sha256, wallTime } from '../fields.ts';
import { WORKDIRS } from '../keys.ts';

/** The maximum number of files in one entry of `data`, wherever they come from. */
export const MAX_DATA_FILES = 100_000;
/** One request uploads or renews a piece, so an interrupted upload loses little, and a file can have any size. */
export const PIECE_BYTES = 8 * MIB;
export const MAX_LISTING_BYTES = 64 * MIB;

/** These keys come after those of all archives and listings, whose names start with a hexadecimal digit. */
export const PIECES = `${WORKDIRS}pieces/`;

export const pieceKey = (digest: string): string => `${PIECES}${digest}`;
export const listingKey = (digest: string): string => `${WORKDIRS}${digest}.json`;

const FILE = {
  path: innerPath,
  bytes,
  /** The time on the submitter's machine, from which programs such as make tell that their results are outdated. */
  modifiedMs: wallTime,
  isExecutable: optional((field) => field.boolean(false)),
  /** The digest of each piece. All pieces but the last have `PIECE_BYTES`. */
  pieces: (field) => field.list(0, MAX_LISTING_BYTES).map(sha256),
} satisfies Readers;

export interface ListedFile extends ReadBy<typeof FILE> {}

function listedFile(field: Field): ListedFile {
  const file = field.fields(FILE);
  if (file.pieces.length === Math.ceil(file.bytes / PIECE_BYTES)) return file;
  throw new Problem(`${field.name}.pieces does not match the size.`);
}

const LISTING = {
  format: (field) => field.integer(FORMAT.dataListing, FORMAT.dataListing),
  files: (field) => field.list(1, MAX_DATA_FILES).map(listedFile),
  /** The paths of the files imply the other folders. */
  emptyFolders: (field) => field.list(0, MAX_DATA_FILES).map(innerPath),
} satisfies Readers;

export interface LocalListing extends ReadBy<typeof LISTING> {}

export const parseListing = (text: string): Result<LocalListing> =>
  readBounded('listing', text, MAX_LISTING_BYTES, (field) => field.fields(LISTING));

export interface Piece {
  readonly digest: string;
  /** The position in the file. */
  readonly start: number;
  readonly bytes: number;
}

export const piecesOf = (file: Pick<ListedFile, 'bytes' | 'pieces'>): Piece[] =>
  file.pieces.map((digest, index) => {
    const start = index * PIECE_BYTES;
    return { digest, start, bytes: Math.min(PIECE_BYTES, file.bytes - start) };
  });
