/** `synkti down --local`: ends the cluster on this machine, and says what stays. */
import { existsSync } from 'node:fs';
import { tasksOf } from '@synkti/aws/tasks/room';
import { openCluster, refuseBesideLocal } from '@synkti/client';
import { connectLocal, LOCAL_CLUSTER, localFiles } from '@synkti/client/local';
import { readOpenTasks } from '@synkti/client/up';
import { countText, several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { cancelNamed, findTasks } from '@synkti/jobs';
import { waitForKeptFiles } from '@synkti/jobs/download';
import { withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { writeOut } from '../terminal.ts';
import { agrees, linesText, tell } from './dialog.ts';
import type { DownFlags } from './down.ts';

/** @returns the exit code */
export async function downLocal(flags: DownFlags): Promise<number> {
  refuseBesideLocal(flags);
  const local = await connectLocal();
  const isInUse = local !== null && (local.isBusy || !(await local.stopIfIdle()));
  const openTasks = isInUse ? await cancelOpenTasks(flags) : [];
  if (typeof openTasks === 'number') return openTasks;
  if (isInUse) await local.stop();
  const { folder } = localFiles();
  const kept = [
    'Its results, logs, and secrets are kept. To list its tasks:',
    '  synkti tasks --local',
    'To delete all of that:',
    `  rm -r ${shellWord(folder)}`,
  ];
  const lines = [
    local === null ? 'No local cluster runs.' : 'The local cluster has ended.',
    ...(existsSync(folder) ? kept : []),
  ];
  const result = { format: 1, cluster: LOCAL_CLUSTER, deleted: local !== null, folder, openTasks };
  writeOut(flags.json === true ? `${JSON.stringify(result, null, 2)}\n` : linesText(lines));
  return 0;
}

/** They would otherwise start again with the next command. Returns their IDs, or the exit code if the user declines. */
const cancelOpenTasks = (flags: DownFlags): Promise<readonly string[] | number> =>
  withSession(flags, async (session) => {
    const ids = (await readOpenTasks(session, LOCAL_CLUSTER)).tasks.map(({ id }) => id);
    if (ids.length === 0) return ids;
    tell(session, `The local cluster has ${countText(ids.length, 'unfinished task')} to cancel: ${several(ids, 10)}.`);
    return stoppable(async (signal) => {
      if (flags.yes !== true && !(await agrees(session, 'Stop the cluster?', signal))) return signal.aborted ? 130 : 1;
      const cluster = await openCluster(flags, session);
      const queue = { cluster: cluster.name, ...(await cluster.tasks()) };
      await cancelNamed(queue, ids, { ignoreUnknown: true });
      // The node's folders are deleted with the cluster.
      const { tasks, snapshot } = await findTasks(queue, ids, { ignoreUnknown: true });
      const { leaseMs } = tasksOf(cluster.spec);
      const waiting = { nowMs: snapshot.nowMs, leaseMs, signal, onWait: (text: string) => tell(session, text) };
      for (const task of tasks) await waitForKeptFiles(queue.store, task, waiting);
      return ids;
    });
  });
