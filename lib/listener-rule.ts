/**
 * Adds the rule for a workload to a listener of the app. AWS allows five values in the conditions of a rule, and Synkti
 * adds a path to those of a public model. A request must match one value of each condition, so two rules with the halves
 * of one condition match the same requests as the whole rule.
 */
import { AspectPriority, Aspects, aws_elasticloadbalancingv2 as elbv2, Token } from 'aws-cdk-lib';
import type { Construct, IConstruct } from 'constructs';
import { report } from './validation/finding.ts';

const MAX_VALUES = 5;
const LAST_PRIORITY = 50_000;

type Conditions = readonly elbv2.ListenerCondition[];
type Rule = elbv2.ApplicationListenerRuleProps & { readonly conditions: Conditions };

export function addRule(scope: Construct, id: string, rule: Rule, workload: string): void {
  const parts = split(rule.conditions);
  const values = Math.max(...parts.map(countValues));
  if (values > MAX_VALUES) {
    report(scope, [
      `The listener rule of workload ${workload} has ${values} conditions, but AWS allows ${MAX_VALUES} per rule. Use fewer. A public model needs one of them for its paths.`,
    ]);
  }
  const [first, ...others] = parts.map(
    (conditions, index) =>
      new elbv2.ApplicationListenerRule(scope, index === 0 ? id : `${id}-${index + 1}`, {
        ...rule,
        conditions: [...conditions],
      }),
  );
  for (const other of others) {
    // In an update, the first rule gives up its values only after the others have them.
    first?.node.addDependency(other);
    const visit = (node: IConstruct): void => {
      if (node instanceof elbv2.CfnListenerRule) takeFreePriority(node, workload);
    };
    // The app can add more rules, so the free priorities are known only at synth.
    Aspects.of(other).add({ visit }, { priority: AspectPriority.MUTATING });
  }
}

/** Moves a rule from the priority of the workload to the nearest free one at which it gets the same requests. */
function takeFreePriority(rule: elbv2.CfnListenerRule, workload: string): void {
  const wanted = Token.isUnresolved(rule.priority) ? LAST_PRIORITY : rule.priority;
  const others = rule.node.root.node
    .findAll()
    .filter((one): one is elbv2.CfnListenerRule => one instanceof elbv2.CfnListenerRule)
    .filter((one) => one !== rule && one.listenerArn === rule.listenerArn);
  const free = others
    .flatMap((_, index) => [wanted + index + 1, wanted - index - 1])
    .filter(
      (priority) => priority >= 1 && priority <= LAST_PRIORITY && others.every((one) => one.priority !== priority),
    );
  const rivalsUpTo = (priority: number): elbv2.CfnListenerRule[] =>
    others.filter((one) => (one.priority - wanted) * (one.priority - priority) < 0 && canOverlap(one, rule));
  const safe = free.find((priority) => rivalsUpTo(priority).length === 0);
  rule.priority = safe ?? free[0] ?? wanted;
  const cause = `AWS allows ${MAX_VALUES} values in the conditions of a rule, and a public model needs one of them for its paths. So the workload ${workload}`;
  const [rival] = rivalsUpTo(rule.priority);
  report(rule, [
    rival === undefined
      ? [
          'synkti:splitRule',
          `${cause} gets another rule with the priority ${rule.priority}. Make sure that no other app uses this priority on the listener.`,
        ]
      : `${cause} needs another rule, but the rule ${rival.node.path} with the priority ${rival.priority} can match the same requests. Leave the priority ${wanted + 1} free.`,
  ]);
}

/** Returns false only if the hosts or the paths of two rules certainly exclude each other. */
function canOverlap(a: elbv2.CfnListenerRule, b: elbv2.CfnListenerRule): boolean {
  const patternsOf = (rule: elbv2.CfnListenerRule, config: string): readonly unknown[] =>
    rule.stack.resolve(rule.conditions).find((one: object) => config in one)?.[config].values ?? ['*'];
  return ['hostHeaderConfig', 'pathPatternConfig'].every((config) =>
    patternsOf(a, config).some((one) => patternsOf(b, config).some((other) => canMatchSame(one, other))),
  );
}

/** Compares the text before the first wildcard, and after the last one. A token can be anything. */
function canMatchSame(a: unknown, b: unknown): boolean {
  if (typeof a !== 'string' || typeof b !== 'string') return true;
  const [one = [], other = []] = [a, b].map((pattern) => pattern.toLowerCase().split(/[*?]/));
  if (one.length === 1 && other.length === 1) return one[0] === other[0];
  const [start = '', otherStart = '', end = '', otherEnd = ''] = [one[0], other[0], one.at(-1), other.at(-1)];
  return (
    (start.startsWith(otherStart) || otherStart.startsWith(start)) && (end.endsWith(otherEnd) || otherEnd.endsWith(end))
  );
}

function split(conditions: Conditions): readonly Conditions[] {
  const longest = Math.max(...conditions.map((one) => valuesOf(one).length));
  const whole = conditions.find((one) => valuesOf(one).length === longest);
  if (countValues(conditions) <= MAX_VALUES || whole === undefined || longest === 1) return [conditions];
  const middle = Math.ceil(longest / 2);
  return [new Slice(whole, 0, middle), new Slice(whole, middle, longest)].flatMap((half) =>
    split(conditions.map((one) => (one === whole ? half : one))),
  );
}

const countValues = (conditions: Conditions): number => conditions.flatMap(valuesOf).length;

/** Each type of condition has its own object with a list of values. */
const valuesOf = (condition: elbv2.ListenerCondition): readonly unknown[] =>
  Object.values<object>(condition.renderRawCondition()).flatMap((one) =>
    Object.values(one).filter(Array.isArray).flat(),
  );

/** A condition with a part of the values of another one. */
class Slice extends elbv2.ListenerCondition {
  readonly #raw: object;

  constructor(whole: elbv2.ListenerCondition, start: number, end: number) {
    super();
    const sliced = (value: unknown): unknown => {
      if (Array.isArray(value)) return value.slice(start, end);
      if (typeof value !== 'object' || value === null) return value;
      return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, sliced(inner)]));
    };
    this.#raw = sliced(whole.renderRawCondition()) as object;
  }

  public renderRawCondition(): object {
    return this.#raw;
  }
}
