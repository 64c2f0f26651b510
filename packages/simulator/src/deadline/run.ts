import type { DeadlinePolicy, DeadlineView, Placement } from '@synkti/core/deadline/policy';
import { HOUR_MS } from '@synkti/core/units';
import { decisionOf } from '../error.ts';
import type { Trace } from '../market/trace.ts';

/** Simulates a job with a deadline on recorded capacity. One node can move between the zones. */
export type DeadlineJob = Pick<DeadlineView, 'workMs' | 'deadlineMs' | 'changeoverMs' | 'priceRatio'>;

export interface DeadlineResult {
  /** Cost, in hours at the spot price. */
  readonly cost: number;
  readonly missed: boolean;
  readonly finishedMs: number;
  readonly spotMs: number;
  readonly onDemandMs: number;
  readonly changeovers: number;
  readonly interruptions: number;
}

export interface DeadlineSegment {
  readonly placement: Placement;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Availability by zone after a start, one value per tick. */
export interface Window {
  readonly tickMs: number;
  readonly zones: readonly Uint8Array[];
}

/** Number of ticks until the deadline. The last tick can end after it. */
export const windowTicks = (job: DeadlineJob, tickMs: number): number => Math.ceil(job.deadlineMs / tickMs);

export function cutWindow(traces: readonly Trace[], startTick: number, ticks: number): Window {
  const zones = traces.map((trace) =>
    Uint8Array.from({ length: ticks }, (_, i) => ((trace.data[startTick + i] ?? 0) > 0 ? 1 : 0)),
  );
  return { tickMs: traces[0]?.gapMs ?? 0, zones };
}

/** Asks the policy once per tick. After a missed deadline, work continues on-demand, so that costs stay comparable. */
export function runJob(
  job: DeadlineJob,
  window: Window,
  policy: DeadlinePolicy,
  segments?: DeadlineSegment[],
): DeadlineResult {
  let leftMs = job.workMs;
  let changeoverLeftMs = 0;
  let running: Placement = { kind: 'idle' };
  let [spotMs, onDemandMs, changeovers, interruptions] = [0, 0, 0, 0];
  let nowMs = 0;
  let segmentFrom = 0;
  const ticks = window.zones[0]?.length ?? 0;
  for (let tick = 0; leftMs > 0 && tick < 10 * ticks; tick++) {
    const available = window.zones.map((zone) => zone[tick] === 1);
    if (running.kind === 'spot' && available[running.zone] !== true) {
      segments?.push({ placement: running, fromMs: segmentFrom, toMs: nowMs });
      segmentFrom = nowMs;
      running = { kind: 'idle' };
      interruptions++;
    }
    const { tickMs } = window;
    const view: DeadlineView = { ...job, elapsedMs: nowMs, leftMs, changeoverLeftMs, tickMs, running, available };
    const wanted: Placement = tick < ticks ? placementOf(policy, view) : { kind: 'on-demand' };
    if (!samePlacement(wanted, running)) {
      if (nowMs > segmentFrom) segments?.push({ placement: running, fromMs: segmentFrom, toMs: nowMs });
      segmentFrom = nowMs;
      running = wanted;
      changeoverLeftMs = wanted.kind === 'idle' ? 0 : job.changeoverMs;
      if (wanted.kind !== 'idle') changeovers++;
    }
    const overheadMs = Math.min(tickMs, changeoverLeftMs);
    const workMs = running.kind === 'idle' ? 0 : Math.min(tickMs - overheadMs, leftMs);
    const usedMs = running.kind === 'idle' ? tickMs : overheadMs + workMs;
    if (running.kind === 'spot') spotMs += usedMs;
    else if (running.kind === 'on-demand') onDemandMs += usedMs;
    changeoverLeftMs -= overheadMs;
    leftMs -= workMs;
    nowMs += leftMs === 0 ? usedMs : tickMs;
  }
  segments?.push({ placement: running, fromMs: segmentFrom, toMs: nowMs });
  const cost = (spotMs + onDemandMs * job.priceRatio) / HOUR_MS;
  const missed = leftMs > 0 || nowMs > job.deadlineMs;
  return { cost, missed, finishedMs: nowMs, spotMs, onDemandMs, changeovers, interruptions };
}

function samePlacement(a: Placement, b: Placement): boolean {
  return a.kind === b.kind && (a.kind !== 'spot' || (b.kind === 'spot' && a.zone === b.zone));
}

function placementOf(policy: DeadlinePolicy, view: DeadlineView): Placement {
  return decisionOf<Placement>(
    policy,
    () => policy.step(view),
    ({ kind, zone }) =>
      kind === 'idle' || kind === 'on-demand' || (kind === 'spot' && view.available[zone as number] === true),
    () => "{kind: 'idle'}, {kind: 'on-demand'} or {kind: 'spot', zone} of a zone that has spot",
  );
}
