import {
  CreateRuleCommand,
  DeleteRuleCommand,
  DescribeRulesCommand,
  ModifyRuleCommand,
  type Rule,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { action, type Output, required, whole } from '../wire/action.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Elbv2 } from './elbv2.ts';
import type { Listener } from './model.ts';
import { actionIn, conditionOutput, conditionsIn, type ListenerRule } from './routing.ts';
import { page, tagsIn } from './settings.ts';

/** Actions on the rules of listeners. */
export function ruleActions(elb: Elbv2): [string, QueryAction][] {
  const { model } = elb;
  return [
    action(CreateRuleCommand, (input) => {
      const listener = model.listener(required(input, 'ListenerArn'));
      const rule = {
        priority: whole(input, 'Priority', 1, 50_000) ?? required(input, 'Priority'),
        conditions: conditionsIn(required(input, 'Conditions')),
        action: actionIn(required(input, 'Actions')),
        tags: tagsIn(input.Tags),
      };
      return () => ({ Rules: [ruleOutput(elb.reroute(() => model.createRule(listener, rule)))] });
    }),
    action(ModifyRuleCommand, (input) => {
      const { listener, rule } = model.rule(required(input, 'RuleArn'));
      const changed = {
        ...rule,
        ...(input.Conditions === undefined ? {} : { conditions: conditionsIn(input.Conditions) }),
        ...(input.Actions === undefined ? {} : { action: actionIn(input.Actions) }),
      };
      return () => ({ Rules: [ruleOutput(elb.reroute(() => model.changeRule(listener, changed)))] });
    }),
    action(DeleteRuleCommand, (input) => {
      const { listener, rule } = model.rule(required(input, 'RuleArn'));
      return () => {
        elb.reroute(() => model.deleteRule(listener, rule));
        return {};
      };
    }),
    action(DescribeRulesCommand, (input) => {
      const { RuleArns: arns = [] } = input;
      const rules =
        arns.length > 0
          ? arns.map((arn) => ruleOutput(model.rule(arn).rule))
          : rulesOutput(model.listener(required(input, 'ListenerArn')));
      const { items, NextMarker } = page(input, rules);
      return { Rules: items, NextMarker };
    }),
  ];
}

const rulesOutput = (listener: Listener): Output<Rule>[] => [
  ...listener.rules.map(ruleOutput),
  {
    RuleArn: `${listener.arn.replace(':listener/', ':listener-rule/')}/default`,
    Priority: 'default',
    IsDefault: true,
    Actions: [listener.action],
  },
];

const ruleOutput = ({ arn, priority, conditions, action }: ListenerRule): Output<Rule> => ({
  RuleArn: arn,
  Priority: String(priority),
  IsDefault: false,
  Conditions: conditions.map(conditionOutput),
  Actions: [action],
});
