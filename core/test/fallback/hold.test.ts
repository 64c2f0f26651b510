import { expect, it } from 'vitest';
import { holdAfter } from '../../fallback/hold.ts';
import { wallMs } from '../../time.ts';
import { policyOf, specOf } from '../fixtures.ts';

it.each([
  [{ requestMs: 30_000 }, ['arn'], true],
  [{ requestMs: 30_000 }, [], false],
  [{}, ['arn'], false],
])('waits for a replacement with the policy %j and the target groups %j: %s', (policy, targetGroupArns, waits) => {
  const workloads = specOf().workloads.map((one) => ({ ...one, targetGroupArns }));
  expect(holdAfter(wallMs(0), specOf({ policy: policyOf(policy), workloads })) !== null).toBe(waits);
});
