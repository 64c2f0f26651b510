import { describe, expect, test } from 'vitest';
import { payloadOf, type Target } from '../../src/events/bus.ts';
import type { BusEvent } from '../../src/events/pattern.ts';
import { parseSchedule } from '../../src/events/schedule.ts';

const next = (text: string, from: string): string => new Date(parseSchedule(text)(Date.parse(from))).toISOString();

describe('a schedule', () => {
  test.each([
    ['rate(1 minute)', 60_000],
    ['rate(5 minutes)', 300_000],
    ['rate(2 hours)', 7_200_000],
    ['rate(1 day)', 86_400_000],
  ])('%s', (text, periodMs) => {
    expect(parseSchedule(text)(1_000)).toBe(1_000 + periodMs);
  });

  test.each([
    ['cron(0 12 * * ? *)', '2026-01-17T12:00:00.000Z', '2026-01-18T12:00:00.000Z'],
    ['cron(0/15 8-9 ? * MON-FRI *)', '2026-01-16T09:45:00.000Z', '2026-01-19T08:00:00.000Z'],
    ['cron(5,35 14 1 1,7 ? *)', '2026-01-01T14:05:00.000Z', '2026-01-01T14:35:00.000Z'],
    ['cron(0 0 29 FEB ? *)', '2026-01-17T00:00:00.000Z', '2028-02-29T00:00:00.000Z'],
    ['cron(0 0 ? * 1 2027)', '2026-12-31T00:00:00.000Z', '2027-01-03T00:00:00.000Z'],
  ])('%s', (text, from, then) => {
    expect(next(text, from)).toBe(then);
  });

  test('without a next time', () => {
    const past = parseSchedule('cron(0 0 1 1 ? 2020)');
    expect(past(Date.parse('2026-01-01'))).toBe(Number.POSITIVE_INFINITY);
  });

  test.each([
    ...['rate(1 minutes)', 'rate(5 minute)', 'rate(0 minutes)', 'rate(1.5 hours)', 'every minute', ''],
    ...['cron(0 12 * * *)', 'cron(0 12 * * * *)', 'cron(0 12 ? * ? *)', 'cron(60 12 * * ? *)', 'cron(0 12 L * ? *)'],
    ...['cron(0 12 ? * FOO *)', 'cron(0/0 12 * * ? *)', 'cron(0 20-8 * * ? *)'],
  ])('rejects %s', (text) => {
    expect(() => parseSchedule(text)).toThrow(/ScheduleExpression/);
  });
});

describe("a target's input", () => {
  const event: BusEvent = {
    version: '0',
    id: '1',
    'detail-type': 't',
    source: 'aws.ec2',
    account: '123456789012',
    time: '2026-01-17T10:30:00Z',
    region: 'us-east-1',
    resources: ['arn:a', 'arn:b'],
    detail: { 'instance-id': 'i-1', n: 2, quoted: 'a "b"' },
  };
  const payload = (one: Partial<Target>) => payloadOf(one, event, 'arn:rule/rule');

  test('is the event, a constant, a part, or a template', () => {
    expect(JSON.parse(payload({}))).toEqual(event);
    expect(payload({ Input: '{"a":1}' })).toBe('{"a":1}');
    expect(payload({ InputPath: '$.detail.instance-id' })).toBe('"i-1"');
    expect(payload({ InputPath: '$.resources[1]' })).toBe('"arn:b"');
    expect(payload({ InputPath: '$.none.at.all' })).toBe('{}');
    const InputPathsMap = { id: '$.detail.instance-id', n: '$.detail.n', text: '$.detail.quoted' };
    const InputTemplate =
      '{"id": <id>, "n": <n>, "say": "<id> has <text>", "rule": <aws.events.rule-name>, "all": <aws.events.event>}';
    expect(JSON.parse(payload({ InputTransformer: { InputPathsMap, InputTemplate } }))).toEqual({
      id: 'i-1',
      n: 2,
      say: 'i-1 has a "b"',
      rule: 'rule',
      all: event,
    });
    expect(payload({ InputTransformer: { InputPathsMap, InputTemplate: '"<unknown>"' } })).toBe('"<unknown>"');
  });
});
