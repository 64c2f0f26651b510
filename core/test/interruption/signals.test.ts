import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Reading, readImds, SIGNAL_NAMES } from '../../interruption/signals.ts';

const BODIES = [
  '{"action":"terminate","time":"2026-01-17T10:30:00Z"}',
  '{"noticeTime":"2026-01-17T10:30:00Z"}',
  '[{"Code":"instance-stop","EventId":"instance-event-1","NotBefore":"21 Jan 2026 09:00:43 GMT","State":"active"}]',
];
const ERROR_PAGE = '<?xml version="1.0"?><html><head><title>404 - Not Found</title></head></html>';

/** Deep enough to overflow the stack of a recursive serializer, but still a small body. */
const DEEP = `${'['.repeat(30_000)}${']'.repeat(30_000)}`;

describe('spot/instance-action', () => {
  it.each(['terminate', 'stop', 'hibernate'] as const)('reads %s', (action) => {
    expect(readImds('interruption', 200, `{"action":"${action}","time":"2026-01-17T10:30:00Z"}`)).toEqual([
      { kind: 'interruption', action, deadlineMs: Date.UTC(2026, 0, 17, 10, 30) },
    ]);
  });

  it('ignores additional fields', () => {
    expect(readImds('interruption', 200, '{"action":"stop","time":"2026-01-17T10:30:00Z","reason":"x"}')).toHaveLength(
      1,
    );
  });

  it.each([
    ['an unknown action', '{"action":"explode","time":"2026-01-17T10:30:00Z"}'],
    ['no action', '{"time":"2026-01-17T10:30:00Z"}'],
    ['no time', '{"action":"terminate"}'],
    ['an unreadable time', '{"action":"terminate","time":"soon"}'],
    ['a time that is a number', '{"action":"terminate","time":1768645800}'],
    ['a time of endless length', `{"action":"terminate","time":"${' '.repeat(70)}2026-01-17T10:30:00Z"}`],
    ['a list', '[]'],
    ['a bare word', '"terminate"'],
    ['null', 'null'],
    ['no JSON', 'terminate'],
    ['a torn body', '{"action":"termin'],
    ['an empty body', ''],
    ['an action nested without end', `{"action":${DEEP}}`],
    ['a huge body', `{"action":"terminate","time":"2026-01-17T10:30:00Z","pad":"${'x'.repeat(70_000)}"}`],
  ])('is unclear with %s', (_, body) => {
    expect(typeof readImds('interruption', 200, body)).toBe('string');
  });
});

describe('events/recommendations/rebalance', () => {
  it('reads its time', () => {
    const atMs = Date.UTC(2026, 0, 17, 10, 30);
    expect(readImds('rebalance', 200, '{"noticeTime":"2026-01-17T10:30:00Z"}')).toEqual([
      { kind: 'rebalance', id: `${atMs}`, atMs },
    ]);
  });

  it('is unclear without a valid time', () => {
    expect(typeof readImds('rebalance', 200, '{}')).toBe('string');
    expect(typeof readImds('rebalance', 200, '{"noticeTime":"later"}')).toBe('string');
  });
});

describe('events/maintenance/scheduled', () => {
  const event = (change: Record<string, unknown> = {}): Record<string, unknown> => ({
    NotBefore: '21 Jan 2026 09:00:43 GMT',
    NotAfter: '21 Jan 2026 09:17:23 GMT',
    Code: 'system-reboot',
    Description: 'scheduled reboot',
    EventId: 'instance-event-0d59937288b749b32',
    State: 'active',
    ...change,
  });
  const read = (...events: unknown[]): Reading => readImds('maintenance', 200, JSON.stringify(events));

  it('reads the active events', () => {
    const done = event({ State: 'completed', Description: '[Completed] scheduled reboot' });
    expect(read(done, event(), event({ State: 'canceled' }))).toEqual([
      { kind: 'maintenance', id: 'instance-event-0d59937288b749b32' },
    ]);
  });

  it('returns no notice for an empty list or completed events', () => {
    expect(read()).toEqual([]);
    expect(read(event({ State: 'completed' }))).toEqual([]);
  });

  it.each([
    ['no list', '{}'],
    ['an active event without an id', JSON.stringify([event({ EventId: undefined })])],
  ])('is unclear with %s', (_, body) => {
    expect(typeof readImds('maintenance', 200, body)).toBe('string');
  });

  it.each(['instance-stop', 'system-maintenance', 'something-new'])('accepts the code %s', (Code) => {
    expect(read(event({ Code }))).toEqual(read(event()));
  });

  it('returns the same notice when an event is postponed', () => {
    expect(read(event({ NotBefore: '22 Jan 2026 09:00:43 GMT' }))).toEqual(read(event()));
  });

  it('skips entries that are not events', () => {
    expect(read(null, 3, 'reboot', [], {})).toEqual([]);
  });

  it('reads at most 50 events', () => {
    const many = Array.from({ length: 200 }, (_, i) => event({ EventId: `e${i}` }));
    const reading = read(...many);
    expect(reading).toHaveLength(50);
  });
});

describe('all IMDS paths', () => {
  it('ignore the body of a 404, even if it is a notice', () => {
    for (const signal of SIGNAL_NAMES) {
      for (const body of [...BODIES, ERROR_PAGE, '']) expect(readImds(signal, 404, body)).toEqual([]);
    }
  });

  it('return a notice only with status 200', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 599 }), fc.constantFrom(...BODIES), (status, body) => {
        fc.pre(status !== 200);
        for (const signal of SIGNAL_NAMES) {
          expect(typeof readImds(signal, status, body)).toBe(status === 404 ? 'object' : 'string');
        }
      }),
    );
  });

  it('never throw for random bodies', () => {
    const nearly = fc.constantFrom(...BODIES).chain((body) =>
      fc.tuple(fc.nat(body.length), fc.nat(body.length), fc.string()).map(([from, to, noise]) => {
        return body.slice(0, Math.min(from, to)) + noise + body.slice(Math.max(from, to));
      }),
    );
    const keys = fc.constantFrom('action', 'time', 'noticeTime', 'Code', 'EventId', 'NotBefore', 'State', '__proto__');
    const values = fc.oneof(fc.jsonValue(), fc.constantFrom('terminate', 'active', '2026-01-17T10:30:00Z'));
    const object = fc.dictionary(keys, values);
    const json = fc.oneof(object, fc.array(object), fc.jsonValue()).map((value) => JSON.stringify(value));
    fc.assert(
      fc.property(fc.oneof(fc.string(), nearly, json), (body) => {
        for (const signal of SIGNAL_NAMES) expectWellFormed(readImds(signal, 200, body));
      }),
      { numRuns: runs(600, 3_000) },
    );
  });
});

function expectWellFormed(reading: Reading): void {
  if (typeof reading === 'string') {
    expect(reading.length).toBeGreaterThan(0);
    expect(reading.length).toBeLessThan(100);
    return;
  }
  for (const notice of reading) {
    if (notice.kind !== 'interruption') expect(typeof notice.id).toBe('string');
    else {
      expect(Number.isFinite(notice.deadlineMs)).toBe(true);
      expect(['terminate', 'stop', 'hibernate']).toContain(notice.action);
    }
  }
}
