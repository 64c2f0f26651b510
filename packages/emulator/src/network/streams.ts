import { connect, createServer, type Server, type Socket } from 'node:net';
import { decodePeer, PEER_BYTES } from '@synkti/core/loopback';
import { listen } from '../wire/server.ts';
import { isTunneled, type Nic, type Reach } from './reach.ts';

/** Limits for connections that stay open during a partition, as on a host that receives no response. */
const MAX_CONNECTIONS = 2_000;
const BLACKHOLE_MS = 30_000;

interface Connection {
  readonly from: string;
  readonly to: string;
  readonly near: Socket;
  far: Socket | null;
  isSuspended: boolean;
}

/**
 * Forwards TCP connections from a node's ENI to its inside address. The node sees the caller's ENI as the peer. During
 * a partition, bytes are dropped: connections are neither refused nor reset.
 *
 * The caller is identified by its local address, so a node's processes must connect from their bind address. The caller
 * of a service is unknown, so only the loss of the service's own node cuts it off.
 */
export class StreamRelay {
  readonly #reach: Reach;
  readonly #servers = new Map<string, Server[]>();
  readonly #connections = new Set<Connection>();

  constructor(reach: Reach) {
    this.#reach = reach;
  }

  /** Returns the port of the node's server. Rejects with the system's error. */
  async attach(nic: Nic): Promise<number> {
    const servers: Server[] = [];
    this.#servers.set(nic.instanceId, servers);
    const open = async (host: string, port: number, accept: (socket: Socket) => void): Promise<number> => {
      const server = createServer({ pauseOnConnect: true }, (socket) => accept(socket.on('error', () => {})));
      const actual = await listen(server, host, port);
      servers.push(server);
      return actual;
    };
    // This fails if another program has the port on all addresses, because it would get the requests of the service.
    for (const [port, local] of nic.services ?? []) {
      await open(nic.eni, port, (socket) => this.#accept(nic, { ...nic, port: local }, socket));
    }
    if (isTunneled(nic)) return open(nic.inside, 0, (socket) => this.#acceptFromTunnel(nic, socket));
    return open(nic.eni, nic.port, (socket) =>
      this.#accept(this.#reach.nicAt(socket.remoteAddress ?? ''), nic, socket),
    );
  }

  #acceptFromTunnel(from: Nic, near: Socket): void {
    const readPeer = (): void => {
      const peer: Buffer | null = near.read(PEER_BYTES);
      if (peer === null) return;
      near.off('readable', readPeer);
      this.#accept(from, this.#reach.nicAt(decodePeer(peer)), near);
    };
    // Until it has named its peer, nothing closes this connection, so it must not keep the process alive.
    near.unref().on('readable', readPeer);
  }

  detach(instanceId: string): void {
    for (const server of this.#servers.get(instanceId) ?? []) server.close();
    this.#servers.delete(instanceId);
    for (const one of this.#connections) {
      if (one.from === instanceId || one.to === instanceId) this.#end(one);
    }
  }

  /** Call it after a change of the reachability. Suspends connections that can no longer carry packets. */
  review(): void {
    for (const one of this.#connections) {
      if (!this.#reach.connected(one.from, one.to)) this.#suspend(one);
    }
  }

  close(): void {
    for (const id of [...this.#servers.keys()]) this.detach(id);
    for (const one of this.#connections) this.#end(one);
  }

  #accept(from: Nic | undefined, to: Nic | undefined, near: Socket): void {
    if (from === undefined || to === undefined || this.#connections.size >= MAX_CONNECTIONS) {
      near.destroy();
      return;
    }
    const connection: Connection = { from: from.instanceId, to: to.instanceId, near, far: null, isSuspended: false };
    this.#connections.add(connection);
    near.once('close', () => this.#end(connection));
    if (!this.#reach.connected(from.instanceId, to.instanceId)) {
      this.#suspend(connection);
      return;
    }
    const far = connect({ host: to.inside, port: to.port, localAddress: isTunneled(from) ? from.inside : from.eni });
    connection.far = far;
    far.setNoDelay(true);
    near.setNoDelay(true);
    far.on('error', () => {});
    far.once('close', () => this.#end(connection));
    near.pipe(far);
    far.pipe(near);
  }

  #suspend(connection: Connection): void {
    // Each further call would add a listener, and start the timeout again.
    if (connection.isSuspended) return;
    connection.isSuspended = true;
    const { near, far } = connection;
    near.unpipe();
    far?.unpipe();
    near.pause();
    far?.pause();
    near.setTimeout(BLACKHOLE_MS, () => near.destroy());
  }

  #end(connection: Connection): void {
    if (!this.#connections.delete(connection)) return;
    connection.near.destroy();
    connection.far?.destroy();
  }
}
