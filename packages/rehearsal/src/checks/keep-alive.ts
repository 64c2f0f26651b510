/**
 * Measures how long the user's service keeps an idle connection. A load balancer reuses connections for 60 s. If the
 * service closes one earlier, requests fail, but too rarely for a short rehearsal.
 */
import { connect, type Socket } from 'node:net';
import { serviceProcesses } from '../service/fixed-port.ts';

/** Idle time of a load balancer's connections. */
const BALANCER_MS = 60_000;
/** A server that closes each connection after its response has no idle ones. */
const SHORTEST_MS = 500;
/** One can be interrupted. */
const SERVICES = 3;

export class KeepAliveWatch {
  readonly #sockets: Socket[] = [];
  /** Null: not measured yet, or long enough. */
  idleTimeoutMs: number | null = null;

  /** @param run the mark of the rehearsal's processes @param path a page of the service */
  constructor(run: string, path: string) {
    const services = new Map(serviceProcesses(run).map((one) => [one.port, one]));
    for (const { host, port } of [...services.values()].slice(0, SERVICES)) this.#watch(host, port, path);
  }

  stop(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #watch(host: string, port: number, path: string): void {
    let answeredAt = Number.NaN;
    const socket = this.#request(host, port, path);
    socket.on('data', () => {
      answeredAt = performance.now();
    });
    socket.on('end', () => {
      const idleMs = performance.now() - answeredAt;
      if (!(idleMs > SHORTEST_MS && idleMs < BALANCER_MS)) return;
      // A service that stops closes its connections, too. The kernel may still accept a new one, but nobody responds.
      this.#request(host, port, path).once('data', () => {
        this.idleTimeoutMs = Math.min(idleMs, this.idleTimeoutMs ?? idleMs);
        this.stop();
      });
    });
  }

  #request(host: string, port: number, path: string): Socket {
    const socket = connect({ host, port });
    socket.on('error', () => {});
    socket.write(`GET ${path} HTTP/1.1\r\nHost: ${host}\r\nConnection: keep-alive\r\n\r\n`);
    this.#sockets.push(socket);
    return socket;
  }
}
