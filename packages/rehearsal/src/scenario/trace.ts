import { parseJson } from '@synkti/core/text/json-syntax';
import { UserError } from '@synkti/core/text/user-error';
import { showDuration } from '@synkti/core/text/values';
import type { PlannedAction, Scenario } from './plan.ts';

/**
 * Recorded traces of spot capacity: `{"metadata": {"gap_seconds": G}, "data": [n0, n1, ...]}`. Each value is the number of
 * nodes that could run for G seconds. The file name contains the zone: `us-east-1f_v100_1.json`.
 */
export interface Trace {
  readonly file: string;
  readonly zone: string;
  /** Text after the zone in the file name, such as `v100_1`. */
  readonly machine: string;
  readonly gapMs: number;
  readonly data: readonly number[];
  /** Highest value, which is the requested number of nodes. */
  readonly most: number;
}

const MAX_TICKS = 2_000_000;
const MAX_NODES = 10_000;

/** @throws UserError with the file and its problem */
export function parseTrace(file: string, text: string): Trace {
  const wrong = (what: string): UserError =>
    new UserError(
      `${file} is not a valid trace: ${what}. Use the form {"metadata": {"gap_seconds": 300}, "data": [4, 4, 3, ...]}.`,
    );
  const [, zone, machine] = /(?:^|[\\/])([a-z]{2}(?:-[a-z]+)+-\d+[a-z])(?:_([\w.-]*?))?\.json$/i.exec(file) ?? [];
  if (zone === undefined) {
    throw new UserError(`The name of ${file} has no zone. Rename it, for example to us-east-1f_v100_1.json.`);
  }
  const json = parseJson(text, file);
  const { metadata, data } = (json ?? {}) as { metadata?: unknown; data?: unknown };
  const gap = ((metadata ?? {}) as { gap_seconds?: unknown }).gap_seconds;
  if (typeof gap !== 'number' || !(gap > 0 && gap <= 86_400)) {
    throw wrong(
      `metadata.gap_seconds must be a number above 0 and at most 86400, not ${JSON.stringify(gap) ?? 'missing'}`,
    );
  }
  if (!Array.isArray(data) || data.length < 2 || data.length > MAX_TICKS) {
    throw wrong(`data must be a list of 2 to ${MAX_TICKS} numbers`);
  }
  const bad = data.findIndex((n) => !Number.isInteger(n) || n < 0 || n > MAX_NODES);
  if (bad >= 0) throw wrong(`data[${bad}] is ${JSON.stringify(data[bad]) ?? 'missing'}, not a number of nodes`);
  const numbers = data as number[];
  let most = 0;
  for (const n of numbers) most = Math.max(most, n);
  if (most === 0) throw wrong('all values are 0');
  return { file, zone: zone.toLowerCase(), machine: machine ?? '', gapMs: gap * 1_000, data: numbers, most };
}

/** Traces need different zones in the same Region, like a cluster. @throws UserError */
export function checkTogether(traces: readonly Trace[]): void {
  const first = traces[0];
  for (const [i, trace] of traces.entries()) {
    const duplicate = traces.slice(0, i).find((other) => other.zone === trace.zone);
    if (duplicate !== undefined) {
      throw new UserError(`${trace.file} and ${duplicate.file} are both for ${trace.zone}. Use one trace per zone.`);
    }
    if (first !== undefined && regionOf(first.zone) !== regionOf(trace.zone)) {
      throw new UserError(
        `${trace.file} is for ${regionOf(trace.zone)}, but ${first.file} is for ${regionOf(first.zone)}. Replay them in separate rehearsals.`,
      );
    }
  }
}

export const regionOf = (zone: string): string => zone.slice(0, -1);

interface TraceWindow {
  /** Start of the scenario in the trace, in ms. */
  readonly fromMs: number;
  /** Length of the replay in the trace, in ms. */
  readonly forMs: number;
  /** Seconds of the trace per second of the run. */
  readonly speed: number;
}

