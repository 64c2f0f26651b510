import {
  Annotations,
  type aws_certificatemanager as acm,
  Duration,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  aws_iam as iam,
  Stack,
  type aws_s3 as s3,
  Token,
  Validations,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { LONG_REQUEST_TIME } from './failover.ts';
import { addRule } from './listener-rule.ts';
import { closeUnprotectedPaths, isPublicListener, protectedConditions } from './model-paths.ts';
import { duration } from './validation/cdk-types.ts';
import { report, within } from './validation/finding.ts';
import { checkIdleTimeout } from './validation/idle-timeout.ts';
import {
  boolean,
  checkTypes,
  having,
  listOf,
  number,
  objectOf,
  type Properties,
  required,
} from './validation/types.ts';
import type { Workload } from './workload.ts';
import type { CommandHealthCheck, HealthCheck } from './workload-options.ts';

/** Health check and deregistration of the nodes in a load balancer. */
export interface TargetOptions {
  /**
   * Time that the load balancer waits for requests in flight after a node deregisters. A workload that still has
   * connections gets its stop signal up to 10 seconds earlier, so that it can close them. On Spot nodes without
   * `longRequests`, it must be shorter than the two minutes of an interruption notice. If you set it, an interrupted node deregisters early
   * enough for requests of that length, so it waits less for its replacement.
   *
   * @default - 115 seconds; 10 minutes with `longRequests`; 15 minutes for an `AnswerRelay`
   */
  readonly deregistrationDelay?: Duration;
  /**
   * Interval between two health checks of the load balancer, at least 5 seconds. Raise it to reduce the number of
   * checks. It is always longer than the `timeout` of the workload's health check, because AWS requires that.
   *
   * @default - 5 seconds, or one second more than the timeout
   */
  readonly healthCheckInterval?: Duration;
}

/** Options for the cluster's own load balancer. */
export interface OwnBalancerOptions extends TargetOptions {
  /**
   * Accept requests from the internet. By default, the load balancer accepts requests only from its VPC. For
   * `Workload.vllm`, a public load balancer forwards only `/v1/*`, the paths that `VLLM_API_KEY` protects. A model
   * on the internet needs an API key or a login, or synthesis fails.
   *
   * @default false
   */
  readonly internetFacing?: boolean;
  /**
   * Certificates for HTTPS on port 443. The load balancer then redirects requests from port 80 to 443.
   *
   * @default - HTTP on port 80
   */
  readonly certificates?: acm.ICertificate[];
}

/** Facts about an existing load balancer. */
export interface ExistingBalancerOptions {
  /**
   * Whether requests from the internet reach the load balancer. Synthesis needs this to protect a model behind a load
   * balancer that the app imports. It does not change the load balancer.
   *
   * @default - the scheme of the load balancer if the app creates it; otherwise, it may be public
   */
  readonly internetFacing?: boolean;
}

/** A rule on an existing listener. */
export interface ListenerOptions extends TargetOptions, ExistingBalancerOptions {
  /** Priority of the rule, from 1 to 50,000. The listener evaluates the lowest number first. */
  readonly priority: number;
  /**
   * Conditions for requests to this workload, such as `ListenerCondition.pathPatterns(['/api/*'])`. AWS allows five
   * values per rule, over all conditions. With more, the workload also gets rules with the nearest free priorities.
   */
  readonly conditions: elbv2.ListenerCondition[];
}

const TARGET_OPTIONS: Properties<TargetOptions> = { deregistrationDelay: duration, healthCheckInterval: duration };

const OWN_BALANCER = objectOf<OwnBalancerOptions>(
  {
    internetFacing: boolean,
    certificates: listOf(having('certificateArn', 'an acm.ICertificate')),
    ...TARGET_OPTIONS,
  },
  { publicLoadBalancer: 'Use internetFacing.' },
);

const LISTENER = having('listenerArn', 'an elbv2.IApplicationListener');
const LISTENER_OPTIONS = objectOf<ListenerOptions>({
  priority: required(number),
  conditions: required(listOf(having('renderRawCondition', 'an elbv2.ListenerCondition'))),
  internetFacing: boolean,
  ...TARGET_OPTIONS,
});
const TARGET_GROUP = having('targetGroupArn', 'an elbv2.ITargetGroup');
const EXISTING_BALANCER = objectOf<ExistingBalancerOptions>({ internetFacing: boolean });

/** The ranges that AWS accepts. The lower ends are also our defaults, because they detect a failed node soonest. */
const CHECK_TIMEOUT_S = [2, 120] as const;
const CHECK_FAILURES = [2, 10] as const;
const MIN_CHECK_INTERVAL_S = 5;

/**
 * The source of a workload's requests.
 *
 * @example
 * LoadBalancing.ownBalancer({ internetFacing: true });
 */
export class LoadBalancing {
  /** Create an Application Load Balancer for the cluster. */
  public static ownBalancer(options: OwnBalancerOptions = {}): LoadBalancing {
    const findings = checkTypes('LoadBalancing.ownBalancer', options, OWN_BALANCER);
    return new LoadBalancing((context) => {
      report(context.scope, within('LoadBalancing.ownBalancer', findings));
      // A change of `internetFacing` replaces the load balancer, and a target group can belong to only one. So the ID
      // changes too, which gives the new load balancer a new target group.
      const id = options.internetFacing === true ? 'PublicLoadBalancer' : 'LoadBalancer';
      const own = new OwnBalancer(context.scope, id, { ...withDelay(options, context), ...context });
      const { loadBalancer, listener, targetGroup } = own;
      return { loadBalancer, listener, targetGroup, targets: targetGroup, isPublic: isPublicListener(listener) };
    });
  }

  /** Add a rule and a target group to an existing listener. */
  public static listener(listener: elbv2.IApplicationListener, options: ListenerOptions): LoadBalancing {
    checkTypes('LoadBalancing.listener', listener, LISTENER, 'The first argument');
    const findings = checkTypes('LoadBalancing.listener', options, LISTENER_OPTIONS);
    return new LoadBalancing((context) => {
      const { cluster, scope, vpc, workload } = context;
      report(scope, within('LoadBalancing.listener', findings));
      checkIdleTimeout(scope, listener, workload);
      const [balancerId, listenerId] = idsOf(listener);
      // A target group can belong to only one load balancer.
      const targetGroup = nodeTargets(scope, `Targets-${balancerId}`, vpc, workload, withDelay(options, context));
      const isPublic = isPublicListener(listener, options.internetFacing);
      const conditions = protectedConditions(scope, isPublic, workload, options.conditions);
      // An update creates new rules before it deletes old ones, and each priority can have only one rule. So the ID
      // follows the priority, and a rule that keeps its priority is updated in place.
      const rule = { listener, priority: options.priority, conditions, targetGroups: [targetGroup] };
      addRule(cluster, `Rule-${listenerId}-${options.priority}`, rule, workload.name);
      return { targetGroup, targets: targetGroup, isPublic };
    });
  }

  /**
   * Use an existing target group with the target type `instance`. It keeps its health check and its deregistration
   * delay. If you import the target group or use a Network Load Balancer, allow the load balancer with
   * `cluster.connections.allowFrom(...)`.
   */
  public static targetGroup(targets: elbv2.ITargetGroup, options: ExistingBalancerOptions = {}): LoadBalancing {
    checkTypes('LoadBalancing.targetGroup', targets, TARGET_GROUP, 'The first argument');
    const findings = checkTypes('LoadBalancing.targetGroup', options, EXISTING_BALANCER);
    return new LoadBalancing(({ scope, workload }) => {
      report(scope, within('LoadBalancing.targetGroup', findings));
      checkIdleTimeout(scope, targets, workload);
      const targetGroup = targets instanceof elbv2.ApplicationTargetGroup ? { targetGroup: targets } : {};
      return { targets, ...targetGroup, isPublic: options.internetFacing };
    });
  }

  /** Use no load balancer. */
  public static none(): LoadBalancing {
    return new LoadBalancing(() => ({}));
  }

  readonly #bind: (context: BindContext) => Bound;

  private constructor(bind: (context: BindContext) => Bound) {
    this.#bind = bind;
  }

  /** @internal */
  public _bind(context: BindContext): Bound {
    return this.#bind(context);
  }

  /** @internal */
  public _withDefaultDelay(defaultDelay: Duration): LoadBalancing {
    return new LoadBalancing((context) => this.#bind({ ...context, defaultDelay }));
  }
}

const withDelay = <T extends TargetOptions>(options: T, { defaultDelay }: BindContext): T => ({
  ...options,
  deregistrationDelay: options.deregistrationDelay ?? defaultDelay,
});

/** Identifies the load balancer and the listener. The ARN of an imported listener contains both IDs. */
function idsOf(listener: elbv2.IApplicationListener): readonly string[] {
  const ids = listener.listenerArn.split('/').slice(-2);
  const own = listener instanceof elbv2.ApplicationListener ? listener.loadBalancer : listener;
  return (ids.length === 2 ? ids : [own.node.addr, listener.node.addr]).map((id) => id.slice(-8));
}

interface BindContext {
  readonly cluster: Construct;
  /** Contains the name of the workload, unless it is the first one. */
  readonly scope: Construct;
  readonly vpc: ec2.IVpc;
  readonly subnets: ec2.SubnetSelection;
  readonly workload: Workload;
  readonly logBucket: s3.Bucket;
  /** The deregistration delay of a new target group whose options have none. */
  readonly defaultDelay?: Duration;
}

export interface Bound {
  readonly targets?: elbv2.ITargetGroup;
  /** The same target group, if its health check and metrics are available. */
  readonly targetGroup?: elbv2.ApplicationTargetGroup;
  readonly loadBalancer?: elbv2.ApplicationLoadBalancer;
  readonly listener?: elbv2.ApplicationListener;
  /** Whether the load balancer accepts requests from the internet. It is undefined if that is unknown. */
  readonly isPublic?: boolean | undefined;
}

/** An Application Load Balancer, its listener, and its target group. */
class OwnBalancer extends Construct {
  readonly loadBalancer: elbv2.ApplicationLoadBalancer;
  readonly listener: elbv2.ApplicationListener;
  readonly targetGroup: elbv2.ApplicationTargetGroup;

  constructor(scope: Construct, id: string, props: OwnBalancerOptions & BindContext) {
    super(scope, id);
    const internetFacing = props.internetFacing ?? false;
    this.loadBalancer = new elbv2.ApplicationLoadBalancer(this, 'Balancer', {
      vpc: props.vpc,
      internetFacing,
      vpcSubnets: { ...(internetFacing ? { subnetType: ec2.SubnetType.PUBLIC } : props.subnets), onePerAz: true },
      dropInvalidHeaderFields: true,
      // Without streaming, an answer sends nothing until it is complete, so the default of a minute would cut it off.
      ...(props.workload._options.longRequests === true ? { idleTimeout: LONG_REQUEST_TIME } : {}),
    });
    this.targetGroup = nodeTargets(this, 'Targets', props.vpc, props.workload, props);
    this.listener = this.#listen(props, internetFacing);
    if (internetFacing) closeUnprotectedPaths(this.listener, props.workload);
    this.#log(props.logBucket);
  }

  #listen(props: OwnBalancerOptions & BindContext, internetFacing: boolean): elbv2.ApplicationListener {
    const certificates = props.certificates ?? [];
    const forward = elbv2.ListenerAction.forward([this.targetGroup]);
    const https =
      certificates.length === 0
        ? undefined
        : this.loadBalancer.addListener('HttpsListener', {
            port: 443,
            open: false,
            defaultAction: forward,
            certificates,
            sslPolicy: elbv2.SslPolicy.RECOMMENDED_TLS,
          });
    // This listener stays on port 80 with or without HTTPS. If it moved, an update would have to create a second
    // listener for a port that is still in use, which fails.
    const http = this.loadBalancer.addListener('Listener', {
      port: 80,
      open: false,
      defaultAction:
        https === undefined
          ? forward
          : elbv2.ListenerAction.redirect({ protocol: 'HTTPS', port: '443', permanent: true }),
    });
    const from = internetFacing ? ec2.Peer.anyIpv4() : ec2.Peer.ipv4(props.vpc.vpcCidrBlock);
    http.connections.allowDefaultPortFrom(from, 'Requests');
    if (https !== undefined) {
      https.connections.allowDefaultPortFrom(from, 'Requests with HTTPS');
      // Redirect only when port 443 accepts requests.
      http.node.addDependency(https);
    }
    Validations.of(this.loadBalancer).acknowledge({
      id: 'AwsSolutions-EC23',
      reason: internetFacing
        ? 'The app requires an internet-facing load balancer. Only the ports of its listeners are open.'
        : 'Only addresses of the VPC have access. cdk-nag cannot read them if the VPC is in the same stack.',
    });
    if (internetFacing && https === undefined) {
      Annotations.of(this).addWarningV2(
        'synkti:plainHttp',
        'The internet-facing load balancer uses HTTP without encryption. Set certificates in LoadBalancing.ownBalancer().',
      );
    }
    return https ?? http;
  }

  /** Replaces `logAccessLogs`, which requires a known Region at synth. */
  #log(bucket: s3.Bucket): void {
    const prefix = `balancer/${this.node.addr.slice(-8)}`;
    bucket.addToResourcePolicy(
      new iam.PolicyStatement({
        principals: [new iam.ServicePrincipal('logdelivery.elasticloadbalancing.amazonaws.com')],
        actions: ['s3:PutObject'],
        resources: [bucket.arnForObjects(`${prefix}/AWSLogs/${Stack.of(this).account}/*`)],
      }),
    );
    this.loadBalancer.setAttribute('access_logs.s3.enabled', 'true');
    this.loadBalancer.setAttribute('access_logs.s3.bucket', bucket.bucketName);
    this.loadBalancer.setAttribute('access_logs.s3.prefix', prefix);
    // When AWS creates the load balancer, it checks the permission to write the log.
    if (bucket.policy !== undefined) this.loadBalancer.node.addDependency(bucket.policy);
  }
}

