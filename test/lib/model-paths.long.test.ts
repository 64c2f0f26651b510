/** A public listener forwards to vLLM only the paths that its API key protects. */
import {
  aws_certificatemanager as acm,
  CfnParameter,
  aws_cognito as cognito,
  Duration,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  aws_elasticloadbalancingv2_actions as elbv2Actions,
  SecretValue,
  type Stack,
} from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster, Workload } from '../../lib/index.ts';
import { complaints, messages, newStack, synth } from './synth.ts';

const model = 'Qwen/Qwen3-8B';
const WITH_KEY = Workload.vllm({ model, environment: { VLLM_API_KEY: 'key' } });
const { hostHeaders, pathPatterns } = elbv2.ListenerCondition;
const RULE = 'AWS::ElasticLoadBalancingV2::ListenerRule';

interface Rule {
  readonly Priority: number;
  readonly Conditions: readonly { readonly PathPatternConfig?: { readonly Values: readonly string[] } }[];
  readonly Actions: readonly {
    readonly Type: string;
    readonly FixedResponseConfig?: { readonly StatusCode: string };
  }[];
}

/** One line for each rule, in the order of their evaluation. */
const rulesOf = (stack: Stack): string[] =>
  Object.values(Template.fromStack(stack).findResources(RULE))
    .map(({ Properties }) => Properties as Rule)
    .sort((a, b) => a.Priority - b.Priority)
    .map(({ Conditions, Actions }) => {
      const paths = Conditions.flatMap(({ PathPatternConfig }) => PathPatternConfig?.Values ?? []);
      return `${paths.join(' ')} -> ${Actions.map((one) => one.FixedResponseConfig?.StatusCode ?? one.Type).join(' ')}`;
    });

describe("the cluster's own load balancer", () => {
  const loadBalancing = LoadBalancing.ownBalancer({ internetFacing: true });

  it('rejects other paths, and an update creates that rule last', () => {
    const { stack, template } = synth({ workload: WITH_KEY, loadBalancing });
    expect(rulesOf(stack)).toEqual(['/v1/* -> forward', '* -> 404']);
    const [forward] = Object.keys(template.findResources(RULE, { Properties: { Priority: 49_999 } }));
    template.hasResource(RULE, { Properties: { Priority: 50_000 }, DependsOn: Match.arrayWith([forward]) });
    expect(messages(stack).join()).not.toContain('API key');
  });

  it('has these rules on its HTTPS listener', () => {
    const { stack, vpc } = newStack();
    const certificates = [
      acm.Certificate.fromCertificateArn(stack, 'Tls', 'arn:aws:acm:eu-west-1:111122223333:certificate/1'),
    ];
    const secure = LoadBalancing.ownBalancer({ internetFacing: true, certificates });
    const { listener } = new SynktiCluster(stack, 'Model', { vpc, workload: WITH_KEY, loadBalancing: secure });
    const Properties = { ListenerArn: stack.resolve(listener?.listenerArn) };
    expect(Properties.ListenerArn.Ref).toContain('HttpsListener');
    expect(Object.keys(Template.fromStack(stack).findResources(RULE, { Properties }))).toHaveLength(2);
  });

  it('does not bypass a default action of the app', () => {
    const { stack, cluster } = synth({ workload: WITH_KEY, loadBalancing });
    cluster.listener?.addAction('Closed', { action: elbv2.ListenerAction.fixedResponse(403) });
    expect(rulesOf(stack)).toEqual(['/v1/* -> 403', '* -> 404']);
  });

  it.each([
    ['AuthenticateOidcConfig', 28_800],
    ['AuthenticateCognitoConfig', 28_800],
    ['AuthenticateOidcConfig', { Ref: 'Seconds' }],
  ])('copies the session timeout in %s as %j', (config, SessionTimeout) => {
    const { stack, cluster } = synth({ workload: WITH_KEY, loadBalancing });
    const parameter = () => new CfnParameter(stack, 'Seconds', { type: 'Number' }).valueAsNumber;
    const sessionTimeout = Duration.seconds(typeof SessionTimeout === 'number' ? SessionTimeout : parameter());
    const login = { sessionTimeout, next: elbv2.ListenerAction.fixedResponse(200) };
    const userPool = new cognito.UserPool(stack, 'Users');
    const url = 'https://login.example.com';
    const action = config.includes('Oidc')
      ? elbv2.ListenerAction.authenticateOidc({
          issuer: url,
          authorizationEndpoint: url,
          tokenEndpoint: url,
          userInfoEndpoint: url,
          clientId: 'web',
          clientSecret: SecretValue.secretsManager('login'),
          ...login,
        })
      : new elbv2Actions.AuthenticateCognitoAction({
          userPool,
          userPoolClient: userPool.addClient('Client'),
          userPoolDomain: userPool.addDomain('Domain', { cognitoDomain: { domainPrefix: 'login' } }),
          ...login,
        });
    cluster.listener?.addAction('Login', { action });
    const Actions = Match.arrayWith([Match.objectLike({ [config]: { SessionTimeout } })]);
    Template.fromStack(stack).hasResourceProperties(RULE, { Actions });
  });

  it('warns if the model has no key', () => {
    const { stack } = synth({ workload: Workload.vllm({ model }), loadBalancing });
    expect(messages(stack).join()).toContain('has no API key');
  });

  it.each(['--api-key=k', '--api_key=k', '--api_key,k', '--api-key k'])('sees the key in %s', (words) => {
    const { stack } = synth({ workload: Workload.vllm({ model, args: words.split(',') }), loadBalancing });
    expect(messages(stack).join()).not.toContain('has no API key');
  });

  it('forwards all paths inside the VPC, and for other workloads', () => {
    expect([...rulesOf(synth({ workload: WITH_KEY }).stack), ...rulesOf(synth({ loadBalancing }).stack)]).toEqual([]);
  });
});

