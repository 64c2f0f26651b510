/** Finds the issues of a cluster's zones. */
import { balancesZones } from '../../../core/slots/pools.js';
import { countText } from '../../../core/text/format.js';
import { type Issue, issueOf, type Observed } from './view.js';

export const findZoneIssues = (view: Observed): Issue[] => [
  ...brokenZones(view),
  ...imbalance(view),
  ...avoidedZones(view),
];

const brokenZones = ({ zones }: Observed): Issue[] =>
  zones.flatMap(({ zone, broken, avoided, brokenSubnet }) => {
    if (brokenSubnet !== undefined) {
      const text = `Nodes fail in the subnet ${brokenSubnet.subnetId} in ${zone}, which a deployment added, so the cluster runs without that zone. Check the routes, the NAT gateway, and the network ACL of the subnet, or remove it from the cluster. This message stays until a node serves there.`;
      return [issueOf('broken-subnet', text)];
    }
    const text = `New nodes avoid ${zone} as broken, because a node failed to boot or to stay healthy there. This ends when a later node serves there, or after about an hour. If it recurs, check the routes and the NAT gateway of its subnet.`;
    return broken && !avoided ? [issueOf('broken-zone', text)] : [];
  });

function imbalance(view: Observed): Issue[] {
  const zones = view.zones.filter(({ wanted, avoided, broken }) => wanted && !avoided && !broken);
  const counts = zones.map(({ nodes }) => nodes);
  const isComplete = view.slots.every(({ state }) => state === 'serving');
  if (!balancesZones(view.spec) || !isComplete || Math.max(...counts) - Math.min(...counts) < 2) return [];
  const listed = zones.map(({ zone, nodes }) => `${nodes} in ${zone}`).join(', ');
  const text = `The zones are not balanced: ${listed}. The reconciler moves one node at a time, when an emptier zone has capacity and its nodes work.`;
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
