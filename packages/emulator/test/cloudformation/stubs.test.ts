/** Tests stacks with resources that the emulator cannot create, and functions that use the AWS SDK of Lambda. */
import { GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type DeployInput, deploy, type Stack } from '../../src/cloudformation/deploy.ts';
import { stubReason } from '../../src/cloudformation/stub-resource.ts';
import { type AwsEmulator, startEmulator } from '../../src/emulator.ts';
import { clientConfig } from '../endpoint.ts';
import { ANSWERS, lambda, ROLE } from './functions.ts';

let cloud: AwsEmulator;

beforeAll(async () => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  cloud = await startEmulator({ seed: 'stubs', zones, pools: [], machine: null, lambdaSdk: ['node_modules'] });
});

afterAll(() => cloud.stop());

const make = (
  { rest = {}, ...input }: Partial<DeployInput> & { readonly rest?: object },
  resources: object,
): Promise<Stack> => deploy({ template: { Resources: resources, ...rest }, stackName: 'Test', ...input }, cloud);

const parameter = (Name: string, Value: unknown) => ({
  Type: 'AWS::SSM::Parameter',
  Properties: { Name, Type: 'String', Value },
});

test('functions use the SDK of the runtime, and stubs replace resources that the emulator lacks', async () => {
  const uses = (client: string) =>
    lambda(
      `const sdk = require('@aws-sdk/${client}');\n${ANSWERS.replace('Type: event', 'Sdk: typeof sdk.S3, Type: event')}`,
    );
  const thing = (of: string, size: unknown = '1') => ({
    Type: 'Custom::Thing',
    Properties: { ServiceToken: { 'Fn::GetAtt': [of, 'Arn'] }, Size: size },
  });
  const python = { ...uses('client-s3'), Properties: { ...uses('client-s3').Properties, Runtime: 'python3.13' } };
  const resources = {
    Role: ROLE,
    Works: uses('client-s3'),
    Thing: thing('Works'),
    Needed: parameter('/t/sdk', { 'Fn::Join': ['', [{ 'Fn::GetAtt': ['Thing', 'Sdk'] }, { Ref: 'Table' }]] }),
    Table: { Type: 'AWS::DynamoDB::Table', Properties: { TableName: 'orders' } },
    Missing: uses('client-none'),
    Other: thing('Missing', { 'Fn::GetAtt': ['Table', 'Arn'] }),
    Python: python,
    Third: thing('Python'),
  };
  await expect(make({}, resources)).rejects.toThrow(/runs only Node.js functions/);
  const rest = { Outputs: { Stream: { Value: { 'Fn::GetAtt': ['Table', 'Size'] } } } };
  const stack = await make({ rest, hooks: { required: () => new Set(['Needed', 'Thing', 'Works']) } }, resources);
  const ssm = new SSMClient(clientConfig(cloud));
  expect((await ssm.send(new GetParameterCommand({ Name: '/t/sdk' }))).Parameter?.Value).toBe('functionorders');
  ssm.destroy();
  const stubs = stack.standing().map((one) => [one.logicalId, stubReason(one)]);
  expect(stubs.filter(([, reason]) => reason !== null)).toEqual([
    ['Table', ''],
    ['Other', expect.stringContaining("Cannot find module '@aws-sdk/client-none'")],
    ['Python', expect.stringContaining('runs only Node.js functions')],
    ['Third', expect.stringContaining('has no function')],
  ]);
  await stack.delete();
  expect(cloud.functions.list()).toEqual([]);
  const required = () => new Set(['Third']);
  const needed = { Role: ROLE, Python: python, Third: thing('Python') };
  await expect(make({ hooks: { required } }, needed)).rejects.toThrow(/Third: the emulator has no function/);
});

test('a policy can belong to an imported role', async () => {
  const PolicyDocument = { Statement: [{ Effect: 'Allow', Action: 's3:GetObject', Resource: '*' }] };
  const Properties = { PolicyName: 'Read', PolicyDocument, Roles: ['imported', { Ref: 'Role' }] };
  const stack = await make({}, { Role: ROLE, Policy: { Type: 'AWS::IAM::Policy', Properties } });
  expect(cloud.iam.roles().flatMap(({ arn }) => cloud.iam.policiesOf(arn).map(({ name }) => name))).toContain('Read');
  await stack.delete();
});
