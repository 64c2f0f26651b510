/** Finds out how long this node has taken from its launch until it could run tasks. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeBoot } from '@synkti/core/tasks/queue/reports/start-times';
import { type WallMs, wallMs } from '@synkti/core/time';

/**
 * Returns when the node was launched and when it became ready for tasks, or undefined if either is unknown. The first
 * agent of a node stores the second time on disk, because a restart of the agent is not a boot.
 */
export async function readBootTimes(
  stateDir: string,
  launchedMs: WallMs | undefined,
  nowMs: WallMs,
): Promise<NodeBoot | undefined> {
  if (launchedMs === undefined) return undefined;
  const path = join(stateDir, 'tasks-ready');
  await writeFile(path, String(Math.round(nowMs)), { flag: 'wx', mode: 0o600 }).catch(() => {});
  const readyMs = Number(await readFile(path, 'utf8').catch(() => Number.NaN));
  return Number.isSafeInteger(readyMs) && readyMs >= launchedMs ? { launchedMs, readyMs: wallMs(readyMs) } : undefined;
}
