import {
  aws_cloudwatch as cloudwatch,
  Duration,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { bundle } from './bundles.ts';
import { SynktiCluster } from './cluster.ts';
import type { MonitoringOptions } from './cluster-props.ts';
import { FileSource } from './files.ts';
import { LoadBalancing } from './load-balancing.ts';
import { FallbackMetrics, RELAY_NAMESPACE } from './monitoring/metrics.ts';
import { allow } from './policy.ts';
import { duration, instanceTypes } from './validation/cdk-types.ts';
import { LOAD_BALANCING, monitoring } from './validation/cluster-types.ts';
import { type Finding, report } from './validation/finding.ts';
import { publicModelProblems } from './validation/public-models.ts';
import { deregistrationDelayMs } from './validation/targets.ts';
import { boolean, checkTypes, having, number, objectOf, required, text } from './validation/types.ts';
import { Workload } from './workload.ts';
import type { ProcessOptions } from './workload-options.ts';

/** Properties of an {@link AnswerRelay}. */
export interface AnswerRelayProps {
  /**
   * Cluster of the inference engines. The engines must have the API of vLLM and return token IDs. All nodes must use
   * the same model and settings.
   */
  readonly cluster: SynktiCluster;
  /**
   * Send each request to the node that has its longest prefix in the cache. The relay then calls the nodes
   * directly, which bypasses the rules of the cluster's listener. You cannot combine it with `enginesUrl`.
   *
   * @default false
   */
  readonly affinity?: boolean;
  /**
   * Address of the engines. Set it if the cluster has no load balancer of its own, or if its load balancer requires
   * HTTPS.
   *
   * @default - the load balancer of the cluster
   */
  readonly enginesUrl?: string;
  /**
   * Name of the relay's own cluster.
   *
   * @default - the construct's path; above 24 characters, its end and a hash
   */
  readonly clusterName?: string;
  /**
   * Number of relay nodes. Relay nodes are always on-demand, because an answer breaks if its relay node fails.
   *
   * @default 2
   */
  readonly desired?: number;
  /**
   * Instance types of the relay nodes.
   *
   * @default - `t4g.small`
   */
  readonly instanceTypes?: ec2.InstanceType[];
  /**
   * The source of the clients' requests.
   *
   * @default - a new load balancer for clients in the VPC
   */
  readonly loadBalancing?: LoadBalancing;
  /**
   * Time without text after which the relay continues an answer on another engine. Raise it if your engines pause for
   * longer under load. Lower it to notice failed nodes sooner.
   *
   * @default Duration.millis(1500)
   */
  readonly maxSilence?: Duration;
  /**
   * Text that ends the reasoning of the model. The relay needs it to continue an answer that is interrupted during its
   * reasoning.
   *
   * @default '</think>'
   */
  readonly reasoningEnd?: string;
  /**
   * CloudWatch alarms, dashboard, and saved queries of the relay's own cluster.
   *
   * @default - none
   */
  readonly monitoring?: MonitoringOptions;
}

/** agent/relay/peers.ts listens on this port. */
const HINT_PORT = 7948;

/**
 * A relay between clients and the engines of an LLM. If an engine fails during an answer, the relay continues
 * the answer on another engine, and the client's connection stays open. The relay runs on a small on-demand cluster.
 *
 * @example
 * declare const cluster: SynktiCluster;
 * const relay = new AnswerRelay(this, 'Relay', { cluster });
 * new CfnOutput(this, 'Url', { value: relay.url });
 */
export class AnswerRelay extends SynktiCluster {
  readonly #hasOwnUrl: boolean;

  constructor(scope: Construct, id: string, props: AnswerRelayProps) {
    const findings = checkTypes(`${scope.node.path}/${id}`, props, ANSWER_RELAY);
    const { cluster, desired = 2, affinity = false } = props;
    const engines = cluster.loadBalancer;
    if (affinity && props.enginesUrl !== undefined) {
      throw new Error(
        `${scope.node.path}/${id}: with affinity, the relay calls the nodes directly, which would bypass the listener of enginesUrl and its rules. Remove one of the two options.`,
      );
    }
    if (affinity && engines === undefined) {
      throw new Error(
        `${cluster.node.path} has no load balancer of its own, which affinity needs. Use LoadBalancing.ownBalancer() there, or replace affinity with enginesUrl.`,
      );
    }
    if (engines === undefined && props.enginesUrl === undefined) {
      throw new Error(
        `${cluster.node.path} has no load balancer of its own. Set enginesUrl to the address of the engines, for example http://llm.internal.`,
      );
    }
    const program = relayProgram(scope, props);
    super(scope, id, {
      vpc: cluster._props.vpc,
      subnets: cluster._props.subnets,
      machine: { proxy: cluster._props.machine?.proxy },
      ...(props.clusterName === undefined ? {} : { clusterName: props.clusterName }),
      capacity: {
        desired,
        onDemandBase: desired,
        instanceTypes: props.instanceTypes ?? [new ec2.InstanceType('t4g.small')],
      },
      workload: affinity ? relayWithAffinity(program, cluster) : Workload.process(program),
      loadBalancing: (props.loadBalancing ?? LoadBalancing.ownBalancer())._withDefaultDelay(DRAIN_TIME),
      failover: { drainTime: DRAIN_TIME },
      ...(props.monitoring === undefined ? {} : { monitoring: props.monitoring }),
    });
    report(this, findings);
    cluster._engines.hasRelay = true;
    if (affinity) {
      allowRelay(this, cluster);
      cluster._deployment.addRelay();
    }
    this.node.addValidation({ validate: () => advise(this, props) });
    // A client that wants no stream gets no data until the answer is complete, so the default idle timeout of a minute
    // would cut off long answers. The keep-alive time in agent/relay/server.ts must stay above this value.
    this.loadBalancer?.setAttribute('idle_timeout.timeout_seconds', '3600');
    // The algorithm of least outstanding requests would prefer a failed node: after the relay closes its silent
    // requests there, it has the fewest.
    const [targets] = cluster.targetGroups;
    if (targets instanceof elbv2.ApplicationTargetGroup) {
      targets.setAttribute('load_balancing.algorithm.type', 'round_robin');
    }
    this.#hasOwnUrl = props.loadBalancing === undefined;
    const dashboard = this.node.tryFindChild('Dashboard');
    if (dashboard instanceof cloudwatch.Dashboard) dashboard.addWidgets(...answerGraphs(this.clusterName, affinity));
  }

  /** Base URL for OpenAI clients in the VPC. Throws if you set `loadBalancing`, because its name is unknown. */
  public get url(): string {
    if (this.#hasOwnUrl) return `http://${this.loadBalancer?.loadBalancerDnsName}/v1`;
    throw new Error(`${this.node.path} has no url, because it has loadBalancing. Use the name of that load balancer.`);
  }
}

function relayProgram(scope: Construct, props: AnswerRelayProps): ProcessOptions {
  const { cluster, maxSilence = Duration.millis(1_500) } = props;
  return {
    name: 'relay',
    command: ['/usr/local/bin/synkti-node', `${FOLDER}/relay.mjs`],
    port: 8080,
    needsInstanceMetadata: false,
    healthCheck: { path: '/health' },
    inFlightPath: '/in-flight',
    environment: {
      ENGINES_URL: props.enginesUrl ?? `http://${cluster.loadBalancer?.loadBalancerDnsName}`,
      MAX_SILENCE_MS: String(maxSilence.toMilliseconds()),
      ...(props.reasoningEnd === undefined ? {} : { REASONING_END: props.reasoningEnd }),
    },
    files: [{ source: FileSource.asset(bundle(scope, 'relay.mjs').path), path: FOLDER }],
  };
}

/** This runs at synth, because the app can still add workloads, and change the delay or the listeners. */
function advise(relay: AnswerRelay, { cluster, affinity }: AnswerRelayProps): string[] {
  if (affinity) report(relay, affinityAdvice(cluster));
  report(relay, cluster._engines.advice());
  // A plain container or a process can be an engine too.
  const servers = cluster._workloads.filter(({ _modelServer }) => _modelServer !== undefined);
  const engines = servers.length > 0 ? servers : [cluster._props.workload];
  for (const one of relay._registered) report(relay, publicModelProblems(relay, one, engines, true));
  const delayMs = deregistrationDelayMs(relay.targetGroups);
  if (delayMs === undefined || delayMs >= DRAIN_TIME.toMilliseconds()) return [];
  const minutes = DRAIN_TIME.toMinutes();
  const advice = `An update of this relay waits ${delayMs / 1_000} s instead of ${minutes} minutes for the responses in progress, and then cuts them off. Set deregistrationDelay to Duration.minutes(${minutes}) in its loadBalancing.`;
  report(relay, [['synkti:relayDelay', advice]]);
  return [];
}

function answerGraphs(clusterName: string, affinity: boolean): cloudwatch.IWidget[] {
  const metrics = new FallbackMetrics(clusterName);
  const size = { width: affinity ? 8 : 12, leftYAxis: { min: 0 } };
  const hits = { title: "Hit rate of the engines' caches, in %", left: [metrics.most('CacheHitPercent')], ...size };
  return [
    new cloudwatch.GraphWidget({
      title: 'Answers of the last 15 minutes',
      left: [
        metrics.most('RelayedAnswers', { label: 'all' }),
        metrics.most('ContinuedAnswers', { label: 'continued on another engine' }),
        metrics.most('InterruptedAnswers', { label: 'interrupted' }),
        metrics.most('RefusedContinuations', { label: 'could not continue' }),
      ],
      ...size,
    }),
    new cloudwatch.GraphWidget({
      title: 'Longest time without text inside an answer',
      left: [metrics.most('AnswerSilence')],
      ...size,
    }),
    ...(affinity ? [new cloudwatch.GraphWidget(hits)] : []),
  ];
}

const FOLDER = '/opt/synkti-relay';
/** Updates wait for the answers in progress. */
const DRAIN_TIME = Duration.minutes(15);

const ANSWER_RELAY = objectOf<AnswerRelayProps>({
  cluster: required(having('_workloads', 'a SynktiCluster of this app')),
  affinity: boolean,
  enginesUrl: text,
  clusterName: text,
  desired: number,
  instanceTypes,
  loadBalancing: LOAD_BALANCING,
  maxSilence: duration,
  reasoningEnd: text,
  monitoring,
});

/** What a relay needs to call the nodes of its engines directly: their addresses, a way to them, and a port for hints. */
function relayWithAffinity(options: ProcessOptions, engines: SynktiCluster): Workload {
  const listNodes = allow(
    'ListEngines',
    ['elasticloadbalancing:DescribeTargetHealth', 'ec2:DescribeInstances'],
    ['*'],
    {
      wildcards: 'Elastic Load Balancing and EC2 do not support resource ARNs for Describe actions.',
    },
  );
  const publishErrors = allow('PublishEngineErrors', ['cloudwatch:PutMetricData'], ['*'], {
    conditions: { StringEquals: { 'cloudwatch:namespace': RELAY_NAMESPACE } },
    wildcards: 'CloudWatch limits PutMetricData by a namespace instead of a resource ARN.',
  });
  const hasAlarm = engines._deployment.wantsServerErrorAlarm;
  const environment = {
    ...options.environment,
    ENGINES_TARGET_GROUP: engines.targetGroups[0]?.targetGroupArn ?? '',
    ...(hasAlarm && { ENGINES_CLUSTER: engines.clusterName }),
  };
  const access = hasAlarm ? [listNodes, publishErrors] : [listNodes];
  return Workload.process({ ...options, environment, peerPorts: [ec2.Port.udp(HINT_PORT)] })._withAccess(access);
}

/** The rule goes into the relay's stack, because that depends on the stack of the engines. */
function allowRelay(relay: SynktiCluster, engines: SynktiCluster): void {
  const { port } = engines._props.workload;
  if (port !== undefined) engines.securityGroup.addIngressRule(relay.securityGroup, ec2.Port.tcp(port), 'Relays', true);
}

function* affinityAdvice({ targetGroups, _props: { workload } }: SynktiCluster): Generator<Finding> {
  if (targetGroups.length > 1) {
    yield [
      'synkti:affinityRules',
      `With affinity, chat, completions, Messages, and Responses go to the workload ${workload.name}, whatever the listener's rules say. If another workload must get some of them, remove affinity.`,
    ];
  }
}
