import {
  Annotations,
  aws_certificatemanager as acm,
  Duration,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  SecretValue,
  Size,
  type Stack,
  Validations,
} from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { AnswerRelay, LoadBalancing, SynktiCluster, Workload } from '../../../lib/index.ts';
import { newStack, quickly } from '../synth.ts';

const vllm = (more: object = {}) => Workload.vllm({ model: 'Qwen/Qwen3-8B', ...more });
const openAi = (image: string, more: object = {}) => Workload.openAi({ image, gpuMemory: Size.gibibytes(20), ...more });
const SCRIPT = { args: ['sh', '-c', 'exec serve --api-key "$KEY"'] };
const KEY = { environment: { VLLM_API_KEY: 'key' } };
const PUBLIC = LoadBalancing.ownBalancer({ internetFacing: true });
const hosts = [elbv2.ListenerCondition.hostHeaders(['llm.example.com'])];

type Balancing = (stack: Stack, vpc: ec2.IVpc) => LoadBalancing;

function errorsOf(build: (stack: Stack, vpc: ec2.IVpc) => unknown): string {
  const { stack, vpc } = newStack();
  quickly(() => build(stack, vpc));
  Template.fromStack(stack);
  const entries = stack.node.findAll().flatMap(({ node }) => node.metadata);
  return entries.flatMap(({ type, data }) => (type === 'aws:cdk:error' ? data : [])).join();
}

const direct = (workload: Workload, balancing: Balancing = () => PUBLIC) =>
  errorsOf((stack, vpc) => new SynktiCluster(stack, 'Model', { vpc, workload, loadBalancing: balancing(stack, vpc) }));

function listenerIn(stack: Stack, vpc: ec2.IVpc, internetFacing = true): elbv2.ApplicationListener {
  const certificates = [acm.Certificate.fromCertificateArn(stack, 'Tls', 'arn:aws:acm:eu-west-1:1:certificate/x')];
  const balancer = new elbv2.ApplicationLoadBalancer(stack, 'Shared', { vpc, internetFacing });
  return balancer.addListener('Https', {
    port: 443,
    certificates,
    defaultAction: elbv2.ListenerAction.fixedResponse(404),
  });
}

const withLogin = (targets: readonly unknown[]): elbv2.ListenerAction =>
  elbv2.ListenerAction.authenticateOidc({
    authorizationEndpoint: 'a',
    issuer: 'i',
    tokenEndpoint: 't',
    userInfoEndpoint: 'u',
    clientId: 'c',
    clientSecret: SecretValue.secretsManager('login'),
    next: elbv2.ListenerAction.forward(targets as elbv2.ApplicationTargetGroup[]),
  });

const ownGroup =
  (
    conditions: elbv2.ListenerCondition[],
    action = (targets: never[]) => elbv2.ListenerAction.forward(targets),
  ): Balancing =>
  (stack, vpc) => {
    const targets = new elbv2.ApplicationTargetGroup(stack, 'Own', {
      deregistrationDelay: Duration.seconds(115),
      vpc,
      port: 80,
      targetType: elbv2.TargetType.INSTANCE,
    });
    listenerIn(stack, vpc).addAction('Model', { priority: 1, conditions, action: action([targets as never]) });
    return LoadBalancing.targetGroup(targets);
  };

