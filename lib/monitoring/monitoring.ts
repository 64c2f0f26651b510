import type { MonitoringOptions } from '../cluster-props.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { report } from '../validation/finding.ts';
import { addAlarms } from './alarms.ts';
import { addDashboard } from './dashboard.ts';
import type { Watched } from './metrics.ts';
import { saveQueries } from './queries.ts';

/** The runbook has no public address. The package contains it, so this path works in the folder of each CDK app. */
const RUNBOOK = 'node_modules/synkti/docs/runbook.md';

/** Creates the alarms, the dashboard, and the queries in the options. */
export function monitor(cluster: OwnCluster, watched: Watched, options: MonitoringOptions): void {
  const { alarmTopic, dashboard = false } = options;
  const runbook = options.runbookUrl ?? RUNBOOK;
  if (options.alarms ?? alarmTopic !== undefined) addAlarms(cluster, watched, runbook, options);
  if (options.notifyOnOk === true && (alarmTopic === undefined || !(options.alarms ?? true))) {
    report(cluster, [
      'monitoring.notifyOnOk needs alarms with a topic. Set monitoring.alarmTopic, and leave monitoring.alarms on.',
    ]);
  }
  if (dashboard) {
    const { runbookUrl } = options;
    addDashboard(cluster, watched, runbookUrl === undefined ? `Runbook: \`${RUNBOOK}\`` : `[Runbook](${runbookUrl})`);
  }
  if (options.queries ?? dashboard) saveQueries(cluster, watched.functions);
}
