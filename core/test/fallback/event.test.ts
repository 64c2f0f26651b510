import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readEvent } from '../../fallback/event.ts';

const ID = 'i-0123456789abcdef0';
const event = (source: string, type: string, detail: object, more: object = {}) =>
  readEvent(JSON.stringify({ source, 'detail-type': type, time: '2026-01-17T10:30:00Z', detail, ...more }));
const atMs = Date.parse('2026-01-17T10:30:00Z');

describe('events', () => {
  it.each([
    [
      'EC2 Spot Instance Interruption Warning',
      { 'instance-action': 'terminate' },
      { kind: 'interruption', isFinal: false },
    ],
    ['EC2 Instance Rebalance Recommendation', {}, { kind: 'rebalance', isFinal: false }],
    ['EC2 Instance State-change Notification', { state: 'shutting-down' }, { kind: 'ended', isFinal: false }],
    ['EC2 Instance State-change Notification', { state: 'stopped' }, { kind: 'ended', isFinal: true }],
  ])('%s', (type, detail, expected) => {
    const reading = event('aws.ec2', type, { 'instance-id': ID, ...detail }, { resources: ['malformed'] });
    expect(reading).toEqual({ ...expected, instanceIds: [ID], atMs });
  });

  const health = (detail: object) => event('aws.health', 'AWS Health Event', { service: 'EC2', ...detail });
  const retirement = {
    eventTypeCategory: 'scheduledChange',
    eventTypeCode: 'AWS_EC2_INSTANCE_RETIREMENT_SCHEDULED',
    affectedEntities: [{ entityValue: ID }, { entityValue: 'dh-1' }, { entityValue: ID }, 7],
  };

  it('lists each instance of a scheduled change once', () => {
    expect(health(retirement)).toEqual({ kind: 'maintenance', instanceIds: [ID], atMs, isFinal: false });
  });

  it('treats a scheduled change with an unknown code as disruptive', () => {
    const unknown = { ...retirement, eventTypeCode: 'AWS_EC2_SOMETHING_NEW_SCHEDULED' };
    expect(health(unknown)).toMatchObject({ kind: 'maintenance', instanceIds: [ID] });
  });

  it.each([
    ['an issue', { ...retirement, eventTypeCategory: 'issue' }],
    ['a change that is over', { ...retirement, statusCode: 'closed' }],
    ['one of no instance', { ...retirement, affectedEntities: [] }],
  ])('ignores %s', (_, detail) => {
    expect(health(detail)).toMatchObject({ kind: 'irrelevant' });
  });

  it('reads the start of an instance, and ignores launches and events of other services', () => {
    const state = (name: string) =>
      event('aws.ec2', 'EC2 Instance State-change Notification', { 'instance-id': ID, state: name });
    expect(state('running')).toMatchObject({ kind: 'started', instanceIds: [ID] });
    expect(state('pending')).toMatchObject({ kind: 'irrelevant' });
    expect(event('my.app', 'x', {})).toMatchObject({ kind: 'irrelevant' });
  });

  it.each([
    '',
    'null',
    '[]',
    '{"source":"aws.ec2"}',
    JSON.stringify({ source: 'aws.ec2', 'detail-type': 'EC2 Spot Instance Interruption Warning', detail: {} }),
    'x'.repeat(70_000),
  ])('reports an invalid message without an exception: %.40s', (text) => {
    expect(readEvent(text)).toMatchObject({ kind: 'invalid', why: expect.stringMatching(/\.$/) });
  });

  it('reports an invalid instance ID', () => {
    const type = 'EC2 Spot Instance Interruption Warning';
    for (const id of ['i-', 'x', 7, null])
      expect(event('aws.ec2', type, { 'instance-id': id })).toMatchObject({ kind: 'invalid' });
  });

  it('never throws', () => {
    fc.assert(fc.property(fc.oneof(fc.string(), fc.json()), (text) => void readEvent(text)));
  });
});
