/** The stack of `up` with a team's settings. An IAM simulator by other authors judges its policies. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runSimulation } from '@cloud-copilot/iam-simulate';
import { chooseTypes, GPU_MODELS, LIST_RULES } from '@synkti/client/test/internals';
import { ALL_TYPES, type ListName, METADATA_KEY, recordOf, type UpRecord } from '@synkti/client/up';
import { Template } from 'aws-cdk-lib/assertions';
import { afterAll, expect, it } from 'vitest';
import { fill } from './resolve.ts';
import { complaints } from './synth.ts';
import { PLAIN, stackOfUp, TEAM } from './up-app.ts';

const [account, region] = ['111122223333', 'eu-west-1'];
const root = mkdtempSync(join(tmpdir(), 'synkti-up-team-'));
afterAll(() => rmSync(root, { recursive: true }));

function synthesize(settings: Partial<UpRecord>, cluster = 'lab') {
  const zones = [...'abc'].map((letter) => region + letter);
  const types = chooseTypes(settings.gpus ?? [], 3_840, { region, zones, types: ALL_TYPES });
  const record = { ...PLAIN, release: '0.8.0', gpus: [], maxVcpus: 3_840, python: '3.13', zones, types, ...settings };
  const stack = stackOfUp({ cluster, account, region, record }, mkdtempSync(join(root, 'out-')));
  return { record, stack, template: Template.fromStack(stack) };
}

const { record, stack, template } = synthesize(TEAM);
const { Resources, Metadata } = template.toJSON();
const roleIds = Object.keys(template.findResources('AWS::IAM::Role'));
const roleId = (start: string) => roleIds.find((id) => id.startsWith(start)) ?? '';
const roleArn = (name: string) => `arn:aws:iam::${account}:role/${name}`;

/** Gives each role an ARN of its own. */
const resolved = (document: unknown) =>
  fill(
    JSON.parse(JSON.stringify(document), (_, value) =>
      roleIds.includes(value?.['Fn::GetAtt']?.[0]) ? roleArn(value['Fn::GetAtt'][0]) : value,
    ),
    Resources,
  );

/** @param managed the actions that an attached policy allows on all resources */
async function decide(role: string, action: string, resource: string, { managed = [] as string[], context = {} } = {}) {
  const id = roleId(role);
  const attached = Object.entries(template.findResources('AWS::IAM::Policy')).filter(([name]) =>
    name.startsWith(`${role}DefaultPolicy`),
  );
  const documents = [
    ...[...(Resources[id].Properties.Policies ?? []), ...attached.map(([, { Properties }]) => Properties)].map(
      ({ PolicyDocument }) => resolved(PolicyDocument),
    ),
    ...managed.map((Action) => ({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action, Resource: '*' }] })),
  ];
  const Principal = { AWS: `arn:aws:iam::${account}:root` };
  const defaultKeyPolicy = {
    Version: '2012-10-17',
    Statement: [{ Effect: 'Allow', Principal, Action: 'kms:*', Resource: '*' }],
  };
  const simulation = {
    identityPolicies: documents.map((policy, index) => ({ name: `policy-${index}`, policy })),
    ...(action.startsWith('kms:') && { resourcePolicy: defaultKeyPolicy }),
    serviceControlPolicies: [],
    resourceControlPolicies: [],
    request: { action, principal: roleArn(id), resource: { accountId: account, resource }, contextVariables: context },
  };
  // The simulator drops the keys of an encryption context, so another key with a text value takes the place of this one.
  const text = JSON.stringify(simulation).replaceAll('"kms:EncryptionContext:aws:s3:arn"', '"aws:PrincipalTag/arn"');
  const response = await runSimulation(JSON.parse(text), { simulationMode: 'Strict' });
  if (response.resultType === 'error') throw new Error(JSON.stringify(response.errors));
  return response.overallResult;
}

it.each([
  ['s3:GetObject', 'data/a', 'Allowed'],
  ['s3:ListBucket', 'data', 'Allowed'],
  ['s3:PutObject', 'data/a', 'ImplicitlyDenied'],
  ['s3:GetObject', 'results/a', 'Allowed'],
  ['s3:PutObject', 'results/a', 'Allowed'],
  ['s3:DeleteObject', 'results/a', 'Allowed'],
  ['s3:PutObjectAcl', 'results/a', 'ImplicitlyDenied'],
  ['s3:PutBucketPolicy', 'results', 'ImplicitlyDenied'],
  ['s3:GetObject', 'data-2/a', 'ImplicitlyDenied'],
])('the flags for buckets: %s on %s is %s', async (action, path, result) => {
  expect(await decide('Role', action, `arn:aws:s3:::${path}`)).toBe(result);
});

