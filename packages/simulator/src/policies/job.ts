import { type DeadlinePolicy, ON_DEMAND } from '@synkti/core/deadline/policy';
import { uniformProgress } from '@synkti/core/deadline/rules';
import { ON_DEMAND_AT_LEAST_MS } from '@synkti/core/launches/candidates';

/**
 * A task with a deadline in a default cluster. Its policy can ask for On-Demand, and keep it there. But the cluster never waits for
 * Spot, and keeps an On-Demand node for a while.
 */
export function synktiJob(): DeadlinePolicy {
  const policy = uniformProgress();
  let launchedMs = 0;
  return {
    name: 'synkti',
    step: (view) => {
      const wanted = policy.step(view);
      if (view.running.kind !== 'on-demand') launchedMs = view.elapsedMs;
      else if (view.elapsedMs - launchedMs < ON_DEMAND_AT_LEAST_MS) return ON_DEMAND;
      return wanted.kind === 'idle' ? ON_DEMAND : wanted;
    },
  };
}
