/** The stored format of what a node must know to continue an image. The agent writes it beside the files of CRIU. */
import { FORMAT } from '../../formats.ts';
import type { Result } from '../../result.ts';
import { type Field, optional, orNull, type ReadBy, type Readers } from '../../spec/field.ts';
import { BOUNDS, readBounded } from '../queue/fields.ts';

/** A task with a role gets its credentials from one of these ports. Linux assigns only lower ones by itself. */
export const CREDENTIALS_PORTS = { first: 61_000, last: 65_535 } as const;
const MAX_FILES = 20_000;
export const MAX_FACTS_BYTES = 16_000_000;

const count = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
const word = (field: Field): string => field.text(/^[\x21-\x7e]{1,200}$/, 'a word');
const path = (field: Field): string => field.text(/^\/[^\0]{0,4096}$/, 'an absolute path');

const CLOCKS = { monotonic: count, boottime: count } satisfies Readers;

/** The clocks that Linux counts from the boot, in seconds. */
export interface Clocks extends ReadBy<typeof CLOCKS> {}

const OUTSIDE_FILE = {
  path,
  /** Equal files have equal stamps. */
  stamp: word,
} satisfies Readers;

export interface OutsideFile extends ReadBy<typeof OUTSIDE_FILE> {}

const LISTED_FOLDER = { path, maxBytes: count } satisfies Readers;

/** A folder on XFS that the task has listed to its end, and still has open: see open-files.ts. */
export interface ListedFolder extends ReadBy<typeof LISTED_FOLDER> {}

/** So many identities fit into one argument of a command. */
export const MAX_HDF5_FILES = 4_000;
const FILE_IDENTITY = {
  path,
  id: (field) => field.text(/^\d{1,20}:\d{1,20}$/, 'a device and an inode'),
} satisfies Readers;

/** A file with the device and the inode that it had on an earlier node. */
export interface FileIdentity extends ReadBy<typeof FILE_IDENTITY> {}

const CREDENTIALS = {
  port: (field) => field.integer(CREDENTIALS_PORTS.first, CREDENTIALS_PORTS.last),
  token: word,
} satisfies Readers;

export interface CredentialsAddress extends ReadBy<typeof CREDENTIALS> {}

const PROCESS_FACTS = {
  clocks: (field): Clocks => field.fields(CLOCKS),
  /** The last process ID that the task's namespace has assigned. */
  lastPid: (field) => field.integer(1, 2 ** 22),
  /** The name by which the image refers to the task's log, which is another file on each node. */
  logId: (field) => field.text(/^file\[[0-9a-f]+:[0-9a-f]+\]$/, 'the ID of a file'),
  /** The files outside the task's folders that were open or mapped, such as programs and libraries. */
  outsideFiles: (field) => field.list(0, MAX_FILES).map((file): OutsideFile => file.fields(OUTSIDE_FILE)),
  listedFolders: (field) => field.list(0, MAX_FILES).map((folder): ListedFolder => folder.fields(LISTED_FOLDER)),
  /** The number of idle TCP connections, which a restore closes. */
  connections: count,
  /** The open files of HDF5, once for each node on which the program may have opened them: see open-files.ts. */
  hdf5Files: optional((field) => field.list(0, MAX_HDF5_FILES).map((file): FileIdentity => file.fields(FILE_IDENTITY))),
  /** The processes that the agent has stopped for the dump, in the order in which a restore continues them. */
  pausedPids: optional((field) => field.list(0, MAX_FILES).map(count)),
} satisfies Readers;

/** The facts that a dump finds out. */
export interface ProcessFacts extends ReadBy<typeof PROCESS_FACTS> {}

const FACTS = {
  ...PROCESS_FACTS,
  /** See hardware/cpu.ts. */
  cpu: word,
  /** The version of each of the task's `data`. */
  dataVersions: (field) => field.list(0, BOUNDS.data).map(word),
  /** Where the task's frozen environment expects the credentials of its role, or null if it has none. */
  credentials: orNull((field): CredentialsAddress => field.fields(CREDENTIALS)),
} satisfies Readers;

export interface ImageFacts extends ReadBy<typeof FACTS> {}

export const writeImageFacts = (facts: ImageFacts): string =>
  JSON.stringify({
    format: facts.pausedPids === undefined ? FORMAT.imageFacts : FORMAT.imageFactsWithPauses,
    ...facts,
  });

export const parseImageFacts = (text: string): Result<ImageFacts> =>
  readBounded('image', text, MAX_FACTS_BYTES, (field) => {
    field.format(FORMAT.imageFacts, FORMAT.imageFactsWithPauses);
    return field.fields(FACTS);
  });
