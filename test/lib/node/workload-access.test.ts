/** What the node role may do for secrets and cached images. */

import { TASK_USER_AGENT } from '@synkti/core/spec/secrets';
import {
  aws_ecr as ecr,
  aws_ecs as ecs,
  aws_iam as iam,
  aws_secretsmanager as secretsmanager,
  aws_ssm as ssm,
} from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { SynktiCluster, Workload } from '../../../lib/index.ts';
import { ACCOUNT, isAllowed, policyOf, type Statement } from '../iam.ts';
import { newStack, quickly, synth } from '../synth.ts';
import { scriptOf } from './boot.ts';

describe('IAM', () => {
  const { stack, vpc } = newStack();
  const arn = (name: string): string => `arn:aws:secretsmanager:eu-west-1:${ACCOUNT}:secret:${name}-AbCdEf`;
  const secret = (name: string) => secretsmanager.Secret.fromSecretCompleteArn(stack, name, arn(name));
  const variable = (name: string) => ecs.Secret.fromSecretsManager(secret(name));
  const parameter = `arn:aws:ssm:eu-west-1:${ACCOUNT}:parameter/db`;
  const shared = variable('shared');
  const secrets = {
    ...Object.fromEntries(Array.from({ length: 8 }, (_, index) => [`S${index}`, variable(`s${index}`)])),
    PARAMETER: ecs.Secret.fromSsmParameter(ssm.StringParameter.fromStringParameterArn(stack, 'Db', parameter)),
    SHARED: shared,
  };
  const workload = Workload.container({ image: 'ghcr.io/a/b', credentials: secret('login'), secrets });
  const cluster = quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload }));
  cluster.addWorkload(Workload.tasks({ name: 'tasks', secrets: { SHARED: shared } }));
  secret('granted').grantRead(cluster);
  const template = Template.fromStack(stack);
  const statements: readonly Statement[] = [
    ...policyOf('NodePolicy', template),
    ...policyOf('NodeRoleDefaultPolicy', template),
    ...policyOf('UntilProof', template, 'AWS::IAM::ManagedPolicy'),
  ];

  it.each([
    ['the first secret of a service', arn('s0'), false],
    ['its last secret', arn('s7'), false],
    ['its parameter', parameter, false],
    ['its login', arn('login'), false],
    ['a secret that it shares with the tasks', arn('shared'), true],
    ['a secret that the app grants', arn('granted'), true],
  ])('gives %s to the node, and to tasks: %s %s', async (what, resource, isForTasks) => {
    const action = resource === parameter ? 'ssm:GetParameter' : 'secretsmanager:GetSecretValue';
    const reads = (agent: string) => isAllowed([what, action, resource, { 'aws:UserAgent': agent }], statements);
    const node = 'aws-sdk-js/3.900.0 synkti/0.4.0';
    expect([await reads(node), await reads(`${node} ${TASK_USER_AGENT}/1`)]).toEqual([true, isForTasks]);
  });
});

describe('a pull through cache', () => {
  const REGISTRY = `${ACCOUNT}.dkr.ecr.eu-west-1.amazonaws.com`;

  /** Returns the repositories that the nodes can fill. The app creates the rule after the cluster. */
  function filledWith(ecrRepositoryPrefix: string): string[] {
    const sidecars = [{ name: 'proxy', image: `${REGISTRY}/hub/library/nginx:1.29` }];
    const { stack, cluster } = synth({ workload: Workload.container({ image: `${REGISTRY}/hubs:1`, sidecars }) });
    const repository = ecr.Repository.fromRepositoryName(stack, 'Python', 'hub/library/python');
    cluster.addWorkload(Workload.tasks({ name: 'tasks', images: [{ repository, image: repository.repositoryUri }] }));
    new ecr.CfnPullThroughCacheRule(stack, 'Cache', { ecrRepositoryPrefix, upstreamRegistryUrl: 'public.ecr.aws' });
    return policyOf('NodePolicy', Template.fromStack(stack))
      .filter(({ Action }) => String(Action) === 'ecr:BatchImportUpstreamImage,ecr:CreateRepository')
      .map(({ Resource }) => String(Resource).replace(/.*:repository\//, ''));
  }

  it.each([
    ['hub', ['hub/library/nginx', 'hub/library/python']],
    ['ROOT', ['hubs', 'hub/library/nginx', 'hub/library/python']],
    ['other', []],
  ])('with the prefix %s lets the nodes fill %j', (prefix, filled) => expect(filledWith(prefix)).toEqual(filled));
});

it('redirects the address for credentials only on nodes with a role', () => {
  const { stack, vpc } = newStack();
  const role = new iam.Role(stack, 'Role', { assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com') });
  quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: Workload.process({ command: ['api'], role }) }));
  expect(scriptOf(Template.fromStack(stack))).toContain('169.254.170.2');
  expect(scriptOf(synth().template)).not.toContain('169.254.170.2');
});
