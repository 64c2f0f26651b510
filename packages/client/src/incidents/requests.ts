/** What the report of a drain says about the node's last requests. All views of an incident use these words. */
import type { DrainStep, DrainStepTiming } from '@synkti/core/drain/steps';

/**
 * Returns null if the node served no requests, or left no report.
 *
 * @param inFlight the last count of requests in flight, or null if it is unknown
 */
export function requestsText(
  inFlight: number | null,
  outcomeOf: (step: DrainStep) => DrainStepTiming['outcome'],
): string | null {
  if (inFlight === 0) return 'none failed';
  if (inFlight === null) {
    if (outcomeOf('deregister') !== 'done' || outcomeOf('wait-in-flight') === null) return null;
    return "not counted. Without a count from inFlightPath, the agent sees only open connections, which may be idle. The load balancer's 5xx count shows whether requests failed.";
  }
  if (outcomeOf('stop') === 'out-of-time') return `${inFlight} failed: still in progress when the drain timed out`;
  // The count is taken at intervals, and a server usually exits right after its last response.
  return `${inFlight} still in progress at the last count, and lost unless the workload responded before it exited`;
}
