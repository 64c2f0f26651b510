import type { Exchange, Message } from '@synkti/core/gossip/member';
import type { Release } from '../../formats/release.ts';

/**
 * Returns the messages as the receiver reads them, or null if it drops them. They pass through the wire format only
 * between two different releases, which keeps the schedules fast.
 */
export function readMessages(from: Release, to: Release, messages: readonly Message[]): readonly Message[] | null {
  const decoded = from === to ? null : to.decodeMessages(from.encodeMessages(messages));
  return decoded === null ? messages : decoded.ok ? decoded.value : null;
}

export function readExchange(from: Release, to: Release, exchange: Exchange): Exchange | null {
  const decoded = from === to ? null : to.decodeExchange(from.encodeExchange(exchange));
  return decoded === null ? exchange : decoded.ok ? decoded.value : null;
}
