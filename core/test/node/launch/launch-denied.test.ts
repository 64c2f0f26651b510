import { describe, expect, it } from 'vitest';
import type { NodeCall, Outcome } from '../../../cloud/calls.ts';
import { Host, type OpenCall } from '../host.ts';

const denied: Outcome = {
  ok: false,
  error: { kind: 'configuration', code: 'UnauthorizedOperation', message: 'You are not authorized.' },
};
const TAG = 'synkti:launch-denied';

/** Answers launches with `launch` and accepts every tag. */
const cloud =
  (launch: Outcome) =>
  ({ call }: OpenCall): Outcome | null => {
    const answers: Partial<Record<NodeCall['op'], Outcome>> = {
      launch,
      readSlotRecord: { ok: true, value: null },
      tagNode: { ok: true, value: null },
    };
    return answers[call.op] ?? null;
  };

function atRisk(): Host {
  const host = new Host();
  host.serve();
  host.pass(5_000, cloud(denied));
  host.imds('rebalance', 200, '{"noticeTime":"2026-01-17T10:00:00Z"}');
  return host;
}

describe('a node to which EC2 denies a launch', () => {
  it('writes the error code into its tag and removes it after 15 minutes', () => {
    const host = atRisk();
    host.pass(60_000, cloud(denied));
    expect(host.tagValues(TAG)).toEqual(['UnauthorizedOperation']);
    host.pass(900_000, cloud(denied));
    expect(host.tagValues(TAG)).toEqual(['UnauthorizedOperation', '']);
  });

  it('asks a function for the replacement, after the slot record shows its attempt to the function', () => {
    const host = new Host();
    host.serve();
    host.interrupt(120_000);
    const asked: string[] = [];
    const shortage = { code: 'UnfulfillableCapacity', message: '', instanceType: 'm7g.large', zone: 'us-east-1a' };
    const denial = { code: 'UnauthorizedOperation', message: '', instanceType: 'm6g.large', zone: 'us-east-1a' };
    // EC2 reports a denied launch in a successful response, also beside capacity errors.
    const errors = [
      { kind: 'capacity', ...shortage },
      { kind: 'configuration', ...denial },
    ] as const;
    const answers = cloud({ ok: true, value: { instanceIds: [], errors } });
    const answer = (open: OpenCall): Outcome | null => {
      const { call } = open;
      if (['launch', 'writeSlotRecord', 'requestNode'].includes(call.op)) {
        asked.push('claim' in call ? 'claim' : 'slot' in call ? `${call.op} ${call.slot}` : call.op);
      }
      if (call.op === 'requestNode') return { ok: true, value: null };
      return call.op === 'writeSlotRecord' ? { ok: true, value: { etag: 'e' } } : answers(open);
    };
    for (let i = 0; i < 20; i++) host.pass(100, answer);
    expect(asked.filter((step) => step !== 'claim')).toEqual(['launch', 'writeSlotRecord 1', 'requestNode 1']);
    expect(host.tagValues(TAG)).toEqual(['UnauthorizedOperation']);
  });

  it('writes nothing when there is no capacity', () => {
    const host = atRisk();
    const error = { kind: 'capacity', code: 'InsufficientInstanceCapacity', message: 'None.' } as const;
    host.pass(60_000, cloud({ ok: false, error }));
    expect(host.tagValues(TAG)).toEqual([]);
  });
});
