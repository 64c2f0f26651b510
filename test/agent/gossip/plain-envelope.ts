import type { Envelope } from '../../../agent/gossip/gossip-socket.js';
import { success } from '../../../core/result.js';

/** An envelope without encryption, for tests that need a gossip socket but no keys. */
export const plainEnvelope: Envelope = {
  seal: (plaintext) => plaintext,
  open: (sealed) => success({ plaintext: sealed, latestIncarnation: 0 }),
};
