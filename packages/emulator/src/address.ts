import type { Server } from 'node:net';
import { LOCALHOST } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { hasAddress, hasAllAddresses, isPortFree, occupy } from './loopback.ts';

/**
 * Loopback addresses of a run. A run owns two blocks of 256 x 256 addresses, 127.A.0.0/16 and 127.(A+1).0.0/16, so that
 * simultaneous runs do not collide. The first block contains the addresses that peers see (the ENI, its "private IP").
 * The second contains the addresses that the node's processes bind. `network/` carries traffic between the two.
 *
 *     127.A.0.n        load balancer n                 127.A.z.n      ENI of node n in zone z
 *                                                      127.(A+1).z.n  address of the node's processes
 *
 * A run also owns 200 ports on all addresses, for services that ignore the node's address.
 *
 * If the system lacks these addresses, all nodes share 127.0.0.1 and differ by their ports, and the addresses above are only
 * names. A run can also ask for aliases that the user has added. Its nodes take turns with those, in any zone.
 */
export class AddressBlock {
  /** A, an even number. */
  readonly block: number;
  /** This is true if everything listens on 127.0.0.1. */
  readonly isShared: boolean;
  readonly #lock: Server;
  readonly #capacity: number;
  /** Number of nodes by zone. */
  readonly #nodes = new Map<number, number>();
  /** Addresses and local ports of machines, by the address that peers see. */
  readonly #machines = new Map<string, { readonly inside: string; readonly ports: Map<number, number> }>();
  /** These machines had not terminated at the last launch. */
  readonly #running = new Set<string>();
  #balancers = 0;
  #ports = 0;
  #aliases = 0;

  /**
   * @param lock the server that reserves the block
   * @param capacity for how many nodes the system has addresses: none, some with aliases, or infinitely many
   */
  constructor(block: number, lock: Server, capacity: number) {
    this.isShared = capacity === 0;
    this.#capacity = capacity;
    this.block = block;
    this.#lock = lock;
  }

