/** The resources that make a deployment wait for the proof of its version. */

import { PENDING } from '@synkti/core/fallback/stack';
import { Duration } from 'aws-cdk-lib';
import type { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { synth } from '../synth.ts';

const stagesOf = (template: Template) => Object.entries(template.findResources('Custom::SynktiProof'));
const resultOf = (template: Template) =>
  Object.entries(template.findOutputs('*')).find(([id]) => id.startsWith('WebDeploymentResult'))?.[1].Value;

describe('the wait', () => {
  it('passes the result from stage to stage, and to an output', () => {
    const { template } = synth({ failover: { bootTimeout: Duration.minutes(80) } });
    const stages = stagesOf(template);
    const results = stages.map(([id]) => ({ 'Fn::GetAtt': [id, 'Result'] }));
    expect(stages.length * 14).toBeGreaterThan(90);
    expect(stages.map(([, { Properties }]) => Properties.Previous)).toEqual([PENDING, ...results.slice(0, -1)]);
    expect(stages.map(([, { Properties }]) => Properties.IsLast).indexOf(true)).toBe(stages.length - 1);
    expect(resultOf(template)).toEqual(results.at(-1));
  });

  it('starts after the schedule of the reconciler, which launches the nodes that lacked capacity', () => {
    expect(stagesOf(synth().template)[0]?.[1].DependsOn).toContainEqual(expect.stringMatching(/FallbackSchedule/));
  });

  it('can be turned off, and the output still reports missing capacity', () => {
    const { template } = synth({ waitForHealthyNode: false });
    expect(stagesOf(template)).toEqual([]);
    expect(JSON.stringify(resultOf(template))).toContain('"Shortage"');
  });
});
