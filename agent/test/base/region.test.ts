import { expect, it } from 'vitest';
import { withConsistentRegion } from '../../base/region.ts';
import type { Identity } from '../../metadata/identity.ts';
import { workloadEnvironment } from '../../start/start.ts';

const identity = { region: 'eu-west-1', slotLaunch: { slot: 0, generation: 0 } } as Identity;

it.each([
  [{}, 'eu-west-1', 'eu-west-1'],
  [{ AWS_REGION: 'us-east-2' }, 'us-east-2', 'us-east-2'],
  [{ AWS_DEFAULT_REGION: 'us-east-2' }, 'us-east-2', 'us-east-2'],
  [{ AWS_REGION: 'us-east-2', AWS_DEFAULT_REGION: 'us-west-2' }, 'us-east-2', 'us-west-2'],
])('gives a workload with the variables %o a Region under both names', (own, AWS_REGION, AWS_DEFAULT_REGION) => {
  expect({ ...workloadEnvironment(identity), ...withConsistentRegion(own) }).toMatchObject({
    AWS_REGION,
    AWS_DEFAULT_REGION,
  });
});
