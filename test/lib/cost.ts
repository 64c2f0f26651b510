/**
 * Calculates the monthly cost of a cluster from its template, without its instances and its load balancer. It uses list
 * prices of us-east-1 from February 2026, without a free tier. A test compares the result with docs/cost.md.
 */
import { METRICS, type MetricName } from '@synkti/core/metrics';

interface Resource {
  readonly Type: string;
  readonly Properties?: Readonly<Record<string, unknown>>;
}

export interface Line {
  readonly what: string;
  readonly how: string;
  readonly usd: number;
}

export const PRICE = {
  /** Price per month. AWS charges only for hours with data. */
  metric: 0.3,
  alarmMetric: 0.1,
  dashboard: 3,
  logGb: 0.5,
  logGbMonth: 0.03,
  scannedGb: 0.005,
  lambdaGbSecond: 0.0000133334,
  lambdaRequest: 0.2e-6,
  sqsRequest: 0.4e-6,
  s3Write: 5e-6,
  s3Read: 0.4e-6,
  secret: 0.4,
  secretCall: 5e-6,
  /** If it is larger than 4 kB. */
  advancedParameter: 0.05,
} as const;

/** Metrics that every run of the reconciler writes. */
export const QUIET: readonly MetricName[] = [
  'EmptySlots',
  'ServingSlots',
  'OnDemandNodes',
  'SurplusNodes',
  'PartitionedNodes',
  'SpotCostPerHour',
  'FallbackNotNeeded',
];

export const RELAY = [
  'RelayedAnswers',
  'InterruptedAnswers',
  'ContinuedAnswers',
  'RefusedContinuations',
  'AnswerSilence',
  'CacheHitPercent',
];

/** Only a cluster with a dashboard writes these. A service without GPUs has the first three. */
export const DASHBOARD = [
  ...['OutdatedNodes', 'CpuPercent', 'MemoryPercent', 'GpuPercent'],
  ...['WaitingTasks', 'RunningTasks', 'OldestTaskWait', 'FailedTasks'],
];

/** Metrics of a cluster with a fixed size and without a relay, except those for expired leases and for agents that fail. */
export const STANDING: readonly string[] = Object.keys(METRICS).filter(
  (name) =>
    ![
      'LeaseExpired',
      'NodeLaunchesDenied',
      'StandIns',
      'DesiredSlots',
      'LoadPercent',
      'CrashLoops',
      'SharedFailures',
      'StoppedUpdates',
      'MissingImages',
      'LaunchLoops',
      'ExcessNodes',
      ...RELAY,
      ...DASHBOARD,
    ].includes(name),
);

const HOURS = 730;
const MINUTES = HOURS * 60;
const DAYS = HOURS / 24;

/** Many interruptions: one per node and day. AWS reports less than 5% per month for most pools. */
export const NODES = 6;
const INCIDENTS = NODES * DAYS;
/** Other instances of the account. Their events also start the functions. */
const FOREIGN_EVENTS = 100 * DAYS;
/** Events per incident: a notice, a recommendation, and five state changes. */
const EVENTS = 7;
/** Measured in a rehearsal and rounded up: the log line, the metrics, START, END, and REPORT. */
const LOG_BYTES = 3_000;
/** Duration of a call on Arm with 512 MB, including cold starts, rounded up. */
const CALL_SECONDS = 1;
/** Lambda polls a queue over five connections, and each poll waits for 20 seconds. */
const LOOKS_A_MINUTE = 15;
/**
 * Requests per incident: slot record, launch record, two reports, final log, and the markers of two published events, and
 * the reads by the function.
 */
const [WRITES, READS] = [12, 12];
/** The load balancer writes its log every five minutes in each of three zones. */
const BALANCER_LOGS = (MINUTES / 5) * 3;
/** Every agent reads the gossip key every ten minutes. */
const KEY_READS = (MINUTES / 10) * NODES;
/** Retention of logs in months. */
const KEPT = 3;
/** Number of refreshes of the dashboard. Its four tables read the logs of one day. */
const REFRESHES = 1_000;

/** One node reports the utilization every two minutes. */
const REPORTS = MINUTES / 2;

