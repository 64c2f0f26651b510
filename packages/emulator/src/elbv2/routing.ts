/** Routes a request: first by the rules in the order of their priority, then by the default action. Pure. */
import type {
  Action,
  QueryStringKeyValuePair,
  RuleCondition as RuleConditionInput,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { wildcard } from '../wildcard.ts';
import { type Output, required, supported, whole } from '../wire/action.ts';
import { AwsError, missingParameter, unsupportedValue } from '../wire/error.ts';

export interface RuleCondition {
  readonly field: 'path-pattern' | 'host-header' | 'http-header' | 'http-request-method' | 'query-string';
  /** Header name of `http-header`, in lowercase. */
  readonly header: string | null;
  /** At least one must match. For `query-string`: `key=value`, or only a value for any key. */
  readonly values: readonly string[];
}

export interface ListenerRule {
  readonly arn: string;
  readonly priority: number;
  readonly conditions: readonly RuleCondition[];
  readonly action: Action;
  readonly tags: Map<string, string>;
}

export interface RoutedRequest {
  readonly method: string;
  /** The URL as sent, with its query. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

/** `rules` must be sorted by priority. */
export function actionFor(
  request: RoutedRequest,
  rules: readonly Pick<ListenerRule, 'conditions' | 'action'>[],
  otherwise: Action,
): Action {
  return rules.find(({ conditions }) => conditions.every((one) => fits(one, request)))?.action ?? otherwise;
}

function fits({ field, header, values }: RuleCondition, { method, url, headers }: RoutedRequest): boolean {
  const mark = url.indexOf('?');
  const path = mark < 0 ? url : url.slice(0, mark);
  switch (field) {
    case 'path-pattern':
      return values.some((pattern) => wildcard(pattern)(path));
    case 'host-header':
      return values.some((pattern) => anyCase(pattern, String(headers.host ?? '').replace(/:\d+$/, '')));
    case 'http-header':
      return values.some((pattern) => [headers[header ?? ''] ?? []].flat().some((value) => anyCase(pattern, value)));
    case 'http-request-method':
      return values.includes(method);
    case 'query-string': {
      const pairs = [...new URLSearchParams(mark < 0 ? '' : url.slice(mark + 1))];
      return values.some((wanted) => {
        const at = wanted.indexOf('=');
        return pairs.some(([key, value]) =>
          at < 0 ? anyCase(wanted, value) : anyCase(wanted.slice(0, at), key) && anyCase(wanted.slice(at + 1), value),
        );
      });
    }
  }
}

const anyCase = (pattern: string, text: string): boolean => wildcard(pattern.toLowerCase())(text.toLowerCase());

/** Reads the actions of a listener or rule: one forward to target groups, or one fixed response. @throws AwsError */
export function actionIn(actions: readonly Action[]): Action {
  const [action] = actions;
  if (action === undefined) throw missingParameter('Actions');
  if (actions.filter((one) => one.Type === 'fixed-response').length > 1) {
    throw new AwsError(
      'InvalidLoadBalancerAction',
      "You cannot specify multiple of the following action type: 'fixed-response'",
    );
  }
  if (actions.length > 1) throw unsupportedValue('Actions', `${actions.length} actions`, ['one action']);
  whole(action, 'Order', 1, 50_000);
  const type = supported(action, 'Type', ['forward', 'fixed-response']) ?? required(action, 'Type');
  if (type === 'fixed-response') {
    const { FixedResponseConfig: config = { StatusCode: undefined } } = action;
    const StatusCode = required(config, 'StatusCode');
    if (!(Number(StatusCode) >= 200 && Number(StatusCode) <= 599)) {
      throw new AwsError('ValidationError', `Status ${StatusCode} is not valid`);
    }
    const { ContentType = 'text/plain', MessageBody = '' } = config;
    return { Type: type, FixedResponseConfig: { StatusCode, ContentType, MessageBody } };
  }
  const { TargetGroups: groups = [], TargetGroupStickinessConfig: sticky } = action.ForwardConfig ?? {};
  if (groups.length > MAX_GROUPS) {
    throw new AwsError('ValidationError', `You can specify up to ${MAX_GROUPS} target groups per action`);
  }
  if (sticky?.Enabled === true) {
    throw unsupportedValue('ForwardConfig.TargetGroupStickinessConfig.Enabled', 'true', ['false']);
  }
  const TargetGroups = groups.map((group) => ({
    TargetGroupArn: required(group, 'TargetGroupArn'),
    Weight: whole(group, 'Weight', 0, 999) ?? 1,
  }));
  // As on AWS, only an action with one target group also has it in `TargetGroupArn`.
  if (TargetGroups.length > 1) return { Type: type, ForwardConfig: { TargetGroups } };
  const TargetGroupArn = action.TargetGroupArn ?? TargetGroups[0]?.TargetGroupArn ?? required(action, 'TargetGroupArn');
  return { Type: type, TargetGroupArn, ForwardConfig: { TargetGroups: [{ TargetGroupArn, Weight: 1 }] } };
}

const MAX_GROUPS = 5;

/** Returns the ARNs of the target groups that an action forwards to. */
export function groupsOf({ TargetGroupArn, ForwardConfig }: Action): readonly string[] {
  if (TargetGroupArn !== undefined) return [TargetGroupArn];
  return (ForwardConfig?.TargetGroups ?? []).flatMap((group) => group.TargetGroupArn ?? []);
}

/** Multiples of the golden ratio spread evenly between 0 and 1, so even a few requests follow the weights. */
const GOLDEN = (Math.sqrt(5) - 1) / 2;

/**
 * Selects the target group of a request by weight. Undefined if the action does not forward.
 *
 * Unlike AWS, it skips groups that never had a target, because their targets are outside the emulator, such as the
 * tasks of an ECS service. A group that has lost its targets keeps its share, and these requests fail as on AWS.
 *
 * @param serial the number of earlier requests
 */
export function groupFor(action: Action, serial: number, hadTargets: (arn: string) => boolean): string | undefined {
  const all = action.ForwardConfig?.TargetGroups ?? [];
  if (all.length <= 1) return groupsOf(action)[0];
  const emulated = all.filter(({ TargetGroupArn = '' }) => hadTargets(TargetGroupArn));
  let point = ((serial * GOLDEN) % 1) * emulated.reduce((sum, { Weight = 1 }) => sum + Weight, 0);
  for (const { TargetGroupArn, Weight = 1 } of emulated) {
    point -= Weight;
    if (point < 0) return TargetGroupArn;
  }
  // At the start of a migration, the new group has the weight 0.
  return (emulated[0] ?? all[0])?.TargetGroupArn;
}

const MAX_CONDITIONS = 5;
/** Total for all conditions of a rule. */
const MAX_CONDITION_VALUES = 5;

/** The API's field for the values of each condition. */
const CONDITION_CONFIGS = {
  'path-pattern': 'PathPatternConfig',
  'host-header': 'HostHeaderConfig',
  'http-header': 'HttpHeaderConfig',
  'http-request-method': 'HttpRequestMethodConfig',
  'query-string': 'QueryStringConfig',
} as const;

const FIELDS = Object.keys(CONDITION_CONFIGS) as RuleCondition['field'][];

/** @throws AwsError */
export function conditionsIn(given: readonly RuleConditionInput[]): RuleCondition[] {
  const conditions = given.map((one): RuleCondition => {
    const field = supported(one, 'Field', FIELDS) ?? (required(one, 'Field') as RuleCondition['field']);
    const config: {
      readonly HttpHeaderName?: string | undefined;
      readonly Values?: readonly (string | QueryStringKeyValuePair)[] | undefined;
    } = one[CONDITION_CONFIGS[field]] ?? {};
    return {
      field,
      header: field === 'http-header' ? required(config, 'HttpHeaderName').toLowerCase() : null,
      values: [...(one.Values ?? []), ...(config.Values ?? []).map(valueIn)],
    };
  });
  if (conditions.length === 0) throw missingParameter('Conditions');
  if (conditions.length > MAX_CONDITIONS) {
    throw new AwsError('ValidationError', `You can specify up to ${MAX_CONDITIONS} conditions`);
  }
  if (conditions.reduce((sum, { values }) => sum + values.length, 0) > MAX_CONDITION_VALUES) {
    throw new AwsError(
      'ValidationError',
      `A rule can only have '${MAX_CONDITION_VALUES}' condition values and regex values`,
    );
  }
  if (conditions.some(({ values }) => values.length === 0)) {
    throw new AwsError('ValidationError', 'A condition value must be specified');
  }
  return conditions;
}

function valueIn(value: string | QueryStringKeyValuePair): string {
  if (typeof value === 'string') return value;
  return value.Key === undefined ? (value.Value ?? '') : `${value.Key}=${value.Value ?? ''}`;
}

export function conditionOutput({ field, header, values }: RuleCondition): Output<RuleConditionInput> {
  const pairs = values.map((value) => {
    const at = value.indexOf('=');
    return { Key: at < 0 ? null : value.slice(0, at), Value: value.slice(at + 1) };
  });
  const Values = field === 'query-string' ? pairs : values;
  return { Field: field, [CONDITION_CONFIGS[field]]: { HttpHeaderName: header, Values } };
}
