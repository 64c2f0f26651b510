import {
  CreateTargetGroupCommand,
  DeleteTargetGroupCommand,
  DeregisterTargetsCommand,
  DescribeTargetGroupAttributesCommand,
  DescribeTargetGroupsCommand,
  DescribeTargetHealthCommand,
  ModifyTargetGroupAttributesCommand,
  ModifyTargetGroupCommand,
  RegisterTargetsCommand,
  type TargetDescription,
  type TargetGroup as TargetGroupOutput,
  type TargetHealthDescription,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { action, type Output, plain, required, supported, whole } from '../wire/action.ts';
import { AwsError, missingParameter } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Elbv2 } from './elbv2.ts';
import { MAX_TARGETS, type TargetGroup, targetKey } from './model.ts';
import {
  attributesIn,
  DEFAULT_HEALTH_CHECK,
  GROUP_ATTRIBUTES,
  healthCheckIn,
  page,
  pairs,
  tagsIn,
} from './settings.ts';
import { INVALID_STATE, NOT_REGISTERED } from './target.ts';

/** Actions on target groups and targets. */
export function groupActions(elb: Elbv2): [string, QueryAction][] {
  const { model } = elb;
  return [
    action(CreateTargetGroupCommand, (input) => {
      supported(input, 'Protocol', ['HTTP']);
      supported(input, 'ProtocolVersion', ['HTTP1']);
      supported(input, 'IpAddressType', ['ipv4']);
      const targetType = supported(input, 'TargetType', ['instance', 'ip']) ?? 'instance';
      const what = {
        name: required(input, 'Name'),
        port: whole(input, 'Port', 1, 65_535) ?? required(input, 'Port'),
        targetType,
        vpcId: input.VpcId ?? '',
        healthCheck: healthCheckIn(input, DEFAULT_HEALTH_CHECK, targetType),
        tags: tagsIn(input.Tags),
      };
      return () => ({ TargetGroups: [groupOutput(elb, model.createGroup(what))] });
    }),
    action(ModifyTargetGroupCommand, (input) => {
      const group = model.group(required(input, 'TargetGroupArn'));
      const healthCheck = healthCheckIn(input, group.healthCheck, group.targetType);
      return () => {
        group.healthCheck = healthCheck;
        return { TargetGroups: [groupOutput(elb, group)] };
      };
    }),
    action(ModifyTargetGroupAttributesCommand, (input) => {
      const { attributes } = model.group(required(input, 'TargetGroupArn'));
      const changes = attributesIn(input.Attributes, GROUP_ATTRIBUTES);
      return () => {
        for (const [key, value] of changes) attributes.set(key, value);
        return { Attributes: pairs(attributes) };
      };
    }),
    action(DescribeTargetGroupAttributesCommand, (input) => ({
      Attributes: pairs(model.group(required(input, 'TargetGroupArn')).attributes),
    })),
    action(DescribeTargetGroupsCommand, (input) => {
      const { TargetGroupArns: arns = [], Names: names = [], LoadBalancerArn: balancerArn } = input;
      let groups = [...model.groups.values()];
      if (arns.length > 0) groups = arns.map((arn) => model.group(arn));
      if (names.length > 0) groups = names.map((name) => byName(groups, name));
      if (balancerArn !== undefined) {
        model.balancer(balancerArn);
        groups = groups.filter((one) => model.listenersOf(one.arn).some((l) => l.balancerArn === balancerArn));
      }
      const { items, NextMarker } = page(input, groups);
      return { TargetGroups: items.map((one) => groupOutput(elb, one)), NextMarker };
    }),
    action(DeleteTargetGroupCommand, (input) => {
      const arn = required(input, 'TargetGroupArn');
      return () => {
        model.deleteGroup(arn);
        elb.forgetGroup(arn);
        return {};
      };
    }),
    action(RegisterTargetsCommand, (input) => {
      const group = model.group(required(input, 'TargetGroupArn'));
      const targets = targetsIn(input.Targets, group);
      if (targets.length === 0) throw missingParameter('Targets');
      return () => {
        checkTargets(elb, group, targets);
        for (const { id, port } of targets) elb.runtime(group).register(id, port);
        return {};
      };
    }),
    action(DeregisterTargetsCommand, (input) => {
      const group = model.group(required(input, 'TargetGroupArn'));
      const targets = targetsIn(input.Targets, group);
      if (targets.length === 0) throw missingParameter('Targets');
      return () => {
        for (const { id, port } of targets) elb.runtime(group).deregister(id, port);
        return {};
      };
    }),
    action(DescribeTargetHealthCommand, (input) => {
      const group = model.group(required(input, 'TargetGroupArn'));
      const asked = targetsIn(input.Targets, group);
      // The emulator has no optional data to include (anomaly detection, administrative overrides).
      plain(input.Include);
      const wanted = asked.length > 0 ? asked : [...group.targets.values()];
      return { TargetHealthDescriptions: wanted.map((one) => healthOutput(elb, group, one)) };
    }),
  ];
}

