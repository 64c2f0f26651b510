/**
 * Each execution lists its data in S3 again, so a resumed program can find other objects than those that its checkpoint
 * is about. An execution with checkpoints stores what it has listed beside them, and the next one takes the
 * same objects, or fails. A task of `--continue` accepts a change, with a note.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { type Field, optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MIB } from '../../../units.ts';
import { BOUNDS, readBounded } from '../fields.ts';
import { pathsText } from '../files/path-list.ts';

/** Each member of an array stores its own list. Of larger data, only the digest is compared. */
export const MAX_NAMED_OBJECTS = 5_000;
export const MAX_VERSIONS_TEXT = 128 * MIB;
const MAX_CHANGES = 10;

const text = (field: Field): string => field.text(/^[\s\S]*$/, 'a text');

const VERSION = {
  url: text,
  /** It covers the paths and the ETags of all objects. */
  digest: text,
  /** When the newest object was stored. This tells the later ones if `objects` is absent. */
  newestMs: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
  objects: optional((field) => field.list(0, MAX_NAMED_OBJECTS).map((one) => one.fields({ path: text, etag: text }))),
} satisfies Readers;

export interface DataVersion extends ReadBy<typeof VERSION> {}

const VERSIONS = {
  data: (field) => field.list(0, BOUNDS.data).map((one): DataVersion => one.fields(VERSION)),
  /** The notes of this and earlier executions. Users read those of the last one, and its result has them all behind it. */
  changes: (field) => field.list(0, MAX_CHANGES).map(text),
} satisfies Readers;

export interface DataVersions extends ReadBy<typeof VERSIONS> {}

/** @param manifest the key of any checkpoint of the execution */
export const dataVersionsKey = (manifest: string): string => manifest.replace(/[^/]+$/, 'data');

export const writeDataVersions = (all: DataVersions): string => JSON.stringify({ format: FORMAT.dataVersions, ...all });

export const parseDataVersions = (body: string): Result<DataVersions> =>
  readBounded('list of data', body, MAX_VERSIONS_TEXT, (field) => {
    field.format(FORMAT.dataVersions);
    return field.fields(VERSIONS);
  });

/** Returns why a task cannot resume with this data. */
export const changedDataText = (before: DataVersion, now: DataVersion): string =>
  `the data in ${now.url} has changed since its checkpoint${changedNames(before, now)}`;

/** @param earlier is null if the task starts from the beginning, or if its checkpoint does not say */
export function compareData(earlier: DataVersions | null, data: readonly DataVersion[]): DataVersions {
  const found = data.flatMap((now) => {
    const before = earlier?.data.find(({ url }) => url === now.url);
    if (before === undefined || before.digest === now.digest) return [];
    return `The data in ${now.url} had changed when the task resumed${changedNames(before, now)}. The result may mix both versions. To avoid that, give the task a prefix that nothing writes to.`;
  });
  return { data: [...data], changes: [...(earlier?.changes ?? []), ...found].slice(-MAX_CHANGES) };
}

function changedNames(...versions: readonly [DataVersion, DataVersion]): string {
  const [before, now] = versions.map(
    ({ objects }) => objects && new Map(objects.map(({ path, etag }) => [path, etag])),
  );
  if (before === undefined || now === undefined) return '';
  const kinds = {
    new: [...now.keys()].filter((path) => !before.has(path)),
    changed: [...now.keys()].filter((path) => before.has(path) && before.get(path) !== now.get(path)),
    deleted: [...before.keys()].filter((path) => !now.has(path)),
  };
  const parts = Object.entries(kinds).filter(([, paths]) => paths.length > 0);
  return `: ${parts.map(([kind, paths]) => `${pathsText({ files: paths.length, paths })} (${kind})`).join('; ')}`;
}
