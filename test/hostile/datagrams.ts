import { aes256Gcm } from '@synkti/agent/gossip/keyring';
import { decodeExchange, decodeMessages, encodeExchange, encodeMessages } from '@synkti/core/gossip/codec';
import { GOSSIP_PRESETS } from '@synkti/core/gossip/config';
import { createGossip, type GossipEvent, stepGossip } from '@synkti/core/gossip/gossip';
import { buildKeyring, NONCE_BYTES, open, seal } from '@synkti/core/gossip/keyring';
import type { Member } from '@synkti/core/gossip/member';
import { seededRng } from '@synkti/core/rng';
import { at } from '@synkti/core/test/fixtures';
import { plainMeta } from '@synkti/core/test/gossip/world';
import type { Target } from './targets.ts';

const someone = (id: string): Member => ({
  id,
  address: { host: id, port: 7946 },
  incarnation: 100,
  status: 'alive',
  meta: plainMeta(0),
});

/** Datagrams of an unknown sender, and of a compromised node with the key. One node receives all of them. */
export function datagrams(): Target {
  const ring = buildKeyring(new Uint8Array(32).fill(7), [], aes256Gcm);
  const rng = seededRng('hostile');
  const from = { host: 'peer', port: 7946 };
  let nowMs = 0;
  const state = createGossip(someone('me'), GOSSIP_PRESETS.lan, at(0, rng));
  const messages = encodeMessages([
    { type: 'ping', seq: 1, sender: 'peer', target: 'me' },
    { type: 'alive', member: someone('peer') },
    { type: 'suspect', id: 'me', incarnation: 100, accuser: 'peer' },
    { type: 'dead', id: 'other', incarnation: 100, accuser: 'peer' },
  ]).slice();
  const exchange = encodeExchange({ sender: 'peer', members: [someone('peer'), someone('other')] });

  const hear = (event: GossipEvent): void => {
    // The node's own messages must have a valid size.
    for (const effect of stepGossip(state, event, at(nowMs, rng))) {
      if ('messages' in effect) encodeMessages(effect.messages);
      if ('exchange' in effect) encodeExchange(effect.exchange);
    }
  };
  return {
    name: 'datagrams',
    samples: [messages, exchange].map((bytes) => Buffer.from(bytes)),
    share: 1,
    take(input) {
      nowMs += 10;
      const context = { cluster: 'web', wallMs: at(nowMs).wallMs, aead: aes256Gcm };
      const opened = open(ring, input, context);
      if (opened.ok) throw new Error('a datagram without the key was accepted');
      const sealed = seal(ring, new Uint8Array(NONCE_BYTES).fill(nowMs % 256), input, context);
      const own = open(ring, sealed, context);
      if (!own.ok) throw new Error('a datagram with the key was rejected');
      const received = decodeMessages(own.value.plaintext);
      if (received.ok) hear({ type: 'datagram', from, messages: received.value });
      const reported = decodeExchange(own.value.plaintext);
      if (reported.ok) hear({ type: 'exchange', connection: 1, exchange: reported.value });
      hear({ type: 'tick' });
      return received.ok || reported.ok;
    },
  };
}
