import { Iam } from '@synkti/emulator/test/internals';
import {
  type App,
  aws_ecs as ecs,
  aws_iam as iam,
  Stack,
  aws_s3 as s3,
  aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { ModelWeights, SynktiCluster, Workload } from '../../lib/index.ts';
import { messages, newApp, newStack, quickly } from './synth.ts';

const image = 'public.ecr.aws/nginx/nginx:1.29';
const ecsRole = (stack: Stack): iam.Role =>
  new iam.Role(stack, 'TaskRole', { assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com') });

function clusterWith(workloadIn: (stack: Stack) => Workload, app = newApp()) {
  const { stack, vpc } = newStack(app);
  const cluster = quickly(
    () => new SynktiCluster(stack, 'Web', { vpc, clusterName: 'web', workload: workloadIn(stack) }),
  );
  return { stack, cluster };
}

/** The resources of a type whose logical ID starts with a text, as JSON. */
const textOf = (template: Template, type: string, id: string): string =>
  JSON.stringify(Object.entries(template.findResources(type)).filter(([name]) => name.startsWith(id)));

describe('the role of a workload', () => {
  it.each<[string, (role: iam.IRole) => Workload]>([
    ['container', (role) => Workload.container({ image, role })],
    ['process', (role) => Workload.process({ command: ['worker'], role })],
    ['task', (role) => Workload.tasks({ role })],
  ])('trusts the nodes, which may assume it for a %s', (_, workloadWith) => {
    const { stack, cluster } = clusterWith((scope) => workloadWith(ecsRole(scope)));
    // This grant refers to the spec, which refers to the role.
    cluster.grantSubmit(stack.node.findChild('TaskRole') as iam.Role);
    const template = Template.fromStack(stack);
    expect(textOf(template, 'AWS::IAM::Role', 'TaskRole')).toMatch(/ecs-tasks.*"AWS":\{"Fn::GetAtt":\["WebNodeRole/);
    expect(textOf(template, 'AWS::IAM::Policy', 'WebNodePolicy')).toMatch(/"sts:AssumeRole"[^}]*TaskRole/);
    expect(textOf(template, 'AWS::SSM::Parameter', 'WebSpec')).toMatch(/roleArn\\":\\"",\{"Fn::GetAtt":\["TaskRole/);
    expect(textOf(template, 'Custom::SynktiSlots', 'Web')).toContain('TaskRoleDefaultPolicy');
  });

  it('can belong to another stack of the app', () => {
    const app = newApp();
    const roles = new Stack(app, 'Roles', { env: { region: 'eu-west-1' } });
    const { stack } = clusterWith(() => Workload.container({ image, role: ecsRole(roles) }), app);
    expect(textOf(Template.fromStack(roles), 'AWS::IAM::Role', 'TaskRole')).toContain(
      'PrincipalTag/synkti:node-role":"web"',
    );
    expect(textOf(Template.fromStack(stack), 'AWS::IAM::Role', 'WebNodeRole')).toContain(
      '"synkti:node-role","Value":"web"',
    );
  });

  it('needs the statement in the warning if it is imported', () => {
    const { stack } = clusterWith((scope) =>
      Workload.container({ image, role: iam.Role.fromRoleName(scope, 'R', 'app') }),
    );
    const [statement = ''] =
      /\{"Effect".*\}/.exec(messages(stack).find((one) => one.includes('trust policy')) ?? '') ?? [];
    const account = new Iam({ accountId: '111122223333', region: 'eu-west-1', onDenied() {} });
    const { arn } = account.createRole('app');
    const mayAssume = (name: string, tag: string): boolean => {
      const node = account.createRole(name, { tags: { 'synkti:node-role': tag } });
      account.putRolePolicy(name, 'Node', {
        Statement: [{ Effect: 'Allow', Action: 'sts:AssumeRole', Resource: arn }],
      });
      const permission = { action: 'sts:AssumeRole', resource: arn, context: {} };
      return account.missing({ roleArn: node.arn, session: 'i-1', context: {} }, [permission]) === null;
    };
    const ofEcs = { Effect: 'Allow', Principal: { Service: 'ecs-tasks.amazonaws.com' }, Action: 'sts:AssumeRole' };
    account.putResourcePolicy(arn, { Statement: [ofEcs] });
    expect(mayAssume('node', 'web')).toBe(false);
    account.putResourcePolicy(arn, {
      Statement: [ofEcs, JSON.parse(statement.replace('YOUR-ACCOUNT-ID', '111122223333'))],
    });
    expect([mayAssume('node', 'web'), mayAssume('other', 'shop')]).toEqual([true, false]);
  });

  it('gets the permissions for the weights of vLLM', () => {
    const { stack } = clusterWith((scope) => {
      const weights = ModelWeights.bucket(new s3.Bucket(scope, 'Models'), 'qwen');
      return Workload.vllm({ model: 'Qwen/Qwen3-8B', weights, role: ecsRole(scope) });
    });
    const template = Template.fromStack(stack);
    expect(textOf(template, 'AWS::IAM::Policy', 'TaskRole')).toContain('/qwen/*');
    expect(textOf(template, 'AWS::IAM::Role', 'WebContainerRole')).toBe('[]');
  });

  it('cannot be the role of the nodes', () => {
    const { stack, cluster } = clusterWith(() => Workload.container({ image }));
    cluster.addWorkload(Workload.container({ name: 'second', image, role: cluster.role }));
    expect(messages(stack).join()).toContain('error: Workload second: role is the role of the nodes');
  });
});

describe('a grant to the cluster', () => {
  const secretsIn = (stack: Stack) => ({ KEY: ecs.Secret.fromSecretsManager(new secretsmanager.Secret(stack, 'Own')) });
  const process = (options: object = {}) => Workload.process({ command: ['x'], ...options });
  const toBucket = (cluster: SynktiCluster) => new s3.Bucket(Stack.of(cluster), 'Uploads').grantPut(cluster);
  const toSecret = (cluster: SynktiCluster) => new secretsmanager.Secret(Stack.of(cluster), 'Other').grantRead(cluster);

  it.each<[string, (stack: Stack) => Workload, (cluster: SynktiCluster) => unknown, boolean]>([
    ['a container', () => Workload.container({ image }), toBucket, true],
    [
      'a container that reads a secret itself',
      (stack) => Workload.container({ image, secrets: secretsIn(stack) }),
      toSecret,
      true,
    ],
    ['a process with a role', (stack) => Workload.process({ command: ['x'], role: ecsRole(stack) }), toBucket, true],
    ['tasks', () => Workload.tasks(), toBucket, true],
    [
      'the secrets of a container',
      (stack) => Workload.container({ image, secrets: secretsIn(stack) }),
      () => {},
      false,
    ],
    ['the secrets that tasks select', () => Workload.tasks(), toSecret, false],
    ['a process with the node role', () => process({ needsInstanceMetadata: true }), toBucket, false],
    ['a process that has refused it', () => process({ needsInstanceMetadata: false }), toBucket, true],
    ['needsInstanceMetadata', () => Workload.container({ image, needsInstanceMetadata: true }), toBucket, false],
  ])('for %s', (_, workloadIn, grant, isUnused) => {
    const { stack, cluster } = clusterWith(workloadIn);
    grant(cluster);
    expect(messages(stack).some((one) => one.includes('no workload can use that role'))).toBe(isUnused);
  });

  const allow = (action: string, more: object = { resources: ['*'] }) =>
    new iam.PolicyStatement({ actions: [action], ...more });
  const aws = (name: string) => (cluster: SynktiCluster) =>
    cluster.role.addManagedPolicy(iam.ManagedPolicy.fromAwsManagedPolicyName(name));
  const policy = ({ role }: SynktiCluster) => ({ roles: [role], statements: [allow('sqs:SendMessage')] });

  it.each<[string, (cluster: SynktiCluster, stack: Stack) => unknown, string | null]>([
    ['a grant', toBucket, 's3:PutObject'],
    ['a secret that it reads itself', toSecret, 'secretsmanager:GetSecretValue'],
    ['a managed policy of AWS', aws('AmazonS3FullAccess'), 'AmazonS3FullAccess'],
    ['an inline policy', (cluster, stack) => new iam.Policy(stack, 'P', policy(cluster)), 'sqs:SendMessage'],
    ['a managed policy', (cluster, stack) => new iam.ManagedPolicy(stack, 'P', policy(cluster)), 'sqs:SendMessage'],
    [
      'a policy in another stack',
      (cluster, stack) => new iam.Policy(newStack(stack.node.root as App, 'Other').stack, 'P', policy(cluster)),
      'sqs:SendMessage',
    ],
    [
      "a bucket's policy",
      ({ role }, stack) =>
        new s3.Bucket(stack, 'B').addToResourcePolicy(allow('s3:GetObject', { principals: [role], resources: ['*'] })),
      's3:GetObject',
    ],
    ['a trust policy', ({ role }, stack) => new iam.Role(stack, 'R', { assumedBy: role }), 'sts:AssumeRole'],
    [
      'a grant beside a container with the node role',
      (cluster) => {
        cluster.addWorkload(Workload.container({ name: 'other', image, needsInstanceMetadata: true }));
        toBucket(cluster);
      },
      's3:PutObject',
    ],
    [
      'more grants than one policy holds',
      (cluster, stack) => Array.from({ length: 60 }, (_, n) => new s3.Bucket(stack, `B${n}`).grantRead(cluster)),
      's3:GetObject',
    ],
    ['Session Manager', aws('AmazonSSMManagedInstanceCore'), null],
    [
      'the secrets and roles of other workloads',
      (cluster, stack) => {
        cluster.addWorkload(Workload.container({ name: 'b', image, role: ecsRole(stack), secrets: secretsIn(stack) }));
        cluster.addWorkload(Workload.tasks());
      },
      null,
    ],
  ])('stop the synthesis if a default process would lose them: %s', (_, grant, lost) => {
    const { stack, cluster } = clusterWith(() => process());
    grant(cluster, stack);
    const errors = messages(stack).filter((one) => one.startsWith('error: '));
    const remedies = new RegExp(`grants ${lost}.* Set role in .* needsInstanceMetadata: true`);
    expect([...new Set(errors)]).toEqual(lost === null ? [] : [expect.stringMatching(remedies)]);
  });
});
