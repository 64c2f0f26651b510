/** What the nodes of a relay with affinity report: the hit rate of the engines' caches, and whether affinity works. */
import { addAnswers, cacheHitPercent, type Detour, type RecentAnswers } from '@synkti/core/relay/recent';
import { countText } from '@synkti/core/text/format';
import { type Issue, isLeaving, issueOf, type NodeRow } from './view.ts';

/** Returns null if no relay has reported any tokens. */
export function cacheHits(rows: readonly NodeRow[]): number | null {
  const percent = cacheHitPercent(
    rows.reduce<RecentAnswers | null>((sum, { node }) => addAnswers(sum, node.answers ?? null), null),
  );
  return percent === null ? null : Math.round(percent);
}

const CAUSES: Readonly<Record<Detour, (instanceId: string) => string>> = {
  unlisted: (id) => `AWS does not list the nodes of the engines. For its error: synkti logs ${id} --workload relay`,
  unreachable: () =>
    'Nodes of the engines do not respond directly. Check the security groups and network ACLs between the two clusters.',
};

export const findAffinityIssues = (rows: readonly NodeRow[]): Issue[] =>
  Object.entries(CAUSES).flatMap(([detour, cause]) => {
    const relays = rows.filter((row) => !isLeaving(row) && row.node.answers?.detour === detour);
    if (relays[0] === undefined) return [];
    const effect = `${countText(relays.length, 'relay uses', 'relays use')} the load balancer instead of affinity, so conversations miss their caches.`;
    return issueOf('no-affinity', `${effect} ${cause(relays[0].node.instanceId)}`, relays);
  });
