import { aws_ecr as ecr, aws_logs as logs, Stack, aws_s3 as s3 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { FileSource, SynktiCluster, Workload } from '../../../lib/index.ts';
import { EXAMPLES } from '../examples.ts';
import { newApp, newStack, SUBNETS, synth, WEB } from '../synth.ts';

interface Statement {
  readonly Sid?: string;
  readonly Effect: string;
  readonly Action: string | readonly string[];
  readonly Resource: unknown;
  readonly Condition?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
}

const list = <T>(value: T | readonly T[]): readonly T[] => (Array.isArray(value) ? value : [value as T]);

/** Returns all policy documents of roles in a template. */
function documents(template: Template): readonly { readonly Statement: readonly Statement[] }[] {
  return Object.values(template.findResources('AWS::IAM::Policy')).map(({ Properties }) => Properties.PolicyDocument);
}

const statements = (template: Template): readonly Statement[] => documents(template).flatMap((d) => d.Statement);

function statement(template: Template, sid: string): Statement {
  const found = statements(template).find(({ Sid }) => Sid === sid);
  if (found === undefined) throw new Error(`No statement ${sid}.`);
  return found;
}

/** Returns an ARN with short references. */
const short = (resource: unknown): string =>
  typeof resource === 'string'
    ? resource
    : JSON.stringify(resource)
        .replaceAll(/\{"Ref":"([^"]+)"\}/g, '<$1>')
        .replaceAll(/\{"Fn::GetAtt":\["([^"]+)","[^"]+"\]\}/g, '<$1>')
        .replace(/^\{"Fn::Join":\["",\[(.*)\]\]\}$/, '$1')
        .replaceAll(/"?,"?|"/g, '');

/** The control channel of the SSM agent only receives. An answer to Step Functions needs the token of a waiting state. */
const READS =
  /^(states:SendTask|cloudwatch:(DescribeAlarms|GetMetricData)$|ec2:Describe|ec2:GetInstanceTypesFromInstanceRequirements$|elasticloadbalancing:Describe|ssmmessages:(Create|Open)ControlChannel$|s3:Get|s3:List|ssm:Get|secretsmanager:Get|ecr:Get|ecr:Describe|ecr:BatchGet|kms:Decrypt|pricing:GetProducts$)/;

describe.each(Object.entries(EXAMPLES))('permissions in example %s', (_name, make) => {
  const template = Template.fromStack(Stack.of(make(newApp())));

  it('name each resource of actions that change something', () => {
    const open = statements(template).filter(
      ({ Action, Resource }) =>
        list(Resource).some((resource) => resource === '*') && !list(Action).every((action) => READS.test(action)),
    );
    expect(open).toEqual([]);
  });

  it('have no wildcards in actions', () => {
    expect(statements(template).flatMap(({ Action }) => list(Action).filter((a) => a.includes('*')))).toEqual([]);
  });

  it('use at most two thirds of the 10,240 characters for a role', () => {
    for (const document of documents(template)) {
      expect(rendered(document)).toBeLessThan(6_900);
    }
  });
});

/** Lengths include quotes. */
const PSEUDO: Readonly<Record<string, number>> = { 'AWS::Partition': 5, 'AWS::Region': 16, 'AWS::AccountId': 14 };

/** Returns the length of a document with joined strings and 40 characters per reference. */
function rendered(value: unknown): number {
  if (value === null || typeof value !== 'object') return JSON.stringify(value).length;
  if (Array.isArray(value)) return value.reduce((sum, entry) => sum + rendered(entry) + 1, 2);
  const join = (value as { 'Fn::Join'?: [string, unknown[]] })['Fn::Join'];
  if (join !== undefined) return join[1].reduce<number>((sum, part) => sum + rendered(part) - 2, 2);
  if ('Ref' in value && typeof value.Ref === 'string' && value.Ref in PSEUDO) return PSEUDO[value.Ref] ?? 0;
  if ('Ref' in value || 'Fn::GetAtt' in value || 'Fn::Select' in value || 'Fn::Sub' in value) return 42;
  return Object.entries(value).reduce((sum, [key, entry]) => sum + key.length + 4 + rendered(entry), 2);
}

describe('permissions of a node', () => {
  const { template } = synth();

  it('allow launches only into its own cluster', () => {
    const { Action, Resource, Condition } = statement(template, 'CreateFleet');
    expect(Action).toBe('ec2:CreateFleet');
    expect(
      list(Resource)
        .map(short)
        .map((arn) => arn.split(':').at(-1)),
    ).toEqual(['fleet/*', 'instance/*']);
    expect(Object.keys(Condition?.StringEquals ?? {})).toEqual([
      'aws:RequestTag/synkti:cluster',
      'aws:RequestTag/synkti:cluster-uid',
    ]);
    expect(Condition?.StringEquals?.['aws:RequestTag/synkti:cluster']).toBe('web');
  });

  const nodeStatement = (sid: string): Statement => {
    const own = documents(template).find((document) => document.Statement.some(({ Sid }) => Sid === 'TagSelf'));
    const found = own?.Statement.find(({ Sid }) => Sid === sid);
    if (found === undefined) throw new Error(`No statement ${sid}.`);
    return found;
  };

  it("allow launches only with the image and group of its own template, and only of the cluster's types", () => {
    const { ArnEquals, Bool } = nodeStatement('UseFromTemplate').Condition ?? {};
    expect(short(ArnEquals?.['ec2:LaunchTemplate'])).toMatch(/:launch-template\/<WebLaunchTemplate[0-9A-F]{8}>$/);
    expect(Bool).toEqual({ 'ec2:IsLaunchTemplateResource': 'true' });
    const types = nodeStatement('LaunchInstance').Condition?.StringEquals?.['ec2:InstanceType'];
    expect(types).toContain('m5.large');
    expect(types).toHaveLength(12);
  });

  it('allow launches only with its own template, subnets, and security group', () => {
    const used = ['UseForLaunch', 'UseFromTemplate'].flatMap((sid) => list(nodeStatement(sid).Resource));
    const named = used.map(short);
    const ends = named.map((arn) =>
      arn
        .split(':')
        .at(-1)
        ?.replace(/[0-9A-F]{8}>$/, '>'),
    );
    expect(ends).toEqual([
      'launch-template/<WebLaunchTemplate>',
      ...SUBNETS.map((id) => `subnet/${id}`),
      'volume/*',
      'spot-instances-request/*',
      'security-group/<WebSecurityGroup>',
      'image/*',
    ]);
  });

  it.each(['TerminateSelf', 'TagSelf'])('limit %s to its own instance', (sid) => {
    const own = short(statement(template, sid).Condition?.ArnEquals?.['ec2:SourceInstanceARN']);
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a policy variable of IAM
    expect(own.endsWith(':instance/${ec2:InstanceID}')).toBe(true);
  });

  it('allow only changes of its state tags', () => {
    expect(statement(template, 'TagSelf').Condition?.['ForAllValues:StringEquals']).toEqual({
      'aws:TagKeys': [
        'synkti:state',
        'synkti:disruption-blocked',
        'synkti:alive-members',
        'synkti:launch-denied',
        'synkti:crash-loop',
        'synkti:load',
        'synkti:answers',
        'synkti:failed-check',
        'synkti:repair',
        'synkti:workloads',
        'synkti:drain',
        'synkti:long-tasks',
      ],
    });
  });

  it('allow it to pass only its own role, and only to EC2', () => {
    const { Resource, Condition } = statement(template, 'PassNodeRole');
    expect(short(Resource)).toMatch(/^<WebNodeRole[0-9A-F]{8}>$/);
    const services = ['ec2.amazonaws.com', 'ec2.amazonaws.com.cn'];
    expect(Condition).toEqual({ StringEquals: { 'iam:PassedToService': services } });
  });

  it('allow it to register only in its own target group', () => {
    expect(short(statement(template, 'Targets').Resource)).toMatch(/^<WebLoadBalancerTargets[0-9A-F]{8}>$/);
  });

  it('allow it to read the agents of all releases, and nothing else of the assets', () => {
    const [arn] = list(statement(template, 'FetchAgent').Resource);
    expect(JSON.stringify(arn)).toMatch(/assets-.*\/\*\.mjs"/);
  });

  it('exist before the spec', () => {
    const parameter = Object.values(
      template.findResources('AWS::SSM::Parameter', { Properties: { Name: '/synkti/web/spec' } }),
    )[0];
    expect(parameter?.DependsOn).toContainEqual(expect.stringMatching(/^WebNodePolicy/));
  });
});

it('adds only the permissions of the workload', () => {
  const { stack, vpc } = newStack();
  const models = s3.Bucket.fromBucketName(stack, 'Models', 'models');
  const repository = ecr.Repository.fromRepositoryName(stack, 'Repository', 'app');
  new SynktiCluster(stack, 'Web', {
    vpc,
    workload: Workload.container({
      image: repository.repositoryUriForTag('1'),
      repository,
      files: [{ source: FileSource.bucket(models, '/llama/'), path: '/models' }],
    }),
  });
  const template = Template.fromStack(stack);
  const plain = Template.fromStack(synth({ workload: Workload.container({ image: 'app' }) }).stack);
  const sids = new Set(statements(plain).map(({ Sid }) => Sid));
  expect(sids.has('Targets')).toBe(false);
  const added = statements(template).filter(({ Sid }) => !sids.has(Sid) || Sid === undefined);
  expect(added.map(({ Action, Resource }) => `${list(Action).join(' ')} ${short(list(Resource)[0])}`)).toEqual([
    's3:GetObject arn:<AWS::Partition>:s3:::models/llama/*',
    's3:ListBucket arn:<AWS::Partition>:s3:::models',
    'ecr:BatchGetImage ecr:GetDownloadUrlForLayer arn:<AWS::Partition>:ecr:eu-west-1:<AWS::AccountId>:repository/app',
    'ecr:GetAuthorizationToken *',
  ]);
});

it('allows nodes to write the output of workloads only to its log group', () => {
  const { stack, vpc } = newStack();
  const workloadLogGroup = new logs.LogGroup(stack, 'Output');
  new SynktiCluster(stack, 'Web', { vpc, workload: WEB, workloadLogGroup });
  const template = Template.fromStack(stack);
  const { Action, Resource } = statement(template, 'WriteWorkloadLogs');
  expect(Action).toEqual(['logs:CreateLogStream', 'logs:PutLogEvents']);
  expect(short(Resource)).toMatch(/^<Output[0-9A-F]{8}>$/);
  expect(statements(synth().template).map(({ Sid }) => Sid)).not.toContain('WriteWorkloadLogs');
});

describe('two clusters in one stack', () => {
  const { stack, vpc } = newStack();
  const first = new SynktiCluster(stack, 'First', { vpc, workload: WEB });
  new SynktiCluster(stack, 'Second', { vpc, workload: WEB });
  const template = Template.fromStack(stack);

  it('have names of their own', () => {
    expect(first.clusterName).toBe('test-first');
    const names = Object.values(template.findResources('AWS::SSM::Parameter')).map(({ Properties }) => Properties.Name);
    expect(names.sort()).toEqual([
      '/synkti/test-first/attributes',
      '/synkti/test-first/spec',
      '/synkti/test-second/attributes',
      '/synkti/test-second/spec',
    ]);
  });

  it('have no permissions for each other', () => {
    const policies = template.findResources('AWS::IAM::Policy');
    const ofFirst = Object.entries(policies).filter(([id]) => id.startsWith('First'));
    expect(ofFirst).toHaveLength(5);
    expect(JSON.stringify(ofFirst)).not.toMatch(/Second|test-second/);
  });

  it('have separate security groups for gossip', () => {
    const rules = Object.values(
      template.findResources('AWS::EC2::SecurityGroupIngress', { Properties: { FromPort: 7946 } }),
    );
    expect(rules).toHaveLength(4);
    for (const { Properties } of rules) expect(Properties.GroupId).toEqual(Properties.SourceSecurityGroupId);
  });
});
