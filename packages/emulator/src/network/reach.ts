import { LOCALHOST } from '@synkti/core/loopback';
import { trim } from '../trim.ts';

/** A node's network interface. Traffic to `eni:port` is forwarded to `inside:port`. */
export interface Nic {
  readonly instanceId: string;
  readonly eni: string;
  readonly inside: string;
  /** Port for UDP and TCP traffic between nodes. */
  readonly port: number;
  /** Further TCP ports of `eni`, each with its port at `inside`. Any process of this machine can call them. */
  readonly services?: ReadonlyMap<number, number>;
}

/** Such a node has no address of its own. Nothing listens on its ENI, and its traffic passes through a `Tunnel`. */
export const isTunneled = ({ inside }: Nic): boolean => inside === LOCALHOST;

/** The address by which traffic names a node: as its sender, or in a tunnel as its recipient. */
const keyOf = (nic: Nic): string => (isTunneled(nic) ? nic.eni : nic.inside);

/** Maximum number of retained disconnected nodes. */
const MAX_RETIRED = 50_000;

/** Records the nodes, and which of them can reach each other: disconnected nodes, and partitions between groups. */
export class Reach {
  readonly #nics = new Map<string, Nic>();
  readonly #byAddress = new Map<string, Nic>();
  readonly #disconnected = new Set<string>();
  #groups = new Map<string, number>();

  add(nic: Nic): void {
    this.#nics.set(nic.instanceId, nic);
    this.#byAddress.set(keyOf(nic), nic);
  }

  nicOf(instanceId: string): Nic | undefined {
    return this.#nics.get(instanceId);
  }

  /** Finds the node whose processes bind an address, or the tunneled node with this ENI. */
  nicAt(address: string): Nic | undefined {
    return this.#byAddress.get(address);
  }

  /** Returns true when packets can travel between the two nodes. */
  connected(from: string, to: string): boolean {
    if (this.#disconnected.has(from) || this.#disconnected.has(to)) return false;
    if (this.#groups.size === 0) return true;
    return (this.#groups.get(from) ?? -1) === (this.#groups.get(to) ?? -1);
  }

  /** Returns true when the node is disconnected from everything, including the load balancer and IMDS. */
  isDisconnected(instanceId: string): boolean {
    return this.#disconnected.has(instanceId);
  }

  /** Disconnects a node without notice, until `reconnect`. All its packets are dropped without an error. */
  disconnect(instanceId: string): void {
    this.#disconnected.add(instanceId);
  }

  reconnect(instanceId: string): void {
    this.#disconnected.delete(instanceId);
  }

  /** Only nodes in the same group can reach each other. Nodes without a group form another group. */
  partition(groups: readonly (readonly string[])[]): void {
    this.#groups = new Map(groups.flatMap((group, index) => group.map((id) => [id, index] as const)));
  }

  /** Ends the partition. Disconnected nodes remain disconnected. */
  heal(): void {
    this.#groups.clear();
  }

  /** Removes a node permanently. It remains disconnected, so that peers get a timeout and not a refused connection. */
  retire(instanceId: string): void {
    const nic = this.#nics.get(instanceId);
    if (nic !== undefined) this.#byAddress.delete(keyOf(nic));
    this.#nics.delete(instanceId);
    this.disconnect(instanceId);
    this.#groups.delete(instanceId);
    // Instance IDs are never reused, so the oldest ones can be deleted.
    trim(this.#disconnected, MAX_RETIRED);
  }
}
