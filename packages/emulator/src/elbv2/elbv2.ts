import { Balancer } from '../balancer/balancer.ts';
import { TrafficBook } from '../balancer/traffic.ts';
import { AwsError } from '../wire/error.ts';
import { type ElbRun, GroupRuntime } from './group-runtime.ts';
import { ElbModel, type Listener, type LoadBalancer, type TargetGroup } from './model.ts';
import type { Elbv2Options } from './options.ts';
import { actionFor, groupFor, groupsOf } from './routing.ts';
import { DEFAULT_HEALTH_CHECK, type HealthCheckSettings } from './settings.ts';
import type { TargetHealthState } from './target.ts';

interface BalancerView {
  readonly name: string;
  readonly arn: string;
  /** Actual addresses of the listeners, such as `http://127.64.0.2:8080` for a listener on port 80. */
  readonly listeners: readonly {
    readonly port: number;
    readonly url: string;
    /** Number of requests by instance. */
    readonly requests: ReadonlyMap<string, number>;
  }[];
}

interface TargetGroupView {
  readonly arn: string;
  readonly name: string;
  readonly healthCheck: HealthCheckSettings;
  readonly targets: readonly {
    readonly id: string;
    readonly port: number;
    readonly state: TargetHealthState;
    readonly reason: string | null;
    readonly description: string | null;
  }[];
}

/** Health check of target groups that come from other stacks. */
const ADOPTED_HEALTH_CHECK = {
  ...DEFAULT_HEALTH_CHECK,
  HealthCheckIntervalSeconds: 5,
  HealthCheckTimeoutSeconds: 2,
  HealthyThresholdCount: 2,
};

/** Elastic Load Balancing v2: the health checks and the load balancers. */
export class Elbv2 {
  readonly model: ElbModel;
  readonly run: ElbRun;
  /** Requests per minute, for CloudWatch. */
  readonly traffic = new TrafficBook();
  readonly #groups = new Map<string, GroupRuntime>();
  readonly #balancers = new Map<string, Balancer>();
  readonly #options: Required<Elbv2Options>;

