import { expect, it } from 'vitest';
import { inScheduledHours } from '../../src/stack/schedule.ts';

function found(change: object) {
  const scaling = {
    min: 0,
    max: 4,
    targets: [{ metric: 'cpu' }],
    schedule: [{ min: 3 }, { min: 0 }, { min: 2 }],
    ...change,
  };
  const Value = JSON.stringify({ format: 1, cluster: 'web', desired: 0, scaling, launch: {}, workloads: [] });
  const cluster = { cluster: 'web', desired: 0, onDemandBase: 0, pools: [], workloads: [] };
  return { template: { Resources: { Spec: { Properties: { Value } } } }, cluster, warnings: [] };
}

it('rehearses a service that is off at night with its lowest scheduled minimum, and says so', () => {
  const { template, cluster, warnings } = inScheduledHours(found({}));
  expect(JSON.stringify(template).replaceAll('\\', '')).toMatch(
    /"desired":2,"scaling":\{"min":0,.*"schedule":\[\{"min":2,"fromMinute":0,"toMinute":1440\}\]/,
  );
  expect([cluster.desired, warnings]).toEqual([2, [expect.stringContaining('at least 2 nodes')]]);
});

it.each([{ min: 1 }, { schedule: [] }, { sqs: {} }, { targets: [{ metric: 'tasks' }] }])(
  'leaves a cluster with %j alone',
  (change) => {
    const stack = found(change);
    expect(inScheduledHours(stack)).toBe(stack);
  },
);
