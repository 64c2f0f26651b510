/**
 * Keeps the unprotected paths of vLLM away from the internet. Its API key protects `/v1/`, but vLLM also runs the model
 * at `/invocations` and accepts commands at other paths, without any key.
 *
 * @see https://docs.vllm.ai/en/stable/usage/security/
 */
import { aws_elasticloadbalancingv2 as elbv2, Lazy, Stack } from 'aws-cdk-lib';
import type { Construct, IConstruct } from 'constructs';
import { report } from './validation/finding.ts';
import type { Workload } from './workload.ts';

const PROTECTED_PREFIX = '/v1/';
const PROTECTED_PATHS = `${PROTECTED_PREFIX}*`;
const ALL_PATHS = ['*', '/*'];
/** The listener evaluates this priority last, so the rules of the app come first. */
const LAST_PRIORITY = 50_000;
const REJECTING_RULE = 'OtherPaths';

/**
 * Lets a public listener of the cluster's own load balancer answer 404 outside the protected paths.
 *
 * Two rules do this, and the default action stays. An update changes a listener before it creates its rules, so a new
 * default action would reject all requests in between.
 */
export function closeUnprotectedPaths(listener: elbv2.ApplicationListener, workload: Workload): void {
  if (!workload._isVllm) return;
  const { listenerArn } = listener;
  const resource = listener.node.defaultChild as elbv2.CfnListener;
  const paths = (pattern: string) => [{ field: 'path-pattern', pathPatternConfig: { values: [pattern] } }];
  const forward = new elbv2.CfnListenerRule(listener, 'ProtectedPaths', {
    listenerArn,
    priority: LAST_PRIORITY - 1,
    conditions: paths(PROTECTED_PATHS),
    // The app can replace the default action, for example to authenticate users. This rule must not bypass that.
    actions: Lazy.any({ produce: () => Stack.of(listener).resolve(resource.defaultActions).map(asRuleAction) }),
  });
  const reject = new elbv2.CfnListenerRule(listener, REJECTING_RULE, {
    listenerArn,
    priority: LAST_PRIORITY,
    conditions: paths('*'),
    actions: [{ type: 'fixed-response', fixedResponseConfig: { statusCode: '404' } }],
  });
  // If this rule were created first, it would answer all requests with 404 until the other one exists.
  reject.node.addDependency(forward);
}

/** CloudFormation types the session timeout of a login as a string in a listener, but as a number in a rule. */
function asRuleAction(action: elbv2.CfnListener.ActionProperty): object {
  const logins = (['authenticateCognitoConfig', 'authenticateOidcConfig'] as const).flatMap((name) => {
    const login: { readonly sessionTimeout?: unknown } = { ...(action[name] as object | undefined) };
    // A value that is known only at deployment is an object here, and CloudFormation converts it.
    return typeof login.sessionTimeout === 'string'
      ? [[name, { ...login, sessionTimeout: Number(login.sessionTimeout) }]]
      : [];
  });
  return { ...action, ...Object.fromEntries(logins) };
}

/**
 * Limits the rule for a listener of the app to the protected paths, if the listener is public. The scheme of an imported
 * one is unknown, so there the API key shows that the model needs protection. Paths that the app names stay open.
 */
export function protectedConditions(
  scope: Construct,
  listener: elbv2.IApplicationListener,
  workload: Workload,
  conditions: elbv2.ListenerCondition[],
): elbv2.ListenerCondition[] {
  if (!workload._isVllm || !countsAsPublic(isPublicListener(listener), workload)) return conditions;
  const others = conditions.filter((condition) => patternsOf(condition) === undefined);
  const given = others.length === conditions.length ? ['*'] : conditions.flatMap((one) => patternsOf(one) ?? []);
  const patterns = given.map((pattern) => (ALL_PATHS.includes(pattern) ? PROTECTED_PATHS : pattern));
  const open = patterns.filter((pattern) => !pattern.startsWith(PROTECTED_PREFIX));
  if (open.length > 0) {
    report(scope, [
      [
        'synkti:unprotectedPaths',
        `The listener rule of workload ${workload.name} forwards ${open.join(', ')}, but VLLM_API_KEY is only known to protect ${PROTECTED_PATHS}. Remove the other paths, or authenticate their requests at the load balancer.`,
      ],
    ]);
  }
  if (patterns.every((pattern, index) => pattern === given[index])) return conditions;
  return [...others, elbv2.ListenerCondition.pathPatterns([...new Set(patterns)])];
}

