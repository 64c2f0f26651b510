/** What the synth adds to a model behind a relay, and its advice on models. */
import { aws_ec2 as ec2, aws_elasticloadbalancingv2 as elbv2, Size, type Stack } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import {
  AnswerRelay,
  LoadBalancing,
  SynktiCluster,
  type SynktiClusterProps,
  type VllmOptions,
  Workload,
} from '../../lib/index.ts';
import { messages, newStack, quickly } from './synth.ts';

const FLAG = '--enable-scale-out';
const model = 'Qwen/Qwen3-8B';
type Props = (stack: Stack, vpc: ec2.IVpc) => Partial<SynktiClusterProps>;

function deploy(options: Partial<VllmOptions>, props: Props = () => ({}), hasRelay = false) {
  return quickly(() => {
    const { stack, vpc } = newStack();
    const workload = Workload.vllm({ model, ...options });
    const cluster = new SynktiCluster(stack, 'Model', { vpc, workload, ...props(stack, vpc) });
    if (hasRelay) new AnswerRelay(stack, 'Relay', { cluster, enginesUrl: 'http://llm.internal' }).node.validate();
    const said = messages(stack);
    return {
      spec: JSON.stringify(stack.resolve(Reflect.get(cluster.specParameter.node.defaultChild ?? {}, 'value'))),
      about: (id: string) => said.filter((message) => message.includes(`synkti:${id}`)).join('\n'),
    };
  });
}

describe('the flag for tool calls', () => {
  const listener =
    (internetFacing: boolean): Props =>
    (stack, vpc) => {
      const defaultAction = elbv2.ListenerAction.fixedResponse(404);
      const shared = new elbv2.ApplicationLoadBalancer(stack, 'Shared', { vpc, internetFacing });
      const rule = { priority: 1, conditions: [elbv2.ListenerCondition.hostHeaders(['llm.example.com'])] };
      return { loadBalancing: LoadBalancing.listener(shared.addListener('Http', { port: 80, defaultAction }), rule) };
    };
  const unknown: Props = () => ({ loadBalancing: LoadBalancing.none() });
  const environment = { VLLM_API_KEY: 'key' };

  it('is absent without a relay', () => expect(deploy({}).spec).not.toContain(FLAG));

  it.each<[string, Partial<VllmOptions>, Props?]>([
    ['the default image', {}],
    ['a mirror of a later one', { image: 'mirror.example.com/vllm/vllm-openai:v1.0.0-cu130' }],
    ['an internal listener', { environment }, listener(false)],
    ['an app that has it already', { args: [FLAG] }],
  ])('is set once for %s', (_, options, props) => {
    const { spec, about } = deploy(options, props, true);
    expect(spec.split(FLAG)).toHaveLength(2);
    expect(about('toolCalls')).toBe('');
  });

  it.each<[string, Partial<VllmOptions>, RegExp, Props?]>([
    ['an older image', { image: 'vllm/vllm-openai:v0.9.2' }, /^info: .*Use a newer image/],
    ['an unknown image', { image: 'example.com/model:v2.0.0' }, /^info: .*is unknown.*add --enable-scale-out/],
    ['an app that turns it off', { args: ['--no-enable-scale-out'] }, /^$/],
    ['a public listener', {}, /^info: .*make only the relay public/, listener(true)],
    [
      'a public load balancer',
      {},
      /^info: .*make only the relay public/,
      () => ({ loadBalancing: LoadBalancing.ownBalancer({ internetFacing: true }) }),
    ],
    [
      'a key behind an unknown load balancer',
      { environment },
      /^info: .*is internal, set internetFacing: false/,
      unknown,
    ],
  ])('is absent for %s', (_, options, advice, props) => {
    const { spec, about } = deploy(options, props, true);
    expect(spec).toContain('--max-model-len=auto');
    expect(spec).not.toContain(FLAG);
    expect(about('toolCalls')).toMatch(advice);
  });
});

it('counts requests at /load only if vLLM has no metrics', () => {
  expect(deploy({ args: ['--disable-log-stats'] }).spec).toContain('/load');
});

it.each<[string[], string[], boolean]>([
  [[], [], true],
  [['g5.xlarge', 'g6e.xlarge'], [], true],
  [['g5.xlarge', 'g6e.xlarge'], ['--max-model-len=8192', '--max_model_len', '-1'], true],
  [['g5.xlarge', 'g6e.xlarge'], ['--max-model-len', '8192'], false],
  [['g5.xlarge', 'g6.2xlarge'], [], false],
])('the types %j with the args %j can differ in their contexts: %s', (types, args, differs) => {
  const capacity = types.length === 0 ? {} : { instanceTypes: types.map((name) => new ec2.InstanceType(name)) };
  const { about } = deploy({ args }, () => ({ capacity }));
  expect(about('contextLength')).toMatch(differs ? /^info: .*add --max-model-len=N to args/ : /^$/);
});

describe('4-bit weights', () => {
  it('get an info message, and the same instance types as before', () => {
    const { spec, about } = deploy({ model: 'openai/gpt-oss-20b' });
    expect(about('fourBitWeights')).toMatch(/^info: .*estimated 47 GiB.*gpuMemory: Size.gibibytes\(16\)/);
    expect(spec).toContain(String(47 * 1_024));
  });

  it.each<[Partial<VllmOptions>, number?]>([
    [{ model: 'openai/gpt-oss-120b' }, 76],
    [{ model: 'openai/gpt-oss-safeguard-20b' }, 16],
    [{ model: 'org/Llama-3.3-70B-W4A8' }, 49],
    [{ model: 'org/Llama-3.3-70B-nf4' }, 49],
    [{ args: ['--quantization', 'awq_marlin'] }, 6],
    [{ model: 'unsloth/gpt-oss-20b-BF16' }],
    [{ model: 'Qwen/Qwen2.5-32B-Instruct-AWQ', args: ['--quantization=awq'] }],
    [{ model: 'openai/gpt-oss-20b', gpuMemory: Size.gibibytes(40) }],
    [{ model: 'Qwen/Qwen3-4B' }],
  ])('of %j need %s GiB', (options, gibibytes) => {
    const advised = /gibibytes\((\d+)\)/.exec(Workload.vllm({ model, ...options })._findings.join())?.[1];
    expect(advised && Number(advised)).toBe(gibibytes);
  });
});
