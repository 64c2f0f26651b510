import type { Action } from '@aws-sdk/client-elastic-load-balancing-v2';
import { hash32 } from '@synkti/core/rng';
import { trim } from '../trim.ts';
import { AwsError } from '../wire/error.ts';
import { groupsOf, type ListenerRule } from './routing.ts';
import { BALANCER_ATTRIBUTES, GROUP_ATTRIBUTES, type HealthCheckSettings, initialAttributes } from './settings.ts';
import { type DescribedHealth, describeHealth, type TargetHealth, ZONE_NOT_ENABLED } from './target.ts';

/** A registered target: an instance or address, and a port. */
export interface Target {
  /** `i-...` or an IPv4 address, as registered. */
  readonly id: string;
  readonly port: number;
  /** The zone of an instance. Absent for an address. */
  readonly zone?: string | undefined;
  health: TargetHealth;
}

export interface TargetGroup {
  readonly arn: string;
  readonly name: string;
  readonly port: number;
  readonly targetType: 'instance' | 'ip';
  readonly vpcId: string;
  readonly attributes: Map<string, string>;
  readonly tags: Map<string, string>;
  readonly targets: Map<string, Target>;
  /** Targets whose instance terminated recently. They are visible to callers that specify their ID. */
  readonly ended: Set<string>;
  healthCheck: HealthCheckSettings;
  /** True from the first registration on. */
  hadTargets?: boolean;
}

type GroupSettings = Pick<TargetGroup, 'name' | 'port' | 'targetType' | 'vpcId' | 'healthCheck' | 'tags'>;

export interface LoadBalancer {
  readonly arn: string;
  readonly name: string;
  /** The loopback address, which is also the DNS name. */
  readonly address: string;
  readonly scheme: 'internet-facing' | 'internal';
  subnets: readonly { readonly subnetId: string; readonly zone: string }[];
  securityGroups: readonly string[];
  /** Empty if its subnets fit into any VPC. */
  readonly vpcId: string;
  readonly createdAtMs: number;
  readonly attributes: Map<string, string>;
  readonly tags: Map<string, string>;
}

export interface Listener {
  readonly arn: string;
  readonly balancerArn: string;
  /** The port in the request. */
  readonly port: number;
  /** The port that the emulator listens on. Ports below 1024 require root. */
  readonly actualPort: number;
  /** The action for requests that match no rule. */
  action: Action;
  /** Sorted by priority. */
  rules: readonly ListenerRule[];
  readonly tags: Map<string, string>;
}

/** Maximum number of targets per group (an AWS quota). */
export const MAX_TARGETS = 1000;
const MAX_THINGS = 500;
const MAX_RULES = 100;
const MAX_ENDED = 1000;

export const targetKey = (id: string, port: number): string => `${id}:${port}`;

/** Load balancers, listeners, and target groups by ARN, with AWS's rules. No I/O. */
export class ElbModel {
  readonly groups = new Map<string, TargetGroup>();
  readonly balancers = new Map<string, LoadBalancer>();
  readonly listeners = new Map<string, Listener>();
  readonly #prefix: string;
  #serial = 0;

  constructor(region: string, accountId: string) {
    this.#prefix = `arn:aws:elasticloadbalancing:${region}:${accountId}`;
  }

  group(arn: string): TargetGroup {
    return found(this.groups.get(arn), 'TargetGroupNotFound', 'target groups');
  }

  balancer(arn: string): LoadBalancer {
    return found(this.balancers.get(arn), 'LoadBalancerNotFound', 'load balancers');
  }

  listener(arn: string): Listener {
    return found(this.listeners.get(arn), 'ListenerNotFound', 'listeners');
  }

  isInUse(groupArn: string): boolean {
    return this.listenersOf(groupArn).length > 0;
  }

  listenersOf(groupArn: string): Listener[] {
    return [...this.listeners.values()].filter(({ action, rules }) =>
      [{ action }, ...rules].some((one) => groupsOf(one.action).includes(groupArn)),
    );
  }

