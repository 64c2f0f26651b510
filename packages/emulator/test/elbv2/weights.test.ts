import { expect, it } from 'vitest';
import { actionIn, groupFor } from '../../src/elbv2/routing.ts';

/** Returns how many of 100 requests each group gets. */
function shares(weights: Record<string, number>, withTargets: string): Record<string, number> {
  const TargetGroups = Object.entries(weights).map(([TargetGroupArn, Weight]) => ({ TargetGroupArn, Weight }));
  const action = actionIn([{ Type: 'forward', ForwardConfig: { TargetGroups } }]);
  const counts: Record<string, number> = {};
  for (let serial = 0; serial < 100; serial++) {
    const group = groupFor(action, serial, (arn) => withTargets.includes(arn)) ?? '';
    counts[group] = (counts[group] ?? 0) + 1;
  }
  return counts;
}

it('divides requests by weight among the groups that ever had targets', () => {
  expect(shares({ a: 90, b: 10, c: 0 }, 'abc')).toEqual({ a: 90, b: 10 });
  expect(shares({ a: 90, b: 10 }, 'b')).toEqual({ b: 100 });
  expect(shares({ a: 100, b: 0 }, 'b')).toEqual({ b: 100 });
  expect(shares({ a: 1, b: 1 }, '')).toEqual({ a: 100 });
});
