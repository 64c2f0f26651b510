/**
 * Decides when a process can be stopped without losing output. A stop wakes a write that waits for room in a pipe, and
 * that write then returns fewer bytes than it was given (pipe(7)). C, Go, Java, and buffered Python write the rest
 * afterwards. Unbuffered Python drops it without an error.
 */

/** Linux writes up to this many bytes into a pipe completely or not at all. */
const ATOMIC_BYTES = 4_096;
const WRITE_CALLS: Readonly<Record<string, string>> = { x64: '1', arm64: '64' };
/** The value of these options of Python is the rest of the word, or else the next word. */
const OPTION_WITH_VALUE = /[cmWX]/;

/**
 * A process that has set its title has overwritten its options and its variables, so it counts as unbuffered.
 * @param environment the variables as `NAME=value`
 */
export function mayBeUnbuffered([, ...args]: readonly string[], environment: readonly string[]): boolean {
  if (!environment.some((variable) => /^\w+=/.test(variable))) return true;
  if (environment.some((variable) => /^PYTHONUNBUFFERED=(?!0?$)/.test(variable))) return true;
  for (let at = 0; /^-\w/.test(args[at] ?? ''); at++) {
    const word = args[at] ?? '';
    const [flags = ''] = word.split(OPTION_WITH_VALUE);
    if (flags.includes('u')) return true;
    if (/[cm]/.test(word.charAt(flags.length))) return false;
    if (flags.length === word.length - 1) at++;
  }
  return false;
}

/**
 * Returns the size of the write that a thread is in, if a stop could shorten it, and otherwise 0.
 * @param call the content of the thread's file `syscall` in /proc
 * @param pipes the descriptors whose writes can wait
 */
export function longWriteBytes(call: string, architecture: string, pipes: readonly number[]): number {
  const [number, fd, , bytes] = call.split(' ');
  const isLong = number === WRITE_CALLS[architecture] && pipes.includes(Number(fd)) && Number(bytes) > ATOMIC_BYTES;
  return isLong ? Number(bytes) : 0;
}

/** A thread at one moment. All counts are totals since its start. */
export interface ThreadSample {
  /** Linux does not show the system call of a thread that runs, or that waits for a CPU. */
  readonly isRunning: boolean;
  /** Linux does show the stack of a thread that waits for a CPU, if it was built with that option. */
  readonly waitsForCpuInWrite: boolean;
  readonly longWriteBytes: number;
  /** This is the CPU time outside the kernel. */
  readonly userTicks: number;
  readonly sleeps: number;
  /** These two count the writes that have returned, to any file. */
  readonly writes: number;
  readonly writtenBytes: number;
}

/** A running thread may be in a write, unless it has just run its own code and has not waited between long writes. */
export function canStop(before: ThreadSample | undefined, now: ThreadSample): boolean {
  if (!now.isRunning) return now.longWriteBytes === 0;
  if (now.waitsForCpuInWrite || before === undefined || now.userTicks === before.userTicks) return false;
  const hasLongWrites = now.writtenBytes - before.writtenBytes > ATOMIC_BYTES * (now.writes - before.writes);
  return !hasLongWrites || now.sleeps === before.sleeps;
}

/**
 * A thread can still begin a write just before its stop arrives. That write is unharmed if it has written everything,
 * or nothing, in which case Linux repeats it.
 */
export function mayHaveLostBytes(before: ThreadSample | undefined, stopped: ThreadSample): boolean {
  if (stopped.longWriteBytes === 0) return false;
  if (before === undefined) return true;
  const [writes, bytes] = [stopped.writes - before.writes, stopped.writtenBytes - before.writtenBytes];
  return !(writes === 1 && (bytes === 0 || bytes === stopped.longWriteBytes));
}
