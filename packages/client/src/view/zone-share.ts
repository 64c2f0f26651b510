/** Explains what the limit on a zone's Spot nodes does to a cluster. */

import { STOPPED_UPDATE } from '@synkti/core/cloud/tags';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { isHolder } from '@synkti/core/slots/nodes';
import { zonesOf } from '@synkti/core/slots/pools';
import { isSpotQuota } from '@synkti/core/slots/refusal';
import { guarantorOf, onDemandForShare, type ShareUse, shareUse } from '@synkti/core/slots/zone-share';
import { type Spec, slotsOf } from '@synkti/core/spec/spec';
import { hasZoneShare } from '@synkti/core/spec/zone-share';
import { countText, elapsedText } from '@synkti/core/text/format';
import { type Issue, issueOf, type NodeRow, type Observed } from './view.ts';

const OPTION = 'capacity.maxZoneSpotPercent';

const listed = ({ nodes }: Pick<Observed, 'nodes'>) => nodes.map(({ node }) => node);

export const probationText = ({ gossip }: Spec): string => elapsedText(NODE_TIMINGS[gossip.preset].probationMs);

/** Returns the serving Spot node whose probation this On-Demand node waits for. */
export const successorOnProbation = (row: NodeRow, view: Pick<Observed, 'nodes' | 'spec'>): NodeRow | undefined =>
  isPastProbation(row) ? undefined : spotSuccessors(row, view).find(({ condition }) => condition === 'serving');

/** An agent reports what else keeps it from draining only after the probation. A stopped update says nothing about a drain. */
const isPastProbation = ({ node: { blockedDisruption: text = null } }: NodeRow): boolean =>
  text !== null && !text.startsWith(STOPPED_UPDATE);

/** True if EC2 has refused a Spot node in this node's slot because of the account's quota. */
export function lacksSpotQuota({ node }: NodeRow, { refusals }: Observed): boolean {
  const refusal = refusals?.get(node.slotLaunch?.slot ?? -1)?.refusal;
  return refusal !== undefined && isSpotQuota(refusal);
}

const spotSuccessors = (row: NodeRow, view: Pick<Observed, 'nodes' | 'spec'>): NodeRow[] =>
  row.node.lifecycle === 'on-demand' && row.old !== true
    ? view.nodes.filter(({ node }) => isHolder(node) && guarantorOf(node, view.spec, [row.node]) !== undefined)
    : [];

/** The On-Demand nodes whose reason may be the share. That includes those which are leaving, and need no explanation. */
export const rowsOnDemandForShare = (view: Observed): NodeRow[] =>
  hasZoneShare(view.spec)
    ? [
        ...rowsKeptForShare(view),
        ...view.nodes.filter(({ node }) => !isHolder(node) || !slotsOf(view.spec).has(node.slotLaunch?.slot ?? -1)),
      ]
    : [];

/** The On-Demand nodes that an issue of this file explains. */
function rowsKeptForShare(view: Observed): NodeRow[] {
  const forShare = onDemandForShare(view.spec, listed(view));
  return view.nodes.filter((row) => forShare.includes(row.node) || spotSuccessors(row, view).length > 0);
}

function useOfShare(view: Observed): ShareUse {
  const closed = view.zones.filter(({ avoided, broken, brokenSubnet }) => avoided || broken || brokenSubnet);
  return shareUse(
    view.spec,
    listed(view),
    closed.map(({ zone }) => zone),
  );
}

/** The zones that can take no further Spot node. */
export const zonesAtShare = (view: Observed): readonly string[] => useOfShare(view).full;

/** Why a launch has fallen back to On-Demand. Under the default limit, it has not asked for the zone that holds all other nodes. */
export function lackOfSpotText(view: Observed): string {
  const [zone, ...others] = zonesAtShare(view);
  return zone === undefined || others.length > 0
    ? 'there was no spot capacity'
    : `there was no spot capacity outside ${zone}, and one zone may not hold all nodes as spot nodes`;
}

export function findShareIssues(view: Observed): Issue[] {
  const { spec, nodes } = view;
  const { limit, full, crowded } = useOfShare(view);
  const allowed = `${hasZoneShare(spec) ? OPTION : `the default of ${OPTION}`} allows ${countText(limit ?? 0, 'spot node')} in each zone`;
  const found: Issue[] = [];
  for (const zone of new Set(crowded.map((node) => node.zone))) {
    const rows = nodes.filter(({ node }) => node.zone === zone && crowded.includes(node));
    const slots = new Set(rows.map(({ node }) => node.slotLaunch?.slot)).size;
    const text = `${slots} slots have a spot node in ${zone}, but ${allowed}. That happens if EC2 refuses on-demand nodes, or if the share has shrunk. Synkti replaces one node at a time, when EC2 has an on-demand node, or a spot node in a zone with room. To see the quotas, run: synkti doctor`;
    found.push(issueOf('zone-share-exceeded', text, rows));
  }
  const staying: NodeRow[] = [];
  for (const row of rowsKeptForShare(view)) {
    const [next] = spotSuccessors(row, view);
    if (next === undefined && !lacksSpotQuota(row, view)) staying.push(row);
    else if (next !== undefined && !isPastProbation(row)) {
      const text = `The on-demand node ${row.node.instanceId} stays until its spot successor ${next.node.instanceId} has been healthy for ${probationText(spec)}.`;
      found.push(issueOf('probation', text, [row, next]));
    }
  }
  if (staying.length === 0) return found;
  const avoided = view.zones.flatMap(({ zone, avoided }) => (avoided ? zone : []));
  const open = zonesOf(spec.launch.pools).filter((zone) => !full.includes(zone) && !avoided.includes(zone));
  const outlook =
    open.length === 0
      ? 'and all zones are full. To run more nodes on spot, add zones or raise the percentage.'
      : `and the zones with spot capacity were full. The cluster returns to spot when there is capacity in ${open.join(' or ')}.`;
  return [
    ...found,
    issueOf('zone-share', `${countText(staying.length, 'node')} on-demand because ${allowed}, ${outlook}`, staying),
  ];
}
