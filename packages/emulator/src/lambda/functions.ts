import { randomUUID } from 'node:crypto';
import { cp, mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { unzip } from '@synkti/aws/zip';
import { MIB } from '@synkti/core/units';
import { embeddedFile } from '@synkti/embedded';
import type { Iam } from '../iam/iam.ts';
import type { RoleCredentials } from '../imds/credentials.ts';
import { LogFile } from '../machines/log-file.ts';
import { killAll, MACHINE_MARK } from '../machines/processes.ts';
import { type Reaper, startReaper } from '../machines/reaper.ts';
import type { Run } from '../run.ts';
import { AwsError } from '../wire/error.ts';
import { type Invoked, RuntimeApi, Sandbox } from './sandbox.ts';

/** The settings of a function, with Lambda's names. */
export interface FunctionSettings {
  readonly FunctionName: string;
  /** A folder, or a zip file. */
  readonly code: string | Buffer;
  /** For example `nodejs24.x`. The emulator always uses the Node.js of this process. */
  readonly Runtime: string;
  /** `index.handler` */
  readonly Handler: string;
  readonly Role: string;
  /** In seconds. */
  readonly Timeout: number;
  /** In MiB. */
  readonly MemorySize: number;
  readonly Environment: { readonly Variables: Readonly<Record<string, string>> };
  /** Default `/aws/lambda/<name>`. */
  readonly LoggingConfig?: { readonly LogGroup: string } | undefined;
  /** The queue that receives the events of failed asynchronous invocations. */
  readonly DeadLetterConfig?: { readonly TargetArn: string } | undefined;
  /** Default and maximum: 4. */
  readonly ReservedConcurrentExecutions?: number | undefined;
}

export interface FunctionView extends FunctionSettings {
  readonly FunctionArn: string;
}

interface Entry {
  readonly view: FunctionView;
  readonly directory: string;
  readonly log: LogFile;
  /** Idle and busy processes, with the access key in their environment. */
  readonly sandboxes: Map<Sandbox, string>;
  readonly waiting: (() => void)[];
  /** Number of processes that are starting. */
  starting: number;
  deleted: boolean;
  /** Whether the role allowed it at the last invocation. */
  mayWriteLog: boolean;
}

const MAX_FUNCTIONS = 200;
/** Maximum number of processes per function, because a laptop has few cores. */
const MAX_CONCURRENCY = 4;
/** Maximum number of invocations that wait for a process. Lambda would throttle them instead. */
const MAX_WAITING = 1_000;
const MAX_LOG_BYTES = 8 * MIB;
const MAX_PAYLOAD = 6 * MIB;

/** Lambda functions as Node.js processes that are reused. */
export class Functions {
  readonly #run: Run;
  readonly #iam: Iam;
  /** `node_modules` folders with packages of the AWS SDK. If several have a package, the first one counts. */
  readonly #sdk: readonly string[];
  readonly #onLogLine: OnLogLine;
  readonly #entries = new Map<string, Entry>();
  #api: Promise<RuntimeApi> | null = null;
  #bootstrap: Promise<string> | null = null;
  #reaper: Reaper | null = null;
  #closed = false;

  constructor(run: Run, iam: Iam, sdk: readonly string[], onLogLine: OnLogLine) {
    this.#run = run;
    this.#iam = iam;
    this.#sdk = sdk;
    this.#onLogLine = onLogLine;
  }

  /**
   * Creates a function, or replaces its code and configuration. @throws AwsError for a function that the emulator
   * cannot run.
   */
  async create(settings: FunctionSettings): Promise<FunctionView> {
    const { region, accountId, dir } = this.#run;
    const { FunctionName: name, Runtime, Handler, Timeout } = settings;
    if (!/^[\w-]{1,140}$/.test(name)) throw invalid(`'${name.slice(0, 150)}' is not a valid function name`);
    if (!/^nodejs\d+\.x$/.test(Runtime)) {
      throw invalid(`The emulator runs only Node.js functions, but ${name} has the runtime ${Runtime}`);
    }
    if (!/^[\w./-]+\.\w+$/.test(Handler)) throw invalid(`'${Handler}' is not a valid handler for ${name}`);
    if (!(Timeout > 0 && Timeout <= 900)) throw invalid(`The timeout of ${name} is not valid`);
    const known = this.#entries.get(name);
    if (known === undefined && this.#entries.size >= MAX_FUNCTIONS)
      throw invalid(`More than ${MAX_FUNCTIONS} functions`);
    const directory = join(dir.path, 'lambda', name, `code-${randomUUID()}`);
    await writeCode(settings.code, directory);
    if (known !== undefined) this.delete(name);
    const view: FunctionView = { ...settings, FunctionArn: `arn:aws:lambda:${region}:${accountId}:function:${name}` };
    this.#entries.set(name, {
      view,
      directory,
      log: new LogFile(join(dir.path, 'lambda', `${name}.log`), MAX_LOG_BYTES),
      sandboxes: new Map(),
      waiting: [],
      starting: 0,
      deleted: false,
      mayWriteLog: false,
    });
    return view;
  }

  /** Stops invocations in progress. Does nothing when the function does not exist. */
  delete(nameOrArn: string): void {
    const name = nameOf(nameOrArn);
    const entry = this.#entries.get(name);
    this.#entries.delete(name);
    if (entry !== undefined) retire(entry);
  }

  /** Finds a function by name, ARN, or ARN with a version; null when it does not exist. */
  find(nameOrArn: string): FunctionView | null {
    return this.#entries.get(nameOf(nameOrArn))?.view ?? null;
  }

  /** Like {@link find}. @throws AwsError `ResourceNotFoundException` */
  get(nameOrArn: string): FunctionView {
    const view = this.find(nameOrArn);
    if (view === null) throw notFound(nameOrArn);
    return view;
  }

  list(): FunctionView[] {
    return [...this.#entries.values()].map(({ view }) => view);
  }

  /**
   * Waits for the response. `payload` is JSON. @throws AwsError `ResourceNotFoundException`, `TooManyRequestsException`
   */
  async invoke(nameOrArn: string, payload: string, requestId: string = randomUUID()): Promise<Invoked> {
    const entry = this.#entries.get(nameOf(nameOrArn));
    if (entry === undefined || this.#closed) throw notFound(nameOrArn);
    if (Buffer.byteLength(payload) > MAX_PAYLOAD) {
      throw new AwsError(
        'RequestTooLargeException',
        `The payload of an invocation has at most ${MAX_PAYLOAD} bytes`,
        413,
      );
    }
    const { view, log } = entry;
    const { sandbox, coldStart } = await this.#acquire(entry);
    const { clock, report } = this.#run;
    entry.mayWriteLog = this.#mayWriteLog(view);
    const startedMs = clock.wall();
    const start = performance.now();
    log.write(`START RequestId: ${requestId} Version: $LATEST\n`);
    const { FunctionName: name, FunctionArn: functionArn, Timeout } = view;
    const outcome = await sandbox.run({ requestId, functionArn, payload, timeoutMs: Timeout * 1_000 });
    const durationMs = performance.now() - start;
    log.write(`END RequestId: ${requestId}\nREPORT RequestId: ${requestId}\tDuration: ${durationMs.toFixed(2)} ms\n`);
    if (!sandbox.isAlive) entry.sandboxes.delete(sandbox);
    entry.waiting.shift()?.();
    const error = outcome.ok ? null : outcome.error;
    report({ type: 'invocation', name, requestId, durationMs, coldStart, error }, startedMs);
    return outcome;
  }

  /** Checks the permissions of a function's role. Reports a denial. */
  isAllowed({ FunctionName, FunctionArn, Role }: FunctionView, actions: readonly string[], resource: string): boolean {
    const caller = { roleArn: Role, session: FunctionName, context: { 'lambda:SourceFunctionArn': FunctionArn } };
    const permissions = actions.map((action) => ({ action, resource, context: {} }));
    return this.#iam.missing(caller, permissions) === null;
  }

  /** A function works without these permissions, but its logs and the metrics in them are lost. Reports a denial. */
  #mayWriteLog(view: FunctionView): boolean {
    const { region, accountId } = this.#run;
    const streams = `arn:aws:logs:${region}:${accountId}:log-group:${logGroupOf(view)}:log-stream:$LATEST`;
    return this.isAllowed(view, ['logs:CreateLogStream', 'logs:PutLogEvents'], streams);
  }

  /** Stops all processes. Idempotent. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const entry of this.#entries.values()) retire(entry);
    this.#entries.clear();
    if (this.#reaper === null) return;
    await killAll(`${MACHINE_MARK}=${this.#mark()}`);
    await this.#reaper.dismiss();
    await (await this.#api)?.close();
  }

  /** Returns an idle process, a new one, or the next one that becomes idle. */
  async #acquire(entry: Entry): Promise<{ sandbox: Sandbox; coldStart: boolean }> {
    const { view, sandboxes, waiting } = entry;
    const limit = Math.min(Math.max(view.ReservedConcurrentExecutions ?? MAX_CONCURRENCY, 0), MAX_CONCURRENCY);
    if (limit === 0 || waiting.length >= MAX_WAITING) throw throttled();
    for (;;) {
      if (entry.deleted) throw notFound(view.FunctionArn);
      const credentials = this.#credentials(view);
      for (const [sandbox, key] of sandboxes) {
        if (sandbox.isBusy) continue;
        if (sandbox.isAlive && key === credentials.accessKeyId) {
          return { sandbox: sandbox.reserve(), coldStart: false };
        }
        // The credentials in its environment expire soon.
        sandbox.kill();
        sandboxes.delete(sandbox);
      }
      if (sandboxes.size + entry.starting < limit) {
        entry.starting++;
        try {
          return { sandbox: await this.#start(entry, credentials), coldStart: true };
        } finally {
          entry.starting--;
        }
      }
      await new Promise<void>((free) => waiting.push(free));
    }
  }

  async #start(entry: Entry, credentials: RoleCredentials): Promise<Sandbox> {
    const { view, directory, log, sandboxes } = entry;
    const { dir, region, endpoint } = this.#run;
    this.#api ??= RuntimeApi.start();
    this.#bootstrap ??= writeRuntime(join(dir.path, 'lambda'), this.#sdk);
    const [api, bootstrap] = [await this.#api, await this.#bootstrap];
    if (this.#closed || entry.deleted) throw notFound(view.FunctionArn);
    this.#reaper ??= startReaper(dir);
    const home = join(dir.path, 'lambda', view.FunctionName);
    const stream = `[$LATEST]${randomUUID().replaceAll('-', '')}`;
    const sandbox = new Sandbox({
      api,
      command: [process.execPath, `--max-old-space-size=${Math.max(Math.floor(view.MemorySize * 0.9), 64)}`, bootstrap],
      directory: home,
      log,
      environment: {
        PATH: process.env.PATH ?? '/usr/local/bin:/usr/bin:/bin',
        HOME: home,
        TMPDIR: home,
        TZ: ':UTC',
        LANG: 'en_US.UTF-8',
        ...view.Environment.Variables,
        _HANDLER: view.Handler,
        LAMBDA_TASK_ROOT: directory,
        AWS_EXECUTION_ENV: `AWS_Lambda_${view.Runtime}`,
        AWS_LAMBDA_FUNCTION_NAME: view.FunctionName,
        AWS_LAMBDA_FUNCTION_VERSION: '$LATEST',
        AWS_LAMBDA_FUNCTION_MEMORY_SIZE: String(view.MemorySize),
        AWS_LAMBDA_LOG_GROUP_NAME: logGroupOf(view),
        AWS_LAMBDA_LOG_STREAM_NAME: stream,
        AWS_LAMBDA_INITIALIZATION_TYPE: 'on-demand',
        AWS_REGION: region,
        AWS_DEFAULT_REGION: region,
        AWS_ENDPOINT_URL: endpoint,
        AWS_ACCESS_KEY_ID: credentials.accessKeyId,
        AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
        AWS_SESSION_TOKEN: credentials.sessionToken,
        AWS_EC2_METADATA_DISABLED: 'true',
        [MACHINE_MARK]: this.#mark(),
      },
      onLine: (line) => {
        if (entry.mayWriteLog) this.#onLogLine(line, logGroupOf(view), stream);
      },
      onGroup: (pid) => this.#reaper?.watchGroup(pid),
      onEnded: () => {
        sandboxes.delete(sandbox);
        entry.waiting.shift()?.();
      },
    });
    // Reserve it before other invocations can use it.
    sandboxes.set(sandbox.reserve(), credentials.accessKeyId);
    return sandbox;
  }

  /** Returns the credentials of a function's role, which stay the same until their rotation. */
  #credentials({ FunctionName: functionName, FunctionArn: functionArn, Role: roleArn }: FunctionView): RoleCredentials {
    const { credentials, clock } = this.#run;
    const principal = { kind: 'function', functionName, functionArn, roleArn } as const;
    return credentials.issue(`lambda ${functionArn} ${roleArn}`, principal, clock.wall());
  }

  #mark(): string {
    return `${this.#run.dir.runId}/lambda`;
  }
}