  /** Address for one load balancer. @throws AddressError when all are in use. */
  nextBalancer(): string {
    const [subnet, limit] = this.#hasAliases ? [ALIAS_SUBNET, FIRST_NODE - FIRST_BALANCER] : [0, 250];
    if (this.#balancers >= limit) throw usedUp('load balancers', limit);
    return `127.${this.block}.${subnet}.${FIRST_BALANCER + this.#balancers++}`;
  }

  get #hasAliases(): boolean {
    return !this.isShared && Number.isFinite(this.#capacity);
  }

  /** Returns where a server of the emulator listens that stands for this address and port. Port 0 is any free one. */
  placeOf(host: string, port: number): { readonly host: string; readonly port: number } {
    return this.isShared ? { host: LOCALHOST, port: 0 } : { host, port };
  }

  /** Addresses for one node. A run never reuses them. `zone` counts from 0. @throws AddressError. */
  nextNode(zone: number): NodeAddress {
    if (!Number.isInteger(zone) || zone < 0 || zone >= MAX_ZONES) throw usedUp('zones', MAX_ZONES);
    const n = this.#nodes.get(zone) ?? 0;
    const subnet = zone + 1 + MAX_ZONES * Math.floor(n / NODES_PER_SUBNET);
    // The last subnets contain the address of the lock.
    if (subnet >= 255) throw usedUp('nodes of a zone', n);
    this.#nodes.set(zone, n + 1);
    const host = `${subnet}.${FIRST_NODE + (n % NODES_PER_SUBNET)}`;
    return { eni: `127.${this.block}.${host}`, inside: this.isShared ? LOCALHOST : `127.${this.block + 1}.${host}` };
  }

  #nextAlias(taken: readonly string[]): NodeAddress {
    for (let tries = 0; tries < this.#capacity; tries++) {
      const next = aliasOf(FIRST_NODE + (this.#aliases++ % this.#capacity));
      if (!taken.includes(next.eni)) return next;
    }
    throw usedUp('nodes', this.#capacity);
  }

  /** Returns the next of the run's ports. A run uses its first port again after the last one. */
  nextPort(): number {
    return FIRST_PORT + ((this.block - FIRST_BLOCK) / 2) * PORTS_PER_RUN + (this.#ports++ % PORTS_PER_RUN);
  }

  /**
   * Returns the address for a new machine, or null if all are in use. The machine gets a local port for each port in
   * `services`. The machines in `others` do not use it.
   */
  allocate(
    zone: number,
    services: readonly number[],
    others: Iterable<{ readonly record: { readonly state: string; readonly privateIp: string } }>,
  ): string | null {
    const running = [...others].flatMap(({ record }) => (record.state === 'terminated' ? [] : [record.privateIp]));
    let next: NodeAddress;
    try {
      next = this.#hasAliases ? this.#nextAlias(running) : this.nextNode(zone);
    } catch (error) {
      if (error instanceof AddressError) return null;
      throw error;
    }
    for (const eni of this.#running) if (!running.includes(eni)) this.#running.delete(eni);
    // With addresses of their own, two machines can have the same port. Otherwise, `secure` rejects it.
    const ports = new Map(services.map((service) => [service, this.#unusedPort() ?? this.nextPort()]));
    this.#machines.set(next.eni, { inside: next.inside, ports });
    this.#running.add(next.eni);
    return next.eni;
  }

  #usersOf(port: number): number {
    return [...this.#running].flatMap((eni) => [...this.portsOf(eni).values()]).filter((one) => one === port).length;
  }

  #unusedPort(): number | null {
    for (let tries = 0; tries < PORTS_PER_RUN; tries++) {
      const port = this.nextPort();
      if (this.#usersOf(port) === 0) return port;
    }
    return null;
  }

  /** Before a machine boots on the shared address, replaces those of its ports that others use. @throws AddressError */
  async secure(eni: string): Promise<void> {
    const ports = this.#machines.get(eni)?.ports;
    if (!this.isShared || ports === undefined) return;
    for (let [service, port] of ports) {
      for (let tries = 0; this.#usersOf(port) > 1 || !(await isPortFree(port)); tries++) {
        if (tries === PORTS_PER_RUN) {
          const advice = 'Start fewer nodes, or stop the programs that use them.';
          throw new AddressError(
            'ADDRESSES_USED_UP',
            `The ${tries} ports around ${LOCALHOST}:${port} are in use. ${advice}`,
          );
        }
        port = this.nextPort();
        ports.set(service, port);
      }
    }
  }

  /** The address that the machine's processes bind. */
  insideOf(eni: string): string {
    return this.#machines.get(eni)?.inside ?? eni;
  }

  /** Local ports by the port of the service. */
  portsOf(eni: string): ReadonlyMap<number, number> {
    return this.#machines.get(eni)?.ports ?? new Map();
  }

  /** Releases the block, so that another run can use it. */
  release(): Promise<void> {
    return new Promise((resolve) => this.#lock.close(() => resolve()));
  }
}

interface NodeAddress {
  /** "Private IP": IMDS and the relays in `network/` listen on it. */
  readonly eni: string;
  /** The address that the node's processes bind. */
  readonly inside: string;
}

/** No loopback address is available. The user must change the system or start fewer nodes. */
export class AddressError extends Error {
  override readonly name = 'AddressError';
  readonly code: 'NO_LOOPBACK_BLOCK' | 'NO_FREE_BLOCK' | 'ADDRESSES_USED_UP';

  constructor(code: AddressError['code'], message: string) {
    super(message);
    this.code = code;
  }
}

/** Blocks to try, lowest first. They allow 64 simultaneous runs. */
const FIRST_BLOCK = 64;
const LAST_BLOCK = 190;
/** Below the ports that systems use for outgoing connections. */
const FIRST_PORT = 20_000;
export const PORTS_PER_RUN = 200;
/** The run that listens on this address owns the block. */
const LOCK_HOST = '255.254';
const LOCK_PORT = 47_127;
/** Without that address, the lock is a port of 127.0.0.1: this number plus the block's. */
const SHARED_LOCK_PORTS = 19_700;
const ALIAS_SUBNET = 1;
const FIRST_BALANCER = 2;
/** The third octets of a zone are z+1, z+1+16, ...: 16 zones with 15 x 240 nodes each. */
const MAX_ZONES = 16;
const FIRST_NODE = 10;
const NODES_PER_SUBNET = 240;

interface AddressOptions {
  /** Blocks to try; default 64, 66, ... 190. */
  readonly blocks?: readonly number[];
  /** The run uses aliases if the system has them for this many nodes, and no other run uses them. The default is 0: never. */
  readonly aliases?: number | undefined;
}

/** Finds a free pair of blocks. @throws AddressError */
export async function allocateAddresses(options: AddressOptions = {}): Promise<AddressBlock> {
  const blocks =
    options.blocks ?? Array.from({ length: (LAST_BLOCK - FIRST_BLOCK) / 2 + 1 }, (_, i) => FIRST_BLOCK + 2 * i);
  const hasAll = await hasAllAddresses().catch((error) => Promise.reject(unusable(error)));
  const aliases = hasAll ? 0 : await usableAliases(options.aliases ?? 0);
  for (const block of blocks) {
    const isForAliases = !hasAll && block === FIRST_BLOCK;
    if (isForAliases && aliases === 0) continue;
    const lock = await (hasAll
      ? tryLock(`127.${block}.${LOCK_HOST}`, LOCK_PORT)
      : tryLock(LOCALHOST, SHARED_LOCK_PORTS + block));
    if (lock !== null)
      return new AddressBlock(block, lock, hasAll ? Number.POSITIVE_INFINITY : isForAliases ? aliases : 0);
  }
  throw new AddressError(
    'NO_FREE_BLOCK',
    `All ${blocks.length} loopback blocks are in use by other runs. Stop one of them and try again.`,
  );
}

const usedUp = (what: string, limit: number): AddressError =>
  new AddressError(
    'ADDRESSES_USED_UP',
    `All loopback addresses for ${what} are in use (${limit} per run). Start fewer.`,
  );

/** Null when another run owns the block. */
async function tryLock(host: string, port: number): Promise<Server | null> {
  try {
    return await occupy(host, port);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return null;
    throw unusable(error);
  }
}

const unusable = (error: unknown): AddressError =>
  new AddressError(
    'NO_LOOPBACK_BLOCK',
    `Cannot use the loopback interface: ${messageOf(error)}. Check that it is up, and that programs may listen on it.`,
  );

const aliasOf = (host: number | string): NodeAddress => ({
  eni: `127.${FIRST_BLOCK}.${ALIAS_SUBNET}.${host}`,
  inside: `127.${FIRST_BLOCK + 1}.${ALIAS_SUBNET}.${host}`,
});

const lastAlias = (nodes: number): number => FIRST_NODE + Math.min(nodes, NODES_PER_SUBNET) - 1;

/** Returns for how many nodes `aliasCommand(nodes)` adds addresses, or 0 if one of them is missing. */
async function usableAliases(nodes: number): Promise<number> {
  for (let host = FIRST_BALANCER; nodes > 0 && host <= lastAlias(nodes); host++) {
    const { eni, inside } = aliasOf(host);
    if (!(await hasAddress(eni)) || !(await hasAddress(inside))) return 0;
  }
  return Math.min(nodes, NODES_PER_SUBNET);
}

/** Returns one command that adds the addresses for the load balancers and for this many simultaneous nodes. */
export function aliasCommand(nodes: number): string {
  const { eni, inside } = aliasOf('$n');
  const add =
    process.platform === 'linux' ? 'ip address replace $a/32 dev lo' : 'ifconfig lo0 alias $a netmask 0xffffffff';
  return `sudo sh -c 'for n in $(seq ${FIRST_BALANCER} ${lastAlias(nodes)}); do for a in ${eni} ${inside}; do ${add}; done; done'`;
}