function byName(groups: readonly TargetGroup[], name: string): TargetGroup {
  const found = groups.find((one) => one.name === name);
  if (found !== undefined) return found;
  throw new AwsError('TargetGroupNotFound', `One or more target groups not found: '${name.slice(0, 60)}'`);
}

interface TargetName {
  readonly id: string;
  readonly port: number;
}

const targetsIn = (given: readonly TargetDescription[] = [], group: TargetGroup): TargetName[] =>
  given.map((one) => {
    const id = required(one, 'Id');
    if (!/^[\w.-]{1,64}$/.test(id)) throw new AwsError('ValidationError', `'${id.slice(0, 80)}' is not a target ID`);
    // "all" accepts addresses in any zone. The emulator always accepts them.
    plain(one.AvailabilityZone);
    return { id, port: whole(one, 'Port', 1, 65_535) ?? group.port };
  });

function checkTargets(elb: Elbv2, group: TargetGroup, targets: readonly TargetName[]): void {
  const fresh = new Set(targets.map(({ id, port }) => targetKey(id, port)).filter((key) => !group.targets.has(key)));
  if (group.targets.size + fresh.size > MAX_TARGETS) {
    throw new AwsError('TooManyTargets', `A target group holds at most ${MAX_TARGETS} targets`);
  }
  if (group.targetType === 'ip') {
    const wrong = targets.find(({ id }) => !/^127\.\d{1,3}\.\d{1,3}\.\d{1,3}$/.test(id));
    if (wrong === undefined) return;
    throw new AwsError('ValidationError', `The target '${wrong.id}' is not an address of the emulator (127.0.0.0/8)`);
  }
  const refuse = (code: string, why: string, isWrong: (id: string) => boolean): void => {
    const wrong = targets.filter(({ id }) => isWrong(id)).map(({ id }) => `'${id}'`);
    if (wrong.length > 0) throw new AwsError(code, `The following targets are ${why}: ${wrong.join(', ')}`);
  };
  const { instances, subnets } = elb.run.model;
  refuse('ValidationError', 'not valid instances', (id) => !instances.has(id));
  const idle = 'not in a running state and cannot be registered';
  refuse('InvalidTarget', idle, (id) => instances.get(id)?.record.state !== 'running');
  const vpcOf = (id: string): string | undefined =>
    subnets.find(({ subnetId }) => subnetId === instances.get(id)?.record.subnetId)?.vpcId;
  const isOutside = (id: string): boolean => group.vpcId !== '' && (vpcOf(id) ?? group.vpcId) !== group.vpcId;
  refuse('InvalidTarget', `not in the target group VPC '${group.vpcId}'`, isOutside);
}

function healthOutput(elb: Elbv2, group: TargetGroup, { id, port }: TargetName): Output<TargetHealthDescription> {
  const key = targetKey(id, port);
  const target = group.targets.get(key);
  const absent = group.ended.has(key) ? INVALID_STATE : NOT_REGISTERED;
  const { state, reason, description } = target === undefined ? absent : elb.model.describe(group, target);
  const { HealthCheckPort: check } = group.healthCheck;
  return {
    Target: { Id: id, Port: port },
    HealthCheckPort: check === 'traffic-port' ? String(port) : check,
    TargetHealth: { State: state, Reason: reason, Description: description },
  };
}

const groupOutput = (elb: Elbv2, group: TargetGroup): Output<TargetGroupOutput> => ({
  TargetGroupArn: group.arn,
  TargetGroupName: group.name,
  Protocol: 'HTTP',
  ProtocolVersion: 'HTTP1',
  Port: group.port,
  VpcId: group.vpcId || null,
  TargetType: group.targetType,
  IpAddressType: 'ipv4',
  HealthCheckEnabled: true,
  ...group.healthCheck,
  LoadBalancerArns: [...new Set(elb.model.listenersOf(group.arn).map((one) => one.balancerArn))],
});
