import type { Exchange, Message } from '../../core/gossip/member.js';
import type { Release } from '../formats/release.js';

/** Only two releases need the wire format to understand each other. Null: the receiver drops the message. */
export function readMessages(from: Release, to: Release, messages: readonly Message[]): readonly Message[] | null {
  const read = from === to ? null : to.decodeMessages(from.encodeMessages(messages));
  return read === null ? messages : read.ok ? read.value : null;
}

export function readExchange(from: Release, to: Release, exchange: Exchange): Exchange | null {
  const read = from === to ? null : to.decodeExchange(from.encodeExchange(exchange));
  return read === null ? exchange : read.ok ? read.value : null;
}
