import {
  AddTagsCommand,
  CreateListenerCommand,
  CreateLoadBalancerCommand,
  type CreateLoadBalancerInput,
  DeleteListenerCommand,
  DeleteLoadBalancerCommand,
  DescribeListenersCommand,
  DescribeLoadBalancerAttributesCommand,
  DescribeLoadBalancersCommand,
  DescribeTagsCommand,
  type Listener as ListenerOutput,
  type LoadBalancer as LoadBalancerOutput,
  ModifyListenerCommand,
  ModifyLoadBalancerAttributesCommand,
  RemoveTagsCommand,
  SetSecurityGroupsCommand,
  SetSubnetsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { VPC_ID } from '../ec2/output.ts';
import { action, type Output, oneOf, required, supported, whole } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Elbv2 } from './elbv2.ts';
import type { Listener, LoadBalancer } from './model.ts';
import { actionIn } from './routing.ts';
import { attributesIn, BALANCER_ATTRIBUTES, page, pairs, tagsIn } from './settings.ts';

/** Actions on load balancers, their listeners, and tags. */
export function balancerActions(elb: Elbv2): [string, QueryAction][] {
  const { model } = elb;
  return [
    action(CreateLoadBalancerCommand, (input) => {
      const name = required(input, 'Name');
      supported(input, 'Type', ['application']);
      supported(input, 'IpAddressType', ['ipv4']);
      const scheme = oneOf(input, 'Scheme', ['internet-facing', 'internal']) ?? 'internet-facing';
      const subnets = subnetsIn(elb, input);
      const { SecurityGroups: securityGroups = [], Tags } = input;
      const what = { name, scheme, subnets, securityGroups, vpcId: vpcOf(subnets), tags: tagsIn(Tags) };
      return () => {
        const balancer = model.createBalancer({ ...what, createdAtMs: Date.now() }, () =>
          elb.run.addresses.nextBalancer(),
        );
        return { LoadBalancers: [balancerOutput(balancer)] };
      };
    }),
    action(DescribeLoadBalancersCommand, (input) => {
      const { LoadBalancerArns: arns = [], Names: names = [] } = input;
      let balancers = [...model.balancers.values()];
      if (arns.length > 0) balancers = arns.map((arn) => model.balancer(arn));
      if (names.length > 0) balancers = names.map((name) => byName(balancers, name));
      const { items, NextMarker } = page(input, balancers);
      return { LoadBalancers: items.map(balancerOutput), NextMarker };
    }),
    action(DeleteLoadBalancerCommand, (input) => {
      const arn = required(input, 'LoadBalancerArn');
      return async () => {
        if (model.balancers.get(arn)?.attributes.get('deletion_protection.enabled') === 'true') {
          throw new AwsError(
            'OperationNotPermitted',
            `Load balancer '${arn}' cannot be deleted because deletion protection is enabled`,
          );
        }
        for (const listener of [...model.listeners.values()]) {
          if (listener.balancerArn === arn) await elb.closeListener(listener);
        }
        model.balancers.delete(arn);
        return {};
      };
    }),
    action(ModifyLoadBalancerAttributesCommand, (input) => {
      const { attributes } = model.balancer(required(input, 'LoadBalancerArn'));
      const changes = attributesIn(input.Attributes, BALANCER_ATTRIBUTES);
      return () => {
        for (const [key, value] of changes) attributes.set(key, value);
        return { Attributes: pairs(attributes) };
      };
    }),
    action(DescribeLoadBalancerAttributesCommand, (input) => ({
      Attributes: pairs(model.balancer(required(input, 'LoadBalancerArn')).attributes),
    })),
    action(CreateListenerCommand, (input) => {
      supported(input, 'Protocol', ['HTTP']);
      const what = {
        balancerArn: required(input, 'LoadBalancerArn'),
        port: whole(input, 'Port', 1, 65_535) ?? required(input, 'Port'),
        action: actionIn(required(input, 'DefaultActions')),
        tags: tagsIn(input.Tags),
      };
      return async () => {
        const listener = model.createListener(what);
        await elb.openListener(listener);
        return { Listeners: [listenerOutput(listener)] };
      };
    }),
    action(DescribeListenersCommand, (input) => {
      const { LoadBalancerArn: balancerArn, ListenerArns: arns = [] } = input;
      if (balancerArn === undefined && arns.length === 0) {
        throw new AwsError('ValidationError', 'You must specify either listener ARNs or a load balancer ARN');
      }
      if (balancerArn !== undefined) model.balancer(balancerArn);
      const listeners =
        arns.length > 0
          ? arns.map((arn) => model.listener(arn))
          : [...model.listeners.values()].filter((one) => one.balancerArn === balancerArn);
      const { items, NextMarker } = page(input, listeners);
      return { Listeners: items.map(listenerOutput), NextMarker };
    }),
    action(DeleteListenerCommand, (input) => {
      const listener = model.listener(required(input, 'ListenerArn'));
      return async () => {
        await elb.closeListener(listener);
        return {};
      };
    }),
    ...changeActions(elb),
    ...tagActions(elb),
  ];
}

