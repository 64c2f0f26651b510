/**
 * Reads how a process ended that is not the agent's child. While its parent is paused, the process remains a zombie,
 * and Linux shows its exit status in /proc.
 */
import type { ExitStatus } from '@synkti/core/stop/state';
import { hasExited, parseStat, readProcFile } from './process-group.ts';

export const exitedWith = (code: number): ExitStatus => ({ code, signal: null });
export const endedBySignal = (signal: number): ExitStatus => ({ code: 128 + signal, signal });

/** The position of `exit_code` among the fields after the program's name. It has the format of waitpid(2). */
const EXIT_CODE_FIELD = 49;

/** Parses the text of /proc/<pid>/stat. Returns null unless it describes a zombie. */
export function parseExitStatus(text: string): ExitStatus | null {
  const stat = parseStat(text);
  const field = text.slice(text.lastIndexOf(')') + 2).split(' ')[EXIT_CODE_FIELD];
  if (stat === null || !hasExited(stat) || field === undefined) return null;
  const signal = Number(field) & 0x7f;
  return signal === 0 ? exitedWith(Number(field) >> 8) : endedBySignal(signal);
}

/** Returns the owner of a process as `uid:gid`, or null if the process is gone. */
export function processOwner(pid: number): string | null {
  const [, user, group] = /^Uid:\s+(\d+).*\nGid:\s+(\d+)/m.exec(readProcFile(pid, 'status')) ?? [];
  return user === undefined ? null : `${user}:${group}`;
}

/** Returns null if the process is not a zombie, or if the agent may not see its status. */
export function readExitStatus(pid: number): ExitStatus | null {
  const status = parseExitStatus(readProcFile(pid, 'stat'));
  if (status?.code !== 0) return status;
  // Linux shows 0 in place of the status of another user's process.
  const user = process.getuid?.();
  return user === 0 || processOwner(pid) === `${user}:${process.getgid?.()}` ? status : null;
}
