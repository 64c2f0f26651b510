/** Large apps fit into the limits of IAM without losing a permission, or the synth names the limit. */
import { aws_ecs as ecs, aws_iam as iam, Stack, aws_s3 as s3, aws_secretsmanager as secretsmanager } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { SynktiCluster, Workload } from '../../../lib/index.ts';
import { PolicySizes, type Statement } from '../../../lib/node/policy-size.ts';
import { complaints, messages, newApp, newStack, quickly, WEB } from '../synth.ts';

const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index));
const longName = (index: number): string => `data-${index}-`.padEnd(63, 'x');
const imported = (stack: Stack, count: number): s3.IBucket[] =>
  times(count, (index) => s3.Bucket.fromBucketName(stack, `Data${index}`, longName(index)));

function clusterWith(workloadIn: (stack: Stack) => Workload, minimizePolicies = false) {
  const { stack, vpc } = newStack(newApp({ context: { '@aws-cdk/aws-iam:minimizePolicies': minimizePolicies } }));
  const workload = workloadIn(stack);
  return { stack, cluster: quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload })) };
}

/** Replaces each value that is known only at deployment with a text that is as long as the ARN of a bucket can be. */
const deployedText = (document: unknown): string =>
  JSON.stringify(document, (_, value) => {
    const [name = '', input] = (typeof value === 'object' && Object.entries(value)[0]) || [];
    if (name === 'Fn::Join')
      return (input as [string, unknown[]])[1].map((one) => JSON.parse(deployedText(one))).join('');
    if (name !== 'Ref' && !name.startsWith('Fn::')) return value;
    if (input === 'AWS::Partition') return 'aws-us-gov';
    return JSON.stringify(input).includes('AWS::')
      ? '111122223333'
      : JSON.stringify(input).replace(/\W/g, '').padEnd(76);
  });

/** Checks the limits, and returns all permissions of the node role as text. */
function permissionsOf(stack: Stack): string {
  const template = Template.fromStack(stack);
  const documents = (type: string): string[] =>
    Object.values(template.findResources(type))
      .filter(({ Properties }) => JSON.stringify(Properties.Roles).includes('NodeRole'))
      .map(({ Properties }) => deployedText(Properties.PolicyDocument));
  const [inline, managed] = [documents('AWS::IAM::Policy'), documents('AWS::IAM::ManagedPolicy')];
  expect(inline.join('').length).toBeLessThanOrEqual(10_240);
  expect(managed.filter(({ length }) => length > 6_144)).toEqual([]);
  expect([...inline, ...managed].filter((text) => text.includes('"Statement":[]'))).toEqual([]);
  expect(inline.join()).toContain('TerminateSelf');
  expect(messages(stack).join()).not.toMatch(/10240|6144/);
  // The first nodes start only when all of these policies exist.
  const [, spec] = Object.entries(template.toJSON().Resources).find(([id]) => id.startsWith('WebSpec')) ?? [];
  const copies = Object.keys(template.findResources('AWS::IAM::ManagedPolicy')).filter((id) => /UntilProof/.test(id));
  expect(spec).toMatchObject({ DependsOn: expect.arrayContaining(copies) });
  return [...inline, ...managed].join();
}

const distinct = (text: string, pattern: RegExp): number => new Set(text.match(pattern)).size;

describe.each([true, false])('with minimizePolicies: %s', (minimizePolicies) => {
  it('80 data buckets fit', () => {
    const { stack } = clusterWith((scope) => Workload.tasks({ dataBuckets: imported(scope, 80) }), minimizePolicies);
    expect(distinct(permissionsOf(stack), /data-\d+-x+(\/\*)?"/g)).toBe(160);
  });

  it('40 grants of the app fit, and its denial stays', () => {
    const { stack, cluster } = clusterWith(
      () => Workload.process({ command: ['api'], needsInstanceMetadata: true }),
      minimizePolicies,
    );
    for (const bucket of imported(stack, 40)) bucket.grantRead(cluster);
    const denial = { effect: iam.Effect.DENY, actions: ['s3:GetObject'], resources: ['arn:aws:s3:::denied/a'] };
    cluster.role.addToPrincipalPolicy(new iam.PolicyStatement(denial));
    const text = permissionsOf(stack);
    expect(distinct(text, /data-\d+-x+(\/\*)?"/g)).toBe(80);
    expect(text).toContain('denied/a');
  });
});

it('imports buckets of another stack that only the managed policies name', () => {
  const { stack } = clusterWith((scope) => {
    const other = new Stack(scope.node.root, 'Data', { env: { region: scope.region } });
    return Workload.tasks({ dataBuckets: times(35, (index) => new s3.Bucket(other, `Shared${index}X`)) });
  });
  expect(distinct(permissionsOf(stack), /Shared\d+X/g)).toBe(35);
});

it('warns if an update would exceed the quota of managed policies', () => {
  const { stack } = clusterWith((scope) => Workload.tasks({ dataBuckets: imported(scope, 200) }));
  expect(complaints(stack).join()).toMatch(
    /has 6 managed policies of at most 6144.*12 during an update.*Raise the quota/,
  );
});

it('names the data buckets if they do not fit into the spec', () => {
  const { stack } = clusterWith((scope) => Workload.tasks({ dataBuckets: imported(scope, 130) }));
  expect(complaints(stack).join()).toMatch(/The spec has about.*Use fewer dataBuckets/);
});

it('warns about the quota for many secrets', () => {
  const arn = (index: number) =>
    `arn:aws:secretsmanager:eu-west-1:111122223333:secret:${longName(index).repeat(4)}-AbCdEf`;
  const { stack } = clusterWith((scope) => {
    const secret = (index: number) => secretsmanager.Secret.fromSecretCompleteArn(scope, `S${index}`, arn(index));
    const secrets = times(100, (index) => [`S${index}`, ecs.Secret.fromSecretsManager(secret(index))]);
    return Workload.process({ command: ['api'], secrets: Object.fromEntries(secrets) });
  });
  expect(messages(stack).filter((one) => one.includes('6144'))[0]).toMatch(/^warning: /);
});

it('warns of an inline policy of the app that cannot fit', () => {
  const { stack, cluster } = clusterWith(() => WEB);
  const resources = times(75, (index) => `arn:aws:s3:::${longName(index)}`);
  const statements = [new iam.PolicyStatement({ actions: ['s3:ListBucket'], resources })];
  new iam.Policy(stack, 'Own', { roles: [cluster.role], statements });
  expect(complaints(stack).join()).toMatch(/fails above 10240.*iam.ManagedPolicy/);
});

it('fills each managed policy up to the limit, and merges only statements that differ in their resources', () => {
  const statements: Statement[] = [
    ...times(300, (index) => ({ Effect: 'Allow', Action: `s3:Get${index % 2}`, Resource: `arn:${index}`.padEnd(60) })),
    { Effect: 'Allow', Action: 's3:Get0', Resource: 'guarded', Condition: { Bool: { a: 'true' } } } as Statement,
    { Effect: 'Allow', Action: 's3:Get0', NotResource: 'other' } as Statement,
  ];
  const policies = new PolicySizes(newStack().stack).split(statements);
  const lengths = policies.map((Statement) => JSON.stringify({ Version: '2012-10-17', Statement }).length);
  expect(lengths.map((length) => length <= 6_144 && length > 6_000)).toEqual([true, true, true, false]);
  const single = ({ Resource, ...rest }: Statement) => [Resource].flat().map((one) => JSON.stringify([rest, one]));
  expect(policies.flat().flatMap(single).sort()).toEqual(statements.flatMap(single).sort());
});
