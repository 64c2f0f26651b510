/** Finds the listener that forwards requests to the cluster, directly or through a rule. */

import {
  type Action,
  DescribeListenersCommand,
  DescribeRulesCommand,
  ElasticLoadBalancingV2Client,
  type RuleCondition,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { type ClientConfig, clientOptions } from '@synkti/aws/client';
import { UserError } from '@synkti/core/text/user-error';
import type { AwsEmulator } from '@synkti/emulator';

export interface EntryPoint {
  /** Without a path. */
  readonly url: string;
  /** Required by the rule. Null: any. */
  readonly path: string | null;
  readonly headers: Readonly<Record<string, string>>;
}

/** Uses the path of the listener rule, unless the user sets one. */
export function trafficTarget({ url, path, headers }: EntryPoint, requestPath: string) {
  const wanted = requestPath === '/' ? (path ?? requestPath) : requestPath;
  // The pattern of a rule can begin with a wildcard.
  return { url: `${url}${wanted.startsWith('/') ? '' : '/'}${wanted}`, headers };
}

/** Null: no listener forwards to these target groups. @throws UserError if no GET request can match the rule */
export async function entryPointTo(
  targetGroupArns: readonly string[],
  cloud: AwsEmulator,
  config: ClientConfig,
): Promise<EntryPoint | null> {
  const client = new ElasticLoadBalancingV2Client(clientOptions(config, 3));
  // An action with weights has its target groups only in `ForwardConfig`.
  const isOurs = (action: Action): boolean =>
    [action, ...(action.ForwardConfig?.TargetGroups ?? [])].some(({ TargetGroupArn = '' }) =>
      targetGroupArns.includes(TargetGroupArn),
    );
  try {
    for (const { arn, listeners } of cloud.elb.balancers()) {
      const { Listeners = [] } = await client.send(new DescribeListenersCommand({ LoadBalancerArn: arn }));
      for (const { ListenerArn, Port, DefaultActions = [] } of Listeners) {
        const url = listeners.find(({ port }) => port === Port)?.url;
        if (url === undefined) continue;
        const { Rules = [] } = await client.send(new DescribeRulesCommand({ ListenerArn }));
        // No request reaches the default action behind a rule for all paths, such as that of a public language model.
        const isHidden = Rules.some(
          ({ Conditions: [first, ...others] = [] }) =>
            others.length === 0 && first?.PathPatternConfig?.Values?.includes('*'),
        );
        if (DefaultActions.some(isOurs) && !isHidden) return { url, path: null, headers: {} };
        const rule = Rules.find(({ Actions = [] }) => Actions.some(isOurs));
        if (rule !== undefined) return { url, ...requestFor(rule.Conditions ?? []) };
      }
    }
    return null;
  } finally {
    client.destroy();
  }
}

/** Creates a GET request that matches all conditions. @throws UserError */
export function requestFor(conditions: readonly RuleCondition[]): Pick<EntryPoint, 'path' | 'headers'> {
  let path: string | null = null;
  const headers: Record<string, string> = {};
  for (const { Field, Values = [], ...config } of conditions) {
    const first = (values: readonly string[] | undefined): string => sample((values ?? Values)[0] ?? Values[0] ?? '');
    if (Field === 'path-pattern') path = first(config.PathPatternConfig?.Values);
    else if (Field === 'host-header') headers.host = first(config.HostHeaderConfig?.Values);
    else if (Field === 'http-header') {
      headers[config.HttpHeaderConfig?.HttpHeaderName ?? ''] = first(config.HttpHeaderConfig?.Values);
    } else if (Field !== 'http-request-method' || !methods(config, Values).includes('GET')) {
      throw new UserError(
        `The listener rule of the cluster has a condition on ${Field}, but the rehearsal sends only plain GET requests. Remove the condition.`,
      );
    }
  }
  return { path, headers };
}

const methods = ({ HttpRequestMethodConfig }: RuleCondition, values: readonly string[]): readonly string[] =>
  HttpRequestMethodConfig?.Values ?? values;

/** Creates a text that matches a pattern: `*` matches any text, `?` one character. */
const sample = (pattern: string): string => pattern.replaceAll('*', '').replaceAll('?', 'x');
