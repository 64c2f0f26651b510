import { countText } from '../text/format.ts';
import { type WallMs, wallMs } from '../time.ts';

/** What a node does about a workload that stays unhealthy (node/health/repair.ts), as `synkti:repair` reports it. */
export interface Repair {
  /**
   * - restarted: the agent has restarted the workload
   * - replacing: that did not help, so the node launches its replacement
   * - shared: most nodes are unhealthy, so the node is replaced only by a canary that has passed its test
   */
  readonly action: 'restarted' | 'replacing' | 'shared';
  readonly workload: string;
  /** The number of restarts of the workload since the agent started. */
  readonly restarts: number;
  /** The time of the last restart; without one, since when the workload is unhealthy. */
  readonly atMs: WallMs;
}

export const repairTag = ({ action, workload, restarts, atMs }: Repair): string =>
  `${action} ${workload} ${restarts} ${Math.floor(atMs / 1_000)}`;

/** Returns null if the tag is missing or invalid. */
export function repairFromTag(text: string | undefined): Repair | null {
  const [, action, workload = '', restarts, seconds] =
    /^(restarted|replacing|shared) ([a-zA-Z0-9-]{1,63}) (\d{1,9}) (\d{1,11})$/.exec(text ?? '') ?? [];
  if (action === undefined) return null;
  const atMs = wallMs(Number(seconds) * 1_000);
  return { action: action as Repair['action'], workload, restarts: Number(restarts), atMs };
}

/** One sentence about the node. */
export function repairText({ action, workload, restarts }: Repair, isRepairOn = true): string {
  switch (action) {
    case 'restarted':
      return `The workload ${workload} stayed unhealthy, so the agent restarted it (${countText(restarts, 'restart')} so far).`;
    case 'replacing':
      return `Restarts of the workload ${workload} did not help, so the node is being replaced.`;
    case 'shared':
      return `The workload ${workload} is unhealthy, like those of most nodes. The cause may be shared${isRepairOn ? ', so the node stays until a new one has proved to work' : ''}.`;
  }
}
