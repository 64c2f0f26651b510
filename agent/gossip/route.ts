/** How traffic reaches a peer: directly, or through the emulator if the nodes of a rehearsal share one address. */
import type { Address } from '@synkti/core/gossip/member';
import { decodePeer, encodePeer, LOCALHOST, PEER_BYTES, type Tunnel } from '@synkti/core/loopback';

interface Packet {
  readonly address: Address;
  readonly data: Uint8Array;
}

export interface Route {
  /** Returns where to send what, so that the peer gets a datagram, or the first bytes of a connection. */
  outgoing(packet: Packet, protocol: keyof Tunnel): Packet;
  /** Returns the peer that has sent a datagram, and what it has sent. */
  incoming(packet: Packet): Packet;
}

export const DIRECT: Route = { outgoing: (packet) => packet, incoming: (packet) => packet };

/** @param port the gossip port in the addresses of all peers */
export const throughTunnel = (tunnel: Tunnel, port: number): Route => ({
  outgoing: ({ address, data }, protocol) => ({
    address: { host: LOCALHOST, port: tunnel[protocol] },
    data: Buffer.concat([encodePeer(address.host), data]),
  }),
  incoming: ({ data }) => ({ address: { host: decodePeer(data), port }, data: data.subarray(PEER_BYTES) }),
});
