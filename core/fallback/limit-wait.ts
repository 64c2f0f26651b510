/** Tells a deployment which nodes use up the limit on launches (slots/launch-limit.ts), if that holds up its update. */
import type { NodeView } from '../cloud/calls.ts';
import { isCounted } from '../slots/launch-limit.ts';
import { generationOf, inSlot } from '../slots/nodes.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';

/** The reason of a deployment has little room. */
const MAX_NAMED = 3;
const AT_LIMIT = 'No node has run this version yet, because the cluster has twice as many nodes as it should.';

export function limitWaitText(spec: Spec, nodes: readonly NodeView[]): string {
  const counted = nodes.filter(isCounted);
  const slotOf = ({ slotLaunch }: NodeView): number => slotLaunch?.slot ?? -1;
  const isReplaced = (node: NodeView): boolean =>
    inSlot(slotOf(node), counted).some((other) => generationOf(other) > generationOf(node));
  const replaced = counted.filter(isReplaced).map(({ instanceId }) => instanceId);
  if (replaced.length === 0 || counted.some((node) => !slotsOf(spec).has(slotOf(node))))
    return `${AT_LIMIT} A new node can start when the nodes of removed slots have left. To follow that, run: synkti status.`;
  const named = replaced.slice(0, MAX_NAMED).join(', ') + (replaced.length > MAX_NAMED ? ', and others' : '');
  return `${AT_LIMIT} A new node can start when a node that has a replacement has ended (${named}). Such a node may wait for its tasks, or EC2 may refuse to terminate it. To see which, run: synkti status.`;
}
