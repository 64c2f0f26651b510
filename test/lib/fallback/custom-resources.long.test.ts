/**
 * The cleanup of a rollback sends the deletion of each resource that the new release has added to the function of the
 * previous release. That of 0.10.0 goes by the properties, and terminates all nodes if it recognizes none of them.
 */

import { NEEDS_HISTORY, PREVIOUS } from '@synkti/testing/releases';
import { Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { RELEASE } from '../../../lib/release.ts';
import { earlierRelease } from '../../formats/release.ts';
import { sources } from '../../sources.ts';
import { EXAMPLES } from '../examples.ts';
import { newApp } from '../synth.ts';

interface Resource {
  readonly Type: string;
  readonly Properties: Record<string, unknown>;
  readonly DependsOn?: readonly string[];
}

const KINDS_OF_PREVIOUS_RELEASE = ['Contents', 'InstanceTypes', 'Proof', 'Slots', 'Variables'];

it('adds no kind of custom resource that the previous release would misread', () => {
  expect(PREVIOUS.version, 'Later releases ignore unknown resources, so delete this test and the next.').toBe('0.10.0');
  const text = sources(['lib', 'bin', 'examples'])
    .map((file) => file.text)
    .join('\n');
  const kinds = [...text.matchAll(/resourceType: 'Custom::Synkti(\w+)'/g)].map(([, kind]) => kind);
  expect(kinds.sort()).toEqual(KINDS_OF_PREVIOUS_RELEASE);
  expect(text.match(/\bserviceToken\b/g)).toHaveLength(kinds.length);
});

describe.each(Object.entries(EXAMPLES))('the example %s', (_name, make) => {
  let made: [string, Resource][] | undefined;
  const resources = () =>
    (made ??= Object.entries<Resource>(Template.fromStack(Stack.of(make(newApp()))).toJSON().Resources));

  it('has only one resource whose deletion means the end of its nodes, or of its files', NEEDS_HISTORY, async () => {
    const { readStackRequest } = await earlierRelease();
    const ids = { ResponseURL: 'u', StackId: 's', RequestId: 'r', LogicalResourceId: 'l', PhysicalResourceId: 'p' };
    const effects = resources().flatMap(([, { Type, Properties }]) => {
      if (!/Lifecycle/.test(JSON.stringify(Properties?.ServiceToken ?? ''))) return [];
      // CloudFormation resolves each reference, and passes booleans as strings.
      const ResourceProperties = Object.fromEntries(
        Object.entries(Properties).map(([key, value]) => [key, String(value)]),
      );
      const { proof, programs, contents, requirements } =
        readStackRequest({ RequestType: 'Delete', ResourceType: Type, ...ids, ResourceProperties }) ?? {};
      return proof || programs || requirements ? [] : `${Type} ${contents ? 'is the bucket' : 'is the nodes'}`;
    });
    expect(effects.sort()).toEqual(['Custom::SynktiContents is the bucket', 'Custom::SynktiSlots is the nodes']);
  });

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
