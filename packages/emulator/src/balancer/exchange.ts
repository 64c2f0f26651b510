import { type Agent, type ClientRequest, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { FixedResponseActionConfig } from '@aws-sdk/client-elastic-load-balancing-v2';
import type { Candidate } from './pool.ts';

/** Headers of a single connection, which proxies do not forward (RFC 9110, 7.6.1). */
const HOP_BY_HOP: readonly string[] = [
  'connection',
  'keep-alive',
  'proxy-connection',
  'proxy-authenticate',
  'proxy-authorization',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
];

const UPGRADE = { connection: 'upgrade', upgrade: 'websocket' } as const;

export const isWebSocket = ({ headers: { connection = '', upgrade = '' } }: IncomingMessage): boolean =>
  /\bupgrade\b/i.test(connection) && upgrade.toLowerCase() === UPGRADE.upgrade;

interface ExchangeOptions {
  readonly target: Candidate;
  readonly agent: Agent;
  readonly connectTimeoutMs: number;
  readonly idleTimeoutMs: number;
  /** True when the target is unreachable from the start. */
  readonly cut: boolean;
  readonly nowMs: number;
  /** Receives the status of a response that the load balancer generated; 0 for none. */
  readonly onEnd: (ownStatus: number) => void;
}

/** A request in progress, or a WebSocket. */
export class Exchange {
  readonly target: Candidate;
  /** Time of the next timeout. The load balancer checks it periodically. */
  deadlineMs: number;
  /** Status of the target's response; 0 before its headers arrive. */
  targetStatus = 0;
  /** Time at which the headers arrived. */
  headAtMs = 0;
  readonly #incoming: IncomingMessage;
  readonly #outgoing: ServerResponse;
  readonly #options: ExchangeOptions;
  #upstream: ClientRequest | null = null;
  #answer: IncomingMessage | null = null;
  /** The connection to the target after an upgrade. */
  #tunnel: Socket | null = null;
  #lastBytes = 0;
  #suspended = false;
  #isAnswered = false;
  #ended = false;

  constructor(incoming: IncomingMessage, outgoing: ServerResponse, options: ExchangeOptions) {
    this.target = options.target;
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#options = options;
    this.#suspended = options.cut;
    this.deadlineMs = options.nowMs + options.connectTimeoutMs;
  }

  start(): void {
    this.#outgoing.once('close', () => {
      if (!this.#outgoing.writableFinished) this.#end(0);
    });
    // Packets to a disconnected node are dropped: the connection is neither accepted nor refused until the timeout.
    if (this.#suspended) return;
    const { target, agent } = this.#options;
    const upstream = request({
      host: target.host,
      port: target.port,
      method: this.#incoming.method ?? 'GET',
      path: this.#incoming.url ?? '/',
      headers: forwardedHeaders(this.#incoming),
      agent,
    });
    this.#upstream = upstream;
    upstream.once('socket', (socket) => {
      if (socket.connecting) socket.once('connect', () => this.#alive());
      else this.#alive();
    });
    upstream.once('response', (answer) => this.#answered(answer));
    upstream.once('upgrade', (answer, socket, head) => this.#upgraded(answer, socket, head));
    upstream.on('error', () => {
      if (!this.#suspended) this.#fail(502);
    });
    if (hasBody(this.#incoming)) this.#incoming.pipe(upstream);
    else upstream.end();
  }

  /** Stops the exchange without an error, because the target was disconnected from the network. */
  suspend(): void {
    this.#suspended = true;
    this.#answer?.unpipe(this.#outgoing);
    this.#answer?.pause();
    if (this.#tunnel === null) return;
    this.#tunnel.unpipe();
    this.#incoming.socket.unpipe();
  }

  /** Closes the connection, because the deregistration delay is over. */
  drop(): void {
    this.#fail(502);
  }

  /** Extends the deadline if data arrived since the last check. Ends the exchange if the deadline has passed. */
  look(nowMs: number): void {
    const bytes = this.#bytes();
    if (!this.#suspended && bytes > this.#lastBytes) {
      this.#lastBytes = bytes;
      this.deadlineMs = nowMs + this.#options.idleTimeoutMs;
    }
    if (nowMs >= this.deadlineMs) this.#fail(504);
  }

  #alive(): void {
    if (this.#suspended) return;
    this.#lastBytes = this.#bytes();
    this.deadlineMs = performance.now() + this.#options.idleTimeoutMs;
  }

  #bytes(): number {
    const socket = this.#upstream?.socket;
    return (socket?.bytesRead ?? 0) + (socket?.bytesWritten ?? 0);
  }

  #answered(answer: IncomingMessage): void {
    this.#answer = answer;
    answer.on('error', () => {});
    if (this.#suspended || this.#ended) return;
    this.#alive();
    answer.once('close', () => {
      if (!answer.complete && !this.#suspended) this.#fail(502);
    });
    const status = answer.statusCode ?? 502;
    this.targetStatus = status;
    this.headAtMs = performance.now();
    this.#outgoing.writeHead(status, withoutHopByHop(answer));
    this.#outgoing.once('finish', () => {
      this.#isAnswered = true;
      this.#end(0);
    });
    answer.pipe(this.#outgoing);
  }

  /** Joins the two connections. They end together, and without a close frame if the load balancer ends them. */
  #upgraded(answer: IncomingMessage, tunnel: Socket, head: Buffer): void {
    this.#tunnel = tunnel.on('error', () => {});
    if (this.#suspended || this.#ended) return;
    if (!isWebSocket(this.#incoming)) {
      this.#fail(502);
      return;
    }
    this.#alive();
    this.targetStatus = 101;
    this.headAtMs = performance.now();
    this.#outgoing.writeHead(101, { ...withoutHopByHop(answer), ...UPGRADE }).flushHeaders();
    const client = this.#incoming.socket;
    tunnel.unshift(head);
    tunnel.once('close', () => {
      if (!this.#suspended) client.destroySoon();
    });
    client.pipe(tunnel).pipe(client);
  }

  #fail(status: number): void {
    if (this.#ended) return;
    const { headersSent } = this.#outgoing;
    this.#end(headersSent ? 0 : status);
    if (headersSent) this.#outgoing.destroy();
    else sendError(this.#incoming, this.#outgoing, status);
  }

  #end(ownStatus: number): void {
    if (this.#ended) return;
    this.#ended = true;
    // A connection cannot be reused until its response was read completely.
    if (!this.#isAnswered) this.#upstream?.destroy();
    this.#tunnel?.destroy();
    this.#options.onEnd(ownStatus);
  }
}

const REASONS: Readonly<Record<number, string>> = {
  502: '502 Bad Gateway',
  503: '503 Service Temporarily Unavailable',
  504: '504 Gateway Timeout',
};

/** Sends a response that the load balancer generates. */
export function sendError(incoming: IncomingMessage, outgoing: ServerResponse, status: number): void {
  const title = REASONS[status] ?? `${status}`;
  const body = `<html>\r\n<head><title>${title}</title></head>\r\n<body>\r\n<center><h1>${title}</h1></center>\r\n</body>\r\n</html>\r\n`;
  incoming.unpipe();
  // Read and discard the rest of the request body.
  incoming.resume();
  respond(outgoing, status, 'text/html', body);
}

/** Sends a fixed response. */
export function sendFixed(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { StatusCode, ContentType = 'text/plain', MessageBody = '' }: FixedResponseActionConfig = { StatusCode: '200' },
): void {
  incoming.resume();
  respond(outgoing, Number(StatusCode), ContentType, MessageBody);
}

function respond(outgoing: ServerResponse, status: number, contentType: string, body: string): void {
  const length = Buffer.byteLength(body);
  outgoing.writeHead(status, { server: 'awselb/2.0', 'content-type': contentType, 'content-length': length });
  outgoing.end(body);
}

const hasBody = ({ headers }: IncomingMessage): boolean =>
  headers['transfer-encoding'] !== undefined || (headers['content-length'] ?? '0') !== '0';

function forwardedHeaders(incoming: IncomingMessage): Record<string, string | string[] | undefined> {
  const headers = withoutHopByHop(incoming);
  const client = incoming.socket.remoteAddress ?? '';
  const before = headers['x-forwarded-for'];
  headers['x-forwarded-for'] = before === undefined ? client : `${before}, ${client}`;
  headers['x-forwarded-proto'] = 'http';
  headers['x-forwarded-port'] = String(incoming.socket.localPort ?? 0);
  if (incoming.headers['transfer-encoding'] !== undefined) headers['transfer-encoding'] = 'chunked';
  return isWebSocket(incoming) ? { ...headers, ...UPGRADE } : headers;
}

function withoutHopByHop(message: IncomingMessage): Record<string, string | string[] | undefined> {
  const headers: Record<string, string | string[] | undefined> = { ...message.headers };
  const named = message.headers.connection;
  if (named !== undefined && named !== 'keep-alive' && named !== 'close') {
    for (const name of named.split(',')) delete headers[name.trim().toLowerCase()];
  }
  for (const name of HOP_BY_HOP) delete headers[name];
  return headers;
}
