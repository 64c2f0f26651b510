import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createInterface } from 'node:readline';
import { failure, type Result, success } from '@synkti/core/result';
import { MIB } from '@synkti/core/units';
import type { LogFile } from '../machines/log-file.ts';
import { signal } from '../machines/processes.ts';
import { readBody } from '../wire/body.ts';
import { closeServer, listen } from '../wire/server.ts';

/** Result of an invocation: the response as JSON, or the error in Lambda's format. */
export type Invoked = Result<string, FunctionError>;

export interface FunctionError {
  readonly errorType: string;
  readonly errorMessage: string;
  readonly trace?: readonly string[];
}

export interface Invocation {
  readonly requestId: string;
  readonly functionArn: string;
  /** JSON. */
  readonly payload: string;
  readonly timeoutMs: number;
}

interface SandboxOptions {
  readonly api: RuntimeApi;
  /** Program and arguments. */
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory: string;
  readonly log: LogFile;
  /** Receives each line of both streams. Warnings and errors go to the standard error. */
  readonly onLine: (line: string) => void;
  readonly onGroup: (pid: number) => void;
  readonly onEnded: () => void;
}

/** Lambda allows 10 s. A busy laptop is slower. */
const INIT_MS = 20_000;

interface Pending {
  readonly invocation: Invocation;
  readonly resolve: (outcome: Invoked) => void;
}

const MAX_PAYLOAD = 8 * MIB;

/** Lambda's Runtime API for all processes. Each process has its own secret path. */
export class RuntimeApi {
  readonly #server: Server;
  readonly #sandboxes = new Map<string, Sandbox>();
  #address = '';

