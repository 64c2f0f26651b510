/** The CloudWatch dashboard, in the order of an operator's headings. */
import { AspectPriority, Aspects, aws_cloudwatch as cloudwatch, Duration } from 'aws-cdk-lib';
import type { IConstruct } from 'constructs';
import type { OwnCluster } from '../own-cluster.ts';
import type { Watched } from './metrics.ts';
import { actionsQuery, deploymentsQuery, incidentsQuery, sizesQuery, versionsQuery } from './queries.ts';

const ROW = 24;
const HEIGHT = 6;

type Table = (query: ReturnType<typeof incidentsQuery>) => cloudwatch.IWidget;

/** @param runbook Markdown that says where the runbook is */
export function addDashboard(cluster: OwnCluster, watched: Watched, runbook: string): void {
  const name = cluster.clusterName;
  const { fallback, functions } = watched;
  const table: Table = ({ title, lines, groups }) =>
    new cloudwatch.LogQueryWidget({
      title,
      queryLines: [...lines],
      logGroupNames: groups.map(({ logGroupName }) => logGroupName),
      view: cloudwatch.LogQueryVisualizationType.TABLE,
      width: ROW,
      height: HEIGHT,
    });
  functions.reconciler.handler.addEnvironment('SYNKTI_DASHBOARD', 'true');
  const dashboard = new cloudwatch.Dashboard(cluster, 'Dashboard', {
    widgets: [
      [heading('Health', `Cluster ${name}. ${runbook}`)],
      serving(watched),
      [heading('Versions', 'Outdated nodes have another version than the deployed one.')],
      row(
        graph('Outdated nodes and stopped updates', [
          fallback.most('OutdatedNodes', { label: 'outdated nodes' }),
          fallback.most('StoppedUpdates', { label: 'stopped updates' }),
        ]),
        graph('Failing workloads', [
          fallback.most('CrashLoops', { label: 'nodes with a crash loop' }),
          fallback.most('SharedFailures', { label: 'unhealthy nodes that wait for a canary' }),
        ]),
      ),
      [table(versionsQuery(functions))],
      [table(deploymentsQuery(functions))],
      [heading('Utilization', 'Each node reports its mean CPU and GPU load, and its peak memory, of five minutes.')],
      utilization(watched),
      ...(cluster._props.workload._tasks === undefined ? [] : taskRows(watched)),
      [
        heading(
          'Losses',
          'Failed requests, drains that timed out, node failures, and nodes that cannot reach their peers.',
        ),
      ],
      lost(watched),
      [heading('Replacements', 'Run `synkti incidents` to see the launcher of each replacement.')],
      row(
        slotGraph('Slots', watched, fallback.servingSlots(), fallback.emptySlots()),
        graph(
          'Longest time after an interruption notice',
          [
            fallback.most('DetectionDelay', { label: 'until the agent detects it' }),
            fallback.most('DeregistrationTime', { label: 'until the node is deregistered' }),
            fallback.most('ReplacementLaunchTime', { label: 'until the replacement is launched' }),
            fallback.most('DrainTime', { label: 'until the workloads are stopped' }),
          ],
          { leftYAxis: { min: 0, label: 'ms', showUnits: false } },
        ),
        graph('Actions of the fallback functions', [
          fallback.actions({ label: 'all actions' }),
          fallback.sum('NodesLaunched', { label: 'nodes launched' }),
          fallback.sum('NodesTerminated', { label: 'nodes terminated' }),
          fallback.sum('StandIns', { label: 'voluntary replacements' }),
        ]),
      ),
      [table(incidentsQuery(functions))],
      ...scalingRows(watched, table),
      [
        heading(
          'Cost',
          'The graph of costs leaves out on-demand nodes, which usually cost about twice as much as spot nodes. Run `synkti savings` to compare the cost with on-demand, and `synkti incident ID` for one incident.',
        ),
      ],
      row(
        graph('Cost of spot nodes only (without on-demand), USD per hour', [fallback.most('SpotCostPerHour')]),
        graph(
          'On-demand nodes (billed in addition)',
          [fallback.most('OnDemandNodes')],
          line(watched.onDemandBase, 'desired'),
        ),
        graph('Surplus nodes', [fallback.most('SurplusNodes')]),
      ),
      [heading('Fallback functions', 'Errors of the four functions, and events that they could not process.')],
      functionHealth(cluster, watched),
      [table(actionsQuery(functions))],
    ],
  });
  if (cluster._props.workload._tasks !== undefined) return;
  // The app can add a workload for tasks after the constructor. Their section then comes last.
  const visit = (node: IConstruct): void => {
    if (node !== dashboard || cluster._workloads.every(({ _tasks }) => _tasks === undefined)) return;
    for (const widgets of taskRows(watched)) dashboard.addWidgets(...widgets);
  };
  Aspects.of(dashboard).add({ visit }, { priority: AspectPriority.MUTATING });
}

