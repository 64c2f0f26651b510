/**
 * The addresses at which workloads listen and reach other nodes. On AWS, a node has just one address, and most of this
 * file does not apply.
 *
 * In a rehearsal, the nodes have loopback addresses, which a container cannot reach because it has its own loopback
 * interface. If containers talk to their peers, each node therefore gets a second address on this machine: the gateway
 * of an otherwise unused Docker network. As on AWS, a container can then reach the published ports of all nodes, but
 * cannot listen on its own node's address.
 */
import { failure, type Result, success } from '@synkti/core/result';
import type { WorkloadSpec } from '@synkti/core/spec/spec';
import { serialQueue } from '../base/serial-queue.ts';
import { withoutStatus } from './docker-call.ts';
import { OWNER_LABEL } from './docker-containers.ts';
import type { DockerEngine } from './docker-engine.ts';
import type { DriverContext } from './driver.ts';

type AddressContext = Pick<DriverContext, 'bindAddress' | 'environment'>;

/**
 * Returns the address at which workloads reach the node that listens on `address`. On AWS, the two are the same.
 *
 * @param sharesEngine true if all nodes use the same Docker Engine, as in a rehearsal
 */
export function reachableAddress(address: string, workloads: readonly WorkloadSpec[], sharesEngine: boolean): string {
  const needsSecondAddress = sharesEngine && isLoopback(address) && workloads.some(isIsolatedContainerWithPeers);
  return needsSecondAddress ? toSecondAddress(address) : address;
}

const isLoopback = (address: string): boolean => address.startsWith('127.');

/** Returns true for a container that talks to its peers from a network of its own. */
const isIsolatedContainerWithPeers = (workload: WorkloadSpec): boolean =>
  workload.kind === 'container' && workload.needsInstanceMetadata !== true && (workload.peerPorts?.length ?? 0) > 0;

/**
 * Maps a loopback address from packages/emulator/src/address.ts to the gateway of a /30 subnet in 198.18.0.0/15, a range that
 * is reserved for tests. The range has room for 64 rehearsals, each with 8 zones of 64 nodes.
 */
function toSecondAddress(loopback: string): string {
  const [, block = 0, zone = 0, node = 0] = loopback.split('.').map(Number);
  const rehearsal = (block >> 1) % 64;
  return `198.${18 + (rehearsal >> 5)}.${(rehearsal % 32) * 8 + (zone % 8)}.${(node % 64) * 4 + 1}`;
}

/** Returns this node's second address, or null if it has none. */
export function secondAddress({ bindAddress, environment }: AddressContext): string | null {
  const address = environment.SYNKTI_NODE_IP;
  return isLoopback(bindAddress) && address === toSecondAddress(bindAddress) ? address : null;
}

/** Returns the address at which the agent reaches the workloads on its own node. */
export const localHost = ({ bindAddress }: Pick<AddressContext, 'bindAddress'>): string =>
  bindAddress === '0.0.0.0' ? '127.0.0.1' : bindAddress;

/**
 * Returns the variable HOST for a program in the node's network. A program without a port for requests listens only for
 * its peers, so it gets the second address if there is one.
 */
export const listeningHost = (port: number | null, context: AddressContext): string =>
  (port === null ? secondAddress(context) : null) ?? context.bindAddress;

/** Serializes the changes. A node's workloads start at the same time, and must not create the network twice. */
const enqueue = serialQueue();

/** Adds this node's second address to the machine, if it has one. The rehearsal removes the address with the node. */
export async function addSecondAddress(context: AddressContext, engine: DockerEngine): Promise<Result<null>> {
  const address = secondAddress(context);
  if (address === null) return success(null);
  return enqueue(() => ensureNetwork(engine, address));
}

/** Creates the Docker network that has this gateway, unless this node has already done so. */
async function ensureNetwork(engine: DockerEngine, gateway: string): Promise<Result<null>> {
  const name = `synkti-${gateway}`;
  const owner = engine.owner ?? '';
  const existing = await engine.findNetwork(name);
  if (!existing.ok) return failure(existing.error.message);
  if (existing.value?.labels[OWNER_LABEL] === owner) return success(null);
  // A network with another owner is left over from an earlier rehearsal.
  if (existing.value !== null) await engine.removeNetwork(existing.value.id);
  const subnet = gateway.replace(/\d+$/, (lastOctet) => `${Number(lastOctet) - 1}/30`);
  return withoutStatus(await engine.createNetwork(name, subnet, gateway, { [OWNER_LABEL]: owner }));
}
