/**
 * Tells the processes of `tasks exec` from those of the task, which have the same user and can have the same parent.
 *
 * Each command gets a huge limit of resident memory as its mark. Linux does not enforce that limit (getrlimit(2)), and
 * shows it to all users. Unlike a process group or a variable, it also stays with a daemon.
 */
import { randomInt } from 'node:crypto';
import { hasExited, processIds, processStat, readProcFile } from '../../drivers/process-group.ts';

/**
 * Sets the mark, and runs the command. It also makes the command the first that the kernel ends for a lack of memory,
 * and lowers its priority. The image of a container may lack `nice`.
 */
const MARK_SCRIPT = `if [ -e /proc/self/oom_score_adj ]; then
  ulimit -m "$1" && echo 1000 > /proc/self/oom_score_adj || exit 126
fi
shift
command -v "$1" > /dev/null || [ -e "$1" ] || { printf '%s: command not found\\n' "$1" >&2; exit 127; }
for nice in /usr/bin/nice /bin/nice; do [ ! -x $nice ] || exec $nice -n 5 "$@"; done
exec "$@"`;

const marksInUse = new Set<number>();

/** Returns a process's hard limit of resident memory in KiB, or NaN if there is none. */
const residentLimitKiB = (pid: number): number =>
  Number(/^Max resident set +\S+ +(\d+)/m.exec(readProcFile(pid, 'limits'))?.[1]) / 1_024;

/** True if the process belongs to a command of `tasks exec`. */
export const isCommandProcess = (pid: number): boolean => marksInUse.size > 0 && marksInUse.has(residentLimitKiB(pid));

export class CommandMark {
  /**
   * The limit that serves as the mark. It is random, because the agents of a rehearsal share a machine. It is below the
   * agent's own limit, such as one of Slurm, because a process may only lower its limit.
   */
  readonly #kiB =
    (Number.isNaN(residentLimitKiB(process.pid)) ? 2 ** 42 : residentLimitKiB(process.pid)) - randomInt(1, 2 ** 18);

  constructor() {
    marksInUse.add(this.#kiB);
  }

  /** Wraps a command so that all its processes have this mark, a lower priority, and the highest OOM score. */
  wrap(words: readonly string[]): string[] {
    return ['/bin/sh', '-c', MARK_SCRIPT, 'sh', String(this.#kiB), ...words];
  }

  /** Returns the IDs of the live processes with this mark. Without /proc, the list is empty. */
  processes(): number[] {
    return (processIds() ?? []).filter((pid) => {
      const stat = residentLimitKiB(pid) === this.#kiB ? processStat(pid) : null;
      return stat !== null && !hasExited(stat);
    });
  }

  release(): void {
    marksInUse.delete(this.#kiB);
  }
}
