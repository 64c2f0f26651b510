/**
 * The TCP transport under gossip-socket.ts. Each connection carries one request frame and one response frame. A frame
 * is a four-byte length followed by the payload. Any host that reaches the port can connect, so the size of a frame,
 * the lifetime of a connection, and the number of connections are all limited.
 */
import { once } from 'node:events';
import { createConnection, createServer, type Socket } from 'node:net';
import type { Address } from '@synkti/core/gossip/member';
import { MIB } from '@synkti/core/units';
import { DIRECT, type Route } from './route.ts';

/** This is enough for the gossip state of 20,000 members. */
export const MAX_FRAME_BYTES = 4 * MIB;
/** The maximum lifetime of a connection, including the time to respond. */
const CONNECTION_TIMEOUT_MS = 5_000;
const MAX_CONNECTIONS = 64;
const HEADER_BYTES = 4;

export function encodeFrame(payload: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(payload.length);
  return Buffer.concat([header, payload]);
}

/** Assembles one frame from the chunks of a stream. */
export class FrameReader {
  #chunks: Buffer[] = [];
  #receivedBytes = 0;
  /** The length that the header announces, or null until the header is complete. */
  #payloadBytes: number | null = null;

  /**
   * Returns the payload once it is complete, `too-long` if it would exceed the limit, or null if more data is needed.
   */
  feed(chunk: Buffer): Buffer | 'too-long' | null {
    this.#chunks.push(chunk);
    this.#receivedBytes += chunk.length;
    if (this.#payloadBytes === null) {
      if (this.#receivedBytes < HEADER_BYTES) return null;
      const received = Buffer.concat(this.#chunks);
      this.#chunks = [received];
      this.#payloadBytes = received.readUInt32BE(0);
      if (this.#payloadBytes > MAX_FRAME_BYTES) return 'too-long';
    }
    const frameBytes = HEADER_BYTES + this.#payloadBytes;
    if (this.#receivedBytes < frameBytes) return null;
    return Buffer.concat(this.#chunks).subarray(HEADER_BYTES, frameBytes);
  }
}

interface FrameListener {
  /** Sends the response, and closes the connection. It does nothing if the connection is already closed. */
  respond(connection: number, payload: Uint8Array): void;
  close(): void;
}

/**
 * Listens for request frames. The promise rejects if the port is in use.
 *
 * @param onFrame returns true if a response will follow, or false to close the connection
 * @param onDropped called when a request is too long, or does not arrive in time
 */
export async function openListener(
  { port, host }: Address,
  onFrame: (connection: number, payload: Uint8Array) => boolean,
  onDropped: (reason: string) => void,
): Promise<FrameListener> {
  const connections = new Map<number, Socket>();
  let lastId = 0;

  const server = createServer((socket) => {
    lastId += 1;
    const id = lastId;
    connections.set(id, socket);
    const reader = new FrameReader();
    let hasRequest = false;
    const timer = setTimeout(() => {
      if (!hasRequest) onDropped('too-slow');
      socket.destroy();
    }, CONNECTION_TIMEOUT_MS);
    // An error is always followed by `close`, which cleans up.
    socket.on('error', () => {});
    socket.on('close', () => {
      clearTimeout(timer);
      connections.delete(id);
    });
    socket.on('data', (chunk: Buffer) => {
      if (hasRequest) return;
      const payload = reader.feed(chunk);
      if (payload === null) return;
      hasRequest = true;
      if (payload === 'too-long') onDropped('too-long');
      if (payload === 'too-long' || !onFrame(id, payload)) socket.destroy();
    });
  });
  server.maxConnections = MAX_CONNECTIONS;

  server.listen(port, host);
  await once(server, 'listening');
  // A failure to accept one connection must not end the agent.
  server.on('error', () => {});
  return {
    respond(connection, payload) {
      connections.get(connection)?.end(encodeFrame(payload));
    },
    close() {
      server.close();
      for (const socket of connections.values()) socket.destroy();
    },
  };
}

/** Connects, sends one frame, and returns the payload of the response. Returns null if anything fails. */
export function requestFrame(
  to: Address,
  payload: Uint8Array,
  bindAddress: string,
  timeoutMs = CONNECTION_TIMEOUT_MS,
  route: Route = DIRECT,
): Promise<Uint8Array | null> {
  if (payload.length > MAX_FRAME_BYTES) return Promise.resolve(null);
  const { address, data } = route.outgoing({ address: to, data: encodeFrame(payload) }, 'tcp');
  return new Promise((resolve) => {
    const socket = createConnection({
      host: address.host,
      port: address.port,
      ...(bindAddress === '0.0.0.0' ? {} : { localAddress: bindAddress }),
    });
    const reader = new FrameReader();
    const timer = setTimeout(() => finish(null), Math.min(timeoutMs, CONNECTION_TIMEOUT_MS));
    const finish = (response: Uint8Array | null): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(response);
    };
    socket.on('connect', () => socket.write(data));
    socket.on('data', (chunk: Buffer) => {
      const response = reader.feed(chunk);
      if (response !== null) finish(response === 'too-long' ? null : response);
    });
    socket.on('error', () => finish(null));
    socket.on('close', () => finish(null));
  });
}
