/**
 * Finds the files that an interruption has broken. A file that is open for writing in a checkpoint without a marker is probably
 * half written, and a program that skips existing files takes it for finished. That is a guess, so these rules leave out the
 * files that correct programs abandon. Paths start at the checkpoint's folder.
 */
import type { UnfinishedFile } from './queue/checkpoints/checkpoint-details.ts';

/** How a task has a file open, from the most harmless way on. `errors` means that it is a process's stderr. */
export const OPEN_MODES = ['errors', 'append', 'update', 'write'] as const;
export type OpenMode = (typeof OPEN_MODES)[number];

export const isLog = (path: string): boolean =>
  /(^|[/._-])(log|logs|logfile|std(out|err))($|[/._-])|\.(err|wandb)$|\btfevents\b|(^|\/)(nohup|slurm-\d+)\.out$/i.test(
    path,
  );

export const isTemporary = (path: string): boolean =>
  /(^|\/)(\.|tmp)|(^|[/._-])te?mp($|[/.])|\.(new|part|partial|incomplete|lock|pid|swp)$|-journal$|~$/i.test(path);

export const mayBeBroken = (path: string, bytes: number, mode: OpenMode): boolean =>
  mode === 'write' && bytes > 0 && !isLog(path) && !isTemporary(path);

/**
 * Returns the paths of those files that a program which has succeeded may have taken for finished. Many programs start a new folder
 * in each execution, and leave the old one behind. The top folder is never such a one.
 */
export const brokenPaths = (untouched: readonly UnfinishedFile[]): string[] =>
  untouched.flatMap(({ path, isFolderWritten }) => (isFolderWritten || !path.includes('/') ? path : []));