/** Returns the name from `arn:aws:lambda:region:account:function:name[:version]` or from the name itself. */
export const nameOf = (nameOrArn: string): string =>
  /^arn:aws:lambda:[^:]*:[^:]*:function:([^:]+)/.exec(nameOrArn)?.[1] ?? nameOrArn.split(':')[0] ?? nameOrArn;

const invalid = (why: string): AwsError => new AwsError('InvalidParameterValueException', why);

const notFound = (nameOrArn: string): AwsError =>
  new AwsError('ResourceNotFoundException', `Function not found: ${nameOrArn.slice(0, 200)}`, 404);

const logGroupOf = ({ FunctionName, LoggingConfig }: FunctionView): string =>
  LoggingConfig?.LogGroup ?? `/aws/lambda/${FunctionName}`;

const throttled = (): AwsError => new AwsError('TooManyRequestsException', 'Rate Exceeded.', 429);

function retire(entry: Entry): void {
  entry.deleted = true;
  for (const sandbox of entry.sandboxes.keys()) sandbox.kill();
  for (const free of entry.waiting.splice(0)) free();
  entry.log.close();
}

async function writeCode(code: FunctionSettings['code'], directory: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  // Node.js finds the SDK, and the type of a module, in the folders above the code.
  if (typeof code === 'string') return cp(resolve(code), directory, { recursive: true });
  for (const { path: name, bytes } of unzip(code)) {
    const path = join(directory, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, bytes);
  }
}

/** Scopes of the packages that Lambda's Node.js runtimes contain. */
const SDK_SCOPES = ['@aws-sdk', '@smithy'];

/** Writes the program of all functions, and links the AWS SDK. Returns the path of the program. */
async function writeRuntime(directory: string, sdk: readonly string[]): Promise<string> {
  for (const scope of SDK_SCOPES) {
    const target = join(directory, 'node_modules', scope);
    await mkdir(target, { recursive: true });
    const linked = new Set<string>();
    for (const folder of sdk) {
      for (const name of await readdir(join(folder, scope)).catch(() => [])) {
        if (linked.has(name)) continue;
        linked.add(name);
        await symlink(resolve(folder, scope, name), join(target, name));
      }
    }
  }
  // Otherwise, the `type` of a project above this folder would apply to the code of the functions.
  await writeFile(join(directory, 'package.json'), '{}');
  const path = join(directory, 'bootstrap.mjs');
  await writeFile(path, embeddedFile('lambda-bootstrap.mjs'));
  return path;
}

/** Receives a line that a function has written, with its log group and stream. */
export type OnLogLine = (line: string, group: string, stream: string) => void;