/** Undefined: the condition is not about the path. */
function patternsOf(condition: elbv2.ListenerCondition): readonly string[] | undefined {
  const { field, pathPatternConfig } = condition.renderRawCondition();
  return field === 'path-pattern' ? (pathPatternConfig.values ?? pathPatternConfig.regexValues) : undefined;
}

/** @param isPublic undefined if the scheme of the load balancer is unknown */
export const countsAsPublic = (isPublic: boolean | undefined, workload: Workload): boolean =>
  isPublic ?? hasKey(workload);

/** Undefined: the load balancer is imported. */
export function isPublicListener(listener: elbv2.IApplicationListener): boolean | undefined {
  const resource = listener instanceof elbv2.ApplicationListener ? listener.loadBalancer.node.defaultChild : undefined;
  return resource instanceof elbv2.CfnLoadBalancer ? resource.scheme !== 'internal' : undefined;
}

/** True if a listener or a rule forwards only the paths that Synkti or the app has chosen. */
export function limitsPaths(way: IConstruct): boolean {
  const rule = way.node.defaultChild;
  if (!(rule instanceof elbv2.CfnListenerRule)) return way.node.tryFindChild(REJECTING_RULE) !== undefined;
  const conditions: readonly elbv2.CfnListenerRule.RuleConditionProperty[] = rule.stack.resolve(rule.conditions);
  return conditions.some(({ field, values, pathPatternConfig }) => {
    const patterns = (pathPatternConfig as { readonly values?: string[] } | undefined)?.values ?? values ?? [];
    return field === 'path-pattern' && !patterns.some((pattern) => ALL_PATHS.includes(pattern));
  });
}

/** The variables of vLLM, llama.cpp, and TGI. Other names, such as `WANDB_API_KEY`, are keys that the server sends. */
const KEY_VARIABLES = ['VLLM_API_KEY', 'LLAMA_API_KEY', 'API_KEY'];
/** Each spelling of the flag counts, also in the script of a shell. An empty value turns the check off. */
const KEY_FLAG = /(^|\s)--api[-_]key(-file)?[= ](?!--|""|''|undefined\b)\S/;

/** True if the server demands an API key. A key that is missed would leave all paths open behind an imported listener. */
export function hasKey(workload: Workload): boolean {
  const { _container, _isVllm } = workload;
  const command = commandOf(workload);
  const server = `${_container?.image} ${command}`;
  const variables =
    /sglang/i.test(server) && !_isVllm ? [] : _isVllm || /vllm/i.test(server) ? ['VLLM_API_KEY'] : KEY_VARIABLES;
  return KEY_FLAG.test(command) || variables.some((name) => isSet(workload, name));
}

/** Returns the variable that a shell passes as the API key, if neither the workload nor its script sets it. */
export function unsetKeyVariable(workload: Workload): string | undefined {
  const command = commandOf(workload);
  const name = /--api[-_]key[= ]"?\$\{?(\w+)\}?"?(\s|$)/.exec(command)?.[1];
  return name === undefined || isSet(workload, name) || command.includes(`${name}=`) ? undefined : name;
}

const commandOf = ({ _container, _command = [] }: Workload): string =>
  [..._command, ...(_container?.entryPoint ?? []), ...(_container?.args ?? [])].join(' ');

const isSet = ({ _options: { environment, secrets } }: Workload, name: string): boolean =>
  Boolean(secrets?.[name] || environment?.[name]);