it.each([
  ['s3:PutObject', 'other/a', 'Allowed'],
  ['s3:GetObject', 'test-bucket/tasks/open/a', 'ExplicitlyDenied'],
  ['s3:PutObject', 'test-bucket/tasks/open/a', 'ExplicitlyDenied'],
  ['s3:PutBucketPolicy', 'test-bucket', 'ExplicitlyDenied'],
  ['s3:PutObject', `cdk-company-assets-${account}-${region}/agent.zip`, 'ExplicitlyDenied'],
])('with AmazonS3FullAccess, %s on %s is %s', async (action, path, result) => {
  expect(Resources[roleId('Role')].Properties.ManagedPolicyArns).toEqual(record.policies);
  const managed = ['s3:*', 's3-object-lambda:*'];
  expect(await decide('Role', action, `arn:aws:s3:::${path}`, { managed })).toBe(result);
});

const arn = (service: string, resource: string) => `arn:aws:${service}:${region}:${account}:${resource}`;

it.each<[string, string, object?]>([
  ['ssm:PutParameter', arn('ssm', 'parameter/synkti/lab/spec')],
  ['ssm:GetParametersByPath', arn('ssm', 'parameter/synkti')],
  ['secretsmanager:GetSecretValue', arn('secretsmanager', 'secret:test-AbCdEf')],
  ['iam:DeleteRolePolicy', roleArn(`${Resources[roleId('Role')].Properties.Path.slice(1)}any`)],
  ['iam:PassRole', roleArn(`cdk-company-cfn-exec-role-${account}-${region}`)],
  ...roleIds.filter((id) => id !== roleId('Role')).map((id): [string, string] => ['iam:PutRolePolicy', roleArn(id)]),
  ['ssm:SendCommand', arn('ec2', 'instance/i-1'), { 'aws:ResourceTag/synkti:cluster': 'lab' }],
  [
    'lambda:UpdateFunctionCode',
    arn('lambda', 'function:f'),
    { 'aws:ResourceTag/aws:cloudformation:stack-name': 'synkti-lab' },
  ],
])('even AdministratorAccess does not allow %s on %s', async (action, resource, context = {}) => {
  expect(await decide('Role', action, resource, { managed: ['*'], context })).toBe('ExplicitlyDenied');
});

it("leaves the team's own parameters to its policies", async () => {
  expect(await decide('Role', 'ssm:GetParameter', arn('ssm', 'parameter/team/a'), { managed: ['*'] })).toBe('Allowed');
});

it.each([
  ['Role', 'kms:Decrypt', 'data/a', 's3', true],
  ['Role', 'kms:Decrypt', 'data', 's3', true],
  ['Role', 'kms:GenerateDataKey', 'results/a', 's3', true],
  ['TasksNodeRole', 'kms:Decrypt', 'data/a', 's3', true],
  ['TasksNodeRole', 'kms:GenerateDataKey', 'results/a', 's3', false],
  ['Role', 'kms:GenerateDataKey', 'data/a', 's3', false],
  ['Role', 'kms:Decrypt', 'other/a', 's3', false],
  ['Role', 'kms:Decrypt', 'data/a', 'ssm', false],
])('%s may call %s for %s through %s: %s', async (role, action, path, service, isAllowed) => {
  const context = {
    'kms:ViaService': `${service}.us-west-2.amazonaws.com`,
    'kms:EncryptionContext:aws:s3:arn': `arn:aws:s3:::${path}`,
  };
  expect(await decide(role, action, arn('kms', 'key/1234'), { context })).toBe(
    isAllowed ? 'Allowed' : 'ImplicitlyDenied',
  );
});

