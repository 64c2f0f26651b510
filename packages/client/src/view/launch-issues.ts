/** Finds the launches that achieve nothing, and those that wait. */

import { findLaunchLoops } from '@synkti/core/fallback/cluster-events';
import { IN_PLACE } from '@synkti/core/fallback/untried';
import { findDelayedReplacements } from '@synkti/core/launches/voluntary';
import { differsOnlyInImage } from '@synkti/core/release/drift';
import { slotsAwaitingProbes } from '@synkti/core/slots/failed-attempts';
import { generationOf, hasFailedToBoot, isHolder, needsRepair } from '@synkti/core/slots/nodes';
import { lacksQuota, refusalText } from '@synkti/core/slots/refusal';
import { runsOnlyTasks } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { wallMs } from '@synkti/core/time';
import { type Issue, issueOf, logCommand, type Observed } from './view.ts';

export function findLaunchIssues(observed: Observed): Issue[] {
  const { spec, nodes: rows, ended, atMs, refusals, zones, release, isRestored } = observed;
  const nodes = [...rows.map(({ node }) => node), ...ended];
  const loops = findLaunchLoops(spec, nodes).flatMap((loop) => {
    const [last] = loop;
    // The issue `boot-failure` already reports nodes that did not boot, with the reason.
    if (!last?.slotLaunch || loop.every(hasFailedToBoot)) return [];
    const { slot } = last.slotLaunch;
    const text = `Slot ${slot} launches nodes in a loop: the last ${loop.length} left before they served, so its launches back off.`;
    return { ...issueOf('launch-loop', text), slots: [slot], command: logCommand(last) };
  });
  const cluster = { spec, nodes, wallMs: wallMs(atMs), specChangedMs: wallMs(0) };
  const delayed = findDelayedReplacements(cluster).map(({ node, text }) =>
    issueOf(
      'replacement-delayed',
      `${node.instanceId} is due for its replacement. ${text}`,
      rows.filter((row) => row.node === node),
    ),
  );
  const refused = rows.flatMap((row) => {
    const { instanceId, slotLaunch, lifecycle } = row.node;
    const found = refusals?.get(slotLaunch?.slot ?? -1);
    const isAvoided = zones.some(({ zone, avoided }) => avoided && zone === row.node.zone);
    const hasOldImage = !runsOnlyTasks(spec) && differsOnlyInImage(row.node.templateDigest, spec.launch.templateDigest);
    const isDue =
      row.old === true ||
      isAvoided ||
      hasOldImage ||
      row.ageMs >= (spec.launch.maxNodeAgeMs ?? Number.POSITIVE_INFINITY);
    // The issue `on-demand` already reports a return to spot that finds no capacity.
    const isReturn = lifecycle === 'on-demand' && !isDue && !needsRepair(row.node);
    if (found === undefined || found.hasLaunched || !isHolder(row.node) || isReturn) return [];
    // Only a later generation replaces the node. An earlier refusal is from before the node's own launch.
    if (found.refusal.generation <= generationOf(row.node)) return [];
    const { isSpotOnly, code } = found.refusal;
    const text =
      isSpotOnly && spec.launch.onDemandAfter !== null
        ? `${instanceId} waits for its replacement. EC2 has no capacity for a spot node (${code}), and the cluster has yet to try on-demand capacity.`
        : `${instanceId} gets no replacement. ${refusalText(found.refusal)}`;
    // The deployment names this way only when it fails, after ten minutes, which is late for a fix during an incident.
    const blocksVersion = row.old === true && (release?.state === 'pending' || isRestored) && lacksQuota(found.refusal);
    const mayStopFirst = !runsOnlyTasks(spec) && !spec.launch.exactVersion && !spec.deployment?.replacesInPlace;
    const how = isRestored ? 'deploy the previous version again with' : 'cancel the deployment, and run';
    const inPlace = `\nTo let each old node stop before its replacement starts, ${how}: ${IN_PLACE}`;
    return issueOf('replacement-refused', blocksVersion && mayStopFirst ? text + inPlace : text, [row]);
  });
  return [...loops, ...delayed, ...refused];
}

/** Returns the empty slots that launch nothing on purpose: see core/slots/failed-attempts.ts. */
export function findHeldSlots({ spec, nodes, ended, slots, atMs }: Observed): number[] {
  const held = slotsAwaitingProbes(spec, [...nodes.map(({ node }) => node), ...ended], wallMs(atMs));
  return slots.flatMap(({ slot, state }) => (state === 'empty' && held.has(slot) ? slot : []));
}

export function heldSlotsIssue(slots: readonly number[]): Issue[] {
  const waiting = countText(slots.length, 'slot stays', 'slots stay');
  const text = `The last new nodes did not become healthy, so the cluster keeps trying with only a few. ${waiting} empty until one of those serves.`;
  return slots.length === 0 ? [] : [{ ...issueOf('awaits-probes', text), slots }];
}
