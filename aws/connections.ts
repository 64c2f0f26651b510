/** Streams large bodies over connections that stay open, and ends the requests that stall. */
import { Agent, type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http';
import { type AgentOptions, request as httpsRequest } from 'node:https';
import { httpsAgent } from './proxy.ts';
import { StallDetector } from './retry.ts';

export interface Origin {
  readonly isSecure: boolean;
  readonly hostname: string;
  readonly port: number | undefined;
}

export interface Exchange {
  readonly method: string;
  /** The encoded path and query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The pieces of the body. Each one must stay valid until the next one is requested. */
  readonly body?: Iterator<Buffer> | undefined;
  /** If it throws, the request ends with that error. */
  readonly onBody: (bytes: Buffer, status: number) => void;
  /** The size of the body that is sent or expected. */
  readonly bytes: number;
  /** The limit for silence: see {@link StallDetector}. */
  readonly stallMs: number;
}

const CONNECT_TIMEOUT_MS = 5_000;
/** S3 closes a connection after about 20 idle seconds. */
const KEEP_ALIVE = { keepAlive: true, timeout: 15_000 } as const;

export class Connections {
  readonly #plain = new Agent(KEEP_ALIVE);
  readonly #secure: Agent;
  readonly #stalls = new StallDetector();

  constructor(tls: AgentOptions = {}) {
    this.#secure = httpsAgent({ ...KEEP_ALIVE, ...tls });
  }

  /** Resolves once the whole response has arrived. After the promise has settled, neither `body` nor `onBody` is used. */
  async send({ isSecure, hostname, port }: Origin, exchange: Exchange, signal: AbortSignal): Promise<IncomingMessage> {
    signal.throwIfAborted();
    const { method, path, headers, stallMs, bytes } = exchange;
    const options = { host: hostname.replace(/^\[|\]$/g, ''), port, method, path, headers };
    const request = isSecure
      ? httpsRequest({ ...options, agent: this.#secure })
      : httpRequest({ ...options, agent: this.#plain });
    const abort = (): void => void request.destroy(signal.reason);
    signal.addEventListener('abort', abort);
    const timer = setTimeout(() => {
      if (request.socket?.connecting !== true) return;
      request.destroy(Object.assign(new Error(`no connection to ${hostname}`), { code: 'ETIMEDOUT' }));
    }, CONNECT_TIMEOUT_MS);
    const progress = (): number => (request.socket?.bytesRead ?? 0) + (request.socket?.bytesWritten ?? 0);
    const watch = this.#stalls.watch(stallMs, bytes, progress, (error) => request.destroy(error));
    let hasSucceeded = false;
    try {
      const response = await converse(request, exchange);
      hasSucceeded = (response.statusCode ?? 0) < 300;
      return response;
    } finally {
      clearTimeout(timer);
      watch.stop(hasSucceeded);
      signal.removeEventListener('abort', abort);
      // After an error, the server may not have read the whole body. A connection that is back in the pool stays open.
      request.destroy();
    }
  }
}

/** Sends the body one piece at a time, which a stream would not do, and reads the response. */
function converse(request: ClientRequest, { body, onBody }: Exchange): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    let isOver = false;
    function fail(error: unknown): void {
      isOver = true;
      reject(error);
    }
    function attempt(act: () => void): void {
      try {
        if (!isOver) act();
      } catch (error) {
        fail(error);
      }
    }
    function writeNext(): void {
      const piece = body?.next();
      // The request itself reports why a write has failed.
      if (piece?.done === false) request.write(piece.value, (error) => error || attempt(writeNext));
      else request.end();
    }
    request.on('error', fail).on('response', (response) => {
      response.on('data', (bytes: Buffer) => attempt(() => onBody(bytes, response.statusCode ?? 0)));
      response.on('error', fail).on('end', () => {
        isOver = true;
        resolve(response);
      });
    });
    attempt(writeNext);
  });
}
