/** Recognizes a process that the kernel killed for lack of memory. Its SIGKILL looks like any other. */
import { readFileSync } from 'node:fs';

interface Exit {
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly problem: string | null;
}

/** A shell reports the SIGKILL of its command with this exit code. */
const KILLED = 137;

/** Returns how many processes the kernel has killed for lack of memory since its start, or 0 if it does not say. */
export function outOfMemoryKills(): number {
  try {
    return Number(/^oom_kill (\d+)$/m.exec(readFileSync('/proc/vmstat', 'latin1'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

/** @param hasKernelKilled whether the kernel killed any process for lack of memory while the program ran */
export function withMemoryProblem(end: Exit, hasKernelKilled: boolean): Exit {
  if (!hasKernelKilled || (end.signal !== 'SIGKILL' && end.exitCode !== KILLED)) return end;
  return { ...end, problem: 'the node ran out of memory, and the kernel ended the task with SIGKILL' };
}
