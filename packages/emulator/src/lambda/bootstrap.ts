/**
 * The program of a function's process, which plays the part of Lambda's Node.js runtime. It imports the handler, and then
 * runs one invocation after another from the Runtime API in sandbox.ts.
 *
 * Do not import this file. The emulator writes its bundle into the run's directory: see packages/embedded/src/files.ts.
 *
 * @see https://docs.aws.amazon.com/lambda/latest/dg/runtimes-api.html
 */
import { existsSync } from 'node:fs';
import { type IncomingHttpHeaders, request } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { connect } from 'node:net';
import { join } from 'node:path';
import tls from 'node:tls';
import { pathToFileURL } from 'node:url';

type Callback = (error?: unknown, value?: unknown) => void;
type Handler = (event: unknown, context: object, callback: Callback) => unknown;

interface ApiResponse {
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

const { env } = process;

// Unlike in Lambda, the address has a path, which identifies this process.
const [authority = '', ...pathPrefix] = (env.AWS_LAMBDA_RUNTIME_API ?? '').split('/');
const [hostname, port] = authority.split(':');
const basePath = ['', ...pathPrefix, '2018-06-01', 'runtime'].join('/');

/** The request ID of the running invocation, or null during the start and between invocations. */
let currentRequestId: string | null = null;

function callRuntimeApi(method: 'GET' | 'POST', path: string, body?: string): Promise<ApiResponse> {
  return new Promise((resolve, reject) => {
    const outgoing = request({ hostname, port, method, path: basePath + path, agent: false }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', reject);
      response.on('end', () => resolve({ headers: response.headers, body: Buffer.concat(chunks).toString('utf8') }));
    });
    outgoing.on('error', reject);
    outgoing.end(body);
  });
}

/**
 * A custom resource sends its response to a presigned HTTPS URL. In the emulator, the URL's host name contains a local
 * port, so this replaces the TLS connection with a plain one to that port.
 */
function redirectCloudFormationResponses(): void {
  const connectSecurely = tls.connect;
  const connectLocally = (...args: unknown[]): unknown => {
    const host = (args[0] as tls.ConnectionOptions | undefined)?.host ?? '';
    const localPort = /^cloudformation-custom-resource-response-(\d+)\./.exec(host)?.[1];
    if (localPort === undefined) return Reflect.apply(connectSecurely, undefined, args);
    const socket = connect({ host: '127.0.0.1', port: Number(localPort) });
    socket.once('connect', () => socket.emit('secureConnect'));
    return socket;
  };
  Object.assign(tls, { connect: connectLocally });
  syncBuiltinESMExports();
}

/** Serializes a thrown value in Lambda's format. */
function errorJson(error: unknown): string {
  if (!(error instanceof Error)) return JSON.stringify({ errorType: 'string', errorMessage: String(error), trace: [] });
  return JSON.stringify({
    errorType: error.name || 'Error',
    errorMessage: String(error.message),
    trace: typeof error.stack === 'string' ? error.stack.split('\n') : [],
  });
}

const stackText = (error: unknown): string => (error as Error | null | undefined)?.stack ?? String(error);

const runtimeError = (name: string, message: string): Error => Object.assign(new Error(message), { name });

/** Imports the handler that a setting such as `index.handler` names. */
async function loadHandler(setting: string): Promise<Handler> {
  const dot = setting.lastIndexOf('.');
  const moduleName = setting.slice(0, dot);
  const exportName = setting.slice(dot + 1);
  const stem = join(env.LAMBDA_TASK_ROOT ?? '', moduleName);
  const path = ['.js', '.mjs', '.cjs'].map((extension) => stem + extension).find((file) => existsSync(file));
  if (path === undefined) throw runtimeError('Runtime.ImportModuleError', `Cannot find module '${moduleName}'`);
  const exported = await import(pathToFileURL(path).href);
  const handler: unknown = exported[exportName] ?? exported.default?.[exportName];
  if (typeof handler !== 'function') {
    throw runtimeError('Runtime.HandlerNotFound', `${setting} is undefined or not exported`);
  }
  return handler as Handler;
}

function createContext(headers: IncomingHttpHeaders): object {
  const deadlineMs = Number(headers['lambda-runtime-deadline-ms']);
  return {
    awsRequestId: headers['lambda-runtime-aws-request-id'],
    callbackWaitsForEmptyEventLoop: true,
    functionName: env.AWS_LAMBDA_FUNCTION_NAME,
    functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
    invokedFunctionArn: headers['lambda-runtime-invoked-function-arn'],
    memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
    logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
    logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
    getRemainingTimeInMillis: () => Math.max(0, deadlineMs - Date.now()),
  };
}

const isPromiseLike = (value: unknown): value is PromiseLike<unknown> =>
  typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function';

/** A handler can deliver its result with a promise, the callback, a method of the context, or its return value. */
function callHandler(handler: Handler, event: unknown, context: object): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const callback: Callback = (error, value) =>
      error === null || error === undefined ? resolve(value) : reject(error);
    Object.assign(context, {
      done: callback,
      succeed: (value: unknown) => callback(null, value),
      fail: (error: unknown) => callback(error ?? new Error('failed')),
    });
    const result = handler(event, context, callback);
    const takesCallback = handler.length >= 3;
    if (isPromiseLike(result)) result.then(resolve, reject);
    else if (!takesCallback) resolve(result);
  });
}

async function runNextInvocation(handler: Handler): Promise<void> {
  const { headers, body } = await callRuntimeApi('GET', '/invocation/next');
  const requestId = String(headers['lambda-runtime-aws-request-id']);
  currentRequestId = requestId;
  env._X_AMZN_TRACE_ID = String(headers['lambda-runtime-trace-id'] ?? '');
  let outcome: { readonly path: 'response' | 'error'; readonly json: string };
  try {
    const result = await callHandler(handler, JSON.parse(body), createContext(headers));
    outcome = { path: 'response', json: JSON.stringify(result) ?? 'null' };
  } catch (error) {
    process.stderr.write(`Invoke Error ${stackText(error)}\n`);
    outcome = { path: 'error', json: errorJson(error) };
  }
  await callRuntimeApi('POST', `/invocation/${requestId}/${outcome.path}`, outcome.json);
  currentRequestId = null;
}

function reportAndExit(error: unknown): void {
  process.stderr.write(`Uncaught: ${stackText(error)}\n`);
  const path = currentRequestId === null ? '/init/error' : `/invocation/${currentRequestId}/error`;
  void callRuntimeApi('POST', path, errorJson(error)).finally(() => process.exit(128));
}

redirectCloudFormationResponses();
process.on('uncaughtException', reportAndExit);
process.on('unhandledRejection', reportAndExit);
const handler = await loadHandler(env._HANDLER ?? '');
for (;;) await runNextInvocation(handler);
