/**
 * The files of an output that come from the submitted folder, and that the task did not write. Users must learn of them,
 * or they could take an old model for the result.
 */
import type { Field, ReadBy, Readers } from '../../spec/field.js';
import { countText } from '../../text/format.js';
import { printable } from '../../text/printable.js';

/** Each record has its own list, so the list is short. */
const MAX_PATHS = 100;
const MAX_CHARACTERS = 4_096;
const PATHS_IN_TEXT = 5;

const UNCHANGED = {
  files: (field) => field.integer(1, Number.MAX_SAFE_INTEGER),
  /** The paths in the output folder, or the first ones if there are many. */
  paths: (field) => field.list(0, MAX_PATHS).map((path) => path.text(/^[\s\S]{1,4096}$/, 'a path')),
} satisfies Readers;

export interface UnchangedFiles extends ReadBy<typeof UNCHANGED> {}

export const readUnchanged = (field: Field): UnchangedFiles => field.kept(UNCHANGED);

/** Returns undefined if there are no such files. */
export function listUnchanged(all: readonly string[], files = all.length): UnchangedFiles | undefined {
  let characters = 0;
  const paths = all.slice(0, MAX_PATHS).filter(({ length }) => {
    characters += length;
    return characters <= MAX_CHARACTERS;
  });
  return files === 0 ? undefined : { files, paths };
}

/** Joins the lists of several outputs. Each has a prefix for its paths, such as `3/` for a member of an array. */
export const joinUnchanged = (
  outputs: readonly (readonly [prefix: string, UnchangedFiles | undefined])[],
): UnchangedFiles | undefined =>
  listUnchanged(
    outputs.flatMap(([prefix, one]) => one?.paths.map((path) => `${prefix}${path}`) ?? []),
    outputs.reduce((sum, [, one]) => sum + (one?.files ?? 0), 0),
  );

export function unchangedText({ files, paths }: UnchangedFiles): string {
  const shown = paths.slice(0, PATHS_IN_TEXT).map((path) => printable(JSON.stringify(path)));
  const list = [...shown, ...(files > shown.length ? [`${files - shown.length} more`] : [])].join(', ');
  return `The task did not write ${countText(files, 'file')} of the output, which ${files === 1 ? 'comes' : 'come'} from its workdir or its setup: ${list}.`;
}
