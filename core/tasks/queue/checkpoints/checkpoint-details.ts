/**
 * What a restore needs beyond the contents of the files: modification times, holes, hard links, symbolic links, and the
 * original bytes of escaped names (queue/files/file-names.ts).
 *
 * The details are an object beside the manifest. Without it, a restore makes a copy for each link to a file, and keeps the
 * escaped names.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { type Field, optional, orNull, Problem, type ReadBy, type Readers } from '../../../spec/field.ts';
import { innerPath, readBounded, sha256 } from '../fields.ts';
import { plainName } from '../files/file-names.ts';
import { MAX_MANIFEST_TEXT } from '../parse.ts';
import { MAX_FILES } from './manifest.ts';

/** The maximum number of links to folders and to missing files in a checkpoint. */
export const MAX_LINKS = 10_000;

/** The details name at most this many files that were open for writing. */
export const MAX_OPEN_FILES = 100;

export const detailsKey = (manifestKey: string): string => manifestKey.replace(/\.json$/, '.details');

const microseconds = (field: Field): number => field.integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
const rawText = (field: Field): string => field.text(/^[^\0\u0100-\uffff]{1,4096}$/, 'a path');

const TIMED = {
  path: innerPath,
  /** The modification time in microseconds since 1970. */
  modifiedUs: microseconds,
} satisfies Readers;

const FILE = {
  ...TIMED,
  /** If this is a hard link, the path of an earlier file in the list that has the same inode. */
  sameAs: optional(innerPath),
  /** If the file has holes, the space that it takes on the disk. */
  diskBytes: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
} satisfies Readers;

const FOLDER = { ...TIMED, mode: optional((field) => field.integer(0, 0o777)) } satisfies Readers;

const SYMLINK = {
  path: innerPath,
  /** The target's raw path relative to the checkpoint folder. It is empty for the folder itself. */
  target: (field) => {
    const target = field.text(/^[^\0]{0,4096}$/, 'a path');
    if (target.split('/').includes('..')) throw new Problem(`${field.name} leaves the checkpoint folder.`);
    return target;
  },
  /** In an overlay, the raw text of the link, which can lead anywhere. It takes the place of `target`. */
  text: optional(rawText),
  modifiedUs: optional(microseconds),
} satisfies Readers;

const NAME = {
  path: innerPath,
  /** The raw name of the last component of the path. */
  name: (field) => {
    const name = field.text(/^[^\0/\u0100-\uffff]{1,255}$/, 'the name of a file');
    if (plainName(name) !== null) throw new Problem(`${field.name} needs no escapes.`);
    return name;
  },
} satisfies Readers;

const listOf =
  <R extends Readers>(readers: R) =>
  (field: Field): readonly ReadBy<R>[] =>
    field.list(0, 2 * MAX_FILES + MAX_LINKS).map((entry) => entry.fields(readers));

function deletedPath(field: Field): string {
  const path = rawText(field);
  if (path.split('/').some((name) => /^\.{0,2}$/.test(name))) throw new Problem(`${field.name} is not an inner path.`);
  return path;
}

const OVERLAY = {
  /** The digest of the workdir, or null if the task has none. */
  source: orNull(sha256),
  /** The modification time of the provided folders, and of the files that the setup has written. */
  providedUs: microseconds,
  /** The raw paths of the provided entries that the task has deleted. */
  deleted: (field) => field.list(0, Number.MAX_SAFE_INTEGER).map(deletedPath),
  /** The raw paths of the task's home and of its cached folders. A restore moves links into them to their new paths. */
  places: (field) => field.list(0, 100).map(rawText),
  /** The raw paths of the provided entries whose times differ from those of the workdir, as in a continued task. */
  times: optional((field) =>
    field.list(0, 2 * MAX_FILES).map((entry) => entry.fields({ path: deletedPath, modifiedUs: microseconds })),
  ),
} satisfies Readers;

/** A checkpoint of the whole working folder has only what differs from the files of the workdir and the setup. */
export interface Overlay extends ReadBy<typeof OVERLAY> {}

const GROWING = {
  path: innerPath,
  /** The length of the start that a resumed program must keep. */
  bytes: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  isInHome: (field) => field.boolean(false),
  wasOpen: (field) => field.boolean(false),
  /** True if its writer was not the process that saved, so that it can have been in the middle of a step. */
  isOfWorker: (field) => field.boolean(false),
} satisfies Readers;

export interface GrowingFile extends ReadBy<typeof GROWING> {}

const base64 = (field: Field): string => field.text(/^[\w+/=]*$/, 'Base64');

const HOME_FILE = { ...TIMED, mode: (field) => field.integer(0, 0o777), content: base64 } satisfies Readers;

const DETAILS = {
  files: listOf(FILE),
  folders: listOf(FOLDER),
  symlinks: listOf(SYMLINK),
  names: listOf(NAME),
  overlay: optional((field): Overlay => field.fields(OVERLAY)),
  /** If no marker confirms the state, the files that the task had open for writing. */
  openFiles: optional((field) => field.list(0, MAX_OPEN_FILES).map(innerPath)),
  /** The packages, image, and models that the task has used, which it must get again: see ../../versions/versions.ts. */
  versions: optional((field) => field.textMap()),
  /** The files that an interruption at this state, or at an earlier one, has broken: see ../../unfinished-files.ts. */
  unfinished: optional(listOf({ path: innerPath })),
  /** The files of results that the program was adding to: see agent/tasks/checkpoint/restored-rows.ts. */
  growing: optional((field) => field.list(0, MAX_OPEN_FILES).map((entry): GrowingFile => entry.fields(GROWING))),
  /** The content of SYNKTI_RESULT_FILE, and the files in the task's home folder: see agent/tasks/checkpoint/extras.ts. */
  result: optional(base64),
  home: optional(listOf(HOME_FILE)),
  /** When the node read that result. Later reports are of work that the checkpoint lacks. */
  resultUs: optional(microseconds),
  /** If no marker confirms the state, when the program was last able to write. This is absent if it had exited by itself. */
  cutOffUs: optional(microseconds),
} satisfies Readers;

export interface CheckpointDetails extends ReadBy<typeof DETAILS> {}

export const NO_DETAILS: CheckpointDetails = { files: [], folders: [], symlinks: [], names: [] };

export const writeDetails = (details: CheckpointDetails): string =>
  JSON.stringify({ format: FORMAT.checkpointDetails, ...details });

export const parseDetails = (text: string): Result<CheckpointDetails> =>
  readBounded('details', text, MAX_MANIFEST_TEXT, (field) => {
    field.format(FORMAT.checkpointDetails);
    return field.fields(DETAILS);
  });
