import { expect, it } from 'vitest';
import { type CapacityOptions, LoadBalancing, Scaling, Workload } from '../../lib/index.ts';
import { synth } from './synth.ts';
import { said } from './validation/said.ts';

const about = (capacity: CapacityOptions, props: object = {}): string =>
  said(() => ({ capacity, ...props }))
    .filter((message) => message.includes('maxZoneSpotPercent'))
    .join('\n');

it('writes the share into the spec, and changes nothing else but the alarm on cost', () => {
  const resources = (capacity: CapacityOptions): Record<string, object> =>
    synth({ capacity, monitoring: { alarms: true } }).template.toJSON().Resources;
  const [without, capped] = [resources({ desired: 4 }), resources({ desired: 4, maxZoneSpotPercent: 25 })];
  const changed = Object.entries(capped).filter(([id, one]) => JSON.stringify(one) !== JSON.stringify(without[id]));
  expect(JSON.stringify(without)).not.toMatch(/maxZoneSpotPercent|ExcessNodes/);
  const texts = changed.map(([, one]) => JSON.stringify(one));
  expect(texts.filter((text) => text.includes('maxZoneSpotPercent\\":25'))).not.toEqual([]);
  expect(texts.filter((text) => text.includes('"MetricName":"ExcessNodes"'))).toHaveLength(1);
  expect(texts.filter((text) => text.includes('AWS::EC2::LaunchTemplate'))).toEqual([]);
});

it('accepts 100 for any cluster, and keeps the usual alarm on cost', () => {
  expect(about({ maxZoneSpotPercent: 100, onDemandFallback: false })).toBe('');
  const { template } = synth({ capacity: { maxZoneSpotPercent: 100 }, monitoring: { alarms: true } });
  expect(JSON.stringify(template.toJSON())).not.toContain('ExcessNodes');
});

it.each([0, 101, 0.25, Number.NaN])('refuses %s percent', (maxZoneSpotPercent) => {
  expect(about({ maxZoneSpotPercent })).toMatch(/error: .*Use a whole number from 1 to 100/);
});

it('refuses a cluster without the fallback, and one without a service', () => {
  expect(about({ maxZoneSpotPercent: 25, onDemandFallback: false })).toMatch(/error: .*onDemandFallback is false/);
  const tasks = { workload: Workload.tasks(), loadBalancing: LoadBalancing.none() };
  expect(about({ maxZoneSpotPercent: 25 }, tasks)).toMatch(/error: .*runs only tasks/);
});

it('says if the zones are too few for all nodes to be Spot', () => {
  const oneZone = { subnets: { availabilityZones: ['eu-west-1a'] }, loadBalancing: LoadBalancing.none() };
  expect(about({ desired: 4, maxZoneSpotPercent: 50 }, oneZone)).toMatch(
    /info: .*and 4 nodes, 1 Availability Zone can hold only 2 Spot nodes. So 2 nodes will be On-Demand/,
  );
  expect(about({ desired: 4, maxZoneSpotPercent: 50, onDemandBase: 2 }, oneZone)).toBe('');
  expect(about({ desired: 4, maxZoneSpotPercent: 50 })).toBe('');
  const scaled = { ...oneZone, scaling: Scaling.cpu(50) };
  expect(about({ min: 1, max: 4, maxZoneSpotPercent: 99 }, scaled)).toMatch(/info: .*and 2 nodes/);
  expect(about({ min: 2, max: 8, maxZoneSpotPercent: 25 }, scaled)).toMatch(/and 7 nodes.* So 6 nodes will be/);
});
