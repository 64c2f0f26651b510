/** Decides whether a rehearsal can run if its nodes share 127.0.0.1, as they do on macOS. */

import { sum } from '@synkti/core/sum';
import { UserError } from '@synkti/core/text/user-error';
import { aliasCommand } from '@synkti/emulator';
import type { Settings } from '../settings.ts';

/** A node, its replacement, and the replacement of that one can exist at the same time. */
const ADDRESSES_PER_SLOT = 3;
/** Most rehearsals then ask for the same command, and have room for nodes that the user adds. */
const MIN_SLOTS = 10;

/** Returns for how many nodes the rehearsal wants addresses of their own. */
export function wantedAddresses(settings: Settings): number {
  if (reasonForAddresses(settings) === null && !isOpenToPrograms(settings)) return 0;
  const sizes = settings.stack?.places.clusters.map(({ desired, max }) => max ?? desired) ?? [];
  const slots = sum(sizes);
  return ADDRESSES_PER_SLOT * Math.max(MIN_SLOTS, settings.nodes, slots);
}

/**
 * Call it if the nodes share their address. Returns a note on what will not work, or null.
 * @throws UserError if the rehearsal itself cannot work
 */
export function checkSharedAddress(settings: Settings): string | null {
  const reason = reasonForAddresses(settings);
  const advice = `One rehearsal at a time can use the addresses that this command adds until the next reboot:\n  ${aliasCommand(wantedAddresses(settings))}`;
  if (reason !== null) {
    throw new UserError(
      `Each node needs its own loopback address, because ${reason}. This system has too few free ones. ${advice}`,
    );
  }
  if (!isOpenToPrograms(settings)) return null;
  return `The nodes share 127.0.0.1. To deploy more services here, or to call a node's IP address or a load balancer's DNS name, you need more loopback addresses. ${advice}`;
}

const isOpenToPrograms = ({ keep, job }: Settings): boolean => keep || job !== null;

function reasonForAddresses({ stack }: Settings): string | null {
  if (stack === null) return null;
  if (stack.upgrade !== undefined) return 'the workloads of the former app may listen on fixed ports';
  const workloads = stack.places.clusters.flatMap((cluster) => cluster.workloads);
  for (const { name, kind, port, hasMorePorts, isRelay } of workloads) {
    const isContainer = kind === 'container' && stack.stubs[name] === undefined;
    if (isContainer && port !== null) return `the container ${name} publishes a fixed port`;
    if (hasMorePorts === true) return `${name} has fixed ports for its peers or its health check`;
    if (isRelay === true) return 'the relay calls the engines on a fixed port';
  }
  return null;
}