  constructor(run: ElbRun, options: Elbv2Options = {}) {
    this.run = run;
    this.#options = { timeScale: 1, deregistrationLagMs: 10_000, connectTimeoutMs: 10_000, ...options };
    if (!(this.#options.timeScale > 0)) throw new RangeError('timeScale must be greater than 0');
    this.model = new ElbModel(run.region, run.accountId);
  }

  /**
   * Health checks and targets of a target group. Returns the same object for the same group, because load balancers use it
   * to rotate between targets.
   */
  runtime(group: TargetGroup): GroupRuntime {
    let runtime = this.#groups.get(group.arn);
    if (runtime === undefined) {
      runtime = new GroupRuntime(group, this.model, this.run, this.#options, (key) => this.#dropTarget(group, key));
      this.#groups.set(group.arn, runtime);
    }
    return runtime;
  }

  /**
   * Adds a target group of another stack with its own ARN and a fast health check. Does nothing when the group exists.
   */
  adoptGroup(arn: string, healthPath: string): void {
    if (this.model.groups.has(arn)) return;
    const name = arn.split('/').at(-2) ?? 'adopted';
    const healthCheck = { ...ADOPTED_HEALTH_CHECK, HealthCheckPath: healthPath };
    this.model.addGroup(arn, { name, port: 80, targetType: 'instance', vpcId: '', healthCheck, tags: new Map() });
  }

  forgetGroup(arn: string): void {
    this.#groups.get(arn)?.close();
    this.#groups.delete(arn);
  }

  /** Opens a listener's port. @throws AwsError when the port is in use. */
  async openListener(listener: Listener): Promise<void> {
    const balancer = this.model.balancer(listener.balancerArn);
    let serial = 0;
    try {
      const opened = await Balancer.start({
        ...this.run.addresses.placeOf(balancer.address, listener.actualPort),
        route: ({ method = 'GET', url = '/', headers }) => {
          const action = actionFor({ method, url, headers }, listener.rules, listener.action);
          const groupArn = groupFor(action, serial++, (arn) => this.model.group(arn).hadTargets === true);
          if (groupArn === undefined) return { kind: 'fixed', response: action.FixedResponseConfig };
          const source = this.runtime(this.model.group(groupArn));
          return { kind: 'targets', source, traffic: this.traffic.of(balancer.arn, groupArn) };
        },
        isDisconnected: (instanceId) => this.run.network.isDisconnected(instanceId),
        connectTimeoutMs: this.#options.connectTimeoutMs,
        idleTimeoutMs: () =>
          Number(balancer.attributes.get('idle_timeout.timeout_seconds')) * 1000 * this.#options.timeScale,
      });
      this.#balancers.set(listener.arn, opened);
    } catch (error) {
      this.model.listeners.delete(listener.arn);
      const code = (error as NodeJS.ErrnoException).code ?? String(error);
      throw new AwsError(
        'InvalidConfigurationRequest',
        `The emulator cannot listen on ${balancer.address}:${listener.actualPort} (${code})`,
      );
    }
    for (const groupArn of groupsOf(listener.action)) {
      // A group with another listener remains in use.
      if (this.model.listenersOf(groupArn).length === 1) this.runtime(this.model.group(groupArn)).usageChanged();
    }
  }

  /** Changes listeners or rules, and notifies groups that are used for the first time or no longer used. */
  reroute<T>(change: () => T): T {
    const before = new Map([...this.model.groups.keys()].map((arn) => [arn, this.model.isInUse(arn)]));
    const result = change();
    for (const [arn, group] of this.model.groups) {
      if (this.model.isInUse(arn) !== before.get(arn)) this.runtime(group).usageChanged();
    }
    return result;
  }

  /** Moves a load balancer to other subnets. It checks the targets in its new zones, and stops using those in the others. */
  setSubnets(balancer: LoadBalancer, subnets: LoadBalancer['subnets']): void {
    const zones = [...balancer.subnets, ...subnets].map(({ zone }) => zone);
    const changed = zones.filter((zone) => zones.indexOf(zone) === zones.lastIndexOf(zone));
    balancer.subnets = subnets;
    for (const group of this.model.groups.values()) {
      const isUsed = this.model.listenersOf(group.arn).some(({ balancerArn }) => balancerArn === balancer.arn);
      if (isUsed) this.runtime(group).usageChanged(changed);
    }
  }

  async closeListener(listener: Listener): Promise<void> {
    this.reroute(() => this.model.listeners.delete(listener.arn));
    const balancer = this.#balancers.get(listener.arn);
    this.#balancers.delete(listener.arn);
    await balancer?.close();
  }

  /** Stops the responses of a node that was disconnected from the network. */
  instanceDisconnected(instanceId: string): void {
    for (const balancer of this.#balancers.values()) balancer.suspend(instanceId);
  }

  /** Removes the targets of a terminated instance without a deregistration delay. */
  instanceEnded(instanceId: string): void {
    for (const runtime of this.#groups.values()) runtime.instanceEnded(instanceId);
  }

  balancers(): BalancerView[] {
    return [...this.model.balancers.values()].map(({ name, arn }) => ({
      name,
      arn,
      listeners: [...this.model.listeners.values()].flatMap((listener) => {
        const running = this.#balancers.get(listener.arn);
        if (listener.balancerArn !== arn || running === undefined) return [];
        return [{ port: listener.port, url: running.url, requests: running.requests() }];
      }),
    }));
  }

  targetGroups(): TargetGroupView[] {
    return [...this.model.groups.values()].map((group) => ({
      arn: group.arn,
      name: group.name,
      healthCheck: group.healthCheck,
      targets: [...group.targets.values()].map((target) => {
        return { id: target.id, port: target.port, ...this.model.describe(group, target) };
      }),
    }));
  }

  async close(): Promise<void> {
    for (const arn of [...this.#groups.keys()]) this.forgetGroup(arn);
    const balancers = [...this.#balancers.values()];
    this.#balancers.clear();
    await Promise.all(balancers.map((one) => one.close()));
  }

  #balancersOf(group: TargetGroup): Balancer[] {
    return this.model.listenersOf(group.arn).flatMap((listener) => this.#balancers.get(listener.arn) ?? []);
  }

  #dropTarget(group: TargetGroup, key: string): void {
    for (const balancer of this.#balancersOf(group)) balancer.drop(key);
  }
}