function utilization({ fallback }: Watched): cloudwatch.IWidget[] {
  const percent = (title: string, metric: 'CpuPercent' | 'MemoryPercent' | 'GpuPercent') =>
    graph(
      title,
      [
        fallback.most(metric, { label: 'busiest node' }),
        fallback.most(metric, { label: 'average', statistic: 'Average' }),
      ],
      { leftYAxis: { min: 0, max: 100 } },
    );
  return row(
    percent('CPU, in %', 'CpuPercent'),
    percent('Memory, in %', 'MemoryPercent'),
    percent('GPUs, in %', 'GpuPercent'),
  );
}

const taskRows = ({ fallback }: Watched): cloudwatch.IWidget[][] => [
  [heading('Tasks', 'Run `synkti tasks show ID` to see why a task waits or has failed.')],
  row(
    graph('Tasks in the queue', [
      fallback.most('WaitingTasks', { label: 'waiting' }),
      fallback.most('RunningTasks', { label: 'running' }),
    ]),
    graph('Wait of the oldest task, in seconds', [fallback.most('OldestTaskWait')]),
    graph('Failed tasks', [fallback.sum('FailedTasks')]),
  ),
];

/** Adds the desired number: a line if it is fixed, or its metric if it changes with the load. */
const slotGraph = (title: string, { desired, fallback }: Watched, ...left: cloudwatch.IMetric[]) =>
  desired === undefined
    ? graph(title, [...left, fallback.most('DesiredSlots', { label: 'desired' })])
    : graph(title, left, line(desired, 'desired'));

/** The load and the changes of the size, if the cluster scales with its load. */
function scalingRows({ scaling, fallback, functions }: Watched, table: Table): cloudwatch.IWidget[][] {
  if (scaling === undefined) return [];
  const load = graph('Load, in % of the target', [fallback.most('LoadPercent')], line(100, 'target'));
  return [[heading('Scaling', scaling)], row(load), [table(sizesQuery(functions))]];
}

function serving(watched: Watched): cloudwatch.IWidget[] {
  const { balancer, fallback } = watched;
  if (balancer === undefined) return row(slotGraph('Slots in service', watched, fallback.servingSlots()));
  return row(
    slotGraph('Healthy nodes', watched, balancer.healthyNodes()),
    graph('Requests, and failed requests in %', [balancer.requests()], {
      right: [balancer.failedRequests()],
      leftYAxis: undefined,
    }),
    graph('Response time, p99', [balancer.responseTime()]),
  );
}

function lost({ balancer, fallback }: Watched): cloudwatch.IWidget[] {
  const answered =
    balancer === undefined ? [] : [balancer.balancerErrors({ label: '5xx responses of the load balancer' })];
  return row(
    graph('Dropped requests', [
      ...answered,
      fallback.sum('DroppedRequests', { label: 'in flight when the workloads stopped' }),
    ]),
    graph('Nodes', [
      fallback.sum('InterruptionNotices', { label: 'interruption notices' }),
      fallback.sum('NodeFailures', { label: 'node failures' }),
      fallback.most('PartitionedNodes', { label: 'partitioned nodes' }),
    ]),
    graph('Drain timeouts', [fallback.sum('DrainTimeouts')]),
  );
}

function functionHealth(cluster: OwnCluster, { fallback, functions }: Watched): cloudwatch.IWidget[] {
  const { interruption, termination, reconciler, lifecycle } = functions;
  const of = { statistic: 'Sum', period: Duration.minutes(5) };
  return row(
    graph('Errors of the functions', [
      interruption.handler.metricErrors({ ...of, label: 'interruption' }),
      termination.handler.metricErrors({ ...of, label: 'termination' }),
      reconciler.handler.metricErrors({ ...of, label: 'reconciler' }),
      lifecycle.handler.metricErrors({ ...of, label: 'lifecycle' }),
    ]),
    graph('Failed AWS calls', [
      fallback.sum('InsufficientCapacity', { label: 'capacity' }),
      fallback.sum('QuotaExceeded', { label: 'quota' }),
      fallback.sum('Throttled', { label: 'throttled' }),
      fallback.sum('ConfigurationError', { label: 'configuration' }),
      fallback.sum('OtherError', { label: 'other' }),
    ]),
    graph('Events in the dead-letter queue', [
      cluster.deadLetterQueue.metricApproximateNumberOfMessagesVisible({ statistic: 'Maximum' }),
    ]),
  );
}

const heading = (title: string, details: string): cloudwatch.IWidget =>
  new cloudwatch.TextWidget({ markdown: `## ${title}\n${details}`, width: ROW, height: 2 });

const graph =
  (title: string, left: cloudwatch.IMetric[], more: cloudwatch.GraphWidgetProps = {}) =>
  (width: number) =>
    new cloudwatch.GraphWidget({ title, width, height: HEIGHT, left, leftYAxis: { min: 0 }, ...more });

const line = (value: number, label: string) => ({ leftAnnotations: [{ value, label }] });

/** Places graphs side by side over the whole width. */
const row = (...graphs: readonly ((width: number) => cloudwatch.IWidget)[]): cloudwatch.IWidget[] =>
  graphs.map((make) => make(ROW / graphs.length));
