/**
 * A deployment ends when the first node with the new settings is healthy. The other nodes still take tasks until they are
 * replaced, and a task that needs a new bucket, secret, or package would fail there. So `up` waits for them.
 */
import { pause } from '@synkti/aws/pause';
import { openCluster } from '@synkti/client';
import { LIST_NAMES, type UpPlan } from '@synkti/client/up';
import { type NodeRow, waitsForTasks } from '@synkti/client/view';
import { countText } from '@synkti/core/text/format';
import type { CommandSession } from '../session.ts';
import { tell } from './dialog.ts';

const POLL_MS = 5_000;
/** A node can wait for a long task, and keep the others waiting for their turn. This makes about ten minutes. */
const MAX_POLLS = 120;

export const givesTasksMore = ({ action, before, after }: UpPlan): boolean =>
  action === 'change' &&
  LIST_NAMES.some((name) => name !== 'tags' && after[name].some((item) => !before?.[name].includes(item)));

export const takesTasksWithOldSettings = (row: NodeRow): boolean =>
  row.old === true && (row.condition === 'serving' || row.condition === 'booting') && !waitsForTasks(row);

/** Never throws, because the deployment has succeeded. */
export async function waitForOldNodes(session: CommandSession, cluster: string, signal: AbortSignal): Promise<void> {
  try {
    for (let poll = 0; poll < MAX_POLLS && !signal.aborted; poll++) {
      const { nodes } = await (await openCluster({ cluster }, session)).readView();
      const { length } = nodes.filter(takesTasksWithOldSettings);
      if (length === 0) return;
      if (poll === 0) {
        tell(
          session,
          `Waiting for ${countText(length, 'node')} with the old settings to stop taking tasks. It is safe to press Ctrl-C.`,
        );
      }
      await pause(POLL_MS, signal);
    }
  } catch (error) {
    tell(session, session.explain(error).message);
  }
  tell(
    session,
    'Warning: some nodes may still have the old settings, and a task that needs the new ones would fail there. To wait until all nodes are replaced, run:',
    `  synkti update --yes --cluster ${cluster}`,
  );
}
