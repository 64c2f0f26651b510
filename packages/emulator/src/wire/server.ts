import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Server as NetServer } from 'node:net';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { hostName, isFromBrowser, isLoopbackName } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { type WallMs, wallMs } from '@synkti/core/time';
import { MIB } from '@synkti/core/units';
import { decodeAwsChunked, isAwsChunked, readBody } from './body.ts';
import { readSignature } from './credentials.ts';
import { AwsError } from './error.ts';
import { type Call, CallHistory } from './history.ts';
import { jsonError } from './json-service.ts';
import { queryError } from './query-service.ts';
import type { AccessKey, Principal, Service, WireRequest, WireResponse } from './service.ts';
import { authError, type ChunkVerifier, verifyRequest } from './signature.ts';

/** Injects faults into calls; see faults/. */
interface EndpointFaults {
  /** Returns an error instead of processing the call. */
  refuse(service: string, action: string, principal: Principal): AwsError | null;
  /** Returns true to close the connection after the call was processed, so that the caller receives no response. */
  loseReply(service: string, action: string, principal: Principal): boolean;
}

interface EndpointOptions {
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  readonly services: readonly Service[];
  /** Null for an unknown key. @throws AwsError for an expired key. */
  readonly keyOf: (accessKeyId: string, sessionToken: string | null) => AccessKey | null;
  readonly faults?: EndpointFaults;
  /** Checks the caller's permissions. Returns the denial, or null. */
  readonly authorize?: (request: WireRequest, action: string) => AwsError | null;
  readonly onCall?: (call: Call) => void;
  /** Default 64 MiB. */
  readonly maxBodyBytes?: number;
  readonly wallClock?: () => WallMs;
  /** Handles services that are not in the list. */
  readonly otherService?: (name: string) => Service;
}

export interface Endpoint {
  /** `http://127.0.0.1:4566` */
  readonly url: string;
  readonly port: number;
  readonly history: CallHistory;
  close(): Promise<void>;
}

/**
 * The endpoint of all services, for `AWS_ENDPOINT_URL`. The credential scope of the signature selects the service. A
 * caller can run commands as the user who started the emulator. So every request needs a valid signature, and requests
 * from web pages are rejected: neither DNS rebinding nor forms (CSRF) work.
 */
export async function startEndpoint(options: EndpointOptions): Promise<Endpoint> {
  const history = new CallHistory(options.onCall);
  const server = createServer((request, response) => {
    serve(request, response, options, history).catch(() => response.destroy());
  });
  server.requestTimeout = 60_000;
  const port = await listen(server, options.host, options.port);
  return {
    url: `http://${options.host}:${port}`,
    port,
    history,
    close: () => closeServer(server),
  };
}

/** Returns the port. Rejects with the system's error, such as `EADDRINUSE`. */
export async function listen(server: NetServer, host: string, port: number): Promise<number> {
  // Later errors, such as a lack of file descriptors, must not stop the process.
  server.on('error', () => {});
  server.listen(port, host);
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Ends all connections of a server. */
export const closeServer = (server: Server): Promise<void> =>
  new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });

async function serve(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  options: EndpointOptions,
  history: CallHistory,
): Promise<void> {
  const clock = options.wallClock ?? (() => wallMs(Date.now()));
  const startedAt = clock();
  let service = '-';
  let action = '-';
  let principal: Principal | null = null;
  let target: Service | undefined;
  let code = 'OK';
  let replyLost = false;
  let response: WireResponse;
  try {
    const method = incoming.method ?? 'GET';
    const { headers, path, search } = headOf(incoming);
    refuseWebPages(headers);
    const query = new URLSearchParams(search);
    const signature = readSignature(headers, query);
    const { region } = signature;
    service = signature.service;
    target = options.services.find((one) => one.name === service) ?? options.otherService?.(service);
    // Verify the key before reading the body, so that unknown callers cannot use memory.
    const key = options.keyOf(signature.accessKeyId, signature.sessionToken);
    if (key === null) throw authError(service, 'unknown-key');
    const raw = await readBody(incoming, options.maxBodyBytes ?? 64 * MIB);
    const sent = { method, path, search, headers, body: raw };
    const chunks = verifyRequest(sent, signature, key.secretAccessKey, clock());
    principal = key.principal;
    if (target === undefined) {
      throw new AwsError(
        'UnknownService',
        `The emulator has no service '${service.slice(0, 64)}'. Use --other-services to add another emulator.`,
      );
    }
    const whole = wireRequest({ service, region, principal, method, headers, path, query, body: raw }, chunks);
    const request: WireRequest = { ...whole, isGone: () => incoming.socket.destroyed };
    action = target.actionOf(request) ?? '-';
    const refusal = options.faults?.refuse(service, action, principal) ?? null;
    if (refusal !== null) throw refusal;
    // The service itself rejects unknown actions.
    const denial = action === '-' ? null : (options.authorize?.(request, action) ?? null);
    if (denial !== null) throw denial;
    response = await target.handle(request);
    replyLost = options.faults?.loseReply(service, action, principal) ?? false;
    if (response.status >= 300) code = codeIn(response);
  } catch (error) {
    const known = error instanceof AwsError ? error : internalError(error);
    code = known.code;
    response = errorResponse(target, incoming, known);
  }
  history.record({
    atMs: startedAt,
    durationMs: clock() - startedAt,
    service: service.slice(0, 64),
    action,
    principal,
    status: response.status,
    code,
    replyLost,
  });
  if (replyLost) {
    if (response.body instanceof Readable) response.body.destroy();
    incoming.socket.destroy();
    return;
  }
  await send(outgoing, incoming.method ?? 'GET', response);
}

