import type { Tunnel } from '@synkti/core/loopback';
import type { Rng } from '@synkti/core/time';
import type { NetworkFaults } from '../faults/options.ts';
import { DatagramRelay } from './datagrams.ts';
import { isTunneled, type Nic, Reach } from './reach.ts';
import { StreamRelay } from './streams.ts';

/**
 * The network between nodes. It needs no root permissions: a relay for each node's interface loses, delays, duplicates,
 * or blocks traffic. The seed determines the random values, but not the exact arrival times.
 */
export class Network extends Reach {
  readonly #datagrams: DatagramRelay;
  readonly #streams = new StreamRelay(this);

  constructor(rng: Rng, faults: NetworkFaults) {
    super();
    this.#datagrams = new DatagramRelay(this, rng, faults);
  }

  /** Connects a node to the network, and returns its tunnel if it needs one. Rejects with the system's error, such as `EADDRINUSE`. */
  async attach(nic: Nic): Promise<Tunnel | null> {
    this.add(nic);
    try {
      const udp = await this.#datagrams.attach(nic);
      const tcp = await this.#streams.attach(nic);
      return isTunneled(nic) ? { udp, tcp } : null;
    } catch (error) {
      this.detach(nic.instanceId);
      this.reconnect(nic.instanceId);
      throw error;
    }
  }

  /** Removes a node permanently. */
  detach(instanceId: string): void {
    if (this.nicOf(instanceId) === undefined) return;
    this.#datagrams.detach(instanceId);
    this.#streams.detach(instanceId);
    this.retire(instanceId);
  }

  override disconnect(instanceId: string): void {
    super.disconnect(instanceId);
    this.#streams.review();
  }

  override partition(groups: readonly (readonly string[])[]): void {
    super.partition(groups);
    this.#streams.review();
  }

  close(): void {
    this.#datagrams.close();
    this.#streams.close();
  }
}