describe('a model on the internet', () => {
  it.each([
    ['vLLM', vllm(), true],
    ['an empty variable', vllm({ environment: { VLLM_API_KEY: '' } }), true],
    ['an empty flag', vllm({ args: ['--api-key', '', '--seed=1'] }), true],
    ['a key for another service', openAi('tgi:1', { environment: { WANDB_API_KEY: 'key' } }), true],
    ['a variable that SGLang ignores', openAi('lmsysorg/sglang:1', KEY), true],
    ['a variable', vllm(KEY), false],
    ["another server's variable for vLLM", openAi('vllm/vllm-openai:1', { environment: { API_KEY: 'key' } }), true],
    ['the variable of llama.cpp', openAi('llama.cpp:1', { environment: { LLAMA_API_KEY: 'key' } }), false],
    ["TGI's variable for llama.cpp", openAi('ggml-org/llama.cpp:1', { environment: { API_KEY: 'key' } }), true],
    ["TGI's variable for an unknown server", openAi('mirror/engine:1', { environment: { API_KEY: 'key' } }), true],
    ['the variable of TGI', openAi('text-generation-inference:3', { environment: { API_KEY: 'key' } }), false],
    ['a plain container of vLLM', Workload.container({ image: 'vllm/vllm-openai:1', port: 8000 }), true],
    ['a client of vLLM', Workload.container({ image: 'vllm-chat:1', port: 8000, args: ['http://vllm:80'] }), false],
    ['a flag in a script', openAi('lmsysorg/sglang:1', { ...SCRIPT, environment: { KEY: 'key' } }), false],
    ['a variable without a shell', openAi('sglang:1', { args: ['--api-key', '$K'], environment: { K: 'key' } }), true],
    ['a flag in a script without its variable', openAi('lmsysorg/sglang:1', SCRIPT), true],
  ])('needs a key: %s', (_, workload, fails) => {
    expect(direct(workload)).toMatch(fails ? /has no API key/ : /^$/);
  });

  const rule =
    (isPublic: boolean): Balancing =>
    (stack, vpc) =>
      LoadBalancing.listener(listenerIn(stack, vpc, isPublic), { priority: 1, conditions: hosts });
  const network: Balancing = (stack, vpc) => {
    const targets = new elbv2.NetworkTargetGroup(stack, 'Own', {
      vpc,
      port: 80,
      targetType: elbv2.TargetType.INSTANCE,
    });
    const balancer = new elbv2.NetworkLoadBalancer(stack, 'Shared', { vpc, internetFacing: true });
    balancer.addListener('Tcp', { port: 80, defaultTargetGroups: [targets] });
    return LoadBalancing.targetGroup(targets);
  };

  const importedListener =
    (options = {}): Balancing =>
    (stack) => {
      const listener = elbv2.ApplicationListener.fromApplicationListenerAttributes(stack, 'Listener', {
        listenerArn: 'arn:aws:elasticloadbalancing:eu-west-1:111122223333:listener/app/shared/1234/5678',
        securityGroup: ec2.SecurityGroup.fromSecurityGroupId(stack, 'Group', 'sg-1'),
      });
      return LoadBalancing.listener(listener, { priority: 1, conditions: hosts, ...options });
    };
  const importedGroup =
    (options = {}): Balancing =>
    (stack) => {
      const targetGroupArn = 'arn:aws:elasticloadbalancing:eu-west-1:111122223333:targetgroup/models/1234';
      const targets = elbv2.ApplicationTargetGroup.fromTargetGroupAttributes(stack, 'Own', { targetGroupArn });
      return LoadBalancing.targetGroup(targets, options);
    };
  const paths = (...patterns: string[]) => ownGroup([elbv2.ListenerCondition.pathPatterns(patterns)]);
  const INTERNAL = { internetFacing: false };

  it.each<[string, Workload, Balancing, RegExp]>([
    ['an imported listener', vllm(), importedListener(), /cannot see .* has no API key/],
    ['an imported listener, with a key', vllm(KEY), importedListener(), /^$/],
    ['an imported internal listener', vllm(), importedListener(INTERNAL), /^$/],
    ['an imported public listener', vllm(), importedListener({ internetFacing: true }), /^Anyone .* has no API key/],
    ['an imported target group', vllm(KEY), importedGroup(), /cannot see .* protects only/],
    ['an imported internal target group', vllm(), importedGroup(INTERNAL), /^$/],
    ["the own load balancer, with vLLM's image", openAi('vllm/vllm-openai:1', KEY), () => PUBLIC, /protects only/],
    ["the own load balancer, with vLLM's variable", openAi('mirror/engine:1', KEY), () => PUBLIC, /protects only/],
    ['a rule for a path without a key', vllm(KEY), paths('/v1/*', '/health', '/score'), /can get \/score\./],
    ['a public listener', vllm(), rule(true), /has no API key/],
    ['a public listener, with a key', vllm(KEY), rule(true), /^$/],
    ['an internal listener', vllm(), rule(false), /^$/],
    ["the app's target group", vllm(), ownGroup(hosts), /has no API key/],
    ['a Network Load Balancer', vllm(), network, /has no API key/],
    ['a login', vllm(), ownGroup(hosts, withLogin), /^$/],
    ['all paths, with a key', vllm(KEY), ownGroup(hosts), /protects only \/v1/],
    ['the protected paths', vllm(KEY), ownGroup([elbv2.ListenerCondition.pathPatterns(['/v1/*'])]), /^$/],
  ])('is found behind %s', (_, workload, balancing, error) => expect(direct(workload, balancing)).toMatch(error));

  it.each<[string, (cluster: SynktiCluster, stack: Stack) => unknown]>([
    ['a login', ({ listener, targetGroups }) => listener?.addAction('Login', { action: withLogin(targetGroups) })],
    ['an acknowledgement', (cluster) => Annotations.of(cluster).acknowledgeWarning('synkti:publicModel')],
    ["the stack's acknowledgement", (_, stack) => Annotations.of(stack).acknowledgeInfo('synkti:publicModel')],
    ['a validation', (cluster) => Validations.of(cluster).acknowledge({ id: 'synkti:publicModel', reason: 'A demo' })],
  ])('needs no key with %s that the app adds later', (_, add) => {
    const build = (stack: Stack, vpc: ec2.IVpc) =>
      add(new SynktiCluster(stack, 'Model', { vpc, workload: vllm(), loadBalancing: PUBLIC }), stack);
    expect(errorsOf(build)).toBe('');
  });

  it.each([
    ['vLLM', vllm(), true],
    ['a plain container', Workload.container({ image: 'engine:1', port: 8000 }), true],
    ['a key', vllm(KEY), false],
  ])('needs a key behind a relay: %s', (_, workload, fails) => {
    const build = (stack: Stack, vpc: ec2.IVpc) =>
      new AnswerRelay(stack, 'Relay', {
        cluster: new SynktiCluster(stack, 'Model', { vpc, workload }),
        loadBalancing: PUBLIC,
      });
    expect(errorsOf(build)).toMatch(fails ? /has no API key/ : /^$/);
  });
});