  /** Returns the existing group when the name and the settings are the same. */
  createGroup(input: GroupSettings): TargetGroup {
    checkName(input.name, 'Target group');
    const settings = ({ port, targetType, vpcId, healthCheck }: typeof input) => [port, targetType, vpcId, healthCheck];
    const existing = existingOf(this.groups, input, settings, 'DuplicateTargetGroupName', 'A target group');
    if (existing !== undefined) return existing;
    this.#checkRoom(this.groups.size, 'TooManyTargetGroups');
    return this.addGroup(`${this.#prefix}:targetgroup/${input.name}/${this.#hex(input.name)}`, input);
  }

  /** Adds a target group of another stack. It keeps its ARN, also from another account. */
  addGroup(arn: string, input: GroupSettings): TargetGroup {
    const group: TargetGroup = {
      ...input,
      arn,
      attributes: initialAttributes(GROUP_ATTRIBUTES),
      targets: new Map(),
      ended: new Set(),
    };
    this.groups.set(group.arn, group);
    return group;
  }

  deleteGroup(arn: string): void {
    if (this.isInUse(arn)) {
      throw new AwsError('ResourceInUse', `Target group '${arn.slice(0, 200)}' is currently in use by a listener`);
    }
    this.groups.delete(arn);
  }

  /** Requests an `address` only for a new load balancer. */
  createBalancer(
    input: Pick<LoadBalancer, 'name' | 'scheme' | 'subnets' | 'securityGroups' | 'vpcId' | 'createdAtMs' | 'tags'>,
    address: () => string,
  ): LoadBalancer {
    checkName(input.name, 'Load balancer');
    const settings = ({ scheme, subnets, securityGroups }: typeof input) => [scheme, subnets, securityGroups];
    const existing = existingOf(this.balancers, input, settings, 'DuplicateLoadBalancerName', 'A load balancer');
    if (existing !== undefined) return existing;
    this.#checkRoom(this.balancers.size, 'TooManyLoadBalancers');
    const balancer: LoadBalancer = {
      ...input,
      address: address(),
      arn: `${this.#prefix}:loadbalancer/app/${input.name}/${this.#hex(input.name)}`,
      attributes: initialAttributes(BALANCER_ATTRIBUTES),
    };
    this.balancers.set(balancer.arn, balancer);
    return balancer;
  }

  createListener(input: Pick<Listener, 'balancerArn' | 'port' | 'action' | 'tags'>): Listener {
    const balancer = this.balancer(input.balancerArn);
    for (const one of this.listeners.values()) {
      if (one.balancerArn === balancer.arn && one.port === input.port) {
        throw new AwsError('DuplicateListener', 'A listener already exists on this port for this load balancer');
      }
    }
    this.#checkAction(input.action, balancer.arn);
    this.#checkRoom(this.listeners.size, 'TooManyListeners');
    const parent = balancer.arn.replace(':loadbalancer/', ':listener/');
    const listener: Listener = {
      ...input,
      rules: [],
      actualPort: input.port < 1024 ? input.port + 8000 : input.port,
      arn: `${parent}/${this.#hex(`${input.port}`)}`,
    };
    this.listeners.set(listener.arn, listener);
    return listener;
  }

  changeDefaultAction(listener: Listener, action: Action): void {
    this.#checkAction(action, listener.balancerArn);
    listener.action = action;
  }

  /** @throws AwsError `RuleNotFound` */
  rule(arn: string): { readonly listener: Listener; readonly rule: ListenerRule } {
    for (const listener of this.listeners.values()) {
      const rule = listener.rules.find((one) => one.arn === arn);
      if (rule !== undefined) return { listener, rule };
    }
    throw new AwsError('RuleNotFound', `One or more rules not found: '${arn.slice(0, 200)}'`);
  }

  createRule(listener: Listener, input: Omit<ListenerRule, 'arn'>): ListenerRule {
    if (listener.rules.some(({ priority }) => priority === input.priority)) {
      throw new AwsError('PriorityInUse', `Priority '${input.priority}' is currently in use`);
    }
    if (listener.rules.length >= MAX_RULES) throw new AwsError('TooManyRules', `At most ${MAX_RULES} rules`);
    const parent = listener.arn.replace(':listener/', ':listener-rule/');
    return this.changeRule(listener, { ...input, arn: `${parent}/${this.#hex(`${input.priority}`)}` });
  }

