/** The stored format of a checkpoint's manifest. */
import { FORMAT } from '../../formats.js';
import { type Field, Problem, type ReadBy, type Readers } from '../../spec/field.js';
import { BOUNDS, bytes, CONTENT_KEY, fencingToken, innerPath, sha256, TASK_KEY } from './fields.js';

/** The maximum number of files in a checkpoint. */
export const MAX_FILES = 100_000;

const FILE = {
  /** A relative path with `/` separators, inside the folder. */
  path: innerPath,
  bytes,
  sha256,
  /** The content's key in the bucket. An unchanged file refers to the content that an earlier checkpoint uploaded. */
  key: (field) => field.text(/^[\x21-\x7e]{1,1000}$/, 'the key of a content'),
  mode: (field) => field.integer(0, 0o777),
} satisfies Readers;

export interface ManifestFile extends ReadBy<typeof FILE> {}

function manifestFile(field: Field): ManifestFile {
  const file = field.fields(FILE);
  if (CONTENT_KEY.exec(file.key)?.[1] === file.sha256) return file;
  throw new Problem(`${field.name}.key does not match the digest.`);
}

const MANIFEST = {
  task: (field) => field.text(TASK_KEY, "a task's key"),
  fencingToken,
  seq: (field) => field.integer(1, BOUNDS.fencingToken),
  files: (field) => field.list(0, MAX_FILES).map(manifestFile),
  /** Only empty folders are listed, because the files' paths imply the others. Links are here too: see legacy/links-as-folders.ts. */
  emptyFolders: (field) => field.list(0, MAX_FILES).map(innerPath),
} satisfies Readers;

/**
 * Lists the files of a checkpoint. It is uploaded after the files, and only then does the lease refer to it, so an
 * incomplete checkpoint is never restored.
 */
export interface Manifest extends ReadBy<typeof MANIFEST> {
  readonly format: typeof FORMAT.manifest;
}

export function manifest(field: Field): Manifest {
  const parsed = { format: field.format(FORMAT.manifest), ...field.fields(MANIFEST) };
  const paths = new Set([...parsed.files.map(({ path }) => path), ...parsed.emptyFolders]);
  if (paths.size !== parsed.files.length + parsed.emptyFolders.length) {
    throw new Problem(`${field.name} contains a file twice.`);
  }
  for (const path of paths) {
    if (hasAncestorIn(paths, path)) throw new Problem(`${field.name} contains a file that is also a folder.`);
  }
  return parsed;
}

function hasAncestorIn(paths: ReadonlySet<string>, path: string): boolean {
  for (let slash = path.lastIndexOf('/'); slash > 0; slash = path.lastIndexOf('/', slash - 1)) {
    if (paths.has(path.slice(0, slash))) return true;
  }
  return false;
}
