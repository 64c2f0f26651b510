/**
 * Carries all traffic between agents, encrypted and on one port number. Gossip messages travel as UDP datagrams. TCP
 * (gossip-stream.ts) carries two kinds of request: full state exchanges, and the peer messages of task workers, which
 * the counters call notes. The first byte of the plaintext tells the two apart.
 */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import {
  decodeExchange,
  decodeMessages,
  encodeExchange,
  encodeMessages,
  timelyExchange,
  timelyMessages,
} from '@synkti/core/gossip/codec';
import type { OpenResult } from '@synkti/core/gossip/keyring';
import type { Address, Exchange, Message } from '@synkti/core/gossip/member';
import { MIB } from '@synkti/core/units';
import { openListener, requestFrame } from './gossip-stream.ts';
import { DIRECT, type Route } from './route.ts';

export interface GossipSocket {
  /** Sends gossip messages in one datagram. */
  send(to: Address, messages: readonly Message[]): void;
  /** Sends this node's state, and returns the peer's state, or null if there is no valid response. */
  exchange(to: Address, exchange: Exchange): Promise<Exchange | null>;
  /** Sends a task worker's message, and returns the peer's reply, or null if there is no valid one. */
  sendPeerMessage(to: Address, message: string, timeoutMs: number): Promise<string | null>;
  /** Responds to a state or a peer message that arrived on `connection`. It does nothing if that has been closed. */
  respond(connection: number, payload: TcpPayload): void;
  readonly counters: GossipCounters;
  close(): void;
}

/** The names of these counters are labels of the agent's metrics. */
export type GossipCounters = ReturnType<typeof createCounters>;

const createCounters = () => ({
  sent: 0,
  sentBytes: 0,
  received: 0,
  receivedBytes: 0,
  sendErrors: 0,
  exchangesBegun: 0,
  exchangesFailed: 0,
  exchangesAnswered: 0,
  notesAsked: 0,
  notesFailed: 0,
  notesReceived: 0,
  /** Counts by reason, such as `garbage`, `unknown-key`, `forged`, `stale`, `undecodable`, or `too-long`. */
  dropped: {} as Record<string, number>,
});

/** Encrypts outgoing data and decrypts incoming data. keyring.ts implements it. */
export interface Envelope {
  seal(plaintext: Uint8Array): Uint8Array;
  open(sealed: Uint8Array): OpenResult;
}

interface GossipSocketOptions {
  readonly bindAddress: string;
  readonly port: number;
  readonly route?: Route;
  readonly envelope: Envelope;
  readonly onDatagram: (from: Address, messages: readonly Message[]) => void;
  readonly onExchange: (connection: number, exchange: Exchange) => void;
  /** Returns true if a reply will follow. If it returns false or is absent, the connection is closed without one. */
  readonly onPeerMessage?: (connection: number, message: string) => boolean;
}

/** What a TCP connection carries in each direction: a gossip state, or a task worker's message as text. */
type TcpPayload = Exchange | string;

/** Counts dropped data under its reason. It returns null, so that a decoder can count and give up in one statement. */
type Drop = (reason: string) => null;

/** Datagrams up to this size cross Availability Zones without being fragmented. */
const MAX_DATAGRAM_BYTES = 1_400;
/** The first byte of a peer message. Nothing that core/gossip/codec.ts encodes starts with it. */
const PEER_MESSAGE_MARKER = 0x4e;
/** A peer message is limited because the agent holds all of it in memory. */
const MAX_PEER_MESSAGE_BYTES = MIB;

