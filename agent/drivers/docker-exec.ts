/** Runs a command in a running container, like `docker exec`. It is part of the client in docker-engine.ts. */
import { type DockerCall, type DockerResult, ignoreBody, parseId } from './docker-call.ts';
import { FrameDecoder, type OutputPart } from './docker-streams.ts';
import { keptOutputLength } from './health-check.ts';

interface ExecOptions {
  /** The user that runs the command. The default is the container's user. */
  readonly user?: string;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** Receives all output as it arrives, which the result then lacks. */
  readonly onOutput?: (part: OutputPart) => void;
}

export interface ExecResult {
  /**
   * The exit code, or null if the command did not finish in time. It may still be running, as Docker cannot kill it.
   */
  readonly exitCode: number | null;
  /** The ID that the command's process has on the node. */
  readonly pid: number;
  /** The end of the command's output. */
  readonly output: string;
}

/** Returns a function that runs a command in a container, and waits until it exits or the timeout expires. */
export function execCall(call: DockerCall) {
  return async (
    containerId: string,
    command: readonly string[],
    { user = '', onOutput, ...limits }: ExecOptions = {},
  ): Promise<DockerResult<ExecResult>> => {
    const body = JSON.stringify({ Cmd: command, User: user, AttachStdout: true, AttachStderr: true });
    const created = await call('POST', `/containers/${encodeURIComponent(containerId)}/exec`, parseId, { body });
    if (!created.ok) return created;
    const execPath = `/exec/${created.value}`;

    const decoder = new FrameDecoder({ hasTimestamps: false });
    let output = '';
    const onData = (chunk: Buffer): void => {
      for (const part of decoder.feed(chunk)) {
        if (onOutput === undefined) output = (output + part.text).slice(-keptOutputLength());
        else onOutput(part);
      }
    };
    const finished = await call('POST', `${execPath}/start`, ignoreBody, { ...limits, body: '{}', onData });
    // A timeout has status 0. In that case the caller still needs the process ID to kill the command.
    if (!finished.ok && finished.error.status !== 0) return finished;

    return call('GET', `${execPath}/json`, (response) => {
      const { ExitCode, Pid } = JSON.parse(response.body) as { ExitCode: number | null; Pid: number };
      // A command that exited just after the timeout still counts as timed out.
      return { exitCode: finished.ok ? ExitCode : null, pid: Pid, output };
    });
  };
}
