import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { NAME_MAX, WHOLE_MAX } from '../../gossip/bytes.ts';
import {
  decodeExchange,
  decodeMessages,
  encodedSize,
  encodeExchange,
  encodeMessages,
  MESSAGES_BUDGET,
  unsendable,
} from '../../gossip/codec.ts';
import { CACHED_DATA_LENGTH, MAX_CACHED_DATA, MAX_PROVISIONING, type Member } from '../../gossip/member.ts';
import { CAUSE_NAMES } from '../../interruption/causes.ts';
import { wallMs } from '../../time.ts';
import { anyMember, message, name } from './arbitraries.ts';
import { plainMeta } from './world.ts';

const exchange = fc.record({ sender: name, members: fc.array(anyMember, { maxLength: 20 }) });

describe('the gossip wire format', () => {
  it('decodes the encoded messages, and predicts their size', () => {
    fc.assert(
      fc.property(fc.array(message, { maxLength: 12 }), (messages) => {
        const bytes = encodeMessages(messages);
        expect(decodeMessages(bytes)).toEqual({ ok: true, value: messages });
        expect(bytes.length).toBe(2 + messages.reduce((sum, m) => sum + encodedSize(m), 0));
      }),
    );
  });

  it('decodes the encoded exchanges', () => {
    fc.assert(
      fc.property(exchange, (value) => {
        expect(decodeExchange(encodeExchange(value))).toEqual({ ok: true, value });
      }),
    );
  });

  it('rejects truncated bodies and additional bytes', () => {
    fc.assert(
      fc.property(fc.array(message, { minLength: 1, maxLength: 4 }), (messages) => {
        const bytes = encodeMessages(messages);
        for (let end = 0; end < bytes.length; end++) expect(decodeMessages(bytes.subarray(0, end)).ok).toBe(false);
        expect(decodeMessages(new Uint8Array([...bytes, 0])).ok).toBe(false);
      }),
      { numRuns: 50 },
    );
  });

  it('never throws for random or changed bytes, and accepts only canonical encodings', () => {
    const altered = fc
      .tuple(fc.array(message, { maxLength: 5 }), fc.nat(), fc.integer({ min: 0, max: 255 }))
      .map(([messages, at, value]) => {
        const bytes = encodeMessages(messages).slice();
        bytes[at % bytes.length] = value;
        return bytes;
      });
    const garbage = fc.uint8Array({ maxLength: 200 }).map((tail) => new Uint8Array([1, ...tail]));
    fc.assert(
      fc.property(fc.oneof(altered, garbage), (bytes) => {
        const decoded = decodeMessages(bytes);
        if (decoded.ok) expect([...encodeMessages(decoded.value)]).toEqual([...bytes]);
        else expect(decoded.error).not.toBe('');
      }),
      { numRuns: runs(400, 2_000) },
    );
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (tail) => {
        const bytes = new Uint8Array([2, ...tail]);
        const decoded = decodeExchange(bytes);
        if (decoded.ok) expect([...encodeExchange(decoded.value)]).toEqual([...bytes]);
      }),
      { numRuns: runs(400, 2_000) },
    );
  });

  it('distinguishes messages and exchanges', () => {
    expect(decodeExchange(encodeMessages([]))).toEqual({ ok: false, error: 'unknown kind of body' });
    expect(decodeMessages(encodeExchange({ sender: 'a', members: [] })).ok).toBe(false);
  });

  it('rejects a list that is longer than its bytes', () => {
    expect(decodeExchange(new Uint8Array([2, 1, 97, 0xff, 0xff, 0x7f])).ok).toBe(false);
  });

  it('keeps the codes of drain causes, so that agents of different versions understand each other', () => {
    const released = 'interruption maintenance rebalance scale-in surplus superseded update stop';
    expect(CAUSE_NAMES.slice(0, 8).join(' ')).toBe(released);
  });

  it('fits the largest record and a ping into one datagram', () => {
    const longest = 'x'.repeat(NAME_MAX);
    const slotLaunch = { slot: WHOLE_MAX, generation: WHOLE_MAX, attempt: WHOLE_MAX };
    const member: Member = {
      id: longest,
      address: { host: longest, port: 65_535 },
      incarnation: WHOLE_MAX,
      status: 'alive',
      meta: {
        ...plainMeta(0),
        slotLaunch,
        zone: longest,
        instanceType: longest,
        freeMemoryMiB: WHOLE_MAX,
        freeGpuMemoryMiB: WHOLE_MAX,
        newestTaskAt: WHOLE_MAX,
        // Later releases may send longer entries.
        cachedData: Array.from({ length: MAX_CACHED_DATA }, () => 'x'.repeat(64)),
        specVersion: WHOLE_MAX,
        revision: longest,
        provisioning: Array.from({ length: MAX_PROVISIONING }, () => slotLaunch),
        leaving: { cause: 'interruption', deadlineMs: wallMs(WHOLE_MAX) },
      },
    };
    const ping = { type: 'ping', seq: WHOLE_MAX, sender: longest, target: longest } as const;
    const messages = [ping, { type: 'alive', member } as const];
    expect(messages.reduce((sum, one) => sum + encodedSize(one), 0)).toBeLessThanOrEqual(MESSAGES_BUDGET);
    expect(decodeMessages(encodeMessages(messages))).toEqual({ ok: true, value: messages });
  });

  it('does not send a digest that is too long, and limits the number of digests', () => {
    const meta = { ...plainMeta(0), cachedData: ['x'.repeat(CACHED_DATA_LENGTH + 1)] };
    const member = { id: 'i-0', address: { host: 'h', port: 1 }, incarnation: 1, status: 'alive', meta } as const;
    expect(unsendable(member)).toContain('digest');
    const many = {
      ...member,
      meta: { ...meta, cachedData: Array.from({ length: 12 }, (_, n) => `d${n}`) },
    };
    const back = decodeMessages(encodeMessages([{ type: 'alive', member: many }]));
    expect(back.ok && back.value[0]?.type === 'alive' && back.value[0].member.meta.cachedData).toHaveLength(
      MAX_CACHED_DATA,
    );
  });

  it('explains why a member cannot be encoded', () => {
    const self: Member = {
      id: 'i-0',
      address: { host: '10.0.0.1', port: 7946 },
      incarnation: 1,
      status: 'alive',
      meta: plainMeta(0),
    };
    expect(unsendable(self)).toBeNull();
    expect(unsendable({ ...self, id: '' })).toContain("The id ''");
    expect(unsendable({ ...self, meta: { ...self.meta, zone: 'zoné' } })).toContain('zone');
    expect(unsendable({ ...self, address: { host: 'h', port: 0 } })).toContain('port 0');
    expect(unsendable({ ...self, incarnation: 1.5 })).toContain('incarnation');
  });
});
