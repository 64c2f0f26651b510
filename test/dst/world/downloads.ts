/** The downloads of a boot script. Meanwhile, the agent only reports their progress, as in agent/main.ts. */
import { progressTag, TAG } from '@synkti/core/cloud/tags';
import type { Node } from './node.ts';
import type { World } from './world.ts';

const REPORT_MS = 30_000;

/** Reports the progress, and calls `resume` after the next part of the download. */
export function download(world: World, node: Node, resume: () => void): void {
  const tags = { [TAG.state]: progressTag({ atMs: world.context().wallMs, writtenMiB: 1 }) };
  world.cloud.carryOut({ op: 'tagNode', instanceId: node.id, tags }, node.id);
  node.downloadMs -= REPORT_MS;
  world.queue.after(REPORT_MS, resume);
}
