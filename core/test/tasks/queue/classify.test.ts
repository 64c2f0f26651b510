import { expect, it } from 'vitest';
import { classifyTask } from '../../../tasks/queue/classify.ts';
import { serializeLease, unclaimedLease } from '../../../tasks/queue/leases.ts';

const LEASE_MS = 60_000;

it('lets a task without a lease wait', () => expect(classifyTask(undefined, LEASE_MS)).toBe('waiting'));

it.each([
  ['free', 0, 'waiting', 'waiting'],
  ['held', LEASE_MS, 'running', 'running'],
  ['held', LEASE_MS + 1, 'silent', 'waiting'],
  ['done', 0, 'running', 'done'],
  ['canceled', LEASE_MS + 1, 'silent', 'canceled'],
] as const)('takes a %s lease of %i ms as %s in a listing, and as %s once it is read', (state, ageMs, listed, read) => {
  const lease = { ...unclaimedLease({ id: 'a', run: 1 }), state };
  const bytes = serializeLease(lease).length;
  expect(classifyTask({ bytes, ageMs }, LEASE_MS)).toBe(listed);
  expect(classifyTask({ bytes, ageMs, lease }, LEASE_MS)).toBe(read);
});
