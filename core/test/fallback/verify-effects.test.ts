/** Tests of calls whose response does not prove their effect. */
import { describe, expect, it } from 'vitest';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import type { FallbackAction } from '../../fallback/action.ts';
import { carryOut, VERIFY_TIMEOUT_MS } from '../../fallback/carry-out.ts';
import { monoMs } from '../../time.ts';
import { failure, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';

const options = { untilMs: monoMs(600_000), configRetryMs: 0, drainDocument: 'web-drain' };
const carry = (act: FallbackAction, answer: (call: AnyCall, nowMs: number) => AnyOutcome) =>
  play(carryOut([act], specOf(), options), (call, { nowMs }) => answer(call, nowMs));

describe('a terminate call that finds no instance', () => {
  const end = { type: 'end', instanceId: 'i-7', reason: 'duplicate' } as const;

  it('is repeated until EC2 finds the new instance', () => {
    const { result, ops } = carry(end, (_, nowMs) => (nowMs < 40_000 ? failure('not-found') : ok(null)));
    expect(ops.length).toBeGreaterThan(5);
    expect(result).toMatchObject({ successes: 1, failures: [] });
  });

  it('is not counted as done if EC2 never finds it', () => {
    const { result, tookMs } = carry(end, () => failure('not-found', 'InvalidInstanceID.NotFound'));
    expect(result).toMatchObject({
      successes: 0,
      failures: [{ op: 'terminate', error: { code: 'InvalidInstanceID.NotFound' } }],
    });
    expect(tookMs).toBeLessThan(VERIFY_TIMEOUT_MS + 1_000);
  });
});

describe('a drain command', () => {
  const drain: FallbackAction = { type: 'drain', instanceId: 'i-7' };
  const answering = (result: (nowMs: number) => AnyOutcome) =>
    carry(drain, (call, nowMs) => (call.op === 'sendDrain' ? ok('c-1') : result(nowMs)));

  it('succeeds when the node has run it', () => {
    const { result, calls } = answering((nowMs) =>
      nowMs < 5_000 ? failure('not-found', 'InvocationDoesNotExist') : ok(nowMs < 12_000 ? 'pending' : 'done'),
    );
    expect(calls.at(-1)).toEqual({ op: 'findDrain', commandId: 'c-1', instanceId: 'i-7' });
    expect(result).toMatchObject({ successes: 1, failures: [] });
  });

  it.each([
    ['pending', 'DrainNotDelivered'],
    ['failed', 'DrainFailed'],
  ])('fails when SSM accepted it and its state stays %s', (state, code) => {
    const { result } = answering(() => ok(state));
    expect(result).toMatchObject({ successes: 0, failures: [{ op: 'findDrain', error: { code } }] });
  });
});
