import { planDrain } from '@synkti/core/drain/plan';
import { readTypeRequirements } from '@synkti/core/sizes/allowed-types';
import { parseSpec } from '@synkti/core/spec/parse';
import type { ContainerWorkload, Spec } from '@synkti/core/spec/spec';
import {
  aws_ec2 as ec2,
  aws_ecs as ecs,
  Size,
  type Stack,
  aws_s3 as s3,
  aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { ModelWeights, SynktiCluster, type SynktiClusterProps, type VllmOptions, Workload } from '../../lib/index.ts';
import { gpuMemoryMiB } from '../../lib/validation/gpu-memory.ts';
import { estimatedMemory, hubModelOf } from '../../lib/vllm.ts';
import { deployed } from './resolve.ts';
import { complaints, newStack, WEB } from './synth.ts';

interface Deployed {
  readonly stack: Stack;
  readonly template: Template;
  readonly spec: Spec;
  readonly workload: ContainerWorkload;
}

function deploy(workload: (stack: Stack) => Workload, props: Partial<SynktiClusterProps> = {}): Deployed {
  const { stack, vpc } = newStack();
  new SynktiCluster(stack, 'Model', { vpc, workload: workload(stack), clusterName: 'llm', ...props });
  const template = Template.fromStack(stack);
  const { Resources } = template.toJSON();
  const [parameter] = Object.values(template.findResources('AWS::SSM::Parameter', { Properties: { Name: SPEC } }));
  const parsed = parseSpec(deployed(parameter?.Properties.Value, Resources));
  if (!parsed.ok) throw new Error(parsed.error);
  return { stack, template, spec: parsed.value, workload: parsed.value.workloads[0] as ContainerWorkload };
}

const SPEC = '/synkti/llm/spec';
const model = 'meta-llama/Llama-3.1-8B-Instruct';
const vllm = (options: Partial<VllmOptions> = {}, props?: Partial<SynktiClusterProps>): Deployed =>
  deploy(() => Workload.vllm({ model, ...options }), props);

describe('Workload.vllm', () => {
  const { stack, template, spec, workload } = vllm();

  it('needs only the name of the model', () => {
    expect(complaints(stack)).toEqual([]);
    expect(workload).toMatchObject({
      image: 'vllm/vllm-openai:v0.32.0',
      gpus: -1,
      port: 8000,
      health: { path: '/health' },
      inFlightPath: '/metrics',
      shmSizeMiB: 8_192,
    });
    expect(workload.args).toEqual([
      model,
      `--served-model-name=${model}`,
      '--port=8000',
      '--tensor-parallel-size=$(SYNKTI_GPUS)',
      '--max-model-len=auto',
      '--enable-server-load-tracking',
      '--shutdown-timeout=8',
    ]);
    expect(workload.environment).toMatchObject({
      VLLM_ENGINE_READY_TIMEOUT_S: '1200',
      VLLM_HTTP_TIMEOUT_KEEP_ALIVE: '4100',
    });
    expect(spec.policy.bootTimeoutMs).toBe(1_260_000);
  });

  it('selects instance types by GPU memory', () => {
    const { Resources } = template.toJSON();
    const [request] = Object.values(template.findResources('Custom::SynktiInstanceTypes'));
    const parsed = readTypeRequirements(deployed(request?.Properties.Requirements, Resources));
    expect(parsed).toMatchObject({
      ok: true,
      value: { acceleratorMemoryMiB: 19 * 1_024, accelerators: { min: 1, max: null }, acceleratorTypes: ['gpu'] },
    });
    const volumes = Match.arrayWith([Match.objectLike({ Ebs: Match.objectLike({ VolumeSize: 169 }) })]);
    template.hasResourceProperties('AWS::EC2::LaunchTemplate', {
      LaunchTemplateData: { BlockDeviceMappings: volumes },
    });
  });

  it('lets answers use the whole interruption notice, and ten minutes of a planned drain', () => {
    const { inFlightUntil } = planDrain(120_000, spec.policy, workload.stopTimeoutMs);
    expect(inFlightUntil).toBeGreaterThanOrEqual(100_000);
    const attribute = (Key: string, Value: string) => Match.arrayWith([{ Key, Value }]);
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::TargetGroup', {
      TargetGroupAttributes: attribute('deregistration_delay.timeout_seconds', '600'),
    });
    expect(spec.policy).toMatchObject({ drainMs: 600_000, hurriedDrainMs: 120_000 });
    // An answer without streaming is silent until its end.
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::LoadBalancer', {
      LoadBalancerAttributes: attribute('idle_timeout.timeout_seconds', '600'),
    });
  });

  it('streams weights from a bucket with credentials that allow nothing else', () => {
    const weights = (scope: Stack) =>
      ModelWeights.bucket(s3.Bucket.fromBucketName(scope, 'Models', 'models'), '/llama/');
    const streamed = deploy((scope) => Workload.vllm({ model, weights: weights(scope) }));
    expect(complaints(streamed.stack)).toEqual([]);
    expect(streamed.workload.args[0]).toBe('s3://models/llama');
    expect(streamed.workload.args).toContain('--load-format=runai_streamer');
    expect(streamed.workload.roleArn).toBe('arn:aws:iam::111122223333:role/test');
    const roles = streamed.template.findResources('AWS::IAM::Role', {
      Properties: { Description: 'Permissions of the container main' },
    });
    const [role] = Object.values(roles);
    const actions = role?.Properties.Policies.flatMap(
      ({ PolicyDocument }: { PolicyDocument: { Statement: { Action: string }[] } }) =>
        PolicyDocument.Statement.map(({ Action }) => Action),
    );
    expect(actions).toEqual(['s3:GetObject', 's3:ListBucket']);
  });

  it('reads a Hugging Face token on the node', () => {
    const { template: withToken, workload: loaded } = deploy((scope) => {
      const token = new secretsmanager.Secret(scope, 'Token');
      return Workload.vllm({ model, weights: ModelWeights.huggingFace(token) });
    });
    expect(loaded.secrets).toEqual({ HF_TOKEN: expect.stringContaining(':secret:test-AbCdEf') });
    withToken.hasResourceProperties('AWS::IAM::Policy', {
      PolicyDocument: {
        Statement: Match.arrayWith([Match.objectLike({ Resource: { Ref: Match.stringLikeRegexp('^Token') } })]),
      },
    });
  });

  it('uses the last value of an option', () => {
    const { workload: changed } = vllm({
      args: ['--max-model-len=8192'],
      environment: { VLLM_LOGGING_LEVEL: 'DEBUG' },
    });
    expect(changed.args.at(-1)).toBe('--max-model-len=8192');
    expect(changed.environment).toMatchObject({ VLLM_LOGGING_LEVEL: 'DEBUG', VLLM_HTTP_TIMEOUT_KEEP_ALIVE: '4100' });
  });

  it.each([
    ['a model without a size', { model: 'deepseek-ai/DeepSeek-R1' }, {}, /requires GPUs.*Set the workload's gpuMemory/],
    [
      'a model that fits no type',
      { model: 'meta-llama/Llama-3.3-70B-Instruct' },
      { capacity: { instanceTypes: ['g5.xlarge', 'g6e.12xlarge'].map((name) => new ec2.InstanceType(name)) } },
      /error: .*needs 163 GiB of GPU memory, but g5.xlarge has 22.3 GiB. Use larger/,
    ],
  ])('reports %s', (_what, options, props, message) => {
    expect(complaints(vllm(options, props).stack).join('\n')).toMatch(message);
  });
});

