/** Queries over the function logs, for CloudWatch Logs Insights and the dashboard. */
import { aws_logs as logs } from 'aws-cdk-lib';
import type { Fallback } from '../fallback/fallback.ts';
import type { OwnCluster } from '../own-cluster.ts';

/** Maximum number of rows in a result. */
const MAX_ROWS = 100;

interface Query {
  readonly title: string;
  readonly lines: readonly string[];
  readonly groups: readonly logs.ILogGroup[];
}

/** Lists terminated nodes with their metrics, the latest first. */
export const incidentsQuery = ({ termination }: Fallback): Query => ({
  title: 'Incidents',
  lines: [
    'fields @timestamp, instanceId, cause, withoutNotice, cut, requestsLost, detectionMs, failoverMs, replacementMs, drainMs, replacement',
    "filter message = 'incident'",
    'sort @timestamp desc',
    `limit ${MAX_ROWS}`,
  ],
  groups: [termination.logGroup],
});

/** Lists actions and errors of the functions, the latest first. */
export const actionsQuery = ({ interruption, termination, reconciler, lifecycle }: Fallback): Query => ({
  title: 'Actions of the fallback functions',
  lines: [
    'fields @timestamp, service, message, event, why, instanceId, slot, filled.0.instanceId, failures.0.error.code',
    "filter level in ['WARN', 'ERROR']",
    'sort @timestamp desc',
    `limit ${MAX_ROWS}`,
  ],
  groups: [interruption, termination, reconciler, lifecycle].map(({ logGroup }) => logGroup),
});

/** Lists changes of the number of slots, the latest first. The reconciler logs the last one in each run. */
export const sizesQuery = ({ reconciler }: Fallback): Query => ({
  title: 'Changes of the number of slots',
  lines: [
    'fields sizeChange.at, sizeChange.from, sizeChange.to, sizeChange.reason',
    'filter ispresent(sizeChange.at)',
    'sort @timestamp desc',
    'dedup sizeChange.at',
    `limit ${MAX_ROWS}`,
  ],
  groups: [reconciler.logGroup],
});

/** Lists each change of the versions that the nodes run, the latest first. The reconciler logs the last one in each sample. */
export const versionsQuery = ({ reconciler }: Fallback): Query => ({
  title: 'Versions on the nodes',
  lines: [
    'fields since, versions',
    "filter message = 'versions'",
    'sort @timestamp desc',
    'dedup since',
    `limit ${MAX_ROWS}`,
  ],
  groups: [reconciler.logGroup],
});

/** Lists the events of deployments, the latest first. Both functions can log the same one. */
export const deploymentsQuery = ({ reconciler, lifecycle }: Fallback): Query => ({
  title: 'Deployments',
  lines: [
    'fields @timestamp, event, summary, id',
    "filter message = 'deployment'",
    'sort @timestamp desc',
    'dedup id',
    `limit ${MAX_ROWS}`,
  ],
  groups: [reconciler.logGroup, lifecycle.logGroup],
});

export function saveQueries(cluster: OwnCluster, functions: Fallback): void {
  const saved = { IncidentsQuery: incidentsQuery(functions), ActionsQuery: actionsQuery(functions) };
  for (const [id, { title, lines, groups }] of Object.entries(saved)) {
    new logs.CfnQueryDefinition(cluster, id, {
      // CloudWatch shows the part before a slash as a folder.
      name: `Synkti/${cluster.clusterName}/${title}`,
      queryString: lines.join('\n| '),
      logGroupNames: groups.map(({ logGroupName }) => logGroupName),
    });
  }
}
