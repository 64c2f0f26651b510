import { Buffer } from 'node:buffer';
import { aes256Gcm } from '@synkti/agent/gossip/keyring';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { buildKeyring, FRESH_MS, fromBase64, open, parseKeyring, SEAL_BYTES, seal } from '../../gossip/keyring.ts';
import { wallMs } from '../../time.ts';

const key = (byte: number): Uint8Array => new Uint8Array(32).fill(byte);
const ring = (primary: number, ...older: number[]) => buildKeyring(key(primary), older.map(key), aes256Gcm);
const nonce = new Uint8Array(12).fill(7);
const at = (ms: number, cluster = 'web') => ({ aead: aes256Gcm, cluster, wallMs: wallMs(1_767_225_600_000 + ms) });
const text = new Uint8Array([1, 2, 3]);

describe('the gossip envelope', () => {
  it('decrypts with any key of the ring and adds 39 bytes', () => {
    const envelope = seal(ring(1), nonce, text, at(0));
    expect(envelope.length).toBe(text.length + SEAL_BYTES);
    const opened = open(ring(2, 3, 1), envelope, at(5));
    expect(opened.ok && [...opened.value.plaintext]).toEqual([1, 2, 3]);
  });

  it('rejects an envelope with a reason', () => {
    const envelope = seal(ring(1), nonce, text, at(0));
    expect(open(ring(2), envelope, at(0))).toEqual({ ok: false, error: 'unknown-key' });
    expect(open(ring(1), envelope, at(0, 'other'))).toEqual({ ok: false, error: 'forged' });
    expect(open(ring(1), envelope, at(FRESH_MS))).toMatchObject({ ok: true });
    expect(open(ring(1), envelope, at(FRESH_MS + 1))).toEqual({ ok: false, error: 'stale' });
    expect(open(ring(1), envelope, at(-FRESH_MS - 1))).toEqual({ ok: false, error: 'stale' });
    expect(open(ring(1), envelope.subarray(0, 38), at(0))).toEqual({ ok: false, error: 'garbage' });
    expect(open(ring(1), new Uint8Array(0), at(0))).toEqual({ ok: false, error: 'garbage' });
  });

  it('allows incarnations up to the clock difference after its send time and after the time of its receipt', () => {
    const latest = (sentMs: number, openedMs: number): number => {
      const opened = open(ring(1), seal(ring(1), nonce, text, at(sentMs)), at(openedMs));
      return opened.ok ? opened.value.latestIncarnation : Number.NaN;
    };
    expect(latest(0, 0)).toBe(at(FRESH_MS).wallMs);
    expect(latest(0, 50_000)).toBe(at(FRESH_MS).wallMs);
    // The clock of the sender is ahead. The receiver must not accept an incarnation that other nodes reject.
    expect(latest(50_000, 0)).toBe(at(FRESH_MS).wallMs);
  });

  it('rejects an envelope after any change of a bit, and never throws', () => {
    const envelope = seal(ring(1), nonce, text, at(0));
    fc.assert(
      fc.property(fc.nat(envelope.length * 8 - 1), (bit) => {
        const altered = envelope.slice();
        altered[bit >> 3] = (altered[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        expect(open(ring(1), altered, at(0)).ok).toBe(false);
      }),
    );
    fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => !open(ring(1), bytes, at(0)).ok));
  });
});

describe('parseKeyring', () => {
  const encoded = (byte: number): string => Buffer.from(key(byte)).toString('base64');

  it('returns the keys', () => {
    const parsed = parseKeyring(JSON.stringify({ primary: encoded(1), older: [encoded(2)] }));
    expect(parsed).toEqual({ ok: true, value: { primary: key(1), older: [key(2)] } });
    expect(parseKeyring(JSON.stringify({ primary: encoded(1) }))).toMatchObject({ ok: true, value: { older: [] } });
  });

  it.each([
    ['nonsense', 'is not valid JSON'],
    ['[]', 'is not a JSON object'],
    ['{}', "'primary' is not a base64"],
    [`{"primary":"${encoded(1).slice(0, 20)}"}`, "'primary' is not a base64"],
    [`{"primary":"${encoded(1)}","older":"x"}`, "'older' is not a list"],
    [`{"primary":"${encoded(1)}","older":["x"]}`, "'older[0]' is not a base64"],
    [JSON.stringify({ primary: encoded(1), older: Array(9).fill(encoded(2)) }), 'at most 8'],
  ])('rejects %s with a reason', (bad, reason) => {
    const parsed = parseKeyring(bad);
    expect(parsed.ok).toBe(false);
    expect(!parsed.ok && parsed.error).toContain(reason);
    expect(!parsed.ok && parsed.error).not.toContain(encoded(1));
  });

  it('decodes base64 like Node.js', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        expect(fromBase64(Buffer.from(bytes).toString('base64'))).toEqual(new Uint8Array(bytes));
      }),
    );
    for (const bad of ['a', '*bcd', 'ab=c', 'abc==']) expect(fromBase64(bad)).toBeNull();
  });
});
