/** What an incident report means, if an agent before 0.4.0 may have written it. */
import type { Spec } from '../../spec/spec.ts';

/**
 * If no workload counts its requests, those agents reported open connections as lost requests. An idle connection loses
 * nothing, so only a count of 0 is kept then.
 */
export function lostRequestsIn(reported: number | null, workloads?: Spec['workloads']): number | null {
  const countsRequests = workloads?.some((one) => one.kind !== 'tasks' && one.inFlightPath !== null) ?? true;
  return countsRequests || reported === 0 ? reported : null;
}
