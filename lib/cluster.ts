import {
  type aws_cloudwatch as cloudwatch,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  type aws_events as events,
  aws_iam as iam,
  Lazy,
  RemovalPolicy,
  Stack,
  type aws_s3 as s3,
  type aws_secretsmanager as secretsmanager,
  type aws_sqs as sqs,
  aws_ssm as ssm,
  Token,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { agentAsset } from './bundles.ts';
import { resolveCapacity } from './capacity.ts';
import type { ISynktiCluster, SynktiClusterProps } from './cluster-props.ts';
import { readSecretsPermission } from './cluster-secrets.ts';
import { Deployment } from './deployment.ts';
import { clusterRule } from './events.ts';
import { drainTimes, type FailoverOptions, reconcileInterval, withStartTimeouts } from './failover.ts';
import { Fallback } from './fallback/fallback.ts';
import type { ProofWait } from './fallback/proof.ts';
import { bucketContents, type ChosenTypes, chosenTypes, slotsResource } from './fallback/slots.ts';
import { withImageArchitecture } from './images.ts';
import { ImportedCluster, publishAttributes } from './imported-cluster.ts';
import { type Bound, LoadBalancing } from './load-balancing.ts';
import { resolveMachine, volumeLimits } from './machine.ts';
import { ClusterMetrics, FallbackMetrics } from './monitoring/metrics.ts';
import { monitor } from './monitoring/monitoring.ts';
import { defaultClusterName, specParameterName } from './names.ts';
import { withBalancerHealthPort } from './node/balancer-health-port.ts';
import { BootContents } from './node/boot-contents.ts';
import { keepNodePermissions } from './node/former-permissions.ts';
import { allowImageVolumes } from './node/image-volume.ts';
import { gossipGroup, nodeLaunchTemplate, templateDigest } from './node/launch-template.ts';
import { nodePermissions, outputPermission, TargetPermissions } from './node/node-permissions.ts';
import { allowPeerPorts } from './node/peer-ports.ts';
import { StoredVariables } from './node/stored-variables.ts';
import { grantVolumeKey } from './node/volume-key.ts';
import { WorkloadAccess } from './node/workload-access.ts';
import { grantInspectTasks, grantManageSecrets, grantOperate, grantRead } from './operators.ts';
import type { NodeSettings } from './own-cluster.ts';
import { addPermissions } from './policy.ts';
import { RelayedEngines } from './relayed-engines.ts';
import { allowQueueLength, describeScaling, failoverDefaults, type Scaling, writtenScaling } from './scaling.ts';
import { specJson } from './spec-json.ts';
import { isSpecTooLong, specFits } from './spec-size.ts';
import { clusterBucket, gossipKey, keepBucket, keepsTasks, LOG_RETENTION } from './storage.ts';
import { expireTasks, grantSubmit, reconcilerTaskPermissions, taskPermissions } from './tasks.ts';
import { validateCluster } from './validation/cluster.ts';
import { ALARM, CLUSTER, checkScaling, LOAD_BALANCING, WORKLOAD } from './validation/cluster-types.ts';
import type { Registration } from './validation/facts.ts';
import { report } from './validation/finding.ts';
import { requestMs } from './validation/targets.ts';
import { checkTypes } from './validation/types.ts';
import type { Workload } from './workload.ts';

/**
 * A cluster of EC2 spot instances that survives interruptions. An interrupted node launches its replacement, drains,
 * and terminates. If a node fails without notice, a peer launches the replacement.
 *
 * @example
 * declare const vpc: ec2.IVpc;
 * new SynktiCluster(this, 'Web', {
 *   vpc,
 *   capacity: { desired: 6 },
 *   workload: Workload.container({ image: 'public.ecr.aws/nginx/nginx:1.29', port: 80 }),
 * });
 */
export class SynktiCluster extends Construct implements ISynktiCluster {
  /** Import a cluster from another stack or app in the same account and Region. */
  public static fromClusterName(scope: Construct, id: string, clusterName: string): ISynktiCluster {
    return new ImportedCluster(scope, id, clusterName);
  }

  public readonly clusterName: string;
  public readonly connections: ec2.Connections;
  public readonly grantPrincipal: iam.IPrincipal;
  public readonly role: iam.IRole;
  public readonly securityGroup: ec2.ISecurityGroup;
  public readonly bucket: s3.IBucket;
  public readonly specParameter: ssm.IStringParameter;
  /** Secret with the keys that encrypt the gossip between nodes. */
  public readonly gossipKey: secretsmanager.ISecret;
  /** Launch template of all nodes. */
  public readonly launchTemplate: ec2.LaunchTemplate;
  /** Queue of events that the fallback functions could not process. Investigate every message in it. */
  public readonly deadLetterQueue: sqs.IQueue;
  /** The cluster's own load balancer. Undefined if it has none. */
  public readonly loadBalancer: elbv2.ApplicationLoadBalancer | undefined;
  /** Listener of the cluster's own load balancer. Undefined if it has none. */
  public readonly listener: elbv2.ApplicationListener | undefined;
  /** Target groups of the workloads, in the order in which you add the workloads. */
  public readonly targetGroups: elbv2.ITargetGroup[] = [];

  /** @internal */
  public readonly _props: SynktiClusterProps;
  /** @internal */
  public readonly _workloads: Workload[] = [];
  /** @internal */
  public readonly _registered: Registration[] = [];
  /** @internal */
  public readonly _engines = new RelayedEngines();
  /** @internal */
  public readonly _deployment: Deployment;
  readonly #subnets: ec2.SubnetSelection;
  /** The selected subnets, with one in each zone. */
  readonly #nodeSubnets: readonly ec2.ISubnet[];
  readonly #nodes: NodeSettings;
  readonly #bucket: s3.Bucket;
  readonly #policy: iam.Policy;
  readonly #metrics: ClusterMetrics | undefined;
  readonly #fallbackMetrics: FallbackMetrics;
  readonly #scaling: Scaling[] = [];
  readonly #boot = new BootContents();
  readonly #targetPermissions: TargetPermissions;
  readonly #access: WorkloadAccess;
  readonly #variables: StoredVariables;
  readonly #chosenTypes: ChosenTypes | undefined;
  readonly #fallback: Fallback;

  constructor(scope: Construct, id: string, props: SynktiClusterProps) {
    super(scope, id);
    // The order of these steps determines the order of resources and policy statements in the template.
    report(this, checkTypes(this.node.path, props, CLUSTER));
    this._props = props;
    this.#subnets = props.subnets ?? defaultSubnets(this, props.vpc);
    this.clusterName = resolveClusterName(this, props);

    // Storage, and the nodes' identity and network access.
    this.#bucket = clusterBucket(this, props.logRetention ?? LOG_RETENTION, bucketRemovalPolicy(props));
    this.bucket = this.#bucket;
    this.gossipKey = gossipKey(this);
    this.role = new iam.Role(this, 'NodeRole', { assumedBy: new iam.ServicePrincipal('ec2.amazonaws.com') });
    this.grantPrincipal = this.role;
    this.securityGroup = gossipGroup(this, this.clusterName, props.vpc);
    this.connections = this.securityGroup.connections;

    // The launch template and the spec, which together describe the nodes.
    this.#nodeSubnets = props.vpc.selectSubnets({ ...this.#subnets, onePerAz: true }).subnets;
    const agent = agentAsset(this);
    const options = withImageArchitecture(props.capacity ?? {}, props.workload);
    const capacity = resolveCapacity(options, props.workload, this.#nodeSubnets.length);
    const machine = resolveMachine(props.machine ?? {}, capacity, props.workload);
    this.#nodes = { agent, capacity, machine };
    this.launchTemplate = this.#createLaunchTemplate();
    this.specParameter = this.#createSpecParameter();
    publishAttributes(this, this);
    this.#policy = this.#createNodePolicy();
    this._deployment = new Deployment(this, this.#policy);

    // The functions that act when no agent does.
    const fallback = this.#createFallback();
    this.#fallback = fallback;
    this.deadLetterQueue = fallback.deadLetters;

    // Permissions, which depend on the instance types.
    const launchers = launcherPolicies(fallback);
    if (machine.volumeKey !== undefined) {
      grantVolumeKey(this, machine.volumeKey, [this.#policy, ...launchers, fallback.lifecycle.policy]);
    }
    const { requirements, architecture } = capacity;
    this.#chosenTypes =
      requirements === undefined
        ? undefined
        : chosenTypes(this, fallback, requirements, architecture, this.#nodeSubnets);
    this.#grantAgentPermissions();
    this.#targetPermissions = new TargetPermissions(this.#policy, launchers, fallback.reconciler.policy);
    this.#access = new WorkloadAccess(this, this.#policy);
    const asked = (test: typeof specFits) => (): boolean => test(Stack.of(this), this.#spec(), capacity);
    this.#variables = new StoredVariables(this, this.#policy, fallback.lifecycle, asked(specFits));
    this._deployment.yieldTo(asked(isSpecTooLong));

    // Scaling, the first workload, and the resources that start and delete the cluster.
    if (props.scaling !== undefined) this.addScaling(props.scaling);
    const main = this.#add(props.workload, props.loadBalancing ?? defaultLoadBalancing(props.workload), this);
    this.loadBalancer = main.loadBalancer;
    this.listener = main.listener;
    this._deployment.bind(this.#addLifecycleResources());

    // Monitoring and validation.
    this.#metrics = main.targetGroup === undefined ? undefined : new ClusterMetrics(main.targetGroup);
    this.#fallbackMetrics = new FallbackMetrics(this.clusterName);
    this.#watch();
  }

  #createLaunchTemplate(): ec2.LaunchTemplate {
    return nodeLaunchTemplate(this, {
      ...this.#nodes.machine,
      cluster: this.clusterName,
      role: this.role,
      securityGroup: this.securityGroup,
      // This runs at synth, when the interruption function exists.
      userData: () => this.#boot.userData(this, this.#nodes, this.#fallback.interruption.handler.functionName),
    });
  }

  #createSpecParameter(): ssm.StringParameter {
    return new ssm.StringParameter(this, 'Spec', {
      parameterName: specParameterName(this.clusterName),
      description: `Spec (desired state) of the Synkti cluster ${this.clusterName}`,
      // Many capacity pools and workloads can exceed the 4 KB of a standard parameter.
      tier: ssm.ParameterTier.INTELLIGENT_TIERING,
      // This runs at synth, when all workloads have been added.
      stringValue: Lazy.string({ produce: () => this.#spec() }),
    });
  }

  /**
   * Creates the agents' policy, which is still empty. It cannot be the role's default policy, because the launch template
   * depends on that one, and this one depends on the launch template.
   */
  #createNodePolicy(): iam.Policy {
    const policy = new iam.Policy(this, 'NodePolicy');
    this.role.attachInlinePolicy(policy);
    // Agents act on the spec as soon as they read it, so their permissions must exist.
    this.specParameter.node.addDependency(policy);
    return policy;
  }

  get #failover(): FailoverOptions {
    return { ...failoverDefaults(this._props.scaling, this.#nodes.capacity), ...this._props.failover };
  }

  #createFallback(): Fallback {
    const props = this._props;
    const { capacity } = this.#nodes;
    return new Fallback(this, {
      subnets: this.#nodeSubnets,
      retention: props.logRetention ?? LOG_RETENTION,
      emptiesBucket: bucketRemovalPolicy(props) === RemovalPolicy.DESTROY,
      findsTypes: capacity.requirements !== undefined,
      reconcileInterval: reconcileInterval(this.#failover),
      lease: props.lease,
      startsWithTasks: props.scaling !== undefined && capacity.min === 0 ? this.#bucket : undefined,
    });
  }

  /** Grants the permissions that agents need regardless of their workloads. */
  #grantAgentPermissions(): void {
    const { agent, capacity, machine } = this.#nodes;
    const instanceTypes = this.#chosenTypes?.names ?? capacity.types.map((type) => type.toString());
    const { maxTaskDiskGiB } = capacity;
    const volume = maxTaskDiskGiB === undefined ? undefined : volumeLimits(machine, maxTaskDiskGiB);
    const permissions = nodePermissions(
      this,
      this.#nodeSubnets,
      { instanceTypes, volume },
      this.#fallback.interruption,
    );
    addPermissions(this.#policy, ...permissions, agent.permission);
    keepNodePermissions(this, this.#policy, permissions);
    const { workloadLogGroup } = this._props;
    if (workloadLogGroup !== undefined) addPermissions(this.#policy, outputPermission(workloadLogGroup));
    if (machine.imageSnapshots) this.specParameter.node.addDependency(allowImageVolumes(this));
  }

  /** Adds the custom resources for the bucket's contents and for the slots, which the lifecycle function handles. */
  #addLifecycleResources(): ProofWait {
    const [bucket, fallback] = [this.#bucket, this.#fallback];
    const writers = [
      this.#policy,
      ...launcherPolicies(fallback),
      ...(bucket.policy === undefined ? [] : [bucket.policy]),
    ];
    const functions = [fallback.interruption, fallback.termination, fallback.reconciler].map(({ handler }) => handler);
    const inputs = [this.specParameter, this.launchTemplate, this.node.findChild('Attributes')];
    bucketContents(this, fallback, bucket, [...writers, ...functions, ...inputs]);
    const network = this.#nodeSubnets.map((subnet) => subnet.internetConnectivityEstablished);
    return slotsResource(this, fallback, network);
  }

  /** Creates the alarms and the dashboard, and validates the cluster at synth. */
  #watch(): void {
    const { capacity, machine } = this.#nodes;
    const props = this._props;
    const watched = {
      desired: props.scaling === undefined ? capacity.desired : undefined,
      scaling:
        props.scaling && Lazy.string({ produce: () => describeScaling(this.#scaling, capacity, this._workloads) }),
      least: capacity.min,
      bootTimeout: withStartTimeouts(props.failover ?? {}, this._workloads).bootTimeout,
      onDemandBase: capacity.onDemandBase,
      hasZoneShare: (capacity.maxZoneSpotPercent ?? 100) < 100 && capacity.onDemandAfter !== 0,
      functions: this.#fallback,
      fallback: this.#fallbackMetrics,
      balancer: this.#metrics,
    };
    monitor(this, watched, props.monitoring ?? {});
    validateCluster(this, {
      props,
      capacity,
      machine,
      subnets: this.#nodeSubnets,
      workloads: this._workloads,
      registered: this._registered,
      scaling: this.#scaling,
      deployment: this._deployment,
      spec: () => this.#spec(),
    });
  }

  /**
   * Add another workload, which every node also runs. By default, it receives no requests. To share the cluster's own
   * load balancer, use `LoadBalancing.listener(cluster.listener, ...)`.
   */
  public addWorkload(workload: Workload, loadBalancing?: LoadBalancing): void {
    checkTypes('addWorkload', workload, WORKLOAD);
    checkTypes('addWorkload', loadBalancing ?? LoadBalancing.none(), LOAD_BALANCING, 'The second argument');
    this.#add(workload, loadBalancing ?? LoadBalancing.none(), new Construct(this, `Workload-${workload.name}`));
  }

  public addScaling(target: Scaling): void {
    report(this, checkScaling(target));
    this.#scaling.push(target);
    allowQueueLength(target, [this.#policy, this.#fallback.reconciler.policy]);
  }

  /**
   * Add an alarm that fails a deployment, like those of `deployment.alarms`. It can use the cluster's metrics, also in
   * another stack. An alarm in another stack, or one that depends on the cluster, gets a name if it has none.
   */
  public addDeploymentAlarm(alarm: cloudwatch.IAlarm): void {
    checkTypes('addDeploymentAlarm', alarm, ALARM);
    this._deployment.addAlarm(alarm);
  }

  public onEvent(eventName: string, options?: events.OnEventOptions): events.Rule {
    return clusterRule(this, eventName, options);
  }

  public grantSubmit(grantee: iam.IGrantable): iam.Grant {
    return grantSubmit(this, grantee);
  }

  /**
   * Allow a principal `synkti tasks exec` and `tasks get --live`, if the tasks have `inspection`. **It can then act as
   * any running task, with that task's secrets and role.**
   */
  public grantInspectTasks(grantee: iam.IGrantable): iam.Grant {
    return grantInspectTasks(this, grantee);
  }

  /** Allow a principal the commands that only read this cluster, such as `synkti status`, `savings`, and `doctor`. */
  public grantRead(grantee: iam.IGrantable): iam.Grant {
    return grantRead(this, grantee);
  }

  /**
   * Allow a principal to read and to change this cluster, for example with `synkti scale`, `update`, and `drain`.
   * **This includes `synkti exec`, which runs commands on the nodes as root.**
   */
  public grantOperate(grantee: iam.IGrantable): iam.Grant {
    return grantOperate(this, this._props.vpc.selectSubnets({ ...this.#subnets, onePerAz: true }).subnets, grantee);
  }

  /**
   * Allow a principal `synkti secrets set`, `list`, and `delete` for this cluster. This does not include reading a value.
   * It shows the names of all secrets in the Region, because AWS cannot limit the list.
   */
  public grantManageSecrets(grantee: iam.IGrantable): iam.Grant {
    return grantManageSecrets(this, grantee);
  }

  /**
   * Number of nodes that the load balancer reports as healthy. Minimum over one minute.
   *
   * Throws if the first workload has no Application Load Balancer.
   */
  public metricHealthyNodes(options?: cloudwatch.MetricOptions): cloudwatch.Metric {
    return this.#balancerMetrics().healthyNodes(options);
  }

  /** Number of requests per minute to the first workload. Throws like {@link metricHealthyNodes}. */
  public metricRequests(options?: cloudwatch.MetricOptions): cloudwatch.Metric {
    return this.#balancerMetrics().requests(options);
  }

  /** Percentage of requests to the first workload with a 5xx response. Throws like {@link metricHealthyNodes}. */
  public metricFailedRequests(options?: cloudwatch.MathExpressionOptions): cloudwatch.MathExpression {
    return this.#balancerMetrics().failedRequests(options);
  }

  /** Response time of the first workload, 99th percentile in seconds. Throws like {@link metricHealthyNodes}. */
  public metricResponseTime(options?: cloudwatch.MetricOptions): cloudwatch.Metric {
    return this.#balancerMetrics().responseTime(options);
  }

  /** Number of slots without a node. Maximum over five minutes. */
  public metricEmptySlots(options?: cloudwatch.MetricOptions): cloudwatch.Metric {
    return this.#fallbackMetrics.emptySlots(options);
  }

  /** Number of slots whose node is in service. Minimum over five minutes. */
  public metricServingSlots(options?: cloudwatch.MetricOptions): cloudwatch.Metric {
    return this.#fallbackMetrics.servingSlots(options);
  }

  /** Number of actions by the fallback functions in five minutes. It is 0 if the agents work. */
  public metricFallbackActions(options?: cloudwatch.MetricOptions): cloudwatch.Metric {
    return this.#fallbackMetrics.actions(options);
  }

  #balancerMetrics(): ClusterMetrics {
    if (this.#metrics !== undefined) return this.#metrics;
    throw new Error(
      `${this.node.path} has no Application Load Balancer with metrics. Set the port of its first workload.`,
    );
  }

  #add(given: Workload, loadBalancing: LoadBalancing, scope: Construct): Bound {
    const { largestVCpus } = this.#nodes.capacity;
    const workload = largestVCpus === undefined ? given : given._forVCpus(largestVCpus);
    const bound = loadBalancing._bind({
      cluster: this,
      scope,
      vpc: this._props.vpc,
      subnets: this.#subnets,
      workload,
      logBucket: this.#bucket,
    });
    if (bound.targets !== undefined) this.#register({ targets: bound.targets, workload, isPublic: bound.isPublic });
    if (bound.loadBalancer && bound.targetGroup) this._deployment.addOwnBalancer(workload.name, bound.targetGroup);
    const { permissions, objects } = this.#boot.add(scope, workload, this.#bucket);
    addPermissions(this.#policy, ...permissions);
    allowPeerPorts(this.securityGroup, workload.name, workload._options.peerPorts);
    const tasks = workload._tasks;
    if (tasks !== undefined) {
      addPermissions(this.#policy, ...taskPermissions(this.bucket, tasks), readSecretsPermission(this));
      addPermissions(this.#fallback.reconciler.policy, ...reconcilerTaskPermissions(this.bucket));
      expireTasks(this.#bucket, tasks);
      if (keepsTasks(this._props, workload)) keepBucket(this, this.#bucket);
    }
    const targetGroupArns = bound.targets === undefined ? [] : [bound.targets.targetGroupArn];
    const written = { ...this.#access.add(scope, workload, targetGroupArns), ...(objects.length > 0 && { objects }) };
    this.#variables.add(scope, withBalancerHealthPort(written, bound.targets));
    this._workloads.push(workload);
    this._engines.add(workload, bound);
    return bound;
  }

  #spec(): string {
    const { capacity, machine } = this.#nodes;
    return specJson(Stack.of(this), {
      cluster: this.clusterName,
      capacity,
      machine,
      scaling: writtenScaling(this.#scaling, capacity, this._workloads),
      chosenTypes: this.#chosenTypes?.json,
      launchTemplate: this.launchTemplate,
      templateDigest: templateDigest(this.launchTemplate, this.securityGroup),
      subnets: this.#nodeSubnets,
      workloads: this.#variables.workloads.map((written) => this._engines.withFlag(written)),
      failover: withStartTimeouts(this.#failover, this._workloads),
      drainTimes: drainTimes(this.#failover, this._workloads),
      deployment: this._deployment.written,
      trialTime: this._deployment.options.trialTime,
      requestMs: requestMs(this._registered),
      secret: this.gossipKey,
      bucket: this.bucket,
      logGroup: this._props.workloadLogGroup,
    });
  }

  /** Let agents register their nodes, and let the load balancer reach the nodes. */
  #register(registration: Registration): void {
    const { targets, workload } = registration;
    this.targetGroups.push(targets);
    this._registered.push(registration);
    this.#targetPermissions.add(targets.targetGroupArn);
    this._deployment.addTargets(workload.name, targets);
    if (targets instanceof elbv2.ApplicationTargetGroup && workload.port !== undefined) {
      // All ports are open to the load balancer, because after a change of the port, old nodes keep serving on the
      // former one until they are replaced.
      targets.registerConnectable(this, ec2.Port.allTcp());
    }
  }
}

const defaultLoadBalancing = (workload: Workload): LoadBalancing =>
  workload.port === undefined ? LoadBalancing.none() : LoadBalancing.ownBalancer();

/**
 * Returns the subnets of a cluster whose app selects none.
 * @throws Error if the VPC has no such subnets, because the CDK's own message does not name the option
 */
function defaultSubnets(cluster: Construct, vpc: ec2.IVpc): ec2.SubnetSelection {
  const selection = { subnetType: ec2.SubnetType.PRIVATE_WITH_EGRESS };
  try {
    vpc.selectSubnets(selection);
  } catch (cause) {
    throw new Error(
      `${cluster.node.path}: The VPC has no private subnets with a route to the internet, for example because natGateways is 0. Add a NAT gateway, or set subnets, such as { subnetType: ec2.SubnetType.PUBLIC }.`,
      { cause },
    );
  }
  return selection;
}

function resolveClusterName(cluster: Construct, props: SynktiClusterProps): string {
  const name = props.clusterName ?? defaultClusterName(cluster);
  // Names of parameters, tags, and IAM permissions contain the cluster name, and other stacks use it.
  if (Token.isUnresolved(name)) {
    throw new Error(`${cluster.node.path}: clusterName is a token. Use a literal name, which is known at synth.`);
  }
  return name;
}

const bucketRemovalPolicy = (props: SynktiClusterProps): RemovalPolicy =>
  props.removalPolicy ?? (keepsTasks(props, props.workload) ? RemovalPolicy.RETAIN : RemovalPolicy.DESTROY);

/** Returns the policies of the functions that replace lost nodes. The lifecycle function launches the first ones. */
const launcherPolicies = ({ interruption, termination, reconciler }: Fallback): iam.Policy[] => [
  interruption.policy,
  termination.policy,
  reconciler.policy,
];
