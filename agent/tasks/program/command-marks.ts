/**
 * Tells the processes of `tasks exec` from those of the task, which have the same user and can have the same parent.
 *
 * Each command gets a huge limit of resident memory as its mark. Linux does not enforce that limit (getrlimit(2)), and
 * shows it to all users. Unlike a process group or a variable, it also stays with a daemon.
 */
import { randomInt } from 'node:crypto';
import { hasExited, processIds, processStat, readProcFile } from '../../drivers/process-group.js';

/**
 * The command is also the first that the kernel ends for a lack of memory, and it yields the processor to the task. The
 * image of a container may lack `nice`.
 */
const SCRIPT = `if [ -e /proc/self/oom_score_adj ]; then
  ulimit -m "$1" && echo 1000 > /proc/self/oom_score_adj || exit 126
fi
shift
command -v "$1" > /dev/null || [ -e "$1" ] || { printf '%s: command not found\\n' "$1" >&2; exit 127; }
for nice in /usr/bin/nice /bin/nice; do [ ! -x $nice ] || exec $nice -n 5 "$@"; done
exec "$@"`;

const marksInUse = new Set<number>();

/** Returns the hard limit in KiB, or NaN if there is none. */
const markOf = (pid: number): number =>
  Number(/^Max resident set +\S+ +(\d+)/m.exec(readProcFile(pid, 'limits'))?.[1]) / 1_024;

export const isOfCommand = (pid: number): boolean => marksInUse.size > 0 && marksInUse.has(markOf(pid));

export class CommandMark {
  /** It is random, because the agents of a rehearsal share a machine. A process may only lower its limit, as under Slurm. */
  readonly #kiB = (Number.isNaN(markOf(process.pid)) ? 2 ** 42 : markOf(process.pid)) - randomInt(1, 2 ** 18);

  constructor() {
    marksInUse.add(this.#kiB);
  }

  wrap(words: readonly string[]): string[] {
    return ['/bin/sh', '-c', SCRIPT, 'sh', String(this.#kiB), ...words];
  }

  /** Without /proc, the list is empty. */
  processes(): number[] {
    return (processIds() ?? []).filter((pid) => {
      const stat = markOf(pid) === this.#kiB ? processStat(pid) : null;
      return stat !== null && !hasExited(stat);
    });
  }

  release(): void {
    marksInUse.delete(this.#kiB);
  }
}
