/** The apps of `init` have a subnet in each zone, also in one that offers none of their types, such as use1-az3. */
import { expect, it } from 'vitest';
import type { Outcome } from '../../cloud/calls.ts';
import { planAttempt } from '../../slots/plan.ts';
import { at, slotLaunchOf, specOf } from '../fixtures.ts';
import { LAUNCHED, NO_RECORD, nodes, ProvisioningRun, WRITTEN } from './provisioning-run.ts';

const pools = [...'abc'].map((zone) => ({ zone, instanceType: 'm7g.large', subnetId: `subnet-${zone}` }));
const spec = specOf({ desired: 3, launch: { ...specOf().launch, pools } });
const error = { kind: 'capacity', code: 'InvalidFleetConfiguration', message: 'm7g.large is not supported' } as const;

it.each<[string, Outcome]>([
  ['the pool', { ok: true, value: { instanceIds: [], errors: [{ ...error, instanceType: 'm7g.large', zone: 'a' }] } }],
  ['the whole call', { ok: false, error }],
])('asks the next zone for Spot at once, if EC2 refuses %s in a zone without the type', (_, refusal) => {
  const run = new ProvisioningRun('required', slotLaunchOf(0), spec);
  const facts = () => ({ nodes: [], failedZones: [], purpose: 'fill' as const });
  for (let calls = 0; calls < 20 && !run.events.includes('launched'); calls++) {
    run.provisioning = planAttempt(run.provisioning, spec, facts, at(run.now).wallMs);
    const { stage, plan } = run.provisioning;
    if (stage === 'launch') run.step(plan?.zones.join() === 'a' ? refusal : LAUNCHED);
    else run.step(stage === 'claim' ? WRITTEN : stage === 'search' ? nodes() : NO_RECORD);
  }
  const requests = run.calls.flatMap((call) => (call.op === 'launch' ? call.request : []));
  expect(
    requests.map(({ capacityType, overrides }) => `${capacityType} ${overrides.map((one) => one.subnetId)}`),
  ).toEqual(['spot subnet-a', 'spot subnet-b']);
  expect(run.now).toBe(0);
});
