/** Names the nodes on which CRIU does not work. They take no tasks with `suspend`. */
import { inParallel } from '../../../aws/parallel.js';
import type { QueueStore } from '../../../aws/tasks/store.js';
import { isHolder } from '../../../core/slots/nodes.js';
import { CRIU_PROBLEMS } from '../../../core/tasks/queue/keys.js';
import { several } from '../../../core/text/format.js';
import { printable } from '../../../core/text/printable.js';
import { type Issue, issueOf, type NodeRow } from '../view/view.js';

const MAX_REASON = 300;

export async function criuIssues(store: Pick<QueueStore, 'get'>, nodes: readonly NodeRow[]): Promise<Issue[]> {
  const rows = nodes.filter(({ node }) => isHolder(node));
  const stored = await inParallel(rows, ({ node }) => store.get(`${CRIU_PROBLEMS}${node.instanceId}`));
  return [...new Set(stored.flatMap((object) => object?.body ?? []))].map((reason) => {
    const affected = rows.filter((_, index) => stored[index]?.body === reason);
    const ids = several(affected.map(({ node }) => node.instanceId));
    const text = `Tasks with suspend do not run on ${ids}, because ${printable(reason.slice(0, MAX_REASON))}. Deploy a new bundle from: synkti bundle-criu`;
    return issueOf('criu-fails', text, affected);
  });
}
