import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { delimiter, isAbsolute, join, resolve } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { splitCommand, withVariables } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';

/** The program that nodes run. */
export interface WorkloadSettings {
  readonly name: string;
  readonly command: readonly string[];
  readonly workingDirectory: string | null;
  readonly environment: Readonly<Record<string, string>>;
  /** True for a program of the user, which may ignore HOST and PORT. */
  readonly isOwn: boolean;
  readonly port: number;
  readonly healthPath: string;
  readonly inFlightPath: string | null;
  /** Path of the requests. */
  readonly requestPath: string;
}

export interface WorkloadFlags {
  readonly workload: string | undefined;
  readonly port: number;
  readonly health: string;
  readonly path: string;
  readonly environment: Readonly<Record<string, string>>;
  /** Program that runs the service in its own network namespace. Null: the nodes share the network. */
  readonly isolate: string | null;
}

/**
 * Selects the user's service or the example.
 * @param example program for Node.js with its arguments
 * @throws UserError when the program cannot start
 */
export function readWorkload(flags: WorkloadFlags, example: readonly string[]): WorkloadSettings {
  for (const [option, path] of [
    ['--health', flags.health],
    ['--path', flags.path],
  ] as const) {
    if (!/^\/[\w\-./?=&%~+,:;@!*'()]{0,200}$/.test(path)) {
      throw new UserError(`Invalid ${option} "${path}". Use a path such as /health.`);
    }
  }
  const { port, environment } = flags;
  const common = { port, environment, healthPath: flags.health, requestPath: flags.path };
  if (flags.workload === undefined) {
    const command = [process.execPath, ...example];
    return { ...common, name: 'example', isOwn: false, command, workingDirectory: null, inFlightPath: '/in-flight' };
  }
  const command = readProgram(flags.workload, '--workload', port, flags.isolate);
  return { ...common, name: 'service', isOwn: true, command, workingDirectory: process.cwd(), inFlightPath: null };
}

const SCRIPT = /^[^-].*\.([cm]?[jt]s|py|rb|php|sh)$/;

/** Reads a program of the user with its arguments. @throws UserError */
export function readProgram(text: string, option: string, port: number | null, isolate: string | null): string[] {
  const [program = '', ...rest] = splitCommand(text, option);
  refuseEmptyPort(rest, option);
  const [script = ''] = rest;
  // Otherwise each node would start the interpreter, which exits immediately.
  if (SCRIPT.test(script) && !existsSync(script)) {
    throw new UserError(`${option} cannot find the file ${script} in ${process.cwd()}.`);
  }
  const command = withVariables([findProgram(program, option), ...rest]);
  return isolate === null || port === null ? [...command] : [process.execPath, isolate, String(port), '--', ...command];
}

const EMPTY_PORT = /^--(?:[\w-]+-)?port=$|^(?:--?[\w-]+=?)?(?:\d+(?:\.\d+){3}|localhost|\[::\]):$/;

/** In double quotes, the user's shell replaces `$PORT` by nothing, which leaves `--port`, `--port=`, or `0.0.0.0:`. */
function refuseEmptyPort(words: readonly string[], option: string): void {
  const lacksValue = (word: string, at: number): boolean => word === '--port' && (words[at + 1] ?? '-').startsWith('-');
  const empty = words.find((word, at) => lacksValue(word, at) || EMPTY_PORT.test(word));
  if (empty === undefined) return;
  throw new UserError(
    `${option} has no port after "${empty}". If your shell has replaced $PORT, put the command into single quotes.`,
  );
}

/** @throws UserError if the system does not allow network namespaces */
export function checkIsolation(): void {
  const flags = process.getuid?.() === 0 ? ['--net'] : ['--user', '--map-root-user', '--net'];
  const { status, stderr, error } = spawnSync('unshare', [...flags, 'ip', 'link', 'set', 'lo', 'up'], {
    encoding: 'utf8',
  });
  if (status === 0) return;
  const why = (error?.message ?? stderr).trim();
  throw new UserError(
    `--isolate needs Linux with network namespaces and the programs unshare and ip: ${why}. Without it, let your service listen on the port in the variable PORT.`,
  );
}

/** Returns the absolute path of a program, because nodes run in other folders. */
export function findProgram(program: string, option: string): string {
  const candidates =
    program.includes('/') || isAbsolute(program)
      ? [resolve(program)]
      : (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, program));
  let present: string | null = null;
  for (const path of candidates) {
    try {
      if (!statSync(path).isFile()) continue;
      present ??= path;
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // Try the next folder.
    }
  }
  if (present !== null) {
    throw new UserError(
      `${option} cannot run ${present}, because it is not executable. Run chmod +x on it, or add its interpreter.`,
    );
  }
  const hint = /^\w+=/.test(program)
    ? 'To set a variable, use --env NAME=VALUE.'
    : 'Check the path, or add its folder to PATH.';
  throw new UserError(`${option} cannot find the program "${program}". ${hint}`);
}

/** Nodes do not use this address. A port that is in use here is in use on all addresses. */
const ANY_LOOPBACK = '127.255.254.253';

/** Checks that containers of all nodes can publish the port, each on its own address. @throws UserError */
export async function checkPortFree(port: number): Promise<void> {
  try {
    const server = createServer().listen({ host: ANY_LOOPBACK, port, exclusive: true });
    await once(server, 'listening');
    await once(server.close(), 'close');
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code === 'EADDRINUSE') {
      throw new UserError(
        `--port ${port} is already in use by another program. Stop the program, or use another port.`,
      );
    }
    if (code === 'EACCES')
      throw new UserError(`Cannot listen on --port ${port} because ports below 1024 require root. Use --port 8080.`);
    // If the system lacks some loopback addresses, node/addresses.ts reports it.
    if (code !== 'EADDRNOTAVAIL') throw new UserError(`Cannot use --port ${port}: ${messageOf(error)}`);
  }
}