/** A drain waits for requests until at most 17 s before the interruption. The load balancer must not end them earlier. */
export const DEREGISTRATION_DELAY = Duration.seconds(115);

export const defaultDelayOf = ({ _options }: Workload): Duration =>
  _options.longRequests === true ? LONG_REQUEST_TIME : DEREGISTRATION_DELAY;

/** The target groups for which nobody has chosen a deregistration delay. */
export const withDefaultDelay = new WeakSet<elbv2.ITargetGroup>();

/** Creates a target group for the agents to register their nodes. */
function nodeTargets(
  scope: Construct,
  id: string,
  vpc: ec2.IVpc,
  workload: Workload,
  options: TargetOptions,
): elbv2.ApplicationTargetGroup {
  const { longRequests = false } = workload._options;
  const group = new elbv2.ApplicationTargetGroup(scope, id, {
    vpc,
    protocol: elbv2.ApplicationProtocol.HTTP,
    // The port is constant, because a change would replace the target group. It is only a default: the agents register
    // each node with the port of the workload.
    port: 80,
    targetType: elbv2.TargetType.INSTANCE,
    deregistrationDelay: options.deregistrationDelay ?? defaultDelayOf(workload),
    // If requests differ much in length, round robin would give the nodes equal numbers of them, but unequal loads.
    ...(longRequests
      ? { loadBalancingAlgorithmType: elbv2.TargetGroupLoadBalancingAlgorithmType.LEAST_OUTSTANDING_REQUESTS }
      : {}),
    healthCheck: targetHealthCheck(workload._options.healthCheck, options.healthCheckInterval),
  });
  if (options.deregistrationDelay === undefined) withDefaultDelay.add(group);
  return group;
}

