/**
 * Decides from the host's samples whether a task is idle, which can mean that it hangs. idle-reports.ts tells the user.
 * A program may have good reasons to wait, so nothing else depends on this.
 *
 * Only the time in which the program could run, and in which the node saw that it did nothing, counts as idle.
 *
 * A deadlock need not be quiet: the ranks of NCCL spin while they wait for each other, and nvidia-smi then shows 100%
 * (https://github.com/NVIDIA/nccl/issues/968). So a program that has a rhythm of output or saves is also judged by that alone.
 */
import type { MonoMs, WallMs } from '../../../time.ts';
import { MINUTE_MS } from '../../../units.ts';
import { IDLE_AFTER_MS, type Idleness } from '../../queue/reports/idleness.ts';

/** What the host has seen of a setup or a program since its previous sample. */
export interface ActivitySample {
  /** True if it has printed something, replaced its marker, or changed a file of its checkpoint. */
  readonly hasWritten: boolean;
  /** The CPU time of its processes since their start, or null if the host cannot see them. */
  readonly cpuMs: number | null;
  /** The highest use of each of its GPUs. An entry is null if the driver has reported no figure. */
  readonly gpuPercents: readonly (number | null)[];
  /** True if the agent has kept the program from running for some of that time. */
  readonly isPaused?: boolean;
}

/** A time without one kind of activity. */
interface Stretch {
  readonly sinceMs: WallMs;
  /** The part of that time which counts. */
  readonly idleMs: number;
}

/** How regularly a program has printed or saved. Like all times here, these leave out its pauses. */
interface Rhythm {
  /** The number of samples in which it has. */
  readonly writes: number;
  /** The time from the first of them to the last. */
  readonly spanMs: number;
  /** The longest time without one that has ended. */
  readonly longestGapMs: number;
}

export interface Activity {
  readonly stage: Stage;
  readonly sampledMs: MonoMs;
  /** The reading from which the current window of CPU time counts, or null if there is none. */
  readonly cpuWindow: { readonly fromMs: MonoMs; readonly cpuMs: number } | null;
  readonly quiet: Stretch;
  /** The time since the last output or save. */
  readonly silent: Stretch;
  readonly rhythm: Rhythm;
  /** There is one for each of the task's GPUs. */
  readonly gpus: readonly Stretch[];
}

export type Stage = 'setup' | 'program';
type Verdict = 'active' | 'idle' | 'unknown';

interface Moment {
  readonly nowMs: MonoMs;
  readonly wallMs: WallMs;
}

const CPU_WINDOW_MS = MINUTE_MS;
/** This is 2% of one vCPU. A program that hangs often still has threads that wake up and poll. */
const NOTICEABLE_CPU_MS = 0.02 * CPU_WINDOW_MS;
const NOTICEABLE_GPU_PERCENT = 1;
/** After a longer gap between two samples, the whole machine has probably slept, and the program with it. */
const MAX_GAP_MS = 3 * MINUTE_MS;
/** Many programs print for a while as they start, and then compute in silence. That is no rhythm. */
const REGULAR = { writes: 5, spanMs: 5 * MINUTE_MS };
const LONGEST_GAPS_TO_WARN = 10;
/** A program that goes quiet within this time of its last output gets only the warning for that. */
const MIN_BUSY_MS = 5 * MINUTE_MS;

