/**
 * A resumed program finds only its checkpoint folder, and skips the steps that wrote its other files. Those files are at
 * risk from its first save on:
 *
 *     while it runs       The node names them in a note, and in the execution's entry of the lease.
 *     at an interruption  The node passes the task on, and then rescues them as kept files (kept-files.ts).
 *     after a crash       Only their names remain.
 */
import type { Field, ReadBy, Readers } from '../../../spec/field.ts';

/** A lease can list fifty executions, so each names only a few files. */
const MAX_PATHS = 5;
const MAX_PATH_LENGTH = 80;

const FILES_AT_RISK = {
  /** Zero means that the node has looked, and found none. */
  files: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  paths: (field) => field.list(0, MAX_PATHS).map((path) => path.text(/^[\s\S]{1,80}$/, 'a path')),
} satisfies Readers;

export interface FilesAtRisk extends ReadBy<typeof FILES_AT_RISK> {}

export const readFilesAtRisk = (field: Field): FilesAtRisk => field.kept(FILES_AT_RISK);

export const listAtRisk = (all: readonly string[]): FilesAtRisk => ({
  files: all.length,
  paths: all
    .slice(0, MAX_PATHS)
    .map((path) => (path.length > MAX_PATH_LENGTH ? `...${path.slice(3 - MAX_PATH_LENGTH)}` : path)),
});