/**
 * The names of this machine for its containers, whose calls a forwarder passes on. The Host header is signed, so the
 * forwarder cannot change it. DNS rebinding needs a name that a website controls, which these are not.
 */
const DOCKER_HOST = /^(?:(?:10\.\d+|172\.(?:1[6-9]|2\d|3[01])|192\.168)\.\d+\.1|host\.docker\.internal)$/;

/** @throws AwsError `AccessDenied` (403). */
function refuseWebPages(headers: Readonly<Record<string, string>>): void {
  if (isFromBrowser(headers)) throw new AwsError('AccessDenied', 'The emulator rejects requests from web pages', 403);
  const name = hostName(headers.host ?? '');
  if (isLoopbackName(name) || DOCKER_HOST.test(name) || virtualHostBucket(name) !== null) return;
  throw new AwsError('AccessDenied', 'The Host header must be localhost or a loopback address', 403);
}

function headOf(incoming: IncomingMessage): { headers: Record<string, string>; path: string; search: string } {
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(incoming.headers)) {
    if (value !== undefined) headers[name] = Array.isArray(value) ? value.join(', ') : value;
  }
  const url = incoming.url ?? '/';
  const mark = url.indexOf('?');
  return {
    headers,
    path: mark < 0 ? url : url.slice(0, mark),
    search: mark < 0 ? '' : url.slice(mark + 1),
  };
}

/** Removes the aws-chunked framing from the body, and moves a bucket in the host name to the path. */
function wireRequest(sent: WireRequest, verifier: ChunkVerifier | null): WireRequest {
  let { headers, body } = sent;
  if (isAwsChunked(headers)) {
    const declared = headers['x-amz-decoded-content-length'];
    const decoded = decodeAwsChunked(body, declared === undefined ? null : Number(declared), verifier);
    const encodings = (headers['content-encoding'] ?? '')
      .split(',')
      .map((part) => part.trim())
      .filter((part) => part !== '' && part.toLowerCase() !== 'aws-chunked');
    const { 'content-encoding': _, ...others } = headers;
    body = decoded.body;
    headers = { ...others, ...decoded.trailers };
    if (encodings.length > 0) headers = { ...headers, 'content-encoding': encodings.join(', ') };
  }
  const bucket = sent.service === 's3' ? virtualHostBucket(headers.host ?? '') : null;
  return { ...sent, path: bucket === null ? sent.path : `/${bucket}${sent.path}`, headers, body };
}

/** Returns the bucket of `my-bucket.localhost:4566`; null for a path-style URL. */
export const virtualHostBucket = (host: string): string | null =>
  /^([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])\.localhost$/.exec(hostName(host))?.[1] ?? null;

/** Returns the error code of a service's response, for the history. */
function codeIn(response: WireResponse): string {
  const text = typeof response.body === 'string' ? response.body.slice(0, 2048) : '';
  return (
    /<Code>([\w.]{1,80})<\/Code>/.exec(text)?.[1] ?? /"__type":"([\w.#]{1,80})"/.exec(text)?.[1] ?? `${response.status}`
  );
}

function internalError(error: unknown): AwsError {
  const why = messageOf(error);
  return new AwsError('InternalFailure', `Internal error of the emulator: ${why.slice(0, 300)}`, 500);
}

function errorResponse(target: Service | undefined, incoming: IncomingMessage, error: AwsError): WireResponse {
  if (target !== undefined) return target.error(error.status, error.code, error.message, incoming.headers);
  return incoming.headers['x-amz-target'] === undefined
    ? queryError(error.status, error.code, error.message)
    : jsonError(error.status, error.code, error.message);
}

async function send(outgoing: ServerResponse, method: string, response: WireResponse): Promise<void> {
  const { status, headers, body } = response;
  if (body instanceof Readable) {
    outgoing.writeHead(status, { ...headers });
    if (method === 'HEAD') {
      body.destroy();
      outgoing.end();
      return;
    }
    await pipeline(body, outgoing);
    return;
  }
  const bytes = typeof body === 'string' ? Buffer.from(body, 'utf8') : (body ?? Buffer.alloc(0));
  const bodyless = method === 'HEAD' || status === 204 || status === 304;
  const length = bodyless ? {} : { 'content-length': String(bytes.length) };
  outgoing.writeHead(status, { ...length, ...headers });
  outgoing.end(bodyless ? undefined : bytes);
}
