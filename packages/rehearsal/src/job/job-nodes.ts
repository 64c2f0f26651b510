/** Tells the user's job where the nodes are. */
import { copyFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { AwsEmulator } from '@synkti/emulator';
import { isNoticed, type Look } from '../answers.ts';

const COPY_MS = 250;

export interface FollowedNodes {
  /** The addresses at the start, in the order of the slots. */
  readonly addresses: readonly string[];
  /** A current copy of the file that workloads find in `SYNKTI_NODES_FILE`. */
  readonly nodesFile: string;
  readonly stop: () => void;
}

export function followNodes(cloud: AwsEmulator, look: Look): FollowedNodes {
  const nodesFile = join(cloud.runDir, 'nodes.json');
  const copy = (): void => {
    // The oldest node knows the most peers, unless it is about to leave or cannot hear them.
    const [source] = (look()?.nodes ?? [])
      .filter(
        ({ node: { hidden }, condition }) => condition !== 'ending' && !hidden?.agentHangs && !hidden?.isDisconnected,
      )
      .sort((a, b) => Number(isNoticed(a)) - Number(isNoticed(b)) || b.ageMs - a.ageMs);
    if (source === undefined) return;
    try {
      copyFileSync(join(cloud.runDir, source.node.instanceId, 'state', 'nodes', 'nodes.json'), `${nodesFile}.new`);
      renameSync(`${nodesFile}.new`, nodesFile);
    } catch {
      // The agent has not written its file yet, so the last copy stays.
    }
  };
  copy();
  const timer = setInterval(copy, COPY_MS);
  const addressOf = new Map(cloud.instances().map(({ instanceId, insideIp }) => [instanceId, insideIp]));
  const addresses = (look()?.slots ?? []).flatMap(({ nodes }) => addressOf.get(nodes[0]?.node.instanceId ?? '') ?? []);
  return { addresses, nodesFile, stop: () => clearInterval(timer) };
}
