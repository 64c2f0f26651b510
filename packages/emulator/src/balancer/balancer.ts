import { Agent, createServer, IncomingMessage, type Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { listen } from '../wire/server.ts';
import { Exchange, isWebSocket, sendError, sendFixed } from './exchange.ts';
import { type Destination, Pool } from './pool.ts';

/**
 * An HTTP load balancer that behaves like an Application Load Balancer during interruptions. It reuses connections to
 * targets, and requests in flight to a draining target can finish. It answers 502 when a target refuses or resets a
 * connection, and does not retry with another target. It answers 503 without a target, and 504 when the target does not
 * answer in time. Packets to a disconnected node are dropped. It carries WebSockets, which count as requests in flight.
 *
 * It uses node:http because the proxy library httpxy cannot reliably distinguish its own timeout from a reset. httpxy
 * also forwards hop-by-hop headers, and cannot suspend a response in progress.
 */
export interface BalancerOptions {
  readonly host: string;
  readonly port: number;
  readonly route: (request: IncomingMessage) => Destination;
  /** True while no packet travels between the load balancer and this instance. */
  readonly isDisconnected: (instanceId: string) => boolean;
  /** Timeout for a connection to a target, as in an ALB: 10 s. Default 10,000. */
  readonly connectTimeoutMs?: number;
  /** Maximum time without data from a target, as the `idle_timeout` of an ALB. */
  readonly idleTimeoutMs: () => number;
}

/**
 * Like an ALB, it keeps idle connections for 60 s and ignores the Keep-Alive header of a target. If the target closes one
 * earlier, a request that is sent at the same time gets 502.
 */
class PatientAgent extends Agent {
  override keepSocketAlive(socket: Socket): boolean {
    socket.setKeepAlive(true);
    socket.unref();
    return true;
  }
}

/**
 * An ALB upgrades only to WebSockets. Other offers, such as the `h2c` of Java's client, are ordinary requests and can have a
 * body. Node.js 20 has no option for that, but its parser reads this property.
 */
class ClientMessage extends IncomingMessage {
  get upgrade(): boolean {
    return isWebSocket(this);
  }

  set upgrade(_: boolean) {}
}

export class Balancer {
  readonly #options: BalancerOptions;
  readonly #server: Server;
  readonly #agent: Agent;
  readonly #connectTimeoutMs: number;
  readonly #inFlight = new Set<Exchange>();
  /** The server does not track the connections that asked for an upgrade. */
  readonly #upgraded = new Set<Socket>();
  readonly #pool = new Pool();
  readonly #requests = new Map<string, number>();
  #watch: NodeJS.Timeout | null = null;

  private constructor(options: BalancerOptions) {
    this.#options = options;
    this.#connectTimeoutMs = options.connectTimeoutMs ?? 10_000;
    this.#agent = new PatientAgent({ keepAlive: true, maxFreeSockets: 256, timeout: 60_000, scheduling: 'lifo' });
    this.#server = createServer(
      { keepAliveTimeout: 60_000, noDelay: true, IncomingMessage: ClientMessage },
      (incoming, outgoing) => this.#serve(incoming, outgoing),
    );
    this.#server.on('upgrade', (incoming, socket, head) => this.#upgrade(incoming, socket as Socket, head));
  }

  /** Rejects with the system's error, such as `EADDRINUSE`. */
  static async start(options: BalancerOptions): Promise<Balancer> {
    const balancer = new Balancer(options);
    await listen(balancer.#server, options.host, options.port);
    const everyMs = Math.max(10, Math.min(100, balancer.#connectTimeoutMs / 10));
    balancer.#watch = setInterval(() => balancer.#look(), everyMs);
    balancer.#watch.unref();
    return balancer;
  }

  get url(): string {
    const address = this.#server.address();
    const port = typeof address === 'object' && address !== null ? address.port : this.#options.port;
    return `http://${this.#options.host}:${port}`;
  }

  /** Number of requests by instance. */
  requests(): ReadonlyMap<string, number> {
    return this.#requests;
  }

  /** Stops the responses of a node that was disconnected from the network. */
  suspend(instanceId: string): void {
    for (const one of this.#inFlight) {
      if (one.target.instanceId === instanceId) one.suspend();
    }
  }

  /** Ends the requests in flight to a target with 502, because its deregistration delay is over. */
  drop(key: string): void {
    for (const one of [...this.#inFlight]) {
      if (one.target.key === key) one.drop();
    }
  }

  async close(): Promise<void> {
    if (this.#watch !== null) clearInterval(this.#watch);
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#server.closeAllConnections();
    for (const socket of this.#upgraded) socket.destroy();
    this.#agent.destroy();
    await closed;
  }

  /** Node.js hands over the bare connection, so a response other than 101 must end it. */
  #upgrade(incoming: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#upgraded.add(socket);
    socket.on('error', () => {}).once('close', () => this.#upgraded.delete(socket));
    socket.unshift(head);
    const outgoing = new ServerResponse(incoming);
    outgoing.shouldKeepAlive = false;
    outgoing.assignSocket(socket);
    outgoing.once('finish', () => socket.destroySoon());
    this.#serve(incoming, outgoing);
  }

  #serve(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const startedAtMs = Date.now();
    const nowMs = performance.now();
    const { route, isDisconnected } = this.#options;
    const destination = route(incoming);
    if (destination.kind === 'fixed') {
      sendFixed(incoming, outgoing, destination.response);
      return;
    }
    const { source, traffic } = destination;
    const target = this.#pool.pick(source);
    if (target === null) {
      sendError(incoming, outgoing, 503);
      traffic.count(startedAtMs, { chosen: false, targetStatus: 0, headMs: 0, ownStatus: 503 });
      return;
    }
    const { key, instanceId } = target;
    if (instanceId !== null) this.#requests.set(instanceId, (this.#requests.get(instanceId) ?? 0) + 1);
    this.#pool.begin(key);
    const exchange = new Exchange(incoming, outgoing, {
      target,
      agent: this.#agent,
      connectTimeoutMs: this.#connectTimeoutMs,
      idleTimeoutMs: this.#options.idleTimeoutMs(),
      cut: instanceId !== null && isDisconnected(instanceId),
      nowMs,
      onEnd: (ownStatus) => {
        this.#inFlight.delete(exchange);
        this.#pool.end(key);
        const { targetStatus, headAtMs } = exchange;
        const endedAtMs = startedAtMs + (performance.now() - nowMs);
        traffic.count(endedAtMs, { chosen: true, targetStatus, headMs: headAtMs - nowMs, ownStatus });
      },
    });
    this.#inFlight.add(exchange);
    exchange.start();
  }

  #look(): void {
    const nowMs = performance.now();
    for (const one of this.#inFlight) {
      if (nowMs >= one.deadlineMs - 1) one.look(nowMs);
    }
  }
}