const changeActions = (elb: Elbv2): [string, QueryAction][] => [
  action(SetSubnetsCommand, (input) => {
    const balancer = elb.model.balancer(required(input, 'LoadBalancerArn'));
    const subnets = subnetsIn(elb, input);
    vpcOf([balancer, ...subnets]);
    return () => {
      elb.setSubnets(balancer, subnets);
      return { AvailabilityZones: balancerOutput(balancer).AvailabilityZones };
    };
  }),
  action(SetSecurityGroupsCommand, (input) => {
    const balancer = elb.model.balancer(required(input, 'LoadBalancerArn'));
    const SecurityGroupIds = required(input, 'SecurityGroups');
    return () => {
      balancer.securityGroups = SecurityGroupIds;
      return { SecurityGroupIds };
    };
  }),
  action(ModifyListenerCommand, (input) => {
    const listener = elb.model.listener(required(input, 'ListenerArn'));
    const changed = actionIn(required(input, 'DefaultActions'));
    return () => {
      elb.reroute(() => elb.model.changeDefaultAction(listener, changed));
      return { Listeners: [listenerOutput(listener)] };
    };
  }),
];

/** Returns the VPC of a load balancer with these subnets. @throws AwsError if they are in several */
function vpcOf(members: readonly { readonly vpcId: string }[]): string {
  const [vpcId = '', other] = new Set(members.flatMap((one) => one.vpcId || []));
  if (other === undefined) return vpcId;
  throw new AwsError(
    'InvalidConfigurationRequest',
    `A load balancer in ${vpcId} cannot have subnets in ${other}. Create a new load balancer for another VPC`,
  );
}

const tagActions = (elb: Elbv2): [string, QueryAction][] => [
  action(AddTagsCommand, ({ ResourceArns = [], Tags }) => {
    const all = ResourceArns.map((arn) => tagsOf(elb, arn));
    const tags = tagsIn(Tags);
    if (all.some((one) => new Set([...one.keys(), ...tags.keys()]).size > 50)) {
      throw new AwsError('TooManyTags', 'At most 50 tags');
    }
    return () => {
      for (const one of all) for (const [key, value] of tags) one.set(key, value);
      return {};
    };
  }),
  action(RemoveTagsCommand, ({ ResourceArns = [], TagKeys = [] }) => {
    const all = ResourceArns.map((arn) => tagsOf(elb, arn));
    return () => {
      for (const one of all) for (const key of TagKeys) one.delete(key);
      return {};
    };
  }),
  action(DescribeTagsCommand, ({ ResourceArns = [] }) => ({
    TagDescriptions: ResourceArns.map((ResourceArn) => ({ ResourceArn, Tags: pairs(tagsOf(elb, ResourceArn)) })),
  })),
];

function byName(balancers: readonly LoadBalancer[], name: string): LoadBalancer {
  const found = balancers.find((one) => one.name === name);
  if (found === undefined)
    throw new AwsError('LoadBalancerNotFound', `Load balancers '[${name.slice(0, 60)}]' not found`);
  return found;
}

function subnetsIn(
  elb: Elbv2,
  { Subnets = [], SubnetMappings = [] }: Pick<CreateLoadBalancerInput, 'Subnets' | 'SubnetMappings'>,
) {
  const ids = [...Subnets, ...SubnetMappings.map((one) => required(one, 'SubnetId'))];
  if (ids.length === 0) throw new AwsError('ValidationError', 'At least two subnets in two zones must be specified');
  const subnets = ids.map((subnetId) => {
    const subnet = elb.run.model.subnets.find((one) => one.subnetId === subnetId);
    if (subnet !== undefined) return { subnetId, zone: subnet.name, vpcId: subnet.vpcId ?? '' };
    throw new AwsError('SubnetNotFound', `The subnet ID '${subnetId.slice(0, 60)}' does not exist`);
  });
  if (new Set(subnets.map(({ zone }) => zone)).size < subnets.length) {
    throw new AwsError(
      'InvalidConfigurationRequest',
      'A load balancer cannot be attached to multiple subnets of a zone',
    );
  }
  return subnets;
}

function tagsOf(elb: Elbv2, arn: string): Map<string, string> {
  const kind = arn.split(':')[5]?.split('/')[0];
  if (kind === 'targetgroup') return elb.model.group(arn).tags;
  if (kind === 'loadbalancer') return elb.model.balancer(arn).tags;
  if (kind === 'listener-rule') return elb.model.rule(arn).rule.tags;
  return elb.model.listener(arn).tags;
}

const balancerOutput = (balancer: LoadBalancer): Output<LoadBalancerOutput> => ({
  LoadBalancerArn: balancer.arn,
  DNSName: balancer.address,
  CanonicalHostedZoneId: 'Z000000000000000000000',
  CreatedTime: new Date(balancer.createdAtMs),
  LoadBalancerName: balancer.name,
  Scheme: balancer.scheme,
  VpcId: balancer.vpcId || VPC_ID,
  State: { Code: 'active' },
  Type: 'application',
  AvailabilityZones: balancer.subnets.map(({ subnetId, zone }) => ({ ZoneName: zone, SubnetId: subnetId })),
  SecurityGroups: balancer.securityGroups,
  IpAddressType: 'ipv4',
});

const listenerOutput = (listener: Listener): Output<ListenerOutput> => ({
  ListenerArn: listener.arn,
  LoadBalancerArn: listener.balancerArn,
  Port: listener.port,
  Protocol: 'HTTP',
  DefaultActions: [listener.action],
});
