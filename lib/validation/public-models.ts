/**
 * Stops an app that lets strangers use a model. It follows a target group to the listeners of the app. What it cannot see may be
 * public, and may forward all paths, until the app says otherwise.
 *
 * Of the known servers, only vLLM runs the model on paths for which it checks no key. The others leave open only their health, their
 * metrics, or the names of their models.
 */
import { aws_elasticloadbalancingv2 as elbv2, Stack } from 'aws-cdk-lib';
import { type Construct, Dependable, type IConstruct } from 'constructs';
import {
  hasKey,
  isPublicListener,
  serverOf,
  unexpandedKey,
  unprotectedPaths,
  unsetKeyVariable,
  VLLM,
} from '../model-paths.ts';
import type { Workload } from '../workload.ts';
import type { Registration } from './facts.ts';
import { type Finding, isAcknowledged } from './finding.ts';

const ID = 'synkti:publicModel';
const PATHS_ID = 'synkti:unprotectedPaths';
const LOGINS = ['authenticate-oidc', 'authenticate-cognito', 'jwt-validation'];

/** A way on which requests reach the targets without a login. */
interface Way {
  readonly isPublic: boolean | undefined;
  readonly unprotected: readonly string[];
}

/**
 * @param models the workloads that answer the requests to these targets
 * @param isRelayed true if a relay gets the requests, which forwards none without the key
 */
export function* publicModelProblems(
  cluster: Construct,
  registration: Registration,
  models: readonly Workload[],
  isRelayed = false,
): Generator<Finding> {
  const ways = waysTo(registration).filter(({ isPublic }) => isPublic !== false);
  if (ways.length === 0 || isAcknowledged(cluster, ID)) return;
  const isCertain = ways.some(({ isPublic }) => isPublic);
  const reach = isCertain
    ? 'Anyone on the internet can'
    : 'Synkti cannot see whether the load balancer is public. If it is internal, set internetFacing: false in the options of its LoadBalancing. Otherwise, anyone on the internet can';
  const otherwise = (id: string): string =>
    `Or require a login on the listener. If the model is protected in another way, call Annotations.of(construct).acknowledgeWarning('${id}') for ${cluster.node.path}.`;
  const paths = [...new Set(ways.flatMap(({ unprotected }) => unprotected))];
  for (const model of models) {
    const problem = `${reach} use the model of workload ${model.name}`;
    const [literal, unset] = [unexpandedKey(model), unsetKeyVariable(model)];
    if (literal !== undefined) {
      yield `${problem}, because it has no API key but the text ${literal}, which only a shell would replace. ${keyAdvice(model)} ${otherwise(ID)}`;
    } else if (unset !== undefined) {
      yield `${problem}, because it has no API key: its command uses $${unset}, which is not set. Add ${unset} to its secrets. ${otherwise(ID)}`;
    } else if (!hasKey(model)) {
      yield `${problem}, because it has no API key. ${keyAdvice(model)} ${otherwise(ID)}`;
    } else if (serverOf(model) === VLLM && !isRelayed && paths.length > 0 && !isAcknowledged(cluster, PATHS_ID)) {
      const shown = paths.some((path) => /^\/?\*$/.test(path)) ? 'all paths, such as /invocations' : paths.join(', ');
      const own = model._isVllm ? '' : ' Workload.vllm takes any image of vLLM, and does that itself.';
      yield `${problem}, because its API key protects only /v1/*, and its target group can get ${shown}. Forward requests only by a rule of an Application Load Balancer with ListenerCondition.pathPatterns(['/v1/*']).${own} ${otherwise(PATHS_ID)}`;
    }
  }
}

function keyAdvice(model: Workload): string {
  const server = serverOf(model);
  if (server?.variable !== undefined)
    return `Add ${server.variable} to its secrets, which is what ${server.name} reads.`;
  const why = server
    ? `${server.name} reads no variable for it`
    : 'Synkti does not know which variable this server reads';
  return `${why}, so let a shell pass the secret, as in args: ['sh', '-c', 'exec ... --api-key "$API_KEY"'].`;
}

function waysTo({ targets, isPublic: stated }: Registration): readonly Way[] {
  const attached = Dependable.of(targets.loadBalancerAttached).dependencyRoots.flatMap((way) => {
    const resource = way.node.defaultChild;
    if (resource instanceof elbv2.CfnListener) return { way, listener: way, actions: resource.defaultActions };
    if (!(resource instanceof elbv2.CfnListenerRule)) return [];
    return { way, listener: listenerOf(resource), actions: resource.actions };
  });
  if (attached.length === 0) return [{ isPublic: stated, unprotected: ['*'] }];
  return attached.flatMap(({ way, listener, actions: written }) => {
    const stack = Stack.of(way);
    const actions: readonly { readonly type: string }[] = stack.resolve(written);
    const clients = stack.resolve((listener?.node.defaultChild as elbv2.CfnListener | undefined)?.mutualAuthentication);
    const hasLogin = actions.some(({ type }) => LOGINS.includes(type)) || clients?.mode === 'verify';
    // The app can have replaced the action that attached the targets.
    const forwards = JSON.stringify(actions).includes(JSON.stringify(stack.resolve(targets.targetGroupArn)));
    return hasLogin || !forwards
      ? []
      : { isPublic: isPublicListener(listener, stated), unprotected: unprotectedPaths(way) };
  });
}

const listenerOf = (rule: elbv2.CfnListenerRule): IConstruct | undefined =>
  rule.node.root.node
    .findAll()
    .find((one) => one instanceof elbv2.ApplicationListener && one.listenerArn === rule.listenerArn);
