/** Tests that a deployment reports mistakes in a template that AWS would reject. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { deploy } from '../../src/cloudformation/deploy.ts';
import { type AwsEmulator, startEmulator } from '../../src/emulator.ts';

let cloud: AwsEmulator;

beforeAll(async () => {
  cloud = await startEmulator({
    seed: 'mistakes',
    zones: [{ name: 'us-east-1a', subnetId: 'subnet-a' }],
    pools: [],
    launchDelayMs: 0,
    machine: null,
  });
});

afterAll(() => cloud.stop());

const make = (Resources: object, Parameters: object = {}) =>
  deploy({ template: { Resources, Parameters }, stackName: 'Test' }, cloud);

const secret = (Name: string) => ({ Type: 'AWS::SecretsManager::Secret', Properties: { Name } });

const parameter = (Value: string, Name = '/t/a') => ({
  Type: 'AWS::SSM::Parameter',
  Properties: { Name, Type: 'String', Value },
});

/** A rule with queues as targets. `more` has further items for its list of targets. */
const rule = (queues: readonly string[], more: readonly string[] = []) => ({
  Type: 'AWS::Events::Rule',
  Properties: {
    EventPattern: { source: ['test'] },
    Targets: [...queues.map((Id) => ({ Id, Arn: `arn:aws:sqs:us-east-1:123456789012:${Id}` })), ...more],
  },
});

test.each<[string, object, RegExp]>([
  ['name of a secret', secret('my secret'), /'my secret' is not a valid secret name/],
  ['name of a referenced parameter', parameter('{{resolve:ssm:my name}}'), /Parameter Name is not valid/],
  ['target of a rule', rule(['q0', 'q 1']), /Parameter Targets\.1\.Id is not valid/],
  ['number of targets', rule(['q0', 'q1', 'q2', 'q3', 'q4', 'q5']), /A rule has at most 5 targets/],
  ['list of targets', rule(['q0'], ['q1']), /Parameter Targets\.1 is not valid/],
])('reports an invalid %s, and creates nothing', async (_what, resource, why) => {
  await expect(make({ A: resource })).rejects.toThrow(why);
  expect(cloud.bus.rules()).toEqual([]);
});

test('reports an invalid name of a parameter that provides a value', async () => {
  const Value = { Type: 'AWS::SSM::Parameter::Value<String>', Default: 'my name' };
  await expect(make({ A: parameter('x') }, { Value })).rejects.toThrow(/Parameter Name is not valid/);
});

test('keeps a named resource when the update that replaces it fails', async () => {
  const stack = await make({ A: parameter('x') });
  const Resources = { A: parameter('x', '/t/b'), B: { ...parameter('', '/t/c'), DependsOn: 'A' } };
  await expect(stack.update({ template: { Resources } })).rejects.toThrow(
    /^B \(AWS::SSM::Parameter\): Value is required\.$/,
  );
  expect([cloud.parameter('/t/a'), cloud.parameter('/t/b')]).toEqual(['x', null]);
  expect(stack.resources()).toEqual({ A: '/t/a' });
  await stack.delete();
  stack.close();
});

test('keeps the targets of a rule when an update has too many', async () => {
  const stack = await make({ A: rule(['q0', 'q1']) });
  const template = { Resources: { A: rule(['q0', 'q1', 'q2', 'q3', 'q4', 'q5']) } };
  await expect(stack.update({ template })).rejects.toThrow(/A rule has at most 5 targets/);
  expect(cloud.bus.rules().map(({ targets }) => [...targets.keys()])).toEqual([['q0', 'q1']]);
  await stack.delete();
  stack.close();
});
