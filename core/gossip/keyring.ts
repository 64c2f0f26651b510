/**
 * The encrypted envelope around all gossip, and the keys for it. An envelope has these fields, with their sizes in
 * bytes:
 *
 *     version 1 | key ID 4 | send time 6 (wall clock, ms) | nonce 12 | AES-256-GCM ciphertext | tag 16
 *
 * The tag also authenticates the 23-byte header and the cluster's name, so an envelope is invalid in any other cluster.
 * Only the primary key encrypts, but every key decrypts.
 *
 * To rotate the keys:
 * 1. Add the new key as an older key on all nodes.
 * 2. Make it the primary key on all nodes.
 * 3. Remove the old key.
 */
import { FORMAT } from '../formats.ts';
import { failure, type Result, success } from '../result.ts';
import { isObject, jsonIn } from '../text/json.ts';
import type { WallMs } from '../time.ts';

export interface Keyring {
  readonly primary: Key;
  readonly older: readonly Key[];
}

export interface Key {
  /** Identifies the key in the envelope without revealing it. */
  readonly id: number;
  readonly bytes: Uint8Array;
}

/** AES-256-GCM, provided by the host. The tag (16 bytes) follows the ciphertext. */
interface Aead {
  seal(key: Uint8Array, nonce: Uint8Array, plaintext: Uint8Array, aad: Uint8Array): Uint8Array;
  /** Returns null if the ciphertext is not authentic. */
  open(key: Uint8Array, nonce: Uint8Array, ciphertext: Uint8Array, aad: Uint8Array): Uint8Array | null;
}

export interface SealContext {
  readonly aead: Aead;
  readonly cluster: string;
  readonly wallMs: WallMs;
}

/**
 * - `garbage`: the data is not an envelope of this version.
 * - `unknown-key`: it was encrypted with a key that this node lacks. It is from another cluster, or a rotation was too
 *   fast.
 * - `forged`: it was altered, or encrypted for another cluster.
 * - `stale`: it is authentic, but too old, or the two clocks differ too much.
 */
type RejectionReason = 'garbage' | 'unknown-key' | 'forged' | 'stale';

interface OpenedEnvelope {
  readonly plaintext: Uint8Array;
  /**
   * Incarnations are timestamps. codec.ts drops an update whose incarnation is later than this, as it lies in the
   * future.
   */
  readonly latestIncarnation: number;
}

export type OpenResult = Result<OpenedEnvelope, RejectionReason>;

/** How many bytes the envelope adds to the plaintext. */
export const SEAL_BYTES = 39;
/**
 * The maximum difference between an envelope's send time and the receiver's clock. A higher value tolerates more clock
 * skew, but also lets a recorded envelope be replayed for longer.
 */
export const FRESH_MS = 120_000;
export const NONCE_BYTES = 12;
const MAX_OLDER_KEYS = 8;

const HEADER_BYTES = 23;
const KEY_BYTES = 32;

/** The keys as the secret stores them, without their IDs. */
interface RawKeys {
  readonly primary: Uint8Array;
  readonly older: readonly Uint8Array[];
}

/** Parses `{"primary":"<base64 of 32 bytes>","older":["..."]}`. `older` is optional. Errors never contain a key. */
export function parseKeyring(text: string): Result<RawKeys> {
  const value = jsonIn(text);
  if (!isObject(value)) {
    const problem = value === undefined ? 'valid JSON' : 'a JSON object';
    return failure(`The keyring is not ${problem}. Expected {"primary":"<base64 of 32 bytes>","older":[]}.`);
  }
  const { primary, older = [] } = value;
  const primaryKey = parseKey(primary);
  if (primaryKey === null) return failure("The keyring's 'primary' is not a base64 string of 32 bytes.");
  if (!Array.isArray(older)) return failure("The keyring's 'older' is not a list of keys.");
  if (older.length > MAX_OLDER_KEYS) {
    return failure(
      `The keyring has ${older.length} older keys. Remove some, so that at most ${MAX_OLDER_KEYS} are left.`,
    );
  }
  const olderKeys: Uint8Array[] = [];
  for (const [index, item] of older.entries()) {
    const key = parseKey(item);
    if (key === null) return failure(`The keyring's 'older[${index}]' is not a base64 string of 32 bytes.`);
    olderKeys.push(key);
  }
  return success({ primary: primaryKey, older: olderKeys });
}