  private constructor() {
    this.#server = createServer((request, response) => {
      this.#serve(request, response).catch(() => response.destroy());
    });
    // A process may wait for its next invocation until the run ends.
    this.#server.requestTimeout = 0;
    this.#server.keepAliveTimeout = 1_000;
  }

  static async start(): Promise<RuntimeApi> {
    const api = new RuntimeApi();
    api.#address = `127.0.0.1:${await listen(api.#server, '127.0.0.1', 0)}`;
    return api;
  }

  /** Returns `AWS_LAMBDA_RUNTIME_API` for a new process, and a function that revokes its access. */
  admit(sandbox: Sandbox): { readonly address: string; readonly dismiss: () => void } {
    const token = randomBytes(16).toString('hex');
    this.#sandboxes.set(token, sandbox);
    return { address: `${this.#address}/${token}`, dismiss: () => void this.#sandboxes.delete(token) };
  }

  close(): Promise<void> {
    return closeServer(this.#server);
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const match =
      /^\/([0-9a-f]{32})\/2018-06-01\/runtime\/(?:init\/error|invocation\/(next|([\w-]+)\/(response|error)))$/.exec(
        request.url ?? '',
      );
    const sandbox = this.#sandboxes.get(match?.[1] ?? '');
    if (match === null || sandbox === undefined) {
      response.writeHead(404).end();
      return;
    }
    const [, , next, requestId = null, result] = match;
    if (next === 'next') {
      sandbox.next(response);
      return;
    }
    const body = (await readBody(request, MAX_PAYLOAD)).toString('utf8');
    response.writeHead(202, { 'content-type': 'application/json' }).end('{"status":"OK"}');
    sandbox.answered(requestId, result === 'response' ? success(body) : failure(errorOf(body)));
  }
}

/** An execution environment: a process that runs one invocation at a time and is reused. */
export class Sandbox {
  readonly #options: SandboxOptions;
  readonly #child: ChildProcess;
  readonly #dismiss: () => void;
  #asking: ServerResponse | null = null;
  #pending: Pending | null = null;
  #reserved = false;
  #delivered = false;
  #timer: NodeJS.Timeout | undefined;
  #ended = false;

  constructor(options: SandboxOptions) {
    this.#options = options;
    const { address, dismiss } = options.api.admit(this);
    this.#dismiss = dismiss;
    const [program = '', ...args] = options.command;
    this.#child = spawn(program, args, {
      cwd: options.directory,
      env: { ...options.environment, AWS_LAMBDA_RUNTIME_API: address },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on('data', (data: Buffer) => options.log.write(data));
      if (stream !== null) createInterface(stream).on('line', options.onLine);
    }
    this.#child.once('error', (error) => this.#exited(error.message));
    this.#child.once('exit', (code, name) =>
      this.#exited(name === null ? `exit status ${code}` : `signal: ${name.toLowerCase()}`),
    );
    if (this.#child.pid !== undefined) options.onGroup(this.#child.pid);
    this.#timer = setTimeout(() => this.#late('Sandbox.InitTimedout', INIT_MS), INIT_MS);
  }

  get isAlive(): boolean {
    return !this.#ended;
  }

  get isBusy(): boolean {
    return this.#reserved;
  }

  /** Reserves the process until its next `run` ends. */
  reserve(): this {
    this.#reserved = true;
    return this;
  }

  /** Runs one invocation. Do not call it concurrently. */
  run(invocation: Invocation): Promise<Invoked> {
    return new Promise((resolve) => {
      this.#pending = { invocation, resolve };
      this.#delivered = false;
      if (this.#ended) this.#settle(failure(exitError(invocation, 'exit status 1')));
      else this.#deliver();
    });
  }

  kill(): void {
    this.#ended = true;
    clearTimeout(this.#timer);
    this.#dismiss();
    if (this.#child.pid !== undefined) signal(-this.#child.pid, 'SIGKILL');
  }

  /** The process waits for its next invocation. */
  next(answer: ServerResponse): void {
    if (this.#asking === null) clearTimeout(this.#timer);
    this.#asking = answer;
    this.#deliver();
  }

  #deliver(): void {
    if (this.#asking === null || this.#pending === null || this.#delivered) return;
    const { requestId, functionArn, payload, timeoutMs } = this.#pending.invocation;
    const answer = this.#asking;
    this.#asking = null;
    this.#delivered = true;
    answer.writeHead(200, {
      'content-type': 'application/json',
      'lambda-runtime-aws-request-id': requestId,
      'lambda-runtime-deadline-ms': String(Math.round(Date.now() + timeoutMs)),
      'lambda-runtime-invoked-function-arn': functionArn,
      'lambda-runtime-trace-id': `Root=1-${Math.floor(Date.now() / 1000).toString(16)}-${requestId.replaceAll('-', '').slice(0, 24)}`,
    });
    answer.end(payload);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#late('Sandbox.Timedout', timeoutMs), timeoutMs);
  }

  /** The process finished an invocation; null when it failed to start. */
  answered(requestId: string | null, outcome: Invoked): void {
    if (requestId === null || this.#pending?.invocation.requestId === requestId) this.#settle(outcome);
  }

  /** Kills the process after a timeout, as Lambda does. */
  #late(errorType: string, afterMs: number): void {
    const id = this.#pending?.invocation.requestId ?? 'init';
    const errorMessage = `${new Date().toISOString()} ${id} Task timed out after ${(afterMs / 1000).toFixed(2)} seconds`;
    this.#options.log.write(`${errorMessage}\n`);
    this.kill();
    this.#settle(failure({ errorType, errorMessage }));
    this.#options.onEnded();
  }

  #exited(how: string): void {
    if (this.#ended) {
      this.#settle(failure({ errorType: 'Runtime.ExitError', errorMessage: `Runtime was ended: ${how}` }));
      return;
    }
    this.kill();
    const pending = this.#pending;
    if (pending !== null) this.#settle(failure(exitError(pending.invocation, how)));
    this.#options.onEnded();
  }

  #settle(outcome: Invoked): void {
    const pending = this.#pending;
    if (pending === null) return;
    clearTimeout(this.#timer);
    this.#pending = null;
    this.#reserved = false;
    pending.resolve(outcome);
  }
}

const exitError = ({ requestId }: Invocation, how: string): FunctionError => ({
  errorType: 'Runtime.ExitError',
  errorMessage: `RequestId: ${requestId} Error: Runtime exited with error: ${how}`,
});

/** Parses an error from the function's process. The function is user code, so the text can be invalid. */
function errorOf(text: string): FunctionError {
  try {
    const { errorType, errorMessage, trace } = JSON.parse(text) as Record<string, unknown>;
    return {
      errorType: String(errorType ?? 'Error').slice(0, 200),
      errorMessage: String(errorMessage ?? '').slice(0, 10_000),
      ...(Array.isArray(trace) ? { trace: trace.slice(0, 50).map(String) } : {}),
    };
  } catch {
    return { errorType: 'Runtime.Unknown', errorMessage: text.slice(0, 1_000) };
  }
}