describe('a listener of the app', () => {
  const host = hostHeaders(['llm.example.com']);

  function stackWith(kind: string, ...conditions: elbv2.ListenerCondition[]): Stack {
    const { stack, vpc } = newStack();
    const listener =
      kind === 'imported'
        ? elbv2.ApplicationListener.fromApplicationListenerAttributes(stack, 'Listener', {
            listenerArn: 'arn:aws:elasticloadbalancing:eu-west-1:111122223333:listener/app/shared/1234/5678',
            securityGroup: ec2.SecurityGroup.fromSecurityGroupId(stack, 'Group', 'sg-1'),
          })
        : new elbv2.ApplicationLoadBalancer(stack, 'Shared', { vpc, internetFacing: kind === 'public' }).addListener(
            'Http',
            {
              port: 80,
              defaultAction: elbv2.ListenerAction.fixedResponse(404),
            },
          );
    const loadBalancing = LoadBalancing.listener(listener, { priority: 10, conditions });
    new SynktiCluster(stack, 'Model', { vpc, workload: WITH_KEY, loadBalancing });
    return stack;
  }

  it.each([
    ['public', '/v1/*', host],
    ['public', '/v1/*', pathPatterns(['/*'])],
    ['public', '/v1/chat/*', pathPatterns(['/v1/chat/*'])],
    ['imported', '/v1/*', host],
    ['internal', '', host],
  ])('that is %s gets a rule for the paths "%s"', (kind, paths, condition) => {
    expect(rulesOf(stackWith(kind, condition))).toEqual([`${paths} -> forward`]);
  });

  it('keeps other paths that the app names, and says so', () => {
    const stack = stackWith('public', pathPatterns(['/v1/*', '/tokenize']));
    expect(rulesOf(stack)).toEqual(['/v1/* /tokenize -> forward']);
    expect(messages(stack).join()).toContain('can get /tokenize.');
  });

  it('says which paths it has closed', () => {
    expect(messages(stackWith('public', host)).join()).toContain('forwards only /v1/*');
  });

  describe('whose conditions have five values before the path is added', () => {
    const hosts = hostHeaders(['a', 'b', 'c', 'd', 'e']);
    const valuesOf = (stack: Stack): string[] =>
      Object.values(Template.fromStack(stack).findResources(RULE)).map(({ Properties: { Priority, Conditions } }) => {
        const lists = Conditions.map(({ Field: _, ...config }: Record<string, { Values: string[] }>) =>
          Object.values(config)[0]?.Values.join('|'),
        );
        return `${Priority}: ${lists.join(' ')}`;
      });

    it.each(['public', 'imported'])('gets two rules if it is %s', (kind) => {
      const stack = stackWith(kind, hosts);
      expect(valuesOf(stack)).toEqual(['10: a|b|c /v1/*', '11: d|e /v1/*']);
      expect(complaints(stack)).toEqual([]);
      const [first] = Object.values(Template.fromStack(stack).findResources(RULE));
      expect(first?.DependsOn).toEqual([expect.stringContaining('Rule')]);
    });

    it('keeps the other conditions in both rules', () => {
      const { httpHeader } = elbv2.ListenerCondition;
      expect(valuesOf(stackWith('public', hostHeaders(['a', 'b']), httpHeader('Team', ['x', 'y', 'z'])))).toEqual([
        '10: a|b x|y /v1/*',
        '11: a|b z /v1/*',
      ]);
    });

    function withRules(priorities: readonly number[], condition: elbv2.ListenerCondition): Stack {
      const stack = stackWith('public', hosts);
      const listener = stack.node.findChild('Shared').node.findChild('Http') as elbv2.ApplicationListener;
      const action = elbv2.ListenerAction.fixedResponse(200);
      for (const priority of priorities)
        listener.addAction(`R${priority}`, { priority, conditions: [condition], action });
      return stack;
    }

    it.each([
      [[11], 9, pathPatterns(['/*'])],
      [[9, 11], 12, host],
      [[9, 11], 12, hostHeaders(['*.example.com'])],
      [[9, 11], 12, pathPatterns(['/api/*'])],
    ])('avoids the priorities %j of later rules', (priorities, free, condition) => {
      const stack = withRules(priorities, condition);
      expect(valuesOf(stack)).toContain(`${free}: d|e /v1/*`);
      expect(complaints(stack)).toEqual([]);
    });

    it.each([pathPatterns(['/*']), hostHeaders(['E'])])(
      'never moves a rule past one that can take its requests',
      (condition) => {
        expect(complaints(withRules([9, 11], condition)).join()).toMatch(
          /^error: .*priority 11 can match the same requests/,
        );
      },
    );

    it('reports an error if no condition has a second value', () => {
      const headers = ['A', 'B', 'C', 'D', 'E'].map((name) => elbv2.ListenerCondition.httpHeader(name, ['x']));
      expect(complaints(stackWith('public', ...headers)).join()).toMatch(/^error: .*has 6 conditions/);
    });
  });
});
