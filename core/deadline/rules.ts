import { type DeadlinePolicy, type DeadlineView, IDLE, mustRunOnDemand, ON_DEMAND, someSpot } from './policy.ts';

/** The policies in sections 3.4, 5.1, and 5.2 of "Can't Be Late" (NSDI 2024). */

export const onDemandJob = (): DeadlinePolicy => ({ name: 'ondemand', step: () => ON_DEMAND });

/**
 * Uses spot capacity when it is available, and otherwise waits. When the safety net applies and the job is idle, it
 * runs on-demand to the end.
 */
export function greedyJob(): DeadlinePolicy {
  let committed = false;
  return {
    name: 'greedy',
    step: (view) => {
      if (committed) return ON_DEMAND;
      if (view.running.kind === 'spot') return view.running;
      committed = mustRunOnDemand(view);
      return committed ? ON_DEMAND : (someSpot(view) ?? IDLE);
    },
  };
}

/**
 * Like the greedy policy, but changes to on-demand one changeover earlier. This leaves time for another run on spot, so
 * it returns to spot when capacity is available. The paper's policy stays on-demand to the end.
 */
export function greedyReturnJob(): DeadlinePolicy {
  /**
   * Checks the safety net, with time for a changeover to on-demand and for one tick, because a decision can be one tick
   * late.
   */
  const isLate = (view: DeadlineView): boolean =>
    mustRunOnDemand({ ...view, elapsedMs: view.elapsedMs + view.changeoverMs + view.tickMs });
  return {
    name: 'greedy-return',
    step: (view) => {
      if (view.running.kind === 'spot') return view.running;
      // The remaining time of the current changeover is already used.
      const spent = view.running.kind === 'on-demand' ? view.changeoverLeftMs : 0;
      const mustStay = mustRunOnDemand({ ...view, elapsedMs: view.elapsedMs + spent });
      const spot = mustStay ? null : someSpot(view);
      return spot ?? (view.running.kind === 'on-demand' || isLate(view) ? ON_DEMAND : IDLE);
    },
  };
}

/**
 * Applies the greedy policy to each of `slices` equal parts of the time. Each part has its share of the work, less the
 * work that is already ahead.
 */
export function timeSliced(slices: number): DeadlinePolicy {
  let committed = false;
  let heldSlice = -1;
  return {
    name: 'time-sliced',
    step: (view) => {
      if (committed) return ON_DEMAND;
      if (view.running.kind === 'spot') return view.running;
      committed = view.running.kind === 'idle' && mustRunOnDemand(view);
      const slice = Math.min(slices - 1, Math.floor((view.elapsedMs * slices) / view.deadlineMs));
      if (committed || (slice === heldSlice && view.running.kind === 'on-demand')) return ON_DEMAND;
      const sliceLeftMs = ((slice + 1) * view.deadlineMs) / slices - view.elapsedMs;
      const toDoMs = ((slice + 1) * view.workMs) / slices - (view.workMs - view.leftMs);
      if (toDoMs > 0 && sliceLeftMs < toDoMs + 2 * view.changeoverMs) {
        heldSlice = slice;
        return ON_DEMAND;
      }
      if (view.running.kind === 'on-demand' && mustRunOnDemand(view)) return ON_DEMAND;
      return someSpot(view) ?? IDLE;
    },
  };
}

/**
 * Keeps the progress cp(t) at or above ep(t) = t C(0) / R(0). If the job is idle and behind, it runs on-demand. It uses
 * spot whenever it is available, but leaves on-demand only if cp(t) >= ep(t + 2d) (hysteresis). The safety net applies
 * as above.
 *
 * The paper does not define the decision if this condition holds and spot is unavailable. By default, the job stops and
 * waits. With `stays`, it continues on-demand until spot is available, as in the authors' simulator
 * (Michaelvll/skypilot-spot-strategy and later versions).
 */
export function uniformProgress(stays = false): DeadlinePolicy {
  let committed = false;
  const ahead = (view: DeadlineView, atMs: number): boolean =>
    view.workMs - view.leftMs >= (atMs * view.workMs) / view.deadlineMs;
  return {
    name: stays ? 'uniform-progress-stay' : 'uniform-progress',
    step: (view) => {
      if (committed) return ON_DEMAND;
      if (view.running.kind === 'spot') return view.running;
      if (view.running.kind === 'on-demand') {
        const stay = !ahead(view, view.elapsedMs + 2 * view.changeoverMs) || mustRunOnDemand(view);
        return stay ? ON_DEMAND : (someSpot(view) ?? (stays ? ON_DEMAND : IDLE));
      }
      committed = mustRunOnDemand(view);
      if (committed) return ON_DEMAND;
      return someSpot(view) ?? (ahead(view, view.elapsedMs) ? IDLE : ON_DEMAND);
    },
  };
}
