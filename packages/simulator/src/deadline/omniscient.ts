import type { DeadlineJob, DeadlineResult, Window } from './run.ts';

/**
 * Computes the lowest cost with full knowledge of the recorded capacity. No policy can have a lower cost. "Can't Be Late",
 * section 5.3, uses an integer program; this is a dynamic program over time, completed work, and state. Decisions happen at
 * the ticks of the trace. Work is counted in a unit that divides both tick and changeover, so nothing is rounded if such a
 * unit of at least one second exists. Otherwise, the changeover is rounded down, and the result is still a bound.
 */
export function omniscient(job: DeadlineJob, window: Window): Pick<DeadlineResult, 'cost' | 'missed'> {
  const unitMs = unitOf(window.tickMs, job.changeoverMs);
  const perTick = Math.round(window.tickMs / unitMs);
  const changeover = Math.floor(job.changeoverMs / unitMs);
  const work = Math.ceil(job.workMs / unitMs);
  const ticks = window.zones[0]?.length ?? 0;
  const deadline = Math.floor(job.deadlineMs / unitMs);

  // States of an instance: phase p < phases means p ticks of changeover are complete. The last phase does only work.
  const phases = Math.ceil(changeover / perTick) + 1;
  const gains = Array.from({ length: phases }, (_, p) =>
    Math.min(perTick, Math.max(0, (p + 1) * perTick - changeover)),
  );
  const zones = window.zones.length;
  const kinds = zones + 1;
  // A job that is behind by more than the slack cannot finish in time, and no job can be ahead of the clock. So keep only
  // states with work = done + debt, where debt = elapsed time - done is in [0, slack].
  const slack = deadline - work;
  if (slack < changeover) return { cost: Number.POSITIVE_INFINITY, missed: true };
  const band = slack + perTick + 1;
  const states = kinds * phases;
  let idle = new Float64Array(band).fill(Number.POSITIVE_INFINITY);
  let run = Array.from({ length: states }, () => new Float64Array(band).fill(Number.POSITIVE_INFINITY));
  let nextIdle = new Float64Array(band);
  let nextRun = Array.from({ length: states }, () => new Float64Array(band));
  const best = new Float64Array(band);
  idle[0] = 0;
  let least = Number.POSITIVE_INFINITY;

  for (let tick = 0; tick < ticks; tick++) {
    const time = tick * perTick;
    nextIdle.fill(Number.POSITIVE_INFINITY);
    for (const row of nextRun) row.fill(Number.POSITIVE_INFINITY);
    // From any state, a job can stop without cost. From idle, it can start any instance.
    best.set(idle);
    for (const row of run)
      for (let debt = 0; debt < band; debt++)
        if ((row[debt] as number) < (best[debt] as number)) best[debt] = row[debt] as number;
    for (let debt = 0; debt + perTick < band; debt++) nextIdle[debt + perTick] = best[debt] as number;
    for (let kind = 0; kind < kinds; kind++) {
      const onDemand = kind === zones;
      if (!onDemand && window.zones[kind]?.[tick] !== 1) continue;
      const price = onDemand ? job.priceRatio : 1;
      for (let phase = 0; phase < phases; phase++) {
        const gain = gains[phase] as number;
        const from = run[kind * phases + phase] as Float64Array;
        const to = nextRun[kind * phases + Math.min(phase + 1, phases - 1)] as Float64Array;
        // A new instance enters phase 0 from `best`. `run[.][0]` contains nothing before its first tick.
        const source = phase === 0 ? best : from;
        const cost = price * perTick;
        for (let debt = 0; debt + perTick - gain < band; debt++) {
          const before = source[debt] as number;
          if (before === Number.POSITIVE_INFINITY) continue;
          const done = time - debt;
          if (gain > 0 && done + gain >= work) {
            // The changeover ends within this tick, and work uses the rest of it.
            const used = perTick - gain + (work - done);
            if (time + used <= deadline) least = Math.min(least, before + price * used);
            continue;
          }
          const at = debt + perTick - gain;
          const after = before + cost;
          if (after < (to[at] as number)) to[at] = after;
        }
      }
    }
    [idle, nextIdle] = [nextIdle, idle];
    [run, nextRun] = [nextRun, run];
  }
  return { cost: (least * unitMs) / 3_600_000, missed: !Number.isFinite(least) };
}

function unitOf(tickMs: number, changeoverMs: number): number {
  let [a, b] = [tickMs, changeoverMs];
  while (b > 0) [a, b] = [b, a % b];
  const finest = 1000;
  return a >= finest ? a : tickMs / Math.max(1, Math.round(tickMs / 15_000));
}
