import { PREVIOUS } from '@synkti/testing/releases';
import { expect, it } from 'vitest';
import * as skew from '../skew.ts';

const { SKEW, ...entries } = skew;

it('says which release needs each entry', () => {
  expect(Object.keys(SKEW).sort()).toEqual(Object.keys(entries).sort());
});

it('has no entry that has expired', () => {
  const expired = Object.keys(SKEW).filter((name) => SKEW[name] !== PREVIOUS.version);
  expect(expired, 'No release beside this one needs these. Delete them from core/skew.ts.').toEqual([]);
});
