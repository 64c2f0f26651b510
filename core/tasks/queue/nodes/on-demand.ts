/**
 * Decides whether a task may run only on On-Demand nodes. `--on-demand-after N` stores N as `onDemandAfter`, and
 * `--on-demand` stores 0. The lease of such a task counts the nodes that it has lost.
 */
import type { Lease, TaskSpec } from '../task.ts';

type Flagged = Pick<TaskSpec, 'onDemandAfter'>;

/** Returns how many nodes the run has lost. Callers whose lease has expired add its holder with `alsoLost`. */
const lostNodes = (lease: Lease | null, alsoLost: boolean): number => (lease?.lostNodes ?? 0) + Number(alsoLost);

/**
 * True if the task's flag requires an On-Demand node.
 * @param alsoLost whether to count the holder of the lease as lost too
 */
export const requiresOnDemand = ({ onDemandAfter }: Flagged, lease: Lease | null, alsoLost = false): boolean =>
  onDemandAfter !== undefined && lostNodes(lease, alsoLost) >= onDemandAfter;

/** Returns the change that counts the loss of a lease's holder. Only the tasks that need this count have it. */
export const withLostNode = ({ onDemandAfter }: Flagged, lease: Lease): Pick<Lease, 'lostNodes'> =>
  onDemandAfter ? { lostNodes: lostNodes(lease, true) } : {};
