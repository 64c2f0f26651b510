import {
  Aspects,
  CfnParameter,
  CfnResource,
  aws_ecs as ecs,
  aws_kms as kms,
  Lazy,
  type Stack,
  aws_secretsmanager as secretsmanager,
  aws_ssm as ssm,
} from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { SynktiCluster, Workload } from '../../lib/index.ts';
import { deployed, fill } from './resolve.ts';
import { messages, newStack, quickly } from './synth.ts';

const image = 'public.ecr.aws/nginx/nginx:1.29';
const mapOf = <T>(length: number, prefix: string, value: (index: number) => T): Record<string, T> =>
  Object.fromEntries(Array.from({ length }, (_, index) => [`${prefix}_${index}`, value(index)]));

function stackWith(workloadsIn: (stack: Stack) => readonly [Workload, ...Workload[]]): Stack {
  const { stack, vpc } = newStack();
  const [workload, ...others] = workloadsIn(stack);
  const cluster = quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload }));
  for (const other of others) cluster.addWorkload(other);
  return stack;
}

const stored = (template: Template): string[] =>
  Object.values(template.findResources('Custom::SynktiVariables')).map((one) => JSON.stringify(one));
const specOf = (template: Template): string =>
  JSON.stringify(
    Object.entries(template.findResources('AWS::SSM::Parameter')).find(([id]) => id.startsWith('WebSpec')),
  );

describe('a web server and a worker with 35 variables and 15 secrets each', () => {
  const secretArn = (name: string): string =>
    `arn:aws:secretsmanager:eu-west-1:111122223333:secret:production/shop/${name}/third-party-api-key-AbCdEf`;
  const stack = stackWith((scope) => {
    const workload = (name: string): Workload => {
      const secret = (index: number) =>
        secretsmanager.Secret.fromSecretCompleteArn(scope, `${name}${index}`, secretArn(`${name}${index}`));
      return Workload.container({
        name,
        image,
        environment: mapOf(35, 'SETTING_OF_THE_SHOP', (index) => `https://service-${index}.internal.example.com/api`),
        secrets: mapOf(15, 'SECRET_OF_THE_SHOP', (index) => ecs.Secret.fromSecretsManager(secret(index))),
      });
    };
    return [workload('web'), workload('worker')];
  });

  it('fit into the spec', () => {
    const template = Template.fromStack(stack);
    expect(messages(stack).filter((one) => /The spec|no workload can use/.test(one))).toEqual([]);
    expect(specOf(template)).not.toContain('OF_THE_SHOP');
    expect(stored(template).map((text) => text.match(/OF_THE_SHOP/g)?.length)).toEqual([50, 50]);
    // No request for a deletion can reach the function of an earlier release.
    template.allResources('Custom::SynktiVariables', { DeletionPolicy: 'Retain' });
  });

  it("fit into IAM's limits for policies", () => {
    const template = Template.fromStack(stack);
    const { Resources } = template.toJSON();
    const documents = (type: string): string[] =>
      Object.values(template.findResources(type))
        .filter(({ Properties }) => JSON.stringify(Properties.Roles).includes('NodeRole'))
        .map(({ Properties }) => JSON.stringify(fill(Properties.PolicyDocument, Resources)));
    const [inline, managed] = [documents('AWS::IAM::Policy').join(''), documents('AWS::IAM::ManagedPolicy')];
    expect(inline.length).toBeLessThan(10_240);
    expect(Math.max(...managed.map(({ length }) => length))).toBeLessThan(6_144);
    expect(new Set([inline, ...managed].join().match(/production\/shop\/\w+/g)).size).toBe(30);
  });
});

it('lets the nodes decrypt secrets that share a policy', () => {
  const stack = stackWith((scope) => {
    const encryptionKey = new kms.Key(scope, 'Key');
    const secret = (index: number) => new secretsmanager.Secret(scope, `S${index}`, index < 8 ? {} : { encryptionKey });
    return [
      Workload.container({ image, secrets: mapOf(9, 'S', (index) => ecs.Secret.fromSecretsManager(secret(index))) }),
    ];
  });
  expect(JSON.stringify(Template.fromStack(stack).findResources('AWS::KMS::Key'))).toMatch(/kms:Decrypt.*WebNodeRole/);
});

it('keeps a few variables in the spec', () => {
  const template = Template.fromStack(stackWith(() => [Workload.container({ image, environment: { MODE: 'fast' } })]));
  expect([stored(template), specOf(template)]).toEqual([[], expect.stringContaining('MODE')]);
});

