/**
 * Starts the reaper, a shell that cleans up if this process is killed. It notices that when the pipe from this process
 * closes. The script is scripts/reaper.sh.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { embeddedFile } from '@synkti/embedded';
import type { ContainerEngine } from './containers.ts';
import { MACHINE_MARK } from './processes.ts';
import { RUN_MARKER, type RunDir } from './run-dir.ts';

export interface Reaper {
  /** Adds a process group to kill. */
  watchGroup(pid: number): void;
  /** Sets the file to delete. */
  watchFile(path: string): void;
  /** Stops the reaper after a normal cleanup. */
  dismiss(): Promise<void>;
}

export function startReaper(
  { path, runId }: Pick<RunDir, 'path' | 'runId'>,
  { socket, label }: ContainerEngine = { socket: '', label: '' },
): Reaper {
  const args = [path, runId, socket, label, RUN_MARKER];
  const child: ChildProcess = spawn('/bin/sh', ['-c', embeddedFile('reaper.sh'), 'emulator-reaper', ...args], {
    // Use a separate session, so that Ctrl-C in the terminal does not stop the reaper.
    detached: true,
    cwd: '/',
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { PATH: process.env.PATH ?? '/usr/bin:/bin', EMULATOR_REAPER_MARK: `${MACHINE_MARK}=${runId}/` },
  });
  const ended = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  child.stdin?.on('error', () => {});
  child.unref();
  (child.stdin as unknown as { unref?: () => void } | null)?.unref?.();
  return {
    watchGroup: (pid) => void child.stdin?.write(`group ${pid}\n`),
    watchFile: (path) => void child.stdin?.write(`file ${path}\n`),
    dismiss: async () => {
      child.ref();
      child.stdin?.end('done\n');
      await ended;
    },
  };
}
