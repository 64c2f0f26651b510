/**
 * Encrypts gossip with the cluster's keys from Secrets Manager, and keeps those keys current. core/gossip/keyring.ts
 * defines the format of an envelope and how to rotate the keys. This file adds what the core cannot contain: the
 * cipher, random nonces, and timers.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { buildKeyring, type Keyring, NONCE_BYTES, open, parseKeyring, seal } from '@synkti/core/gossip/keyring';
import { type Result, success } from '@synkti/core/result';
import type { Context } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';
import type { Log } from '../base/log.ts';
import type { Envelope } from './gossip-socket.ts';

/**
 * How often the keys are reread. A higher value saves calls to Secrets Manager, but makes a key rotation take longer.
 */
const REFRESH_INTERVAL_MS = 10 * MINUTE_MS;
/**
 * Limits how often a message with an unknown key causes a read, because any host that reaches the port can send one.
 */
const UNKNOWN_KEY_COOLDOWN_MS = 30_000;
const TAG_BYTES = 16;

interface EnvelopeOptions {
  readonly initial: Keyring;
  readonly cluster: string;
  readonly clock: () => Context;
  /** Reads the current keys. */
  readonly read: () => Promise<Result<Keyring>>;
  readonly log: Log['write'];
  readonly shutdown: AbortSignal;
}

export async function readKeyring(readSecret: () => Promise<Result<string>>): Promise<Result<Keyring>> {
  const secret = await readSecret();
  if (!secret.ok) return secret;
  const keys = parseKeyring(secret.value);
  if (!keys.ok) return keys;
  return success(buildKeyring(keys.value.primary, keys.value.older, aes256Gcm));
}

/**
 * Returns an envelope that always uses the latest keys. Until shutdown, it rereads them periodically, and also when a
 * message has an unknown key, which suggests that a rotation is in progress. If a read fails, it keeps the old keys.
 */
export function createEnvelope({ initial, cluster, clock, read, log, shutdown }: EnvelopeOptions): Envelope {
  let keyring = initial;
  let lastReadMs = clock().nowMs;
  let isReading = false;

  async function refresh(): Promise<void> {
    if (isReading || shutdown.aborted) return;
    isReading = true;
    lastReadMs = clock().nowMs;
    const latest = await read();
    isReading = false;
    if (shutdown.aborted) return;
    if (!latest.ok) log('warn', 'keyring-not-read', { why: latest.error });
    else if (serializeKeys(keyring) !== serializeKeys(latest.value)) {
      keyring = latest.value;
      log('info', 'keyring-changed');
    }
  }

  // The jitter keeps the nodes from all reading at the same time.
  const timer = setInterval(() => void refresh(), REFRESH_INTERVAL_MS * (0.9 + 0.2 * clock().rng.next()));
  shutdown.addEventListener('abort', () => clearInterval(timer));

  return {
    seal: (plaintext) =>
      seal(keyring, randomBytes(NONCE_BYTES), plaintext, { aead: aes256Gcm, cluster, wallMs: clock().wallMs }),
    open(sealed) {
      const { nowMs, wallMs } = clock();
      const result = open(keyring, sealed, { aead: aes256Gcm, cluster, wallMs });
      const hasUnknownKey = !result.ok && result.error === 'unknown-key';
      if (hasUnknownKey && nowMs - lastReadMs >= UNKNOWN_KEY_COOLDOWN_MS) void refresh();
      return result;
    },
  };
}

const serializeKeys = ({ primary, older }: Keyring): string =>
  [primary, ...older].map(({ bytes }) => Buffer.from(bytes).toString('base64')).join(' ');

/** AES-256-GCM from node:crypto. The authentication tag follows the ciphertext. */
export const aes256Gcm = {
  seal(key: Uint8Array, nonce: Uint8Array, plaintext: Uint8Array, aad: Uint8Array): Uint8Array {
    const cipher = createCipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
    cipher.setAAD(aad);
    return Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
  },

  /** Returns the plaintext, or null if the ciphertext is not authentic. */
  open(key: Uint8Array, nonce: Uint8Array, ciphertext: Uint8Array, aad: Uint8Array): Uint8Array | null {
    const tagOffset = ciphertext.length - TAG_BYTES;
    if (tagOffset < 0) return null;
    try {
      const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
      decipher.setAAD(aad);
      decipher.setAuthTag(ciphertext.subarray(tagOffset));
      return Buffer.concat([decipher.update(ciphertext.subarray(0, tagOffset)), decipher.final()]);
    } catch {
      return null;
    }
  },
};
