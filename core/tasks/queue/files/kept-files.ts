/**
 * The files of an execution that no output has, and that a node keeps:
 *
 * - the checkpoint folder and the output folder of a task that has failed for good or was canceled, as the program left them
 * - the other files of a task that has no output folder, or is done and has written nothing into it
 * - what a process has written into its home folder or into `../`
 * - the results that an interrupted execution has written outside its checkpoint (at-risk.ts)
 *
 * Only users read these files. No execution ever starts from them, because they may be what broke the program. Each
 * file is an object under its path in the working folder. A summary follows them.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { type Field, optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MIB, MINUTE_MS, SECOND_MS } from '../../../units.ts';
import { bytes, innerPath, readBounded } from '../fields.ts';
import { checkpointRef, type TaskSpec } from '../task.ts';
import { type PathList, pathsText, readPathList } from './path-list.ts';
import { CALL_OUTCOMES } from './task-folders.ts';

/** Nobody has asked for these files, so they must not cost much storage, or hold a node for long. */
export const MAX_KEPT_BYTES = 10 * 1_024 * MIB;
export const MAX_KEEP_MS = 5 * MINUTE_MS;
/** After the deadline for the files, the node has this long for the summary. */
export const KEPT_SUMMARY_MS = 5 * SECOND_MS;
/** The most links, and the most empty folders, that a summary lists. */
export const MAX_LISTED_ENTRIES = 1_000;
export const MAX_REASON_LENGTH = 300;

/** The subfolders of the kept files for the places outside the working folder. A folder named `~` would be easy to misuse. */
export const OUTSIDE_FOLDERS = { '~': 'synkti-home', '..': 'synkti-parent' } as const;

/** Snakemake's plugin sets this variable. A job's working folder has copies of the files that Snakemake itself stores. */
export const isSnakemakeJob = ({ environment }: TaskSpec): boolean => 'SNAKEMAKE_ON_SYNKTI' in environment;

/** True if the user has named no output, and so has not chosen to drop the other files of the working folder. */
export const keepsOtherFiles = (spec: TaskSpec): boolean =>
  !isSnakemakeJob(spec) && (spec.output?.endsWith(CALL_OUTCOMES) ?? true);

/** The images of a task with `suspend` are no folder of the task's own. */
export const hasFoldersToKeep = ({ output, checkpoint, suspend }: TaskSpec): boolean =>
  output !== undefined || (checkpoint !== null && suspend !== true);

/** Entries that are not kept. */
export interface LeftOut extends PathList {
  /** A clause that can follow "because". */
  readonly reason: string;
}

const leftOut = (field: Field): LeftOut => ({
  ...readPathList(field),
  reason: field.at('reason').text(/^[\s\S]{1,300}$/, `text of at most ${MAX_REASON_LENGTH} characters`),
});

const LINK = { path: innerPath, target: innerPath } satisfies Readers;

const KEPT_FILES = {
  /** The number of uploaded files, and their total size. */
  files: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  bytes,
  emptyFolders: (field) => field.list(0, MAX_LISTED_ENTRIES).map(innerPath),
  /** The links that lead to no file. Their targets are relative to the working folder. */
  links: (field) => field.list(0, MAX_LISTED_ENTRIES).map((link) => link.fields(LINK)),
  leftOut: (field) => field.list(0, 20).map(leftOut),
  /** The uploaded files from outside the working folder, with paths that start with `~/` or `../`. They are part of `files`. */
  outside: optional(readPathList),
  /** The uploaded files that are known to hold credentials. Only stored summaries have any, because a node leaves such files out. */
  credentials: optional(readPathList),
  /** True if the program had succeeded. If the task is canceled all the same, the node replaces this summary. */
  isAfterSuccess: optional((field) => field.boolean(false)),
  /** The last save of a canceled task, if it is newer than the lease's. */
  checkpoint: optional(checkpointRef),
} satisfies Readers;

export interface KeptFiles extends ReadBy<typeof KEPT_FILES> {}

export const NOTHING_KEPT: KeptFiles = { files: 0, bytes: 0, emptyFolders: [], links: [], leftOut: [] };

export const writeKeptFiles = (kept: KeptFiles): string => JSON.stringify({ format: FORMAT.keptFiles, ...kept });

export const parseKeptFiles = (text: string): Result<KeptFiles> =>
  readBounded('summary of kept files', text, 8 * MIB, (field) => {
    field.format(FORMAT.keptFiles);
    return field.fields(KEPT_FILES);
  });

export const leftOutText = (entries: LeftOut): string => `Left out, because ${entries.reason}: ${pathsText(entries)}.`;

/** Takes the smallest files first, so that one large file does not displace the logs. The result is in that order. */
export function splitBySize<File extends { readonly bytes: number }>(
  files: readonly File[],
  maxBytes: number,
): { readonly fitting: readonly File[]; readonly others: readonly File[] } {
  const sorted = [...files].sort((a, b) => a.bytes - b.bytes);
  let total = 0;
  const fitting = sorted.filter((file) => {
    total += file.bytes;
    return total <= maxBytes;
  });
  return { fitting, others: sorted.slice(fitting.length) };
}
