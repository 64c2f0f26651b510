/**
 * The cluster's nodes as workloads see them, in the file `SYNKTI_NODES_FILE`. Users' programs read this file, so fields
 * may be added but never changed or removed. docs/workers.md describes them.
 */
import { FORMAT } from '../../formats.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { compareText } from '../../text/format.ts';
import type { ReadonlyState } from '../access.ts';
import { reachableReplicaNames } from '../replicas/reported-replicas.ts';

export interface NodeList {
  readonly format: number;
  /** The live nodes, including this one, sorted by slot and generation. */
  readonly nodes: readonly ListedNode[];
}

export interface ListedNode {
  readonly instanceId: string;
  readonly address: string;
  readonly slot: number;
  readonly generation: number;
  readonly zone: string;
  readonly lifecycle: 'spot' | 'on-demand';
  /** True if the node's workloads are healthy and it is not draining. */
  readonly ready: boolean;
  readonly leaving: boolean;
  /** When the node will be gone, in ISO 8601, or null if it is not draining. Without a notice, it is an estimate. */
  readonly deadline: string | null;
  /** The names of the workloads that have a healthy replica on the node. */
  readonly replicas: readonly string[];
}

/** @param toAddress returns the address at which workloads reach the node with this private IP address */
export function listNodes(state: ReadonlyState, toAddress: (privateIp: string) => string): NodeList {
  const nodes = liveMembers(state.gossip).map((member): ListedNode => {
    const { slotLaunch, zone, lifecycle, workload, leaving } = member.meta;
    return {
      instanceId: member.id,
      address: toAddress(member.address.host),
      slot: slotLaunch.slot,
      generation: slotLaunch.generation,
      zone,
      lifecycle,
      ready: workload === 'healthy' && leaving === null,
      leaving: leaving !== null,
      // Unlike `toISOString`, this does not throw if a peer reports a time out of range.
      deadline: leaving === null ? null : new Date(leaving.deadlineMs).toJSON(),
      replicas: reachableReplicaNames(state, member),
    };
  });
  nodes.sort((a, b) => a.slot - b.slot || a.generation - b.generation || compareText(a.instanceId, b.instanceId));
  return { format: FORMAT.nodesFile, nodes };
}
