/** A stored list of some files of a task. Each record can have such lists, so a list has only the first paths. */
import type { Field, ReadBy, Readers } from '../../../spec/field.ts';
import { sumOf } from '../../../sum.ts';
import { printable } from '../../../text/printable.ts';

const MAX_PATHS = 100;
const MAX_CHARACTERS = 4_096;
const PATHS_IN_TEXT = 5;

const PATH_LIST = {
  files: (field) => field.integer(1, Number.MAX_SAFE_INTEGER),
  /** The paths, or the first ones if there are many. */
  paths: (field) => field.list(0, MAX_PATHS).map((path) => path.text(/^[\s\S]{1,4096}$/, 'a path')),
} satisfies Readers;

export interface PathList extends ReadBy<typeof PATH_LIST> {}

export const readPathList = (field: Field): PathList => field.kept(PATH_LIST);

/** Returns undefined if there are no files. */
export function listPaths(all: readonly string[], files = all.length): PathList | undefined {
  let characters = 0;
  const paths = all.slice(0, MAX_PATHS).filter(({ length }) => {
    characters += length;
    return characters <= MAX_CHARACTERS;
  });
  return files === 0 ? undefined : { files, paths };
}

/** Joins the lists of several folders. Each has a prefix for its paths, such as `3/` for a member of an array. */
export const joinPaths = (lists: readonly (readonly [prefix: string, PathList | undefined])[]): PathList | undefined =>
  listPaths(
    lists.flatMap(([prefix, one]) => one?.paths.map((path) => `${prefix}${path}`) ?? []),
    sumOf(lists, ([, one]) => one?.files ?? 0),
  );

/** Returns a text such as `"a", "b", 3 more`. */
export function pathsText({ files, paths }: PathList): string {
  const shown = paths.slice(0, PATHS_IN_TEXT).map((path) => printable(JSON.stringify(path)));
  return [...shown, ...(files > shown.length ? [`${files - shown.length} more`] : [])].join(', ');
}