/** The most that the metrics of a dashboard can cost. */
export function dashboardCost(): readonly Omit<Line, 'how'>[] {
  const samples = MINUTES / 4;
  return [
    { what: 'Metrics', usd: DASHBOARD.length * PRICE.metric },
    // A sample writes one object, and lists two pages each of open tasks and leases.
    { what: 'S3 writes and lists', usd: (samples * 5 + REPORTS) * PRICE.s3Write },
    // It reads the nodes' report, ten parts of arrays, and ten leases.
    { what: 'S3 reads', usd: (samples * 21 + MINUTES) * PRICE.s3Read },
    { what: 'Lambda time', usd: samples * CALL_SECONDS * 0.5 * PRICE.lambdaGbSecond },
    { what: 'Logs', usd: samples * 2e-6 * (PRICE.logGb + KEPT * PRICE.logGbMonth) },
  ];
}

/** Types without their own price, such as permissions, and types that another line counts by usage. */
const FREE = new Set([
  'AWS::IAM::Role',
  'AWS::IAM::Policy',
  'AWS::IAM::InstanceProfile',
  'AWS::EC2::SecurityGroup',
  'AWS::EC2::SecurityGroupIngress',
  'AWS::EC2::SecurityGroupEgress',
  'AWS::EC2::LaunchTemplate',
  'AWS::SSM::Document',
  'AWS::Lambda::EventInvokeConfig',
  'AWS::Lambda::Permission',
  'AWS::SQS::QueuePolicy',
  'AWS::S3::BucketPolicy',
  'AWS::Events::Rule',
  'AWS::IAM::ManagedPolicy',
  'AWS::Logs::QueryDefinition',
  'AWS::CloudFormation::CustomResource',
  'Custom::SynktiContents',
  'Custom::SynktiSlots',
  'Custom::SynktiProof',
  'Custom::SynktiInstanceTypes',
  'AWS::ElasticLoadBalancingV2::Listener',
  'AWS::ElasticLoadBalancingV2::TargetGroup',
]);
/** Costs of the service itself, with or without Synkti. */
const NOT_OURS = new Set(['AWS::ElasticLoadBalancingV2::LoadBalancer']);

/** @throws Error if the price of a type is unknown */
export function monthlyCost(resources: Readonly<Record<string, Resource>>): readonly Line[] {
  const all = Object.values(resources);
  const of = (type: string): readonly Resource[] => all.filter(({ Type }) => Type === type);
  const names = STANDING;
  const functions = of('AWS::Lambda::Function').length;
  const queues = of('AWS::Lambda::EventSourceMapping').length;
  const sweeps = of('AWS::Events::Rule').reduce((sum, rule) => sum + runs(rule.Properties?.ScheduleExpression), 0);
  const calls = functions === 0 ? 0 : sweeps + INCIDENTS * EVENTS + FOREIGN_EVENTS;
  const loggedGb = (calls * LOG_BYTES) / 1e9;
  const alarmed = of('AWS::CloudWatch::Alarm').reduce((sum, alarm) => sum + metricsOf(alarm), 0);
  const dashboards = of('AWS::CloudWatch::Dashboard').length;
  const balancers = of('AWS::ElasticLoadBalancingV2::LoadBalancer').length;
  const [gbSeconds, looks] = [calls * 0.5 * CALL_SECONDS, queues * LOOKS_A_MINUTE * MINUTES];
  const secrets = of('AWS::SecretsManager::Secret').length;
  const parameters = of('AWS::SSM::Parameter').filter(({ Properties }) => Properties?.Tier === 'Intelligent-Tiering');
  const writes = of('AWS::S3::Bucket').length * INCIDENTS * WRITES + balancers * BALANCER_LOGS;
  const reads = of('AWS::S3::Bucket').length * INCIDENTS * READS;
  const scanned = dashboards * REFRESHES * 4 * (loggedGb / DAYS);

  const priced = new Set([
    ...['AWS::Lambda::Function', 'AWS::Lambda::EventSourceMapping', 'AWS::SQS::Queue', 'AWS::Logs::LogGroup'],
    ...['AWS::CloudWatch::Alarm', 'AWS::CloudWatch::Dashboard', 'AWS::SecretsManager::Secret', 'AWS::SSM::Parameter'],
    'AWS::S3::Bucket',
  ]);
  for (const { Type } of all) {
    if (!FREE.has(Type) && !NOT_OURS.has(Type) && !priced.has(Type)) throw new Error(`What does ${Type} cost?`);
  }
  return [
    {
      what: 'CloudWatch metrics',
      how: `${names.length}, each written every hour, x $${PRICE.metric.toFixed(2)}`,
      usd: functions === 0 ? 0 : names.length * PRICE.metric,
    },
    {
      what: 'Alarms',
      how: `${alarmed} metrics in ${of('AWS::CloudWatch::Alarm').length} alarms x $0.10`,
      usd: alarmed * PRICE.alarmMetric,
    },
    { what: 'Dashboard', how: `${dashboards} x $3.00`, usd: dashboards * PRICE.dashboard },
    {
      what: 'Metrics of the dashboard',
      how: `3 x $0.30, and ${thousands(sweeps + REPORTS)} writes to S3`,
      usd: dashboards * (3 * PRICE.metric + (sweeps + REPORTS) * PRICE.s3Write),
    },
    {
      what: 'Logs',
      how: `${(loggedGb * 1_000).toFixed(0)} MB written, stored for ${KEPT} months; ${scanned.toFixed(1)} GB searched`,
      usd: loggedGb * (PRICE.logGb + KEPT * PRICE.logGbMonth) + scanned * PRICE.scannedGb,
    },
    {
      what: 'Lambda functions',
      how: `${thousands(calls)} calls, ${thousands(sweeps)} of them by the schedule, ${thousands(gbSeconds)} GB-seconds`,
      usd: calls * PRICE.lambdaRequest + gbSeconds * PRICE.lambdaGbSecond,
    },
    { what: 'Queues', how: `${thousands(looks)} polls of ${queues} queues by Lambda`, usd: looks * PRICE.sqsRequest },
    {
      what: 'S3 requests',
      how: `${thousands(writes)} writes, mostly the load balancer's log, and ${thousands(reads)} reads`,
      usd: writes * PRICE.s3Write + reads * PRICE.s3Read,
    },
    {
      what: 'Secret',
      how: `${secrets} x $0.40, read ${thousands(secrets * KEY_READS)} times`,
      usd: secrets * (PRICE.secret + KEY_READS * PRICE.secretCall),
    },
    {
      what: 'Parameter',
      how: 'only if the spec is larger than 4 kB',
      usd: parameters.length * PRICE.advancedParameter,
    },
  ];
}