/** Opens the TCP and UDP sockets. The promise rejects if either port is in use. */
export async function openGossipSocket(options: GossipSocketOptions): Promise<GossipSocket> {
  const { bindAddress, port, envelope, route = DIRECT } = options;
  const counters = createCounters();
  const drop: Drop = (reason) => {
    counters.dropped[reason] = (counters.dropped[reason] ?? 0) + 1;
    return null;
  };

  /** Returns true if a response will follow. */
  function handleRequest(connection: number, sealed: Uint8Array): boolean {
    const payload = decodeTcpPayload(envelope.open(sealed), drop);
    if (payload === null) return false;
    if (typeof payload === 'string') {
      counters.notesReceived += 1;
      return options.onPeerMessage?.(connection, payload) ?? false;
    }
    counters.exchangesAnswered += 1;
    options.onExchange(connection, payload);
    return true;
  }

  async function sendRequest(to: Address, payload: TcpPayload, timeoutMs?: number): Promise<TcpPayload | null> {
    const response = await requestFrame(to, envelope.seal(encodeTcpPayload(payload)), bindAddress, timeoutMs, route);
    return response === null ? null : decodeTcpPayload(envelope.open(response), drop);
  }

  const listener = await openListener({ host: bindAddress, port }, handleRequest, drop);
  const udp = await bindUdp(bindAddress, port).catch((error: unknown) => {
    listener.close();
    throw error;
  });
  udp.on('error', () => {
    counters.sendErrors += 1;
  });
  udp.on('message', (datagram, from) => {
    const { address, data } = route.incoming({ address: { host: from.address, port: from.port }, data: datagram });
    counters.received += 1;
    counters.receivedBytes += data.length;
    const messages = decodeDatagram(envelope.open(data), drop);
    if (messages !== null) options.onDatagram(address, messages);
  });

  let isClosed = false;
  return {
    send(to, messages) {
      if (isClosed) return;
      const sealed = envelope.seal(encodeMessages(messages));
      if (sealed.length > MAX_DATAGRAM_BYTES) return void drop('too-long');
      counters.sent += 1;
      counters.sentBytes += sealed.length;
      const { address, data } = route.outgoing({ address: to, data: sealed }, 'udp');
      udp.send(data, address.port, address.host, (error) => {
        if (error) counters.sendErrors += 1;
      });
    },

    async exchange(to, exchange) {
      counters.exchangesBegun += 1;
      const response = await sendRequest(to, exchange);
      if (response !== null && typeof response !== 'string') return response;
      counters.exchangesFailed += 1;
      return null;
    },

    async sendPeerMessage(to, message, timeoutMs) {
      counters.notesAsked += 1;
      const response = await sendRequest(to, message, timeoutMs);
      if (typeof response === 'string') return response;
      counters.notesFailed += 1;
      return null;
    },

    respond: (connection, payload) => listener.respond(connection, envelope.seal(encodeTcpPayload(payload))),

    counters,

    close() {
      if (isClosed) return;
      isClosed = true;
      udp.close();
      listener.close();
    },
  };
}

const encodeTcpPayload = (payload: TcpPayload): Uint8Array =>
  typeof payload === 'string'
    ? Buffer.concat([Buffer.of(PEER_MESSAGE_MARKER), Buffer.from(payload, 'utf8')])
    : encodeExchange(payload);

/** Returns null if the payload is invalid. A state loses only the members whose incarnation lies in the future. */
function decodeTcpPayload(opened: OpenResult, drop: Drop): TcpPayload | null {
  if (!opened.ok) return drop(opened.error);
  const { plaintext, latestIncarnation } = opened.value;
  if (plaintext[0] === PEER_MESSAGE_MARKER) {
    return plaintext.length > MAX_PEER_MESSAGE_BYTES ? drop('too-long') : Buffer.from(plaintext.subarray(1)).toString();
  }
  const decoded = decodeExchange(plaintext);
  if (!decoded.ok) return drop('undecodable');
  const accepted = timelyExchange(decoded.value, latestIncarnation);
  if (accepted.members.length < decoded.value.members.length) drop('future-incarnation');
  return accepted;
}

/**
 * Returns null if the datagram is invalid. A valid one loses only the messages whose incarnation lies in the future.
 */
function decodeDatagram(opened: OpenResult, drop: Drop): readonly Message[] | null {
  if (!opened.ok) return drop(opened.error);
  const { plaintext, latestIncarnation } = opened.value;
  const decoded = decodeMessages(plaintext);
  if (!decoded.ok) return drop('undecodable');
  const accepted = timelyMessages(decoded.value, latestIncarnation);
  if (accepted.length < decoded.value.length) drop('future-incarnation');
  return accepted;
}

async function bindUdp(address: string, port: number): Promise<Socket> {
  const socket = createSocket({ type: 'udp4', recvBufferSize: MIB });
  try {
    socket.bind(port, address);
    await once(socket, 'listening');
    return socket;
  } catch (error) {
    socket.close();
    throw error;
  }
}
