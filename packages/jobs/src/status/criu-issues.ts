/** Names the nodes on which CRIU does not work. They take no tasks with `suspend`. */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Issue, issueOf, type NodeRow } from '@synkti/client/view';
import { isHolder } from '@synkti/core/slots/nodes';
import { CRIU_PROBLEMS } from '@synkti/core/tasks/queue/keys';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';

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