  /** Adds the rule, or replaces the one with the same ARN. */
  changeRule(listener: Listener, rule: ListenerRule): ListenerRule {
    this.#checkAction(rule.action, listener.balancerArn);
    const others = listener.rules.filter(({ arn }) => arn !== rule.arn);
    listener.rules = [...others, rule].sort((a, b) => a.priority - b.priority);
    return rule;
  }

  deleteRule(listener: Listener, rule: ListenerRule): void {
    listener.rules = listener.rules.filter(({ arn }) => arn !== rule.arn);
  }

  #checkAction(action: Action, balancerArn: string): void {
    for (const arn of groupsOf(action)) {
      this.group(arn);
      if (this.listenersOf(arn).some((one) => one.balancerArn !== balancerArn)) {
        throw new AwsError('TargetGroupAssociationLimit', 'A target group can be used by only one load balancer');
      }
    }
    // The target groups in use also show the VPC of a load balancer whose subnets do not.
    const inUse = [...this.groups.values()].filter(({ arn }) =>
      this.listenersOf(arn).some((one) => one.balancerArn === balancerArn),
    );
    const members = [this.balancer(balancerArn), ...inUse, ...groupsOf(action).map((arn) => this.group(arn))];
    if (new Set(members.flatMap(({ vpcId }) => vpcId || [])).size > 1) {
      throw new AwsError(
        'InvalidConfigurationRequest',
        'The target group is in a different VPC than the load balancer',
      );
    }
  }

  /** Removes a target whose instance terminated, and records it. */
  endTarget(group: TargetGroup, key: string): void {
    if (!group.targets.delete(key)) return;
    group.ended.add(key);
    trim(group.ended, MAX_ENDED);
  }

  describe(group: TargetGroup, target: Target): DescribedHealth {
    const inUse = this.isInUse(group.arn);
    const isLeftOut = inUse && target.health.phase !== 'draining' && !this.reaches(group, target);
    return isLeftOut ? ZONE_NOT_ENABLED : describeHealth(target.health, inUse);
  }

  /** True if a load balancer uses the group, and has a subnet in the target's zone. Only then is the target checked. */
  reaches(group: TargetGroup, { zone }: Target): boolean {
    return this.listenersOf(group.arn).some(({ balancerArn }) =>
      this.balancer(balancerArn).subnets.some((subnet) => subnet.zone === (zone ?? subnet.zone)),
    );
  }

  #checkRoom(size: number, code: string): void {
    if (size >= MAX_THINGS) throw new AwsError(code, `At most ${MAX_THINGS}`);
  }

  #hex(name: string): string {
    const serial = this.#serial++;
    return [hash32(`${name}/${serial}`), hash32(`${serial}/${name}`)]
      .map((part) => part.toString(16).padStart(8, '0'))
      .join('');
  }
}

function found<T>(one: T | undefined, code: string, what: string): T {
  if (one === undefined) throw new AwsError(code, `One or more ${what} not found`);
  return one;
}

/** Finds a resource by name. @throws AwsError when it has other settings */
function existingOf<I extends { readonly name: string }, T extends I>(
  all: ReadonlyMap<string, T>,
  input: I,
  settings: (one: I) => unknown,
  code: string,
  what: string,
): T | undefined {
  const existing = [...all.values()].find(({ name }) => name === input.name);
  if (existing === undefined || JSON.stringify(settings(existing)) === JSON.stringify(settings(input))) return existing;
  throw new AwsError(code, `${what} with the same name '${input.name}' exists, but with different settings`);
}

function checkName(name: string, what: string): void {
  if (!/^[a-zA-Z0-9]([a-zA-Z0-9-]{0,30}[a-zA-Z0-9])?$/.test(name)) {
    throw new AwsError(
      'ValidationError',
      `${what} name '${name.slice(0, 60)}' must have 1 to 32 letters, digits and hyphens, none at its ends`,
    );
  }
}