describe('variables near the limit of the spec', () => {
  const withText = (name: string, length: number): Workload =>
    Workload.container({ name, image, environment: { TEXT: 'x'.repeat(length) } });
  const sizeComplaints = (stack: Stack): string[] => messages(stack).filter((one) => one.includes('The spec'));

  it('stay in the spec while it fits, where agents of earlier releases find them', () => {
    const stack = stackWith(() => [withText('web', 3_150), withText('worker', 3_150)]);
    const { Resources } = Template.fromStack(stack).toJSON();
    const [, { Properties }] = JSON.parse(specOf(Template.fromStack(stack)));
    const { workloads } = JSON.parse(deployed(Properties.Value, Resources));
    const environment = { TEXT: 'x'.repeat(3_150) };
    expect(workloads).toMatchObject([{ environment }, { environment }]);
    expect(JSON.stringify(Resources)).not.toMatch(/SynktiVariables|variablesDigest|variables\/\*/);
    expect(sizeComplaints(stack)).toEqual([]);
  });

  it('move exactly when the validation would refuse the spec', () => {
    const refused = sizeComplaints(stackWith(() => [Workload.container({ image, args: ['x'.repeat(9_000)] })])).join();
    // `"environment":{"TEXT":""}` is 14 characters longer than `"args":[""]`.
    const longest = 9_000 - (Number(/about (\d+)/.exec(refused)?.[1]) - 8_192) - 14;
    const outcomes = [longest, longest + 1].map((length) => {
      const stack = stackWith(() => [withText('main', length)]);
      const errors = sizeComplaints(stack).filter((one) => one.startsWith('error'));
      return [stored(Template.fromStack(stack)).length, errors];
    });
    expect(outcomes).toEqual([
      [0, []],
      [1, []],
    ]);
  });

  it('move if a later workload needs their room, unless their digest is longer', () => {
    const later = Workload.container({
      name: 'later',
      image,
      args: ['y'.repeat(5_000)],
      environment: { MODE: 'fast' },
    });
    const stack = stackWith(() => [withText('web', 2_900), later]);
    const template = Template.fromStack(stack);
    expect([stored(template), sizeComplaints(stack)]).toEqual([[expect.stringContaining('TEXT=x')], []]);
    expect(specOf(template)).toContain('MODE');
  });

  it("count a lazy value with its length at synth, and get a resource that the user's aspects visit", () => {
    const environment = { TEXT: Lazy.string({ produce: () => 'x'.repeat(9_000) }) };
    const stack = stackWith(() => [Workload.container({ image, environment })]);
    Aspects.of(stack).add({ visit: (node) => CfnResource.isCfnResource(node) && node.addMetadata('Visited', true) });
    expect(stored(Template.fromStack(stack))).toEqual([expect.stringContaining('Visited')]);
  });
});

it('hides an SSM parameter from nodes of earlier releases, and keeps the settings of tasks', () => {
  const stack = stackWith((scope) => {
    const parameter = ssm.StringParameter.fromSecureStringParameterAttributes(scope, 'P', {
      parameterName: '/shop/key',
    });
    return [Workload.tasks({ python: '3.12', secrets: { KEY: ecs.Secret.fromSsmParameter(parameter) } })];
  });
  const template = Template.fromStack(stack);
  expect(stored(template)).toEqual([expect.stringContaining(':parameter/shop/key')]);
  expect(specOf(template)).toContain('SYNKTI_PYTHON');
  expect(specOf(template)).not.toContain('shop/key');
  expect(JSON.stringify(template.findResources('AWS::IAM::Policy'))).toMatch(
    /ssm:GetParameter".*:parameter\/shop\/key/,
  );
});

it('keeps a parameter of the template in the spec, where agents of earlier releases find it', () => {
  const stack = stackWith((scope) => [
    Workload.container({ image, environment: { STAGE: new CfnParameter(scope, 'Stage').valueAsString } }),
  ]);
  expect(stored(Template.fromStack(stack))).toEqual([]);
});

it('resolves a lazy variable and a lazy image only at synth', () => {
  let value = 'early';
  const lazy = (prefix: string) => Lazy.string({ produce: () => `${prefix}${value}` });
  const stack = stackWith(() => [Workload.container({ image: lazy('shop:'), environment: { HOST: lazy('host-') } })]);
  value = 'late';
  const spec = specOf(Template.fromStack(stack));
  expect([spec.includes('shop:late'), spec.includes('host-late')]).toEqual([true, true]);
});

describe('the size of the spec', () => {
  const said = (argsIn: (stack: Stack) => string[]): string =>
    messages(stackWith((scope) => [Workload.container({ image, args: argsIn(scope) })]))
      .filter((one) => one.includes('The spec'))
      .join();

  it('counts a token as the ARN that it can be', () => {
    const arns = (scope: Stack) =>
      Object.values(mapOf(70, '', (i) => new secretsmanager.Secret(scope, `S${i}`).secretArn));
    expect(said(arns)).toMatch(/^info: The spec has about 1\d{4} characters/);
  });

  it('loses the defaults of a deployment before it becomes an error', () => {
    const outcomes = Array.from({ length: 14 }, (_, step) => said(() => ['x'.repeat(6_700 + 80 * step)]));
    const kinds = outcomes.map((text) => (/^error/.test(text) ? 'error' : /no room/.test(text) ? 'off' : 'on'));
    expect([...new Set(kinds)]).toEqual(['on', 'off', 'error']);
  });

  it('is an error only if it cannot fit', () => {
    const length = Number(/about (\d+)/.exec(said(() => ['x'.repeat(9_000)]))?.[1]) - 9_000;
    expect(said(() => ['x'.repeat(8_192)])).toMatch(/^error: .*at most 8192/);
    expect(said(() => ['x'.repeat(8_192 - length + 100)])).toMatch(/^info: .*synkti scale/);
  });

  it('gets advice if only long values would exceed the limit', () => {
    const parameters = (maxLength?: number) => (scope: Stack) =>
      ['A', 'B'].map((id) => new CfnParameter(scope, id, maxLength === undefined ? {} : { maxLength }).valueAsString);
    expect(said(parameters())).toMatch(/^info: .*fails above 8192/);
    expect(said(parameters(100))).toBe('');
  });
});