it.each([
  [model, 19],
  ['meta-llama/Llama-3.3-70B-Instruct', 163],
  ['Qwen/Qwen3-30B-A3B', 70],
  ['Qwen/Qwen2.5-0.5B', 2],
  ['RedHatAI/Llama-3.3-70B-Instruct-FP8-dynamic', 82],
  ['Qwen/Qwen2.5-32B-Instruct-AWQ', 23],
  ['mistralai/Mixtral-8x7B-Instruct-v0.1', 131],
  ['meta-llama/Llama-4-Scout-17B-16E-Instruct', undefined],
  ['deepseek-ai/DeepSeek-R1', undefined],
])('estimates the GPU memory of %s', (name, gibibytes) => {
  expect(estimatedMemory(name)?.toGibibytes()).toBe(gibibytes);
});

it.each([
  ['g5.xlarge', 22_888],
  ['g6e.12xlarge', 183_104],
  ['g7e.12xlarge', 196_608],
  ['p4d.24xlarge', 327_680],
  ['p5.48xlarge', 655_360],
  ['m7i.large', undefined],
])('knows the GPU memory of %s', (type, mebibytes) => {
  expect(gpuMemoryMiB(type)).toBe(mebibytes);
});

describe('Workload.openAi', () => {
  const image = 'lmsysorg/sglang:v0.5.6';

  it('has the settings of a language model server', () => {
    const { stack, workload } = deploy(() => Workload.openAi({ image, gpuMemory: Size.gibibytes(20) }));
    expect(complaints(stack)).toEqual([]);
    expect(workload).toMatchObject({ gpus: -1, port: 8000, health: { path: '/health' }, inFlightPath: '/metrics' });
  });

  it('runs without GPUs', () => {
    const { stack, workload } = deploy(() => Workload.openAi({ image: 'ghcr.io/ggml-org/llama.cpp:server', port: 80 }));
    expect(complaints(stack)).toEqual([]);
    expect(workload).toMatchObject({ gpus: 0, port: 80 });
  });
});

