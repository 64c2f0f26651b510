/** What the manifests of checkpoints had before they had chunks, and the fields `links` and `isConfirmed`. */
import { type Field, Problem, type ReadBy, type Readers } from '../../spec/field.ts';
import { bytes, CONTENT_KEY, fileMode, innerPath, sha256 } from '../../tasks/queue/fields.ts';

const WHOLE_FILE = {
  path: innerPath,
  bytes,
  sha256,
  /** The content's key in the bucket. An unchanged file refers to the content that an earlier checkpoint uploaded. */
  key: (field) => field.text(/^[\x21-\x7e]{1,1000}$/, 'the key of a content'),
  mode: fileMode,
} satisfies Readers;

/**
 * A file in a manifest of format 1, which was the default up to 0.10.0. Its content is one object of any size, so it cannot
 * become a list of chunks without reading that. A restore downloads the object, and `--continue` copies it.
 */
export interface WholeFile extends ReadBy<typeof WHOLE_FILE> {
  readonly chunks?: undefined;
}

export function wholeFile(field: Field): WholeFile {
  const file = field.fields(WHOLE_FILE);
  if (CONTENT_KEY.exec(file.key)?.[1] === file.sha256) return file;
  throw new Problem(`${field.name}.key does not match the digest.`);
}

const LINK_END = /^\.synkti-links\/(\d{1,6})\/(from|to)(?:\/(.+))?$/s;

interface Implied {
  readonly folders: readonly string[];
  readonly links: readonly { readonly path: string; readonly target: string }[];
  readonly isConfirmed: boolean;
}

/**
 * Up to 0.11.0, the manifest of a confirmed state ended with a newline, and each link was a pair of empty folders with the
 * same number. A link that lacks one of its ends is dropped.
 *
 *     .synkti-links/0/from/latest
 *     .synkti-links/0/to/step_60
 */
export function impliedByManifest(emptyFolders: readonly string[], text: string): Implied {
  const folders: string[] = [];
  const endsByIndex = new Map<string, { from?: string; to?: string }>();
  for (const folder of emptyFolders) {
    const [, index, end, path = ''] = LINK_END.exec(folder) ?? [];
    if (index === undefined) folders.push(folder);
    else endsByIndex.set(index, { ...endsByIndex.get(index), [end === 'from' ? 'from' : 'to']: path });
  }
  const links = [...endsByIndex.values()].flatMap(({ from: path = '', to: target }) =>
    path === '' || target === undefined ? [] : { path, target },
  );
  return { folders, links, isConfirmed: text.endsWith('\n') };
}

/** Nodes before 0.3.0 did not mark the manifest. Reported progress counts too, because only a marker can report it. */
export const isConfirmed = (
  manifest: Pick<Implied, 'isConfirmed'>,
  { progress }: { readonly progress: number | null },
): boolean => manifest.isConfirmed || progress !== null;