/** Builds a keyring from 32-byte keys. */
export function buildKeyring(primary: Uint8Array, older: readonly Uint8Array[], aead: Aead): Keyring {
  return { primary: toKey(primary, aead), older: older.map((bytes) => toKey(bytes, aead)) };
}

/**
 * Encrypts with the primary key.
 * @param nonce 12 random bytes that were never used with this key
 */
export function seal(ring: Keyring, nonce: Uint8Array, plaintext: Uint8Array, context: SealContext): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  const view = new DataView(header.buffer);
  view.setUint8(0, FORMAT.gossip);
  view.setUint32(1, ring.primary.id);
  view.setUint16(5, Math.floor(context.wallMs / 2 ** 32));
  view.setUint32(7, context.wallMs % 2 ** 32);
  header.set(nonce, 11);
  const sealed = context.aead.seal(ring.primary.bytes, nonce, plaintext, associatedData(header, context.cluster));
  const envelope = new Uint8Array(HEADER_BYTES + sealed.length);
  envelope.set(header);
  envelope.set(sealed, HEADER_BYTES);
  return envelope;
}

/** Decrypts an envelope, and checks that it is recent. */
export function open(
  ring: Keyring,
  envelope: Uint8Array,
  context: SealContext,
  freshMs: number = FRESH_MS,
): OpenResult {
  if (envelope.length < SEAL_BYTES || envelope[0] !== FORMAT.gossip) return failure('garbage');
  const header = envelope.subarray(0, HEADER_BYTES);
  const view = new DataView(header.buffer, header.byteOffset, HEADER_BYTES);
  const id = view.getUint32(1);
  // Two keys can have the same short ID, so each match is tried.
  const keys = [ring.primary, ...ring.older].filter((key) => key.id === id);
  if (keys.length === 0) return failure('unknown-key');
  const nonce = header.subarray(11);
  const sealed = envelope.subarray(HEADER_BYTES);
  const aad = associatedData(header, context.cluster);
  for (const key of keys) {
    const plaintext = context.aead.open(key.bytes, nonce, sealed, aad);
    if (plaintext === null) continue;
    const sentMs = view.getUint16(5) * 2 ** 32 + view.getUint32(7);
    if (Math.abs(context.wallMs - sentMs) > freshMs) return failure('stale');
    // The receiver's clock also caps the incarnation. Otherwise, a sender with a fast clock could introduce one that
    // other nodes reject.
    return success({ plaintext, latestIncarnation: Math.min(sentMs, context.wallMs) + freshMs });
  }
  return failure('forged');
}

/**
 * Derives a key's ID from the first four bytes of the tag for an empty message. That reveals nothing about the key. The
 * nonce is all zeros, which a random nonce is very unlikely to repeat.
 */
function toKey(bytes: Uint8Array, aead: Aead): Key {
  if (bytes.length !== KEY_BYTES)
    throw new RangeError(`A gossip key must have ${KEY_BYTES} bytes, not ${bytes.length}.`);
  const empty = new Uint8Array(0);
  const tag = aead.seal(bytes, new Uint8Array(NONCE_BYTES), empty, empty);
  return { id: new DataView(tag.buffer, tag.byteOffset).getUint32(0), bytes };
}

function parseKey(text: unknown): Uint8Array | null {
  const bytes = typeof text === 'string' ? fromBase64(text) : null;
  return bytes?.length === KEY_BYTES ? bytes : null;
}

/** Returns the data that the tag authenticates in addition to the ciphertext. */
function associatedData(header: Uint8Array, cluster: string): Uint8Array {
  const name = new TextEncoder().encode(cluster);
  const aad = new Uint8Array(header.length + name.length);
  aad.set(header);
  aad.set(name, header.length);
  return aad;
}

/** Decodes standard base64 (RFC 4648, padding optional). Returns null if the text is invalid. */
export function fromBase64(text: string): Uint8Array | null {
  // `atob` would also accept whitespace.
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(text)) return null;
  try {
    return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  } catch {
    return null;
  }
}
