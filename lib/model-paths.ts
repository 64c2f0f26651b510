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

const PROTECTED_PATHS = '/v1/*';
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
 * Limits the rule for a listener of the app to the protected paths, if the listener is public. If that is unknown, the API
 * key shows that the model needs protection. Paths that the app names stay, and validation/public-models.ts judges them.
 */
export function protectedConditions(
  scope: Construct,
  isPublic: boolean | undefined,
  workload: Workload,
  conditions: elbv2.ListenerCondition[],
): elbv2.ListenerCondition[] {
  if (!workload._isVllm || !countsAsPublic(isPublic, workload)) return conditions;
  const others = conditions.filter((condition) => patternsOf(condition) === undefined);
  const given = others.length === conditions.length ? ['*'] : conditions.flatMap((one) => patternsOf(one) ?? []);
  if (!given.some((pattern) => ALL_PATHS.includes(pattern))) return conditions;
  const patterns = [...new Set(given.map((pattern) => (ALL_PATHS.includes(pattern) ? PROTECTED_PATHS : pattern)))];
  const notice = `The listener rule of workload ${workload.name} forwards only ${patterns.join(', ')}, because VLLM_API_KEY protects no other path. To end this message, name the paths in its conditions.`;
  report(scope, [['synkti:closedPaths', notice]]);
  return [...others, elbv2.ListenerCondition.pathPatterns(patterns)];
}

/** Undefined: the condition is not about the path. */
function patternsOf(condition: elbv2.ListenerCondition): readonly string[] | undefined {
  const { field, pathPatternConfig } = condition.renderRawCondition();
  return field === 'path-pattern' ? (pathPatternConfig.values ?? pathPatternConfig.regexValues) : undefined;
}

/** @param isPublic undefined if the scheme of the load balancer is unknown */
export const countsAsPublic = (isPublic: boolean | undefined, workload: Workload): boolean =>
  isPublic ?? hasKey(workload);

/**
 * Returns undefined if the load balancer is imported, and the app does not say whether it is public.
 * @param stated the app's `internetFacing`. It can make an internal load balancer count as public, but not the reverse.
 */
export function isPublicListener(listener: IConstruct | undefined, stated?: boolean): boolean | undefined {
  const isOwn = listener instanceof elbv2.ApplicationListener || listener instanceof elbv2.NetworkListener;
  const resource = isOwn ? listener.loadBalancer.node.defaultChild : undefined;
  return resource instanceof elbv2.CfnLoadBalancer ? resource.scheme !== 'internal' || stated === true : stated;
}

/** Returns the patterns by which a listener or a rule forwards paths on which vLLM checks no key. Its health is no secret. */
export function unprotectedPaths(way: IConstruct): readonly string[] {
  const rule = way.node.defaultChild;
  if (!(rule instanceof elbv2.CfnListenerRule)) return way.node.tryFindChild(REJECTING_RULE) ? [] : ['*'];
  const conditions: readonly elbv2.CfnListenerRule.RuleConditionProperty[] = rule.stack.resolve(rule.conditions);
  const condition = conditions.find(({ field }) => field === 'path-pattern');
  const config = {
    ...condition,
    ...(condition?.pathPatternConfig as object),
  } as elbv2.CfnListenerRule.PathPatternConfigProperty;
  const patterns = config.values ?? config.regexValues ?? ['*'];
  return patterns.map(String).filter((pattern) => !/^\^?\/v1\//.test(pattern) && pattern !== '/health');
}

interface Server {
  readonly name: string;
  /** Matches its image or its command. */
  readonly pattern: RegExp;
  /** The variable from which it reads the key. All of them also take the flag. */
  readonly variable?: string;
}

export const VLLM: Server = { name: 'vLLM', pattern: /(^|[/\s])vllm(-openai|[:@.\s/]|$)/i, variable: 'VLLM_API_KEY' };
const LLAMA_CPP: Server = { name: 'llama.cpp', pattern: /llama\.cpp|llama-server/i, variable: 'LLAMA_API_KEY' };
const SERVERS: readonly Server[] = [
  { name: 'SGLang', pattern: /sglang/i },
  { name: 'TGI', pattern: /text-generation-(inference|launcher)|\btgi\b/i, variable: 'API_KEY' },
  LLAMA_CPP,
  VLLM,
];

/** Recognizes a model's server by its image, its command, or a variable that only this server reads. */
export function serverOf(workload: Workload): Server | undefined {
  if (workload._isVllm) return VLLM;
  const byImage = SERVERS.find(({ pattern }) => pattern.test(workload._container?.image ?? ''));
  // The command and the variables of another program can belong to the model that it calls.
  if (byImage !== undefined || workload._modelServer === undefined) return byImage;
  return (
    SERVERS.find(({ pattern }) => pattern.test(commandOf(workload))) ??
    [VLLM, LLAMA_CPP].find(({ variable }) => isSet(workload, variable))
  );
}

/** Each spelling of the flag counts, also in the script of a shell. An empty value turns the check off. */
const KEY_FLAG = /(^|\s)--api[-_]key(-file)?[= ](?!--|""|''|undefined\b)\S/;

/** True if the server demands an API key. */
export const hasKey = (workload: Workload): boolean =>
  KEY_FLAG.test(commandOf(workload)) || isSet(workload, serverOf(workload)?.variable);

/** Returns the variable that a shell passes as the API key, if neither the workload nor its script sets it. */
export function unsetKeyVariable(workload: Workload): string | undefined {
  const command = commandOf(workload);
  const name = /--api[-_]key[= ]"?\$\{?(\w+)\}?"?(\s|$)/.exec(command)?.[1];
  return name === undefined || isSet(workload, name) || command.includes(`${name}=`) ? undefined : name;
}

/** Returns the key if it is the mere name of a variable, because no shell replaces it. */
export const unexpandedKey = (workload: Workload): string | undefined =>
  /(?:^|\0)--api[-_]key[=\0]("?\$[{(]?\w+[})]?"?)(\0|$)/.exec(commandOf(workload, '\0'))?.[1];

const commandOf = ({ _container, _command = [] }: Workload, separator = ' '): string =>
  [..._command, ...(_container?.entryPoint ?? []), ...(_container?.args ?? [])].join(separator);

const isSet = ({ _options: { environment, secrets } }: Workload, name: string | undefined): boolean =>
  name !== undefined && Boolean(secrets?.[name] || environment?.[name]);