/** Returns the state after a sample. The program starts afresh after its setup. */
export function withSample(before: Activity | undefined, stage: Stage, sample: ActivitySample, at: Moment): Activity {
  const earlier = before?.stage === stage ? before : undefined;
  const gapMs = at.nowMs - (earlier?.sampledMs ?? at.nowMs);
  const countedMs = sample.isPaused === true || gapMs > MAX_GAP_MS ? 0 : gapMs;
  const advance = (stretch: Stretch | undefined, verdict: Verdict): Stretch =>
    stretch === undefined || verdict === 'active'
      ? { sinceMs: at.wallMs, idleMs: 0 }
      : { ...stretch, idleMs: stretch.idleMs + (verdict === 'idle' ? countedMs : 0) };
  // CRIU runs its own code inside of a frozen program, so the CPU time during a pause is not the program's work.
  const cpu = judgeCpu(sample.isPaused === true ? null : (earlier?.cpuWindow ?? null), sample.cpuMs, at.nowMs);
  const gpus = sample.gpuPercents.map(judgeGpu);
  const all: readonly Verdict[] = [sample.hasWritten ? 'active' : 'idle', cpu.verdict, ...gpus];
  const overall = all.includes('active') ? 'active' : all.includes('unknown') ? 'unknown' : 'idle';
  return {
    stage,
    sampledMs: at.nowMs,
    cpuWindow: cpu.window,
    quiet: advance(earlier?.quiet, overall),
    silent: advance(earlier?.silent, sample.hasWritten ? 'active' : 'idle'),
    rhythm: rhythmAfter(earlier, sample, countedMs),
    gpus: gpus.map((verdict, index) => advance(earlier?.gpus[index], verdict)),
  };
}

function rhythmAfter(earlier: Activity | undefined, { hasWritten }: ActivitySample, countedMs: number): Rhythm {
  const rhythm = earlier?.rhythm ?? { writes: 0, spanMs: 0, longestGapMs: 0 };
  if (!hasWritten) return rhythm;
  const gapMs = (earlier?.silent.idleMs ?? 0) + countedMs;
  return {
    writes: rhythm.writes + 1,
    spanMs: rhythm.writes === 0 ? 0 : rhythm.spanMs + gapMs,
    longestGapMs: Math.max(rhythm.longestGapMs, gapMs),
  };
}

const hasFallenSilent = ({ stage, quiet, silent, rhythm }: Activity): boolean =>
  stage === 'program' &&
  rhythm.writes >= REGULAR.writes &&
  rhythm.spanMs >= REGULAR.spanMs &&
  silent.idleMs >= Math.max(IDLE_AFTER_MS, LONGEST_GAPS_TO_WARN * rhythm.longestGapMs) &&
  silent.idleMs - quiet.idleMs >= MIN_BUSY_MS;

const judgeGpu = (percent: number | null): Verdict =>
  percent === null ? 'unknown' : percent >= NOTICEABLE_GPU_PERCENT ? 'active' : 'idle';

function judgeCpu(
  window: Activity['cpuWindow'],
  cpuMs: number | null,
  nowMs: MonoMs,
): { readonly verdict: Verdict; readonly window: Activity['cpuWindow'] } {
  if (cpuMs === null) return { verdict: 'unknown', window: null };
  const next = { fromMs: nowMs, cpuMs };
  if (window === null) return { verdict: 'unknown', window: next };
  if (cpuMs - window.cpuMs >= NOTICEABLE_CPU_MS) return { verdict: 'active', window: next };
  return { verdict: 'idle', window: nowMs - window.fromMs >= CPU_WINDOW_MS ? next : window };
}

/** Returns the warning, or null if there is none. The GPUs of a quiet task are idle too, so it gets only one. */
export function idlenessOf(activity: Activity): Idleness | null {
  const { stage, quiet, silent, gpus } = activity;
  if (quiet.idleMs >= IDLE_AFTER_MS) return { kind: stage === 'setup' ? 'setup' : 'quiet', sinceMs: quiet.sinceMs };
  if (hasFallenSilent(activity)) return { kind: 'silent', sinceMs: silent.sinceMs };
  const times = gpus.filter(({ idleMs }) => idleMs >= IDLE_AFTER_MS).map(({ sinceMs }) => sinceMs);
  if (times.length === 0) return null;
  return { kind: 'gpu', sinceMs: Math.max(...times) as WallMs, idleGpus: times.length, gpus: gpus.length };
}
