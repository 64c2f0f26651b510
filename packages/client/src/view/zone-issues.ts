/** Finds the issues of a cluster's zones. */

import type { NodeView } from '@synkti/core/cloud/calls';
import { splitFailedCheck } from '@synkti/core/cloud/tags';
import { isLiveNode } from '@synkti/core/slots/nodes';
import { findZoneFailures } from '@synkti/core/slots/pool-facts';
import { balancesZones } from '@synkti/core/slots/pools';
import { countText } from '@synkti/core/text/format';
import { wallMs } from '@synkti/core/time';
import { type Issue, issueOf, logCommand, type Observed } from './view.ts';
import { findShareIssues, zonesAtShare } from './zone-share.ts';

export const findZoneIssues = (view: Observed): Issue[] => [
  ...brokenZones(view),
  ...imbalance(view),
  ...avoidedZones(view),
  ...findShareIssues(view),
];

const brokenZones = (view: Observed): Issue[] =>
  view.zones.flatMap(({ zone, broken, avoided, brokenSubnet }) => {
    if (brokenSubnet !== undefined) {
      const last = lastFailureIn(zone, view);
      const evidence =
        last === undefined ? '' : ` ${last.instanceId} ${failureOf(last)}. For its log: ${logCommand(last)}`;
      const text = `Nodes fail in the subnet ${brokenSubnet.subnetId} in ${zone}, which a deployment added, so the cluster runs without that zone. The cause is unknown. Compare the subnet with one that works, or remove it from the cluster. This message stays until a node serves there.${evidence}`;
      return [issueOf('broken-subnet', text)];
    }
    return broken && !avoided ? brokenZone(zone, view) : [];
  });

/** A database that is down, or a task that crashes its node, looks like a broken zone. So this says only what the node did. */
function brokenZone(zone: string, view: Observed): Issue[] {
  const last = lastFailureIn(zone, view);
  if (last === undefined) return [];
  const text = `New nodes avoid ${zone}, because ${last.instanceId} ${failureOf(last)}. The zone may not be the cause. This ends when a later node serves there, or after about an hour. For its log: ${logCommand(last)}`;
  return [issueOf('broken-zone', text)];
}

const lastFailureIn = (zone: string, { nodes, ended, spec, atMs }: Observed): NodeView | undefined =>
  findZoneFailures([...nodes.map(({ node }) => node), ...ended], spec, wallMs(atMs))
    .filter((node) => node.zone === zone)
    .sort((a, b) => b.launchTimeMs - a.launchTimeMs)[0];

function failureOf(node: NodeView): string {
  const { check } = splitFailedCheck(node.failedCheck);
  if (node.crashLoop != null) return `kept restarting ${node.crashLoop} there`;
  if (check) return `was not healthy there (${check})`;
  if (node.repair != null) return 'did not stay healthy there';
  return isLiveNode(node) ? 'has not become healthy there' : 'ended there without reporting that it served';
}

function imbalance(view: Observed): Issue[] {
  const zones = view.zones.filter(({ wanted, avoided, broken }) => wanted && !avoided && !broken);
  const counts = zones.map(({ nodes }) => nodes);
  const isComplete = view.slots.every(({ state }) => state === 'serving');
  if (!balancesZones(view.spec) || !isComplete || Math.max(...counts) - Math.min(...counts) < 2) return [];
  // Nodes move only to Spot, so a zone that has its share gets none.
  const full = zonesAtShare(view);
  if (zones.every(({ zone, nodes }) => full.includes(zone) || Math.max(...counts) - nodes < 2)) return [];
  const listed = zones.map(({ zone, nodes }) => `${nodes} in ${zone}`).join(', ');
  const text = `The zones are not balanced: ${listed}. Synkti moves one node at a time, when an emptier zone has capacity and its nodes work.`;
  return [issueOf('unbalanced', text)];
}

function avoidedZones(view: Observed): Issue[] {
  const hasOthers = view.zones.some(({ wanted, avoided }) => wanted && !avoided);
  return view.zones.flatMap(({ zone, avoided }) => {
    if (!avoided) return [];
    const rows = view.nodes.filter(({ node, condition }) => node.zone === zone && condition !== 'ending');
    const left =
      rows.length === 0
        ? ''
        : ` ${countText(rows.length, 'node', 'nodes')} there must still be replaced or finish draining.`;
    const effect = hasOthers
      ? `No node starts in ${zone} until \`synkti avoid-zone ${zone} --end\`.${left}`
      : `Nodes start in ${zone} although it is avoided, because the cluster has no other zone.`;
    return [issueOf('avoided-zone', effect, rows)];
  });
}