/**
 * Derives the health check of a target group from that of its workload, so that both agree on a slow response.
 *
 * @param interval the interval that the user chose for the load balancer
 */
function targetHealthCheck(
  check: HealthCheck | CommandHealthCheck | undefined,
  interval: Duration | undefined,
): elbv2.HealthCheck {
  const timeoutS = clamped(CHECK_TIMEOUT_S, secondsOf(check?.timeout));
  // AWS requires an interval that is longer than the timeout.
  const intervalS = Math.max(secondsOf(interval) ?? MIN_CHECK_INTERVAL_S, timeoutS + 1);
  return {
    path: check?.path ?? '/',
    ...(check?.port === undefined ? {} : { port: String(check.port) }),
    interval: interval?.isUnresolved() === true ? interval : Duration.seconds(intervalS),
    timeout: Duration.seconds(timeoutS),
    healthyThresholdCount: 2,
    unhealthyThresholdCount: clamped(CHECK_FAILURES, check?.unhealthyAfter),
    healthyHttpCodes: '200-399',
  };
}

const secondsOf = (duration: Duration | undefined): number | undefined =>
  duration === undefined || duration.isUnresolved() ? undefined : duration.toSeconds({ integral: false });

const clamped = ([least, most]: readonly [number, number], value: number | undefined): number =>
  value === undefined || Token.isUnresolved(value) ? least : Math.min(most, Math.max(least, Math.ceil(value)));
