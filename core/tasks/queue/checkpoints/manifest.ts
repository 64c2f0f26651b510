/**
 * A checkpoint's manifest. Each file is a list of chunks in packs (core/tasks/chunks):
 *
 *     "packs": [{"key": KEY, "bytes": 4194304}],
 *     "files": [{"path": "state.bin", "mode": 420, "chunks": [[INDEX_OF_PACK, OFFSET, BYTES, SHA256]]}]
 */

import { FORMAT } from '../../../formats.ts';
import { type Field, optional, Problem, type ReadBy, type Readers } from '../../../spec/field.ts';
import { impliedByManifest, type WholeFile, wholeFile } from '../../../stored/tasks/manifests.ts';
import { sumOf } from '../../../sum.ts';
import { MAX_CHUNK_BYTES } from '../../chunks/boundaries.ts';
import { type Chunk, MAX_PACK_BYTES, type Pack } from '../../chunks/chunk.ts';
import { BOUNDS, fencingToken, fileMode, innerPath, PACK_KEY, sha256, TASK_KEY } from '../fields.ts';

/** The maximum number of files in a checkpoint. */
export const MAX_FILES = 100_000;
/** The length of a manifest's text sets a lower limit. */
const MAX_CHUNKS = 1_000_000;

export interface ChunkedFile extends Pick<WholeFile, 'path' | 'bytes' | 'mode'> {
  /** The content in its order. An empty file has no chunks. */
  readonly chunks: readonly Chunk[];
}

export type ManifestFile = WholeFile | ChunkedFile;

/** Returns the pieces of a file in either format. A whole file is like a pack that has one chunk. */
export const chunksOf = (file: ManifestFile): readonly Chunk[] =>
  file.chunks ?? [{ sha256: file.sha256, bytes: file.bytes, pack: { key: file.key, bytes: file.bytes }, offset: 0 }];

/** Returns a text that two files of the same format share exactly if their contents are equal. */
export const contentIdOf = (file: ManifestFile): string =>
  file.chunks === undefined ? file.sha256 : file.chunks.map((chunk) => chunk.sha256).join();

/** Returns the objects that have the contents of these files, by key. */
export function packsOf(files: Iterable<ManifestFile>): Map<string, Pack> {
  const packs = new Map<string, Pack>();
  for (const file of files) for (const { pack } of chunksOf(file)) packs.set(pack.key, pack);
  return packs;
}

const PACK = {
  key: (field) => field.text(PACK_KEY, 'the key of a pack'),
  bytes: (field) => field.integer(1, MAX_PACK_BYTES),
} satisfies Readers;

function chunkedFile(field: Field, packs: readonly Pack[]): ChunkedFile {
  const chunks = field
    .at('chunks')
    .list(0, MAX_CHUNKS)
    .map((chunk): Chunk => {
      const [index, offset, size, digest] = chunk.list(4, 4) as [Field, Field, Field, Field];
      const pack = packs[index.integer(0, packs.length - 1)] as Pack;
      const bytes = size.integer(1, Math.min(pack.bytes, MAX_CHUNK_BYTES));
      return { sha256: sha256(digest), bytes, pack, offset: offset.integer(0, pack.bytes - bytes) };
    });
  const bytes = sumOf(chunks, (chunk) => chunk.bytes);
  return { path: innerPath(field.at('path')), bytes, mode: fileMode(field.at('mode')), chunks };
}

function filesIn(field: Field, format: Manifest['format']): ManifestFile[] {
  const files = field.at('files').list(0, MAX_FILES);
  if (format === FORMAT.manifest) return files.map(wholeFile);
  const packs = field.at('packs').list(0, MAX_CHUNKS);
  const known = packs.map((pack) => pack.fields(PACK));
  return files.map((file) => chunkedFile(file, known));
}

const MANIFEST = {
  task: (field) => field.text(TASK_KEY, "a task's key"),
  fencingToken,
  seq: (field) => field.integer(1, BOUNDS.fencingToken),
  /** Only empty folders are listed, because the files' paths imply the others. */
  emptyFolders: (field) => field.list(0, MAX_FILES).map(innerPath),
} satisfies Readers;

const LINK = {
  path: innerPath,
  /** This is relative to the checkpoint folder, and empty for that folder itself. */
  target: (field) => (field.json === '' ? '' : innerPath(field)),
} satisfies Readers;

/** Maps the path of each link to the path of its target. */
export type Links = ReadonlyMap<string, string>;

/**
 * Lists the files of a checkpoint. It is uploaded after the files, and only then does the lease refer to it, so an
 * incomplete checkpoint is never restored.
 */
export interface Manifest extends ReadBy<typeof MANIFEST> {
  readonly format: typeof FORMAT.manifest | typeof FORMAT.chunkedManifest;
  /** All of them have the manifest's format. */
  readonly files: readonly ManifestFile[];
  /** The symbolic links to folders and to missing files. A link to a file is listed as a copy of that file. */
  readonly links: readonly ReadBy<typeof LINK>[];
  /** True if the task has vouched for this state with its marker: see checkpoint-states.ts. */
  readonly isConfirmed: boolean;
}

export function manifest(field: Field, text: string): Manifest {
  const format = field.format(FORMAT.manifest, FORMAT.chunkedManifest);
  const { emptyFolders, ...writer } = field.fields(MANIFEST);
  const files = filesIn(field, format);
  const paths = new Set([...files.map(({ path }) => path), ...emptyFolders]);
  if (paths.size !== files.length + emptyFolders.length) throw new Problem(`${field.name} contains a file twice.`);
  for (const path of paths) {
    if (hasAncestorIn(paths, path)) throw new Problem(`${field.name} contains a file that is also a folder.`);
  }
  const implied = impliedByManifest(emptyFolders, text);
  const { links = implied.links, isConfirmed = implied.isConfirmed } = field.fields({
    links: optional((list) => list.list(0, MAX_FILES).map((link) => link.fields(LINK))),
    isConfirmed: optional((flag) => flag.boolean(false)),
  });
  return { format, ...writer, files, emptyFolders: implied.folders, links, isConfirmed };
}

export function writeManifest(manifest: Manifest): string {
  if (manifest.format === FORMAT.manifest) return JSON.stringify(manifest);
  const packs = [...packsOf(manifest.files).values()];
  const indexes = new Map(packs.map(({ key }, index) => [key, index]));
  const files = manifest.files.map((file) => ({
    path: file.path,
    mode: file.mode,
    chunks: chunksOf(file).map(({ pack, offset, bytes, sha256 }) => [indexes.get(pack.key), offset, bytes, sha256]),
  }));
  return JSON.stringify({ ...manifest, packs, files });
}

function hasAncestorIn(paths: ReadonlySet<string>, path: string): boolean {
  for (let slash = path.lastIndexOf('/'); slash > 0; slash = path.lastIndexOf('/', slash - 1)) {
    if (paths.has(path.slice(0, slash))) return true;
  }
  return false;
}