/** Seconds of the run before the first loss, so that the cluster serves first. */
const LEAD_MS = 3_000;

/**
 * Selects the start of the replay: shortly before the first loss at which all traced zones have capacity. If there is no such
 * loss, it uses the first loss in any trace.
 * @throws UserError when the traces contain no loss
 */
export function defaultFromMs(traces: readonly Trace[], speed: number): number {
  const losses = traces.flatMap((trace) => losingTicks(trace).map((tick) => tick * trace.gapMs)).sort((a, b) => a - b);
  const calm = losses.find((atMs) => traces.every((t) => nodesAt(t, atMs - t.gapMs) === t.most));
  const chosen = calm ?? losses[0];
  if (chosen === undefined) {
    throw new UserError(`No capacity is lost in ${traces.map((t) => t.file).join(' and ')}. Use another trace.`);
  }
  return Math.max(0, chosen - LEAD_MS * speed);
}

function nodesAt(trace: Trace, atMs: number): number {
  const tick = Math.min(trace.data.length - 1, Math.max(0, Math.floor(atMs / trace.gapMs)));
  return trace.data[tick] ?? 0;
}

function losingTicks({ data }: Trace): number[] {
  const ticks: number[] = [];
  for (let i = 1; i < data.length; i++) if ((data[i] ?? 0) < (data[i - 1] ?? 0)) ticks.push(i);
  return ticks;
}

/** Maximum number of actions in a run. */
const MAX_TRACE_ACTIONS = 2_000;

/**
 * Converts a part of the traces to actions. Each value is scaled by the number of nodes in a zone, and rounded down, so that
 * traces of any size fit any cluster. At the highest value, the real capacity is unknown, so it counts as unlimited.
 * @throws UserError when the part is outside a trace or contains no change
 */
export function tracePlan(
  traces: readonly Trace[],
  window: TraceWindow,
  nodesPerZone: number,
  announced: boolean,
): Omit<Scenario, 'title'> {
  const acts: PlannedAction[] = [];
  const atStart: { zone: string; nodes: number | null }[] = [];
  const capacity = (trace: Trace, n: number): number | null =>
    n >= trace.most ? null : Math.floor((n * nodesPerZone) / trace.most);
  let losses = 0;
  for (const trace of traces) {
    const lengthMs = trace.data.length * trace.gapMs;
    if (window.fromMs >= lengthMs) {
      throw new UserError(
        `--from ${showDuration(window.fromMs)} is after the end of ${trace.file}, which has ${(lengthMs / 3_600_000).toFixed(1)} hours.`,
      );
    }
    let before = nodesAt(trace, window.fromMs);
    atStart.push({ zone: trace.zone, nodes: capacity(trace, before) });
    const firstTick = Math.floor(window.fromMs / trace.gapMs) + 1;
    const lastTick = Math.min(trace.data.length - 1, Math.floor((window.fromMs + window.forMs) / trace.gapMs));
    for (let tick = firstTick; tick <= lastTick; tick++) {
      const now = trace.data[tick] ?? 0;
      if (now === before) continue;
      if (now < before) losses++;
      before = now;
      const atMs = Math.round((tick * trace.gapMs - window.fromMs) / window.speed);
      acts.push({ atMs, act: { type: 'capacity', zone: trace.zone, nodes: capacity(trace, now), announced } });
    }
  }
  if (losses === 0) {
    throw new UserError(
      `No capacity is lost in the ${showDuration(window.forMs)} after ${showDuration(window.fromMs)}. Use another --from or a longer --for.`,
    );
  }
  if (acts.length > MAX_TRACE_ACTIONS) {
    throw new UserError(
      `This part of the trace has ${acts.length} changes. The limit is ${MAX_TRACE_ACTIONS}. Use a shorter --for.`,
    );
  }
  return { atStart, acts: acts.sort((a, b) => a.atMs - b.atMs), lengthMs: Math.round(window.forMs / window.speed) };
}
