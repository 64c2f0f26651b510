/** Starts a command of `tasks exec` beside a task's program, as a process or in its container. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync } from 'node:fs';
import { finished } from 'node:stream/promises';
import { MAX_COMMAND_MS } from '@synkti/core/tasks/inspection/protocol';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import type { Invocation } from '../../drivers/privileges.ts';
import { sendSignal, signalNumber } from '../../drivers/process-group.ts';
import type { SignalTarget } from '../../drivers/program-signals.ts';
import { type OnOutput, openPipes, STREAMS } from './streams.ts';

export interface LaunchedCommand {
  /** Resolves with the exit code. It rejects if the command could not start, or was lost. */
  readonly exitCode: Promise<number>;
  /** Resolves when all output has arrived, which a child of the command can prevent. */
  readonly drained?: Promise<unknown>;
  kill(pid: number): unknown;
  /** Kills what has no mark: the wrappers of the command, and everything on a machine without /proc. */
  killGroup?(): void;
}

export type Launcher = (words: readonly string[], onOutput: OnOutput, signal: AbortSignal) => Promise<LaunchedCommand>;

/**
 * Returns a launcher that starts commands as processes.
 * @param privateFolder a folder that only the agent can open
 */
export const processLauncher =
  (buildInvocation: (words: readonly string[]) => Invocation, cwd: string, privateFolder: string): Launcher =>
  async (words, onOutput, signal) => {
    const pipes = await openPipes(privateFolder);
    try {
      signal.throwIfAborted();
      const { command, environment: env } = buildInvocation(words);
      const outputs = STREAMS.map((_, index) => pipes[index]?.writer ?? ('pipe' as const));
      const child = spawn(command[0] ?? '', command.slice(1), {
        cwd,
        env,
        detached: true,
        stdio: ['ignore', ...outputs],
      });
      const readers = STREAMS.map((name, index) =>
        (pipes[index]?.reader ?? child[name])?.on('data', (bytes: Buffer) => onOutput(name, bytes)),
      );
      return {
        exitCode: once(child, 'exit').then(([code, name]) => code ?? 128 + signalNumber(name)),
        drained: Promise.allSettled(readers.map((reader) => reader && finished(reader))),
        kill: (pid) => sendSignal(pid, 'SIGKILL', false),
        killGroup: () => void (child.pid !== undefined && sendSignal(child.pid, 'SIGKILL', true)),
      };
    } finally {
      for (const { writer } of pipes) closeSync(writer);
    }
  };

/**
 * Returns a launcher that starts commands in a container. Docker gives them its user, folder, variables, and devices.
 */
export const containerLauncher =
  (engine: DockerEngine, id: string, processes: SignalTarget): Launcher =>
  async (words, onOutput) => ({
    exitCode: engine
      .exec(id, words, {
        timeoutMs: 2 * MAX_COMMAND_MS,
        onOutput: ({ stream, text }) => onOutput(stream === 1 ? 'stdout' : 'stderr', text),
      })
      .then((result) => {
        if (!result.ok) throw new Error(result.error.message);
        if (result.value.pid === 0) throw new Error('Docker cannot start /bin/sh in the container');
        if (result.value.exitCode === null) throw new Error('Docker has stopped answering');
        return result.value.exitCode;
      }),
    kill: (pid) => processes.send(pid, signalNumber('SIGKILL')),
  });
