/** What the runs of `--same-result` have shown. */
import type { RehearsalTimeline } from '../checks/checks.ts';
import type { RunFigures } from '../report/figures.ts';
import type { OwnTask } from '../tasks/own/facts.ts';
import type { TaskComparison } from './compare.ts';
import type { Fault, Moment } from './moments.ts';
import type { Results } from './results.ts';
import type { Trace } from './trace.ts';

export type RunKind = 'plain' | 'undisturbed' | Fault | 'repeated';

export const RUN_TEXT: Readonly<Record<RunKind, { readonly name: string; readonly heading: string }>> = {
  plain: { name: 'Plain', heading: 'a plain run, in which Synkti saves nothing.' },
  undisturbed: { name: 'Without a fault', heading: 'without a fault.' },
  notice: { name: 'With a notice', heading: 'with an interruption notice.' },
  crash: { name: 'With a crash', heading: 'with a crash of a node.' },
  repeated: {
    name: 'Again without',
    heading: 'Something differs. One more plain run shows whether it always does.',
  },
};

export interface PlayedRun {
  readonly kind: RunKind;
  readonly timeline: RehearsalTimeline;
  readonly figures: RunFigures;
  /** The faults that have stopped the program, and its trace. Only `synkti run --rehearse` records them. */
  readonly moments?: readonly Moment[];
  readonly trace?: Trace;
}

export interface Compared extends TaskComparison {
  /** Null: no file that both runs have is different. */
  readonly firstDifference: { readonly path: string; readonly text: string } | null;
}

export interface SameResultFacts {
  /** They are in the order in which they were played. */
  readonly runs: readonly PlayedRun[];
  /** Empty if that run was not played, or is the reference itself. */
  readonly comparisons: Readonly<Record<'undisturbed' | Fault, readonly Compared[]>>;
  /** The shortened checkpoint intervals of the undisturbed run and of the one with a crash, by the ID of the line. */
  readonly intervals: ReadonlyMap<string, number>;
  /** The keys of the tasks that cannot succeed without saves. With one of them, the undisturbed run is the reference. */
  readonly needingSaves: readonly string[];
  readonly results?: ReadonlyMap<RunKind, Results>;
}

export const FAULTS = ['notice', 'crash'] as const;

export const runOf = (runs: readonly PlayedRun[], wanted: RunKind): PlayedRun | undefined =>
  runs.find(({ kind }) => kind === wanted);

/** The run without a fault that shows when the program saves and ends. A command gets one with saves only if it needs them. */
export const guideOf = (runs: readonly PlayedRun[]): PlayedRun | undefined =>
  runOf(runs, 'undisturbed') ?? runOf(runs, 'plain');

export const tasksOf = (run: PlayedRun | undefined): readonly OwnTask[] => run?.timeline.tasks?.own?.tasks ?? [];
