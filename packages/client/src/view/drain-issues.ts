/** Finds the drains that do not end, and those that cannot begin because of a task. */
import { handoverTimeoutMs, leaveTimeoutMs } from '@synkti/core/fallback/terminations';
import { MAX_STOP_MS } from '@synkti/core/tasks/worker/drain/stop-times';
import { elapsedText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { type Issue, isReplacement, issueOf, type NodeRow, type Observed, surplusNodes } from './view.ts';

/** @param named the issues so far. A drain that is on time needs no issue of its own if one of them has its node. */
export function findDrainIssues(view: Observed, named: readonly Issue[], specChangedMs: number | null): Issue[] {
  const drains = view.nodes
    .filter(({ condition }) => condition === 'draining' || condition === 'drained')
    .flatMap((row) => {
      const { instanceId } = row.node;
      const lateMs = view.atMs - latestEndMs(row, view, specChangedMs);
      // A drain that only the load balancer shows has just begun.
      if (lateMs <= 0 || row.node.phase === 'serving') {
        const isNamed = named.some(({ nodes }) => nodes.includes(instanceId));
        return isNamed ? [] : issueOf('draining', `${instanceId} is ${row.condition}, and ends soon.`, [row]);
      }
      const text = `The drain of ${instanceId} is stuck: the node should have ended ${elapsedText(lateMs)} ago. To end it, run: aws ec2 terminate-instances --instance-ids ${instanceId}`;
      return { ...issueOf('stuck-drain', text, [row]), command: `synkti logs ${instanceId}` };
    });
  return [...drains, ...findKeptNodes(view)];
}

function findKeptNodes({ spec, nodes }: Observed): Issue[] {
  return (spec.keptNodes ?? []).flatMap(({ node, task }) => {
    const row = nodes.find((one) => one.node.instanceId === node && one.condition === 'serving');
    if (row === undefined) return [];
    // A closed slot opens again when enough tasks wait, so this does not promise that the node takes none.
    const isClosed = spec.closedSlots?.some((slot) => slot === row.node.slotLaunch?.slot) === true;
    const state = isClosed ? 'is due to be removed' : 'is much larger than its tasks need';
    const text = `${node} (${row.node.instanceType}) ${state}, but stays until task ${printable(task)} ends. With checkpoints, the task could move to another node.`;
    return issueOf('kept-node', text, [row]);
  });
}

/** A node without room for further tags reports no deadline. Its drain is late when the reconciler would step in. */
function latestEndMs(row: NodeRow, { nodes, spec }: Observed, specChangedMs: number | null): number {
  const { node } = row;
  if (node.drain != null) {
    const tasksMs = spec.workloads.some(({ kind }) => kind === 'tasks') ? MAX_STOP_MS : 0;
    // The node still has to write its report, and EC2 to end it.
    return node.drain.deadlineMs + tasksMs + spec.policy.drainMs;
  }
  if (specChangedMs !== null && surplusNodes([row], spec).length > 0) {
    return Math.max(specChangedMs, spec.sizeChange?.atMs ?? 0, node.launchTimeMs) + leaveTimeoutMs(node, spec);
  }
  const successors = nodes.filter((other) => isReplacement(other.node.slotLaunch, node.slotLaunch));
  return Math.min(...successors.map((other) => other.node.launchTimeMs + handoverTimeoutMs(node, spec)));
}
