/**
 * Recognizes a process that the kernel's OOM killer ended. Its SIGKILL looks like any other, so the agent also checks
 * whether the kernel's count of such kills rose while the process was running.
 */
import { readFileSync } from 'node:fs';

interface ExitStatus {
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly problem: string | null;
}

/** A shell exits with this code if its command was ended by SIGKILL. */
const SIGKILL_EXIT_CODE = 137;

/**
 * Returns how many processes the OOM killer has ended since the machine booted, or 0 if the kernel does not report it.
 */
export function countOutOfMemoryKills(): number {
  try {
    return Number(/^oom_kill (\d+)$/m.exec(readFileSync('/proc/vmstat', 'latin1'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

/**
 * Adds an explanation to the exit status if the OOM killer probably ended the program.
 *
 * @param hasKernelKilled whether the OOM killer ended any process while the program was running
 */
export function withMemoryProblem(exit: ExitStatus, hasKernelKilled: boolean): ExitStatus {
  const wasKilled = exit.signal === 'SIGKILL' || exit.exitCode === SIGKILL_EXIT_CODE;
  if (!hasKernelKilled || !wasKilled) return exit;
  return { ...exit, problem: 'the node ran out of memory, and the kernel ended the task with SIGKILL' };
}
