import { describe, expect, it } from 'vitest';
import {
  clockErrorMs,
  keyBehavior,
  type Launch,
  poolBehavior,
  type TokenObservations,
  tokenBehavior,
} from '../../src/verify/decide.ts';

const got = (...instanceIds: string[]): Launch => ({ instanceIds, errors: [] });
const refused = (...errors: string[]): Launch => ({ instanceIds: [], errors });
const EMPTY = got();

/** What the product assumes. */
const ASSUMED: TokenObservations = {
  first: got('i-1'),
  sameSession: got('i-1'),
  sameRole: got('i-1'),
  otherRole: got('i-1'),
  failure: refused('SpotMaxPriceTooLow'),
  afterFailure: refused('IdempotentParameterMismatch'),
  afterTermination: refused('IdempotentInstanceTerminated'),
};
const decide = (seen: Partial<TokenObservations> = {}) => tokenBehavior({ ...ASSUMED, ...seen });

describe('fleet tokens', () => {
  it('belong to the account when another role gets the same instance', () => {
    expect(decide()).toEqual({
      fleetTokenScope: 'account',
      fleetTokenRepeat: 'instances',
      fleetTokenAfterFailure: 'used',
      fleetTokenAfterTermination: 'error',
    });
  });

  it('belong to a role or a session when others launch another instance', () => {
    expect(decide({ otherRole: got('i-2') }).fleetTokenScope).toBe('role');
    expect(decide({ otherRole: got('i-2'), sameRole: got('i-3') }).fleetTokenScope).toBe('none');
    // No known rule explains this.
    expect(decide({ sameRole: got('i-3') }).fleetTokenScope).toBeUndefined();
  });

  it('are shared, too, when the repeats are empty', () => {
    const seen = { sameSession: EMPTY, sameRole: EMPTY, otherRole: EMPTY, afterTermination: EMPTY };
    expect(decide(seen)).toMatchObject({
      fleetTokenScope: 'account',
      fleetTokenRepeat: 'empty',
      fleetTokenAfterTermination: 'instance',
    });
  });

  it('show nothing when a call was refused for another reason', () => {
    const other = refused('UnauthorizedOperation');
    expect(decide({ otherRole: other }).fleetTokenScope).toBeUndefined();
    expect(decide({ sameSession: other })).not.toHaveProperty('fleetTokenRepeat');
    expect(decide({ afterFailure: other }).fleetTokenAfterFailure).toBeUndefined();
    expect(decide({ afterTermination: other }).fleetTokenAfterTermination).toBeUndefined();
  });

  it('are unused after a failure when the next call launches', () => {
    expect(decide({ afterFailure: got('i-4') }).fleetTokenAfterFailure).toBe('unused');
    expect(decide({ failure: got('i-5') }).fleetTokenAfterFailure).toBeUndefined();
  });

  it('have no known rule when the token of a terminated instance launches another one', () => {
    expect(decide({ afterTermination: got('i-1') }).fleetTokenAfterTermination).toBe('instance');
    expect(decide({ afterTermination: got('i-6') }).fleetTokenAfterTermination).toBeUndefined();
  });
});

it('tells from the pools of equal requests, and from a token with two zones, how a fleet chooses', () => {
  const inPool = (id: string, pool: string) => ({ ...got(id), pools: [pool] });
  const [firstZone, same] = [got('i-1'), [inPool('i-3', 'a'), inPool('i-4', 'a')]];
  expect(poolBehavior({ firstZone, otherZone: got('i-2'), equal: same })).toEqual({
    fleetTokenZones: 'exempt',
    fleetPoolChoice: 'best',
  });
  const otherZone = refused('IdempotentParameterMismatch');
  expect(poolBehavior({ firstZone, otherZone, equal: [...same, inPool('i-5', 'b')] })).toEqual({
    fleetTokenZones: 'compared',
    fleetPoolChoice: 'spread',
  });
  expect(poolBehavior({ firstZone: otherZone, otherZone, equal: [...same, otherZone] })).toEqual({});
});

it('takes a missing key for both when one of the template keys is missing', () => {
  expect(keyBehavior({ template: 'WithTemplateKeys', service: 'NotViaService' })).toEqual({
    fleetLaunchTemplateKeys: 'present',
    fleetViaAwsServiceKey: 'absent',
  });
  expect(keyBehavior({ template: 'WithoutResourceKey', service: null })).toEqual({ fleetLaunchTemplateKeys: 'absent' });
});

it('finds the largest error of an age', () => {
  const sample = { lastModifiedMs: 10_000, dateMs: 12_000, elapsedMs: 2_300 };
  expect(clockErrorMs([sample, { ...sample, dateMs: 17_000 }])).toBe(4_700);
  expect(clockErrorMs([{ ...sample, dateMs: Number.NaN }])).toBeNaN();
});