describe('containers', () => {
  it('with a well-known image need a health check', () => {
    const images: readonly (readonly [string, string])[] = [
      ['vllm/vllm-openai:v0.32.0', '/health'],
      ['public.ecr.aws/deep-learning-containers/vllm:server-cuda', '/health'],
      ['nvcr.io/nvidia/tritonserver:25.01-py3', '/v2/health/ready'],
    ];
    const { stack, vpc } = newStack();
    const [first, ...others] = images.map(([image], i) => Workload.container({ image, name: `w${i}`, port: 8000 + i }));
    const cluster = new SynktiCluster(stack, 'Model', { vpc, workload: first ?? WEB });
    for (const workload of others) cluster.addWorkload(workload);
    expect(complaints(stack)).toEqual(
      images.map(([, path]) => expect.stringContaining(`Set healthCheck: { path: '${path}' }`)),
    );
  });

  it('report a load page that always returns 0', () => {
    const options = { image: 'vllm/vllm-openai:v0.32.0', port: 8000, healthCheck: { path: '/health' } };
    const { stack } = deploy(() => Workload.container({ ...options, inFlightPath: '/load' }));
    expect(complaints(stack)).toEqual([expect.stringContaining('Add --enable-server-load-tracking to args')]);
    const args = ['--enable_server_load_tracking'];
    expect(complaints(deploy(() => Workload.container({ ...options, inFlightPath: '/load', args })).stack)).toEqual([]);
  });

  it('leave out an argument that a condition has made undefined', () => {
    const { stack, vpc } = newStack();
    const secrets = { KEY: ecs.Secret.fromSecretsManager(new secretsmanager.Secret(stack, 'Key')) };
    const args = [undefined, '--enable-server-load-tracking'] as string[];
    const server = { image: 'vllm/vllm-openai:v0.32.0', port: 8000, healthCheck: { path: '/health' } };
    const workload = Workload.container({ ...server, inFlightPath: '/load', args, secrets });
    new SynktiCluster(stack, 'Cluster', { vpc, workload });
    expect(complaints(stack)).toEqual([]);
  });

  it('reject secrets in arguments, which the list of processes shows', () => {
    const { stack, vpc } = newStack();
    const secrets = { KEY: ecs.Secret.fromSecretsManager(new secretsmanager.Secret(stack, 'Key')) };
    const workload = Workload.container({ image: 'x', args: ['--key=$(KEY)'], secrets });
    new SynktiCluster(stack, 'Cluster', { vpc, workload });
    expect(complaints(stack).join()).toContain('args contain the secret KEY');
  });
});

it.each([
  [['Qwen/Qwen3-8B'], 'main'],
  [['Qwen/Qwen3-8B', '--revision', 'v2'], 'v2'],
  [['Qwen/Qwen3-8B', '--tokenizer=other/model', '--tokenizer-revision=main'], 'main'],
  [['Qwen/Qwen3-8B', '--tokenizer=other/model'], undefined],
  [['Qwen/Qwen3-8B', `--revision=${'a'.repeat(40)}`], undefined],
  [['s3://models/qwen'], undefined],
  [['/models/qwen'], undefined],
])('with %j, nodes record the commit of the branch %s', (args, branch) => {
  expect(hubModelOf(args)?.branch).toBe(branch);
});
