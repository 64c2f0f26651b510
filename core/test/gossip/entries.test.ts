import { expect, it } from 'vitest';
import { fromEntries, toEntries } from '../../gossip/entries.ts';

it('sends its entries in their order, and in place of the last digests', () => {
  const fields = { diskGiB: 500, batchLimit: 3, turn: { phase: 'pause', failures: 12 } } as const;
  const entries = [...'abcde', 'canary=pause:12', 'batch=3', 'disk=500'];
  expect(toEntries({ ...fields, cachedData: [...'abcdefg'] })).toEqual(entries);
  expect(fromEntries(entries)).toEqual({ ...fields, cachedData: [...'abcde'] });
});

it('passes on what it cannot read', () => {
  const cachedData = ['rules=0.5', 'canary=rest:1', 'batch=0', 'disk=-1', 'zone-id=use1-az1'];
  expect(fromEntries(cachedData)).toEqual({ cachedData });
  expect(toEntries({ cachedData })).toEqual(cachedData);
});
