/** `synkti tasks clean`: deletes the checkpoints and the kept files of tasks that have ended. */

import type { Snapshot } from '@synkti/aws/tasks/reader';
import { KEPT } from '@synkti/core/tasks/queue/keys';
import { countText, several, showBytes } from '@synkti/core/text/format';
import { readDuration } from '@synkti/core/text/values';
import { DAY_MS } from '@synkti/core/units';
import { findUnneededCheckpoints } from '@synkti/jobs/download';
import { printResult } from '../session.ts';
import type { ClusterQueue } from './place.ts';
import { startCount } from './progress.ts';

export interface CleanFlags {
  readonly olderThan?: string;
  readonly dryRun?: boolean;
}

const KEYS_PER_STEP = 10_000;

/** @throws UserError */
export const readAge = ({ olderThan = '30d' }: CleanFlags): number =>
  readDuration(olderThan, '--older-than', 0, 3_650 * DAY_MS);

export async function clean(
  { session, cluster, store }: ClusterQueue,
  { tasks, nowMs }: Snapshot,
  flags: CleanFlags,
): Promise<number> {
  const { ids, keys, bytes } = await findUnneededCheckpoints(store, tasks, nowMs - readAge(flags));
  const removed = flags.dryRun !== true;
  const count = startCount('Deleting', 'object');
  for (let at = 0; removed && at < keys.length; at += KEYS_PER_STEP) {
    count.update(at, keys.length);
    await store.remove(keys.slice(at, at + KEYS_PER_STEP));
  }
  count.clear();
  const kinds = keys.some((key) => key.startsWith(KEPT)) ? 'checkpoints and kept files' : 'checkpoints';
  const what = `${showBytes(bytes)} of ${kinds} of ${countText(ids.length, 'task')}: ${several(ids)}`;
  printResult(session, { cluster, removed, ids, bytes }, () =>
    keys.length === 0 ? 'No checkpoints to delete.\n' : `${removed ? 'Deleted' : 'Would delete'} ${what}.\n`,
  );
  return 0;
}
