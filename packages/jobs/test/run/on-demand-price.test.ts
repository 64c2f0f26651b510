import type { Room } from '@synkti/aws/tasks/room';
import type { Session } from '@synkti/client';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { specOf } from '@synkti/core/test/fixtures';
import { HOUR_MS } from '@synkti/core/units';
import { expect, it } from 'vitest';
import { onDemandPriceText, readOnDemandPrice } from '../../src/run/on-demand-price.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';

const EMULATOR = { endpoint: 'http://emulator.invalid' } as Session;
const ROOM: Room = { memoryMiB: null, gpuMemoryMiB: 0, gpus: null, source: 'its instance types' };

it.each([
  [{}, ['g6.xlarge', 'm6i.4xlarge', 'm6i.large'], 'm6i.large', true],
  [{ cpus: 8 }, ['g6.xlarge', 'm6i.4xlarge', 'm6i.large'], 'm6i.4xlarge', true],
  [{ gpus: 1 }, ['m6i.large', 'g6.xlarge'], 'g6.xlarge', true],
  [{}, ['zz9.huge'], 'zz9.huge', false],
])('prices the cheapest type that holds %j of %j', async (fields, types, instanceType, isKnown) => {
  const { launch, ...rest } = specOf();
  const pools = types.map((type) => ({ instanceType: type, zone: 'a', subnetId: 's' }));
  const [task] = submissionOf([{ command: ['true'], onDemand: true, ...fields }]).tasks;
  const spec = { ...rest, launch: { ...launch, pools, onDemandBase: 1 } };
  const price = await readOnDemandPrice(EMULATOR, task as TaskSpec, spec, ROOM);
  expect(price).toMatchObject({ instanceType, usdPerHour: isKnown ? expect.any(Number) : null });
});

it('names the price list, and the cost of the expected time', () => {
  const price = { after: 0, instanceType: 'g6.xlarge', usdPerHour: 0.8048, estimatedBecause: null };
  expect(onDemandPriceText(price, 10 * HOUR_MS)).toBe(
    'from the start; a node such as g6.xlarge costs $0.80 an hour On-Demand, or $8.05 for 10h (AWS Price List)',
  );
});
