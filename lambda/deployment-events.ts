/** Lets the reconciler and the lifecycle function publish the events of deployments, and logs them for the dashboard. */
import { endingAt, runScript } from '@synkti/aws/fallback/run';
import { readCluster } from '@synkti/core/fallback/cluster-snapshot';
import { type WatchResult, watchDeployment } from '@synkti/core/fallback/deployment-watch';
import { readReleaseRecord } from '@synkti/core/launches/versions';
import type { StackReport } from '@synkti/core/release/deployment-events';
import { after } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { type HandlerParts, ownCluster } from './host.ts';
import type { Telemetry } from './telemetry.ts';

/** A stack waits for its response, so it gives the events only this long. The reconciler publishes what is left. */
const REPORT_MS = 10 * SECOND_MS;

export function logDeployment(telemetry: Telemetry, { events, error }: WatchResult): void {
  for (const { name, id, detail } of events) {
    telemetry.log('info', 'deployment', { event: name, id, summary: detail.message });
  }
  if (error !== null) telemetry.log('warn', 'events-unpublished', { error });
}

/** Publishes what has happened to the deployment of a stack. No failed call changes the stack's result. */
export async function reportDeployment(parts: HandlerParts, stack: StackReport): Promise<void> {
  const limited = endingAt(parts, after(parts.clock().nowMs, REPORT_MS));
  const cluster = await runScript(readCluster(ownCluster(parts)), limited);
  if (!cluster.ok) return;
  const record = await runScript(readReleaseRecord(cluster.value.spec), limited);
  if (record === undefined) return;
  logDeployment(parts.telemetry, await runScript(watchDeployment(cluster.value, record, stack), limited));
}
