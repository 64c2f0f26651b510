import { Duration } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { Scaling, SynktiCluster, type SynktiClusterProps, Workload } from '../../../lib/index.ts';
import { complaints, newStack, synth, WEB } from '../synth.ts';

const limits = { min: 2, max: 20 };
const tasks = Workload.tasks({ python: '3.12' });

function said(props: Partial<SynktiClusterProps>): readonly string[] {
  const { stack, vpc } = newStack();
  new SynktiCluster(stack, 'Web', { vpc, workload: WEB, clusterName: 'web', capacity: limits, ...props });
  return complaints(stack);
}

it('accepts clusters that scale', () => {
  expect(said({ scaling: Scaling.concurrency(8) })).toEqual([]);
  const queue = Scaling.queue({ tasksPerNode: 4 });
  expect(said({ scaling: queue, workload: tasks, capacity: { min: 0, max: 9 } })).toEqual([]);
});

const officeHours = { min: 2, start: '08:00', end: '18:00', timeZone: 'Europe/Berlin' };

it('accepts a service without nodes outside its schedule, and lets the reconciler start it within a minute', () => {
  const { stack, template } = synth({
    scaling: Scaling.cpu(60),
    capacity: { min: 0, max: 4, schedule: [officeHours] },
  });
  expect(complaints(stack)).toEqual([]);
  template.hasResourceProperties('AWS::Events::Rule', { ScheduleExpression: 'rate(1 minute)' });
  expect(JSON.stringify(template.findResources('AWS::SSM::Parameter'))).toMatch(/timeZone\W+Europe\/Berlin/);
});

it('compares a lease with the shorter interval of such a service', () => {
  const { stack } = synth({
    scaling: Scaling.cpu(60),
    capacity: { min: 0, max: 4, schedule: [officeHours] },
    lease: Duration.minutes(2),
  });
  expect(complaints(stack)).toEqual([]);
});

it.each<readonly [what: string, props: Partial<SynktiClusterProps>, says: RegExp]>([
  ['a minimum above the maximum', { capacity: { min: 8, max: 4 } }, /capacity\.min is 8, but capacity\.max is 4/],
  ['a target of 0', { scaling: Scaling.cpu(0) }, /The target of Scaling\.cpu is 0\. Use a percentage above 0/],
  ['no limits', { capacity: {} }, /scaling requires limits\. Set capacity\.min and capacity\.max/],
  ['limits without a target', { scaling: undefined }, /capacity\.min has no effect without a target/],
  ['a first size outside the limits', { capacity: { ...limits, desired: 1 } }, /capacity\.desired is 1.*Use 2 to 20/],
  [
    'no report of requests',
    { scaling: Scaling.requestsPerNode(9) },
    /no workload reports its requests\. Set inFlightPath/,
  ],
  ['no GPU', { scaling: Scaling.gpu(70) }, /Scaling\.gpu has no data: the instance types have no GPU/],
  ['no tasks', { scaling: Scaling.queue({ tasksPerNode: 4 }) }, /Scaling\.queue has no data: no workload runs tasks/],
  ['no port', { workload: tasks }, /Scaling\.concurrency has no data: no workload has a port/],
  [
    'a web service without nodes',
    { capacity: { min: 0, max: 4 } },
    /capacity\.min is 0, but the workload main serves requests/,
  ],
  [
    'an end before the start',
    { capacity: { ...limits, schedule: [{ min: 4, start: '18:00', end: '08:00' }] } },
    /capacity\.schedule has the time 18:00 to 08:00/,
  ],
  [
    'a schedule that starts no node',
    { capacity: { min: 0, max: 4, schedule: [{ ...officeHours, min: 0 }] } },
    /capacity\.min is 0/,
  ],
  [
    'an unknown time zone',
    { capacity: { ...limits, schedule: [{ ...officeHours, timeZone: 'Berlin' }] } },
    /time zone Berlin\. Use/,
  ],
  [
    'an offset',
    { capacity: { ...limits, schedule: [{ ...officeHours, timeZone: '+01:00' }] } },
    /time zone \+01:00\. Use/,
  ],
  [
    'an unknown day',
    { capacity: { ...limits, schedule: [{ min: 4, start: '08:00', end: '18:00', days: ['Monday'] }] } },
    /capacity\.schedule has the day Monday/,
  ],
])('reports %s once', (_what, props, says) => {
  const found = said({ scaling: Scaling.concurrency(8), ...props });
  expect(found.join('\n')).toMatch(says);
  expect(found).toHaveLength(1);
});

it('reports the scaling of an imported cluster', () => {
  const { stack } = newStack();
  SynktiCluster.fromClusterName(stack, 'Imported', 'web').addScaling(Scaling.cpu(60));
  expect(complaints(stack)).toEqual([
    'error: Cannot scale the imported cluster web. Set scaling in the app that defines the cluster.',
  ]);
});
