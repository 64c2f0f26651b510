import { Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { RELEASE } from '../../../lib/release.ts';
import { EXAMPLES } from '../examples.ts';
import { newApp } from '../synth.ts';

interface Resource {
  readonly Type: string;
  readonly Properties: Record<string, unknown>;
  readonly DependsOn?: readonly string[];
}

describe.each(Object.entries(EXAMPLES))('the example %s', (_name, make) => {
  let made: [string, Resource][] | undefined;
  const resources = () =>
    (made ??= Object.entries<Resource>(Template.fromStack(Stack.of(make(newApp()))).toJSON().Resources));

  it('checks the release before it changes what nodes and functions read or run', () => {
    const [id, check] = resources().find(([, { Type }]) => Type === 'Custom::SynktiContents') ?? [];
    expect(check?.Properties.Release).toBe(RELEASE);
    const inputs = resources().filter(([name]) =>
      /(Spec|Attributes|LaunchTemplate|(Interruption|Termination|Reconciler)Handler)[0-9A-F]{8}$/.test(name),
    );
    expect(inputs.length).toBeGreaterThanOrEqual(6);
    expect(inputs.filter(([, { DependsOn }]) => !DependsOn?.includes(id ?? '')).map(([name]) => name)).toEqual([]);
  });
});
