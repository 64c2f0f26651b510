/** What the kernel shows of a task's processes and their open files, and which of those files hold no results. */
import { PRIVATE_CHECKPOINT } from './queue/files/result-layers.ts';

/**
 * How a task has a file open, from the most harmless way on:
 *
 *     errors    It gets a process's stderr, so it is a log.
 *     lock      It is empty and locked.
 *     append    It is write-only, and each write goes to its end.
 *     update    It is also open for reading, as a database is.
 *     stream    It is also open for reading, but its writer stands at its end. Go creates all its files like this.
 *     write     It is write-only.
 */
export const OPEN_MODES = ['errors', 'lock', 'append', 'update', 'stream', 'write'] as const;
export type OpenMode = (typeof OPEN_MODES)[number];

export interface OpenFile {
  readonly inode: bigint;
  /** This tells the file from a later one with the same inode. */
  readonly identity: string;
  readonly mode: OpenMode;
  /** True if the process has the lock that SQLite holds from the first write of a transaction until its end. */
  readonly isInTransaction: boolean;
}

export interface TaskProcess {
  readonly pid: number;
  readonly parent: number;
  readonly name: string;
  /** A relay writes at once what it reads: `tee`, `cat`, or a shell. `mpi` gives each rank a pipe that it rarely uses. */
  readonly kind: 'relay' | 'mpi' | 'program';
  /** What its main thread does. It reads or writes if it sleeps in that call on a pipe. */
  readonly activity: 'runs' | 'reads' | 'writes' | 'sleeps';
  /** Its stdin, if that is a pipe or a socket. */
  readonly input?: { readonly id: string; readonly isSocket: boolean };
  /** The pipes and sockets that it can write to, with the number of each descriptor. */
  readonly outputs: readonly { readonly id: string; readonly fd: number }[];
  /** The regular files that it can write to. */
  readonly files: readonly OpenFile[];
}

/** Returns the processes that write into the stdin of this one. The kernel does not name the peer of a socket, so the parent stands in. */
export function feedersOf({ pid, parent, input }: TaskProcess, all: readonly TaskProcess[]): TaskProcess[] {
  if (input === undefined) return [];
  const feeds = (other: TaskProcess): boolean =>
    input.isSocket ? other.pid === parent : other.outputs.some(({ id }) => id === input.id);
  return all.filter(
    (other) => other.pid !== pid && other.kind !== 'mpi' && other.input?.id !== input.id && feeds(other),
  );
}

/** Returns a process and all whose output reaches its stdin, the nearest first. @param passes says where to look further */
export function upstreamOf(
  member: TaskProcess,
  all: readonly TaskProcess[],
  passes = (_: TaskProcess): boolean => true,
): TaskProcess[] {
  const found = new Set([member]);
  for (const one of found) if (passes(one)) for (const feeder of feedersOf(one, all)) found.add(feeder);
  return [...found];
}

/** Returns the mode of each open file by its identity. If a file is open in several ways, the most harmless one counts. */
export function openModes(all: readonly TaskProcess[]): Map<string, OpenMode> {
  const errors = new Set(all.flatMap(({ outputs }) => outputs.flatMap(({ id, fd }) => (fd === 2 ? id : []))));
  const getsErrors = (member: TaskProcess): boolean =>
    upstreamOf(member, all).some(({ input }) => input !== undefined && errors.has(input.id));
  const modes = all.flatMap((member) => {
    const isOfLogs = member.files.length > 0 && getsErrors(member);
    return member.files.map(({ identity, mode }) => [identity, isOfLogs ? 'errors' : mode] as const);
  });
  return new Map(modes.sort(([, a], [, b]) => OPEN_MODES.indexOf(b) - OPEN_MODES.indexOf(a)));
}

/** python/synkti/_guards.py has the same patterns. */
const LOG =
  /(^|[/._-])(log|logs|logfile|std(out|err))($|[/._-])|\.(err|wandb)$|\btfevents\b|(^|\/)(nohup|slurm-\d+)\.out$/i;
const TABLE = /\.(csv|tsv|jsonl?|np[yz]|parquet|h5)(\.\w+)?$/i;

/** True if the name says that a file has data, even if it also gets errors. */
export const isTable = (path: string): boolean => TABLE.test(path) && !isLog(path);

/** In the name of a table, only the last word says that it is a log: `log_returns.csv` is none. */
export const isLog = (path: string): boolean =>
  LOG.test(TABLE.test(path) ? path.replace(/(?<=^|\/)[^/]*[_-](?=[^/]*$)/, '') : path);

/** Tools keep their own files under hidden names. The checkpoint folder of `synkti run` has one too, but is the program's. */
export const isOfTool = (path: string): boolean => /(^|\/)\./.test(path.replace(`${PRIVATE_CHECKPOINT}/`, ''));

export const isTemporary = (path: string): boolean =>
  isOfTool(path) ||
  /(^|\/)tmp|(^|[/._-])te?mp($|[/.])|\.(new|part|partial|incomplete|lock|pid|swp)$|-journal$|~$/i.test(path);
