/** Finds the launches that achieve nothing, and those that wait. */
import { findLaunchLoops } from '../../../core/fallback/cluster-events.js';
import { findDelayedReplacements } from '../../../core/fallback/voluntary.js';
import { hasFailedToBoot } from '../../../core/slots/nodes.js';
import { wallMs } from '../../../core/time.js';
import { type Issue, issueOf, type Observed } from './view.js';

export function findLaunchIssues({ spec, nodes: rows, ended, atMs }: Observed): Issue[] {
  const nodes = [...rows.map(({ node }) => node), ...ended];
  const loops = findLaunchLoops(spec, nodes).flatMap((loop) => {
    const [last] = loop;
    // The issue `boot-failure` already reports nodes that did not boot, with the reason.
    if (!last?.slotLaunch || loop.every(hasFailedToBoot)) return [];
    const { slot } = last.slotLaunch;
    const text = `Slot ${slot} launches nodes in a loop: the last ${loop.length} left before they served, so its launches back off.`;
    return { ...issueOf('launch-loop', text), slots: [slot], command: `synkti logs ${last.instanceId}` };
  });
  const cluster = { spec, nodes, wallMs: wallMs(atMs), specChangedMs: wallMs(0) };
  const delayed = findDelayedReplacements(cluster).map(({ node, text }) =>
    issueOf(
      'replacement-delayed',
      `${node.instanceId} is due for its replacement. ${text}`,
      rows.filter((row) => row.node === node),
    ),
  );
  return [...loops, ...delayed];
}
