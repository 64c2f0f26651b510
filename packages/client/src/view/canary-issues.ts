/** Says what a cluster does about a failure of most of its nodes: see core/node/health/shared-failure.ts. */

import { splitFailedCheck } from '@synkti/core/cloud/tags';
import { hasSharedFailure } from '@synkti/core/fallback/cluster-events';
import { isHolder, isInterrupted } from '@synkti/core/slots/nodes';
import type { OpsNode } from './answers.ts';
import { type Issue, isReplacement, issueOf, logCommand, type Observed } from './view.ts';

export function findCanaryIssues({ nodes: rows, ended, spec }: Observed): Issue[] {
  const sick = rows.filter(({ node }) => isHolder(node) && hasSharedFailure(node));
  if (sick.length === 0) return [];
  if (!spec.policy.repair) return [issueOf('canary', 'No node is replaced, because failover.repair is off.')];
  const isCanary = (node: OpsNode): boolean =>
    node.trial == null &&
    !hasSharedFailure(node) &&
    sick.some((row) => isReplacement(node.slotLaunch, row.node.slotLaunch));
  const running = rows.find(({ node }) => isHolder(node) && isCanary(node));
  if (running !== undefined) {
    const text = `The cluster tries the additional node ${running.node.instanceId}. If that stays healthy, the unhealthy nodes are replaced.`;
    return [issueOf('canary', text, [running])];
  }
  // Only a sick node knows whether its canary was of this outage, and whether it has failed or was not needed.
  const hasFailed = ({ slotLaunch }: OpsNode): boolean =>
    sick.some(
      ({ node }) => splitFailedCheck(node.failedCheck).hasCanaryFailed && isReplacement(slotLaunch, node.slotLaunch),
    );
  const [failed] = [...rows.map(({ node }) => node), ...ended]
    .filter((node) => isCanary(node) && hasFailed(node) && !isInterrupted(node))
    .sort((a, b) => b.launchTimeMs - a.launchTimeMs);
  if (failed === undefined) return [];
  const hasOtherZone = spec.launch.pools.some((pool) => pool.zone !== failed.zone);
  const zone = hasOtherZone
    ? ` Its zone, ${failed.zone}, can also be the cause, so the next try uses another one.`
    : '';
  const text = `The additional node ${failed.instanceId} did not take over, so the old nodes stay, and the next try backs off. Look for what all nodes need, such as a database.${zone}`;
  return [{ ...issueOf('canary', text), command: logCommand(failed) }];
}
