import type { ReplicaLayout } from '../../placement/replicas.ts';
import type { Spec } from '../../spec/spec.ts';
import type { MonoMs } from '../../time.ts';
import type { Singleton } from './singleton-state.ts';

/** This node's part in the placement of replicas: see replicas.ts. The maps are keyed by workload name. */
export class ReplicaState {
  /** The nodes that should run each workload. */
  layout: ReplicaLayout = new Map();
  /** True if the members, this node's record, the spec, or the release record have changed since the layout was computed. */
  isLayoutStale = true;
  /** When the layout assigned a replica to this node, for those that have not started yet. */
  readonly missingSince = new Map<string, MonoMs>();
  /** When the layout moved a replica away from this node, for those that still run or are still registered. */
  readonly unassignedSince = new Map<string, MonoMs>();
  /** The replicas that are being stopped, each with the time of its deregistration, or null until that is done. */
  readonly stopping = new Map<string, MonoMs | null>();
  /** The workloads that must never run twice. */
  readonly singletons = new Map<string, Singleton>();
  /** True while singletons must run on nodes of a former version, because the newest version has failed. */
  isFallingBack = false;
  /** The names of this node's workloads, in the order of the bits that stand for them in its gossip record. */
  readonly names: readonly string[];
  /** The same list for each revision that takes part in this node's layout, by the digest of their workloads. */
  namesByDigest: ReadonlyMap<string, readonly string[]> = new Map();
  /** The same list for each version that was deployed after this node's own. The release record may lack them. */
  readonly laterNames = new Map<string, readonly string[]>();

  constructor({ workloads }: Spec) {
    this.names = workloads.map(({ name }) => name);
  }
}
