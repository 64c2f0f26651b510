/**
 * Checks whether the security groups of the deployed templates let each load balancer reach its targets. Traffic on
 * loopback passes no security group, so this reads the rules. Whatever the templates do not show, such as the rules of
 * an imported group or the addresses in a prefix list, counts as allowed. Pure.
 */

import { type Finding, subnetsWithoutAddress } from '@synkti/client/checks';
import { specParameterName } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { isObject, type Json, type JsonObject, rangesOverlap, type Standing } from '@synkti/emulator';
import { members } from './change.ts';
import { listOf, specIn } from './places.ts';

export interface Reach {
  /** The number of ports on the nodes that load balancers need. */
  readonly paths: number;
  /** Why a port cannot be reached, and the fix. */
  readonly blocked: readonly string[];
  /** The subnets of nodes that cannot reach AWS: see public-addresses.ts. It is absent if there are none. */
  readonly stranded?: readonly string[];
}

/** The nodes, or a load balancer. */
interface Party {
  readonly groups: readonly Json[];
  readonly subnets: readonly Json[];
}

interface Port {
  readonly protocol: 'tcp' | 'udp';
  readonly number: number;
}

const BALANCING = 'AWS::ElasticLoadBalancingV2::';
const PROTOCOL_NUMBERS = { tcp: '6', udp: '17' } as const;

export function reachOf(resources: readonly Standing[], cluster: string): Reach {
  const spec = specIn(String(byId(resources, specParameterName(cluster))?.properties.Value)) ?? {};
  const launch = members(spec.launch);
  const nodes: Party = {
    groups: listOf(members(byId(resources, launch.templateId)?.properties.LaunchTemplateData).SecurityGroupIds),
    subnets: listOf(launch.subnets).map((one) => members(one).subnetId ?? null),
  };
  const results = listOf(spec.workloads)
    .filter(isObject)
    .flatMap(({ name, port, targetGroupArns }) =>
      listOf(targetGroupArns).flatMap((arn) => {
        const balancer = balancerOf(resources, String(arn));
        return portsOf(byId(resources, arn)?.properties ?? {}, Number(port)).map((one) => {
          const obstacle = obstacleOf(resources, balancer, nodes, one);
          return (
            obstacle &&
            `${balancer?.logicalId ?? 'the load balancer'} cannot reach ${one.protocol.toUpperCase()} port ${one.number} of ${name}: ${obstacle}`
          );
        });
      }),
    );
  const stranded = subnetsWithoutAddress(resources.map((one) => ({ ...one, id: one.physicalId, name: one.logicalId })));
  const blocked = results.filter((one) => one !== null);
  return { paths: results.length, blocked, ...(stranded.length > 0 && { stranded }) };
}

export const reachFinding = (reach: Reach | undefined): Finding =>
  reach === undefined || reach.paths === 0
    ? null
    : {
        figure: `${reach.paths - reach.blocked.length} of ${countText(reach.paths, 'port')} open`,
        because: reach.blocked,
      };

const byId = (resources: readonly Standing[], id: Json | undefined): Standing | undefined =>
  resources.find(({ physicalId }) => physicalId === id);

/** Returns the load balancer that forwards to a target group, if it is in the templates. */
function balancerOf(resources: readonly Standing[], targetGroupArn: string): Standing | undefined {
  const user = resources.find(
    ({ type, properties }) =>
      type.startsWith(`${BALANCING}Listener`) && JSON.stringify(properties).includes(targetGroupArn),
  );
  const listener = byId(resources, user?.properties.ListenerArn) ?? user;
  return byId(resources, listener?.properties.LoadBalancerArn);
}

/** The ports for the requests and the health checks of a target group. */
function portsOf({ Protocol, HealthCheckPort }: JsonObject, number: number): readonly Port[] {
  const tcp = [...(Protocol === 'UDP' ? [] : [number]), Number(HealthCheckPort) || number];
  const ports = [...new Set(tcp)].map((one): Port => ({ protocol: 'tcp', number: one }));
  return String(Protocol).endsWith('UDP') ? [...ports, { protocol: 'udp', number }] : ports;
}

function obstacleOf(
  resources: readonly Standing[],
  balancer: Standing | undefined,
  nodes: Party,
  port: Port,
): string | null {
  const allow = (source: string): string =>
    `cluster.connections.allowFrom(${source}, ec2.Port.${port.protocol}(${port.number}))`;
  const inbound = rulesOf(resources, nodes, 'Ingress', port);
  if (balancer === undefined) {
    // Any source can be the load balancer, except the cluster's own group.
    const isOpen = inbound?.some((rule) => rule.SourceSecurityGroupId !== nodes.groups[0]) ?? true;
    return isOpen ? null : `the nodes have no inbound rule for it. Add ${allow('securityGroup')}`;
  }
  const { SecurityGroups, Subnets, SubnetMappings } = balancer.properties;
  const subnets = [...listOf(Subnets), ...listOf(SubnetMappings).map((one) => members(one).SubnetId ?? null)];
  const source: Party = { groups: listOf(SecurityGroups), subnets };
  const fix = `Add ${allow(source.groups.length === 0 ? 'ec2.Peer.ipv4(vpc.vpcCidrBlock)' : 'loadBalancer')}`;
  if (!admits(resources, inbound, source)) return `the nodes have no inbound rule for it. ${fix}`;
  const outbound = rulesOf(resources, source, 'Egress', port);
  return admits(resources, outbound, nodes) ? null : `it has no outbound rule for the nodes. ${fix}`;
}

/** Returns the rules for a port, or null if nothing is known to limit the traffic. */
function rulesOf(
  resources: readonly Standing[],
  { groups }: Party,
  direction: 'Ingress' | 'Egress',
  port: Port,
): readonly JsonObject[] | null {
  const byGroup = groups.map((id) => {
    const group = byId(resources, id);
    if (group === undefined) return null;
    const separate = resources.filter(
      ({ type, properties }) => type === `AWS::EC2::SecurityGroup${direction}` && properties.GroupId === id,
    );
    const rules = [
      ...listOf(group.properties[`SecurityGroup${direction}`]).filter(isObject),
      ...separate.map(({ properties }) => properties),
    ];
    // EC2 allows all outbound traffic until a group has an outbound rule.
    return direction === 'Egress' && rules.length === 0 ? null : rules;
  });
  if (groups.length === 0 || byGroup.includes(null)) return null;
  return byGroup.flatMap((rules) => rules ?? []).filter((rule) => covers(rule, port));
}

function covers({ IpProtocol, FromPort, ToPort }: JsonObject, { protocol, number }: Port): boolean {
  const name = String(IpProtocol).toLowerCase();
  const isProtocol = name === protocol || name === PROTOCOL_NUMBERS[protocol];
  return name === '-1' || (isProtocol && Number(FromPort) <= number && number <= Number(ToPort));
}

/** True if the rules name one of the peer's groups, or addresses in each of its subnets. */
function admits(resources: readonly Standing[], rules: readonly JsonObject[] | null, peer: Party): boolean {
  if (rules === null || rules.some((rule) => (rule.SourcePrefixListId ?? rule.DestinationPrefixListId) !== undefined))
    return true;
  if (rules.some((rule) => peer.groups.includes(rule.SourceSecurityGroupId ?? rule.DestinationSecurityGroupId ?? null)))
    return true;
  const ranges = rules.flatMap(({ CidrIp }) => (typeof CidrIp === 'string' ? CidrIp : []));
  return peer.subnets.every((id) => {
    const own = byId(resources, id)?.properties.CidrBlock;
    return ranges.some((range) => typeof own !== 'string' || rangesOverlap(range, own));
  });
}
