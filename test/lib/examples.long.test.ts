import { CfnResource, Stack, Validations } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { AwsSolutionsChecks } from 'cdk-nag';
import { describe, expect, it } from 'vitest';
import { EXAMPLES } from './examples.ts';
import { messages, newApp } from './synth.ts';

describe.each(Object.entries(EXAMPLES))('example %s', (_name, make) => {
  const app = newApp();
  const stack = Stack.of(make(app));

  it('synthesizes without errors and warnings, with at most 65 resources besides the 12 waits of a bake time', () => {
    expect(Object.keys(Template.fromStack(stack).toJSON().Resources).length).toBeLessThanOrEqual(65 + 12);
    expect(messages(stack)).toEqual([]);
  });

  it('passes cdk-nag', () => {
    expect(new AwsSolutionsChecks(app).validateScope(app).violations).toEqual([]);
  });
});

it('reports a violation of a cdk-nag rule', () => {
  const app = newApp();
  const cluster = EXAMPLES['web-service']?.(app);
  cluster?.bucket.grantReadWrite(cluster);
  const { violations } = new AwsSolutionsChecks(app).validateScope(app);
  expect(violations.map(({ ruleName }) => ruleName)).toContain('AwsSolutions-IAM5[Action::s3:GetObject*]');
});

const STRICT = { '@aws-cdk/core:validateAgainstDefaultRules': true };

// Loading the schemas of all resources takes seconds.
describe('strict template validation', () => {
  const strict = { builtinCloudFormationValidation: true, context: STRICT };

  it('accepts the examples', () => {
    const app = newApp(strict);
    for (const make of Object.values(EXAMPLES)) make(app);
    Validations.of(app).addPlugins(new AwsSolutionsChecks(app));
    expect(() => app.synth()).not.toThrow();
  });

  it('rejects an invalid template', () => {
    const app = newApp(strict);
    const stack = Stack.of(EXAMPLES['web-service']?.(app) ?? app);
    new CfnResource(stack, 'Mistake', { type: 'AWS::S3::Bucket', properties: { Nonsense: true } });
    expect(() => app.synth()).toThrow(/Nonsense/);
  });
});
