import { success } from '@synkti/core/result';
import type { Envelope } from '../../gossip/gossip-socket.ts';

/** An envelope without encryption, for tests that need a gossip socket but no keys. */
export const plainEnvelope: Envelope = {
  seal: (plaintext) => plaintext,
  open: (sealed) => success({ plaintext: sealed, latestIncarnation: 0 }),
};
