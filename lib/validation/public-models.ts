/**
 * Stops an app that lets strangers use a model. It follows a target group to the listeners of the app, so it cannot see
 * a load balancer that is imported, or that another app creates.
 */
import { aws_elasticloadbalancingv2 as elbv2, Stack } from 'aws-cdk-lib';
import { type Construct, Dependable, type IConstruct } from 'constructs';
import { hasKey, limitsPaths, unsetKeyVariable } from '../model-paths.ts';
import type { Workload } from '../workload.ts';
import { type Finding, isAcknowledged } from './finding.ts';

const ID = 'synkti:publicModel';
const LOGINS = ['authenticate-oidc', 'authenticate-cognito', 'jwt-validation'];

/**
 * @param models the workloads that answer the requests to these targets
 * @param isRelayed true if a relay gets the requests, which forwards none without the key
 */
export function* publicModelProblems(
  cluster: Construct,
  targets: elbv2.ITargetGroup,
  models: readonly Workload[],
  isRelayed = false,
): Generator<Finding> {
  const ways = Dependable.of(targets.loadBalancerAttached).dependencyRoots.filter((way) => isOpen(way, targets));
  if (ways.length === 0 || isAcknowledged(cluster, ID)) return;
  const otherwise = `Or require a login on the listener. If the risk is acceptable, call Annotations.of(construct).acknowledgeWarning('${ID}') for ${cluster.node.path}.`;
  for (const model of models) {
    const problem = `Anyone on the internet can use the model of workload ${model.name}`;
    const unset = unsetKeyVariable(model);
    if (unset !== undefined) {
      yield `${problem}, because it has no API key: its command uses $${unset}, which is not set. Add ${unset} to its secrets. ${otherwise}`;
    } else if (!hasKey(model)) {
      const fix = model._isVllm
        ? 'Add VLLM_API_KEY to its secrets.'
        : "Add the server's variable for a key to its secrets: VLLM_API_KEY for vLLM, LLAMA_API_KEY for llama.cpp, or API_KEY for TGI. SGLang has none, so let a shell pass the secret to --api-key.";
      yield `${problem}, because it has no API key. ${fix} ${otherwise}`;
    } else if (model._isVllm && !isRelayed && !ways.every(limitsPaths)) {
      yield `${problem}, because its API key protects only /v1/*, and its target group also gets paths such as /invocations. Add the condition ListenerCondition.pathPatterns(['/v1/*']) to an Application Load Balancer's rule. ${otherwise}`;
    }
  }
}

/** True if a listener or a rule forwards requests from the internet to the targets, without a login. */
function isOpen(way: IConstruct, targets: elbv2.ITargetGroup): boolean {
  const resource = way.node.defaultChild;
  const isRule = resource instanceof elbv2.CfnListenerRule;
  if (!isRule && !(resource instanceof elbv2.CfnListener)) return false;
  const listener = isRule ? listenerOf(resource) : way;
  if (!(listener instanceof elbv2.ApplicationListener || listener instanceof elbv2.NetworkListener)) return false;
  const balancer = listener.loadBalancer.node.defaultChild;
  if (!(balancer instanceof elbv2.CfnLoadBalancer) || balancer.scheme === 'internal') return false;
  const stack = Stack.of(way);
  const actions: readonly { readonly type: string }[] = stack.resolve(
    isRule ? resource.actions : resource.defaultActions,
  );
  const { mutualAuthentication } = listener.node.defaultChild as elbv2.CfnListener;
  const hasLogin =
    actions.some(({ type }) => LOGINS.includes(type)) || stack.resolve(mutualAuthentication)?.mode === 'verify';
  // The app can have replaced the action that attached the targets.
  return !hasLogin && JSON.stringify(actions).includes(JSON.stringify(stack.resolve(targets.targetGroupArn)));
}

const listenerOf = (rule: elbv2.CfnListenerRule): IConstruct | undefined =>
  rule.node.root.node
    .findAll()
    .find((one) => one instanceof elbv2.ApplicationListener && one.listenerArn === rule.listenerArn);
