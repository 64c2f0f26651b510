import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { CloudErrorKind } from '../../cloud/calls.ts';
import type { AnyOutcome } from '../../cloud/fallback-calls.ts';
import { checkLease, LEASE_KEY, leaseState } from '../../fallback/lease.ts';
import { wallMs } from '../../time.ts';
import { at } from '../fixtures.ts';
import { ok, play } from './play.ts';

const HOUR = 3_600_000;
const LEASE = { bucket: 'b', stackId: 'arn:aws:cloudformation:stack', lengthMs: HOUR };

const failed = (kind: CloudErrorKind, code: string): AnyOutcome => ({
  ok: false,
  error: { kind, code, message: 'because' },
});
const THERE = failed('conflict', 'PreconditionFailed');

interface Answers {
  readonly begin: AnyOutcome;
  readonly read?: AnyOutcome;
  readonly end?: AnyOutcome;
}

const tend = ({ begin, read = failed('unknown', 'NoAnswer'), end = ok(null) }: Answers) =>
  play(checkLease(LEASE), ({ op }) => (op === 'createMarker' ? begin : op === 'readMarker' ? read : end));

/** In ms before the first call. */
const renewed = (agoMs: number): AnyOutcome => ok(wallMs(at(0).wallMs - agoMs));

describe('a lease', () => {
  it('starts with the first run of the reconciler', () => {
    const { result, calls } = tend({ begin: ok(null) });
    expect(result).toMatchObject({ state: 'alive', error: null });
    expect(calls).toEqual([{ op: 'createMarker', bucket: 'b', key: LEASE_KEY }]);
  });

  it('stays valid after a recent renewal', () => {
    const { result, ops } = tend({ begin: THERE, read: renewed(HOUR - 1_000) });
    expect(result).toMatchObject({ state: 'alive', error: null });
    expect(ops).toEqual(['createMarker', 'readMarker']);
  });

  it('deletes the stack when it expires', () => {
    const { result, calls } = tend({ begin: THERE, read: renewed(HOUR) });
    expect(result).toMatchObject({ state: 'stale', error: null });
    expect(calls.at(-1)).toEqual({ op: 'deleteStack', stackId: LEASE.stackId });
  });

  it('reports the error when it has expired and the deletion fails', () => {
    const { result } = tend({
      begin: THERE,
      read: renewed(2 * HOUR),
      end: failed('configuration', 'AccessDenied'),
    });
    expect(result).toMatchObject({ state: 'stale', error: { code: 'AccessDenied' } });
  });

  const kinds: readonly CloudErrorKind[] = ['throttle', 'configuration', 'not-found', 'unknown', 'quota', 'ended'];
  it.each(kinds)('stays valid when S3 returns %s', (kind) => {
    const error = failed(kind, 'SomeError');
    for (const answers of [{ begin: error }, { begin: THERE, read: error }]) {
      const { result, ops } = tend(answers);
      expect(result).toMatchObject({ state: 'alive', error: { kind } });
      expect(ops).not.toContain('deleteStack');
    }
    expect(tend({ begin: THERE, read: ok(null) }).result.state).toBe('alive');
  });

  it('expires only after its duration, and stays expired', () => {
    const time = fc.integer({ min: 0, max: 2_000_000_000_000 });
    const length = fc.integer({ min: 1, max: 30 * 24 * HOUR });
    fc.assert(
      fc.property(time, time, length, fc.nat(1_000_000_000), (renewedMs, nowMs, lengthMs, later) => {
        const state = leaseState(wallMs(renewedMs), wallMs(nowMs), lengthMs);
        expect(state).toBe(nowMs > renewedMs + lengthMs ? 'stale' : 'alive');
        if (state === 'stale') expect(leaseState(wallMs(renewedMs), wallMs(nowMs + later), lengthMs)).toBe('stale');
        expect(leaseState(wallMs(nowMs), wallMs(nowMs), lengthMs)).toBe('alive');
        expect(leaseState(null, wallMs(nowMs), lengthMs)).toBe('alive');
      }),
    );
  });
});