it('owns nothing of the network, and gives the nodes their tags and packages', () => {
  expect(complaints(stack)).toEqual([]);
  const types = new Set(
    Object.values<{ Type: string }>(Resources).flatMap(({ Type }) => Type.split('::EC2::')[1] ?? []),
  );
  expect([...types].sort()).toEqual(['LaunchTemplate', 'SecurityGroup', 'SecurityGroupIngress']);
  const [launch] = Object.values(template.findResources('AWS::EC2::LaunchTemplate'));
  const { TagSpecifications, UserData } = launch?.Properties.LaunchTemplateData ?? {};
  const Tags = expect.arrayContaining([
    { Key: 'Cost Center', Value: 'München' },
    { Key: 'note', Value: 'new SynktiCluster totalVCpuMax: 1=2' },
  ]);
  for (const ResourceType of ['instance', 'volume']) expect(TagSpecifications).toContainEqual({ ResourceType, Tags });
  expect(JSON.stringify(UserData)).toMatch(/git-core .* libXext graphviz;/);
});

it('gives each role the boundary, and lets nodes launch with the key in a subnet of another account', () => {
  const boundaries = roleIds.map((id) => Resources[id].Properties.PermissionsBoundary);
  expect([...new Set(boundaries)]).toEqual([TEAM.permissionsBoundary]);
  const launches = JSON.stringify(template.findResources('AWS::IAM::Policy'));
  expect([...new Set(launches.match(/[\d*]+:subnet\//g))]).toEqual(['*:subnet/']);
  for (const type of ['AWS::EC2::LaunchTemplate', 'AWS::IAM::Policy']) {
    expect(JSON.stringify(template.findResources(type))).toContain(TEAM.volumeKey);
  }
});

const read = (stored: { release: string }) => recordOf({ cluster: 'lab', stack: {} as never, stored }, '0.8.0');

it('reads its settings back from a template that has lost all characters outside ASCII', () => {
  expect(read(JSON.parse(JSON.stringify(Metadata[METADATA_KEY]).replace(/[^ -~]/g, '?')))).toEqual(record);
});

it('opens the settings of 0.8.0, with a package that the flag now refuses', () => {
  const {
    permissionsBoundary: _,
    volumeKey: __,
    idleTimeoutSeconds: ___,
    ...old
  } = { ...record, tags: [], systemPackages: ['libsm6'] };
  expect(read(old)).toEqual({ ...old, permissionsBoundary: null, volumeKey: null, idleTimeoutSeconds: null });
});

it.each(Object.keys(LIST_RULES))('refuses stored %s that could be more than text', (name) => {
  for (const item of ["a=');process.exit();('", 'a=%27', 'a={{resolve:ssm:b}}', 'a=b\n']) {
    expect(() => read({ ...record, [name]: [item] })).toThrow(`"${name}" in the metadata`);
  }
});

it('gives tasks no credentials without a bucket or a policy', () => {
  const plain = synthesize({ secrets: ['TOKEN'], network: { vpcId: 'vpc-1', subnets: TEAM.network.subnets.slice(1) } });
  expect(JSON.stringify(plain.template.findResources('AWS::SSM::Parameter'))).not.toContain('roleArn');
});

it('fits the quotas of AWS with as many settings as the flags accept', () => {
  const most = (name: ListName, text: (index: number) => string) =>
    Array.from({ length: LIST_RULES[name].max }, (_, index) => text(index));
  const full = synthesize(
    {
      gpus: GPU_MODELS,
      volumeKey: `arn:aws:kms:${region}:${account}:key/${'0'.repeat(36)}`,
      readBuckets: most('readBuckets', (index) => `${index}`.padEnd(63, 'r')),
      writeBuckets: most('writeBuckets', (index) => `${index}`.padEnd(63, 'w')),
      policies: most('policies', (index) => `arn:aws:iam::${account}:policy/p${index}`),
      secrets: most('secrets', (index) => `UV_INDEX_COMPANY_PASSWORD_${index}`),
      systemPackages: most('systemPackages', (index) => `some-library-${index}-devel`),
    },
    'a'.repeat(24),
  );
  expect(complaints(full.stack)).toEqual([]);
  const own = Object.entries<{ Properties: Record<string, unknown> }>(full.template.toJSON().Resources)
    .filter(([id]) => id.startsWith('Role'))
    .map(([, { Properties }]) => resolved(Properties.Policies ?? Properties.PolicyDocument));
  // The names of the test's resources are up to 500 characters shorter in total than real ones.
  expect(own.length).toBeGreaterThan(1);
  expect(JSON.stringify(own).length + 500).toBeLessThan(10_240);
});