/** The parts of a VPC that have no price. A NAT gateway and its address are not among them. */
const FREE_NETWORK =
  /^AWS::EC2::(VPC|Subnet|RouteTable|Route|SubnetRouteTableAssociation|InternetGateway|VPCGatewayAttachment)$/;
/** A generous estimate for one run of the reconciler. Each request counts as a list, which costs as much as a write. */
const LISTS_A_SWEEP = 10;

/**
 * Returns the cost of a whole stack whose cluster scales with its tasks and has none. The lines that it shares with a busy
 * cluster are upper bounds.
 */
export function idleCost(resources: Readonly<Record<string, Resource>>): readonly Line[] {
  const priced = Object.entries(resources).filter(([, { Type }]) => !FREE_NETWORK.test(Type));
  const sweeps = priced.reduce((sum, [, { Properties }]) => sum + runs(Properties?.ScheduleExpression), 0);
  const metrics = [...QUIET, 'DesiredSlots', 'LoadPercent'].length;
  const lists = sweeps * LISTS_A_SWEEP;
  const idle: Readonly<Record<string, Omit<Line, 'what'>>> = {
    'CloudWatch metrics': { how: `up to ${metrics} x $0.30`, usd: metrics * PRICE.metric },
    'S3 requests': { how: `up to ${thousands(lists)} by the schedule`, usd: lists * PRICE.s3Write },
    Secret: { how: '1 x $0.40', usd: PRICE.secret },
  };
  return monthlyCost(Object.fromEntries(priced))
    .map((line) => ({ ...line, ...idle[line.what] }))
    .filter(({ usd }) => usd > 0);
}

export const sumOf = (lines: readonly Pick<Line, 'usd'>[]): number => lines.reduce((sum, { usd }) => sum + usd, 0);

export const usdText = (usd: number): string => `$${usd.toFixed(2)}`;

/** Number of runs per month for `rate(5 minutes)`. */
function runs(expression: unknown): number {
  const found = /^rate\((\d+) minutes?\)$/.exec(String(expression));
  return found === null ? 0 : MINUTES / Number(found[1]);
}

/** Number of metrics that an alarm reads. */
function metricsOf({ Properties }: Resource): number {
  const queries = Properties?.Metrics;
  return Array.isArray(queries) ? queries.filter((query) => 'MetricStat' in query).length : 1;
}

const thousands = (count: number): string => Math.round(count).toLocaleString('en-US');
