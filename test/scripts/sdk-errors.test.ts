import { execFileSync } from 'node:child_process';
import { build } from 'esbuild';
import { expect, it } from 'vitest';
import { fewerErrorClasses, noCredentialChain, noSpareClasses, sdkSchemas } from '../../scripts/esbuild-plugins.ts';

it('keeps the classes of the bundled errors of the SDK', async () => {
  const contents = `import { ParameterNotFound, SSMServiceException } from '@aws-sdk/client-ssm';
    const error = new ParameterNotFound({ message: 'gone' });
    process.stdout.write([error.name, error.constructor === ParameterNotFound, error instanceof SSMServiceException].join());`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    write: false,
    platform: 'node',
    mainFields: ['module', 'main'],
    plugins: [sdkSchemas],
  });
  expect(String(execFileSync(process.execPath, { input: outputFiles[0]?.text ?? '' }))).toBe(
    'ParameterNotFound,true,true',
  );
});

it('keeps the name and the message of an error whose class is left out', async () => {
  const contents = `import { GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
    const body = Buffer.from('{"__type": "ParameterNotFound", "message": "gone"}');
    const requestHandler = { handle: async () => ({ response: { statusCode: 400, headers: {}, body } }) };
    new SSMClient({ region: 'us-east-1', credentials: { accessKeyId: 'a', secretAccessKey: 'b' }, requestHandler })
      .send(new GetParameterCommand({ Name: 'a' }))
      .catch((error) => process.stdout.write([error.name, error.message, error.$metadata.httpStatusCode].join()));`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    write: false,
    platform: 'node',
    mainFields: ['module', 'main'],
    plugins: [fewerErrorClasses, sdkSchemas, noCredentialChain],
  });
  const input = outputFiles[0]?.text ?? '';
  expect(input).not.toContain('AssociationAlreadyExists');
  expect(String(execFileSync(process.execPath, { input, stdio: ['pipe', 'pipe', 'ignore'] }))).toBe(
    'ParameterNotFound,gone,400',
  );
});

it.each([
  ['cloudformation', 'CloudFormationClient', 'DescribeStacksCommand', 'ValidationError', 'ValidationError'],
  [
    'elastic-load-balancing-v2',
    'ElasticLoadBalancingV2Client',
    'DeregisterTargetsCommand',
    'InvalidTarget',
    'InvalidTargetException',
  ],
  [
    'elastic-load-balancing-v2',
    'ElasticLoadBalancingV2Client',
    'DeregisterTargetsCommand',
    'AccessDenied',
    'AccessDenied',
  ],
])('keeps the name of an error of %s', async (service, client, command, code, name) => {
  const contents = `import { ${command}, ${client} } from '@aws-sdk/client-${service}';
    const body = Buffer.from('<ErrorResponse><Error><Code>${code}</Code><Message>no</Message></Error></ErrorResponse>');
    const requestHandler = { handle: async () => ({ response: { statusCode: 400, headers: {}, body } }) };
    new ${client}({ region: 'us-east-1', credentials: { accessKeyId: 'a', secretAccessKey: 'b' }, requestHandler })
      .send(new ${command}({}))
      .catch((error) => process.stdout.write([error.name, error.message].join()));`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    write: false,
    platform: 'node',
    mainFields: ['module', 'main'],
    plugins: [fewerErrorClasses, sdkSchemas, noCredentialChain],
  });
  const input = outputFiles[0]?.text ?? '';
  expect(input).not.toMatch(/StackSetNotEmpty|DuplicateListener/);
  expect(String(execFileSync(process.execPath, { input, stdio: ['pipe', 'pipe', 'ignore'] }))).toBe(`${name},no`);
});

it('sends the same request to EC2 as the whole SDK', async () => {
  const contents = `import { DescribeInstancesCommand, EC2Client } from '@aws-sdk/client-ec2';
    const requestHandler = { handle: async ({ body }) => { process.stdout.write(String(body)); process.exit(); } };
    const input = { DryRun: true, MaxResults: 5, InstanceIds: ['i-1'], Filters: [{ Name: 'a', Values: ['b'] }] };
    new EC2Client({ region: 'us-east-1', credentials: { accessKeyId: 'a', secretAccessKey: 'b' }, requestHandler })
      .send(new DescribeInstancesCommand(input));`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    write: false,
    platform: 'node',
    mainFields: ['module', 'main'],
    plugins: [sdkSchemas, noSpareClasses, noCredentialChain],
  });
  const input = outputFiles[0]?.text ?? '';
  expect(input).not.toMatch(/"ec2QueryName": `DryRun`/);
  const sent = (args: string[], input = '') =>
    String(execFileSync(process.execPath, args, { input, stdio: ['pipe', 'pipe', 'ignore'] }));
  const whole = sent(['--input-type=module', '-e', contents]);
  expect(whole).toContain('DryRun=true');
  expect(sent([], input)).toBe(whole);
});
