import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { decodePeer, encodePeer, PEER_BYTES } from '@synkti/core/loopback';
import { chance, randomBetween } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';
import type { NetworkFaults } from '../faults/options.ts';
import { isTunneled, type Nic, type Reach } from './reach.ts';

/** Maximum number of datagrams in transit. Further ones are dropped, as in a full queue. */
const MAX_DELAYED = 10_000;

/**
 * Carries datagrams between nodes. B's socket receives a datagram from A's inside address, and A's socket forwards it.
 * So B sees A's ENI as the source and can reply to it. With tunnels, A's socket receives the datagram, and replaces B's
 * ENI at its start with A's.
 */
export class DatagramRelay {
  readonly #reach: Reach;
  readonly #rng: Rng;
  readonly #faults: NetworkFaults;
  readonly #sockets = new Map<string, Socket>();
  readonly #timers = new Set<NodeJS.Timeout>();

  constructor(reach: Reach, rng: Rng, faults: NetworkFaults) {
    this.#reach = reach;
    this.#rng = rng;
    this.#faults = faults;
  }

  /** Returns the port of the node's socket. Rejects with the system's error. */
  async attach(nic: Nic): Promise<number> {
    const socket = createSocket('udp4');
    const place = isTunneled(nic) ? { address: nic.inside, port: 0 } : { address: nic.eni, port: nic.port };
    socket.bind({ ...place, exclusive: true });
    await once(socket, 'listening');
    // Some systems report an error for a closed port. A real network drops the datagram.
    socket.on('error', () => {});
    socket.on('message', (data, sender) => {
      if (!isTunneled(nic)) return this.#receive(this.#reach.nicAt(sender.address), nic, data);
      const forwarded = Buffer.concat([encodePeer(nic.eni), data.subarray(PEER_BYTES)]);
      if (sender.port === nic.port) this.#receive(nic, this.#reach.nicAt(decodePeer(data)), forwarded);
    });
    this.#sockets.set(nic.instanceId, socket);
    return socket.address().port;
  }

  detach(instanceId: string): void {
    this.#sockets.get(instanceId)?.close();
    this.#sockets.delete(instanceId);
  }

  close(): void {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
    for (const id of [...this.#sockets.keys()]) this.detach(id);
  }

  /** Drops datagrams from or to an address of no node. */
  #receive(from: Nic | undefined, to: Nic | undefined, data: Buffer): void {
    if (from === undefined || to === undefined) return;
    // Draw random values also for blocked datagrams, so that a partition does not change the faults of other ones.
    for (const delayMs of deliveries(this.#faults, this.#rng)) {
      if (!this.#reach.connected(from.instanceId, to.instanceId)) return;
      if (delayMs < 1) this.#deliver(from.instanceId, to.instanceId, data);
      else this.#later(delayMs, from.instanceId, to.instanceId, data);
    }
  }

  #later(delayMs: number, from: string, to: string, data: Buffer): void {
    if (this.#timers.size >= MAX_DELAYED) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      if (this.#reach.connected(from, to)) this.#deliver(from, to, data);
    }, delayMs);
    this.#timers.add(timer);
  }

  #deliver(from: string, to: string, data: Buffer): void {
    const target = this.#reach.nicOf(to);
    if (target !== undefined) this.#sockets.get(from)?.send(data, target.port, target.inside, () => {});
  }
}

/**
 * Returns the delivery times of one datagram and its duplicates, in ms from now; empty when it is lost. Each delivery
 * has its own delay. The number of random values is constant, so that one fault does not change the others.
 */
export function deliveries(faults: NetworkFaults, rng: Rng): number[] {
  const lost = chance(rng, faults.lossRate);
  const twice = chance(rng, faults.duplicateRate);
  const delays = [delayOf(faults, rng), delayOf(faults, rng)];
  if (lost) return [];
  return twice ? delays : delays.slice(0, 1);
}

function delayOf(faults: NetworkFaults, rng: Rng): number {
  const base = randomBetween(rng, faults.minDelayMs, faults.maxDelayMs);
  const late = chance(rng, faults.reorderRate);
  return late ? base + faults.reorderMs : base;
}
