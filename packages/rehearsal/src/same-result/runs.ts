/**
 * Plays the runs of `--same-result`, each in a new cluster:
 *
 *     plain -> undisturbed, with saves -> with notices -> with crashes -> plain again, only if a file differs
 *
 * All others are compared with the plain run (plain-task.ts). Without checkpoints, the undisturbed run is plain itself.
 *
 * A command leaves out what its verdict does not need. The runs with faults have saves too, so it gets the undisturbed run only
 * to explain a failure or a difference. It also ends at the first difference that a second plain run confirms.
 *
 * The task of a command gets one more fault just after its first save, and one near its end, where a resumed program has the
 * most to spoil (trace.ts).
 *
 * The runs follow each other, because a user's program may need a port, a GPU, or most of the memory for itself.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readKeptSummary } from '@synkti/aws/tasks/kept';
import { notesKey } from '@synkti/core/tasks/queue/keys';
import { parseNotes } from '@synkti/core/tasks/queue/reports/notes';
import { MINUTE_MS } from '@synkti/core/units';
import type { RehearsalTimeline } from '../checks/checks.ts';
import type { RunFigures } from '../report/figures.ts';
import type { HeldOpen, RunOptions } from '../report/session.ts';
import { type RunEnd, run } from '../run.ts';
import type { Settings } from '../settings.ts';
import type { OwnTask } from '../tasks/own/facts.ts';
import type { Saves } from '../tasks/settings.ts';
import { REAL_NOTICE_MS } from '../timings.ts';
import { compareResults, hasDifference, isPrinted, type TaskComparison } from './compare.ts';
import { EndingWatch } from './endings.ts';
import { FAULTS, guideOf, type PlayedRun, RUN_TEXT, type RunKind, tasksOf } from './facts.ts';
import { FaultPlayer, type Guide } from './faults.ts';
import { firstDifference } from './first-difference.ts';
import { type Fault, lengthOf, shorterIntervals, type Target, targetsOf, testedMoments } from './moments.ts';
import { type SameResultReport, sameResultReport } from './report.ts';
import { ResultStore, type Results } from './results.ts';
import { findStartOver } from './starting-over.ts';
import { courseOf, endsWithStep, finalPhaseMs, lastStepMs, printedBefore } from './trace.ts';
import { TraceWatch } from './trace-watch.ts';

export interface SameResultOptions extends Pick<RunOptions, 'settings' | 'bundles' | 'signal'> {
  readonly newScreen: () => RunOptions['screen'];
  /** Prints the heading of a run. */
  readonly announce: (text: string, isFirst: boolean) => void;
  /** With `--keep`: called while the cluster of the last fault still runs. */
  readonly hold: (held: HeldOpen, report: SameResultReport) => Promise<void>;
  /** Returns a new folder for both versions of the files that differ. It is called only if there are any. */
  readonly chooseFolder?: () => string;
}

export type SameResultEnd =
  | {
      readonly type: 'compared';
      readonly report: SameResultReport;
      /** What the node has told the user in the run without a fault. */
      readonly notes: readonly string[];
      /** The first files that the program has written into `../` or `~/` in that run. */
      readonly outsideFiles: readonly string[];
      readonly folder: string | null;
    }
  | Exclude<RunEnd, { readonly type: 'played' }>;

const POLL_MS = 50;
/** Nothing is known about the length of the tasks before the first run. */
const FIRST_LIMIT_MS = 15 * MINUTE_MS;

export async function runSameResult(options: SameResultOptions): Promise<SameResultEnd> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-results-'));
  // A second Ctrl-C ends the process without a `finally`.
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  process.once('exit', remove);
  try {
    return await new Runs(options, folder).playAll();
  } finally {
    process.off('exit', remove);
    remove();
  }
}

class Runs {
  readonly #options: SameResultOptions;
  readonly #store: ResultStore;
  readonly #mountPoints: string;
  readonly #isCommand: boolean;
  readonly #planned: readonly RunKind[];
  readonly #played = new Map<RunKind, PlayedRun>();
  readonly #results = new Map<RunKind, Results>();
  #notes: readonly string[] = [];
  #outsideFiles: readonly string[] = [];
  /** The end of a run that was canceled, or whose cluster did not start. */
  #failure: Exclude<RunEnd, { readonly type: 'played' }> | null = null;

  constructor(options: SameResultOptions, folder: string) {
    this.#options = options;
    this.#store = new ResultStore(folder);
    this.#mountPoints = join(folder, 'running');
    this.#isCommand = options.settings.sameResult?.command !== undefined;
    const calm: readonly RunKind[] = this.#isCommand ? ['plain'] : ['plain', 'undisturbed'];
    this.#planned = [...(options.settings.tasks?.hasCheckpoints ? calm : ['undisturbed' as const]), ...FAULTS];
  }

  async playAll(): Promise<SameResultEnd> {
    for (const kind of this.#planned.slice(0, -FAULTS.length)) await this.#play(kind);
    // Saves can help a failed program only if it has retries.
    if (this.#tasksOf('plain').some(({ lease }) => lease?.state !== 'done' && (lease?.failures ?? 0) > 1))
      await this.#play('undisturbed');
    for (const fault of this.#canDisturb ? FAULTS : []) {
      await this.#play(fault);
      if (this.#isCommand && (await this.#isDecidedBy(fault))) break;
    }
    await this.#repeatIfNeeded();
    return (
      this.#failure ?? {
        type: 'compared',
        report: this.#report(),
        notes: this.#notes,
        outsideFiles: this.#outsideFiles,
        folder: await this.#keepDifferences(),
      }
    );
  }

  async #isDecidedBy(fault: Fault): Promise<boolean> {
    if (this.#compare(fault).some(({ different }) => different.length > 0)) await this.#play('repeated');
    const differing = this.#compare(fault).filter(hasDifference);
    // A program can notice a pause, which then changes its result without any fault.
    if (differing.some(({ task }) => task.checkpoint?.pause)) await this.#play('undisturbed');
    return differing.length > 0 || findStartOver([...this.#played.values()])?.isClear === true;
  }

  get #guide(): PlayedRun | undefined {
    return guideOf([...this.#played.values()]);
  }

  async #keepDifferences(): Promise<string | null> {
    const versions = (['undisturbed', 'notice', 'crash'] as const).flatMap((kind) =>
      this.#compare(kind)
        .flatMap(({ different }) => different)
        .flatMap(({ path, expected, actual }) => [
          [join('plain', path), expected] as const,
          [join(kind, path), actual] as const,
        ]),
    );
    const folder = versions.length === 0 ? undefined : this.#options.chooseFolder?.();
    if (folder === undefined) return null;
    for (const [path, file] of new Map(versions)) if (file !== null) await this.#store.copy(file, join(folder, path));
    return folder;
  }

  #tasksOf(kind: RunKind): Results['tasks'] {
    return this.#results.get(kind)?.tasks ?? [];
  }

  /** The keys of the tasks that fail once in both runs, and succeed only if their retry gets a checkpoint. */
  get #needingSaves(): string[] {
    const failed = new Set(this.#tasksOf('plain').flatMap(({ key, lease }) => (lease?.state === 'failed' ? key : [])));
    return this.#tasksOf('undisturbed').flatMap(({ key, lease }) =>
      failed.has(key) && lease?.state === 'done' && lease.attempts.some(({ end }) => end === 'failed') ? key : [],
    );
  }

  get #referenceKind(): 'plain' | 'undisturbed' {
    return this.#results.has('plain') && this.#needingSaves.length === 0 ? 'plain' : 'undisturbed';
  }

  get #intervals(): ReadonlyMap<string, number> {
    return new Map([...shorterIntervals(this.#tasksOf('undisturbed')), ...shorterIntervals(this.#tasksOf('plain'))]);
  }

  get #canDisturb(): boolean {
    const hasEnded = this.#guide?.timeline.tasks?.allEndedMs != null;
    return hasEnded && this.#targets('crash').length > 0;
  }

  #targets(fault: Fault): Target[] {
    const { timings, sameResult } = this.#options.settings;
    const maxMs = sameResult?.hasFixedNotice === true ? timings.noticeMs : REAL_NOTICE_MS;
    // The run with a notice has the user's intervals, so it must not wait for saves that only shorter ones have brought.
    const plain = new Map(this.#tasksOf('plain').map((task) => [task.key, task]));
    const withOwnInterval = (task: OwnTask): OwnTask =>
      (plain.get(task.key)?.checkpoint?.intervalMs ?? 0) > (lengthOf(task) ?? 0) ? { ...task, checkpoints: [] } : task;
    return targetsOf(tasksOf(this.#guide).map(withOwnInterval), fault, {
      minMs: timings.noticeMs,
      maxMs,
      prefersMax: this.#isCommand,
    });
  }

  /** The notice aims at the last step. A crash costs more time, so it comes late only for what the notice has left untested. */
  #guideFor(fault: Fault, watch: TraceWatch | null): Guide | null {
    const course = courseOf(this.#guide?.trace ?? []);
    if (watch === null || course === null) return null;
    if (fault === 'notice') return { course, watch, lateMs: (reaction) => lastStepMs(course, reaction) };
    const { moments = [], trace = [] } = this.#played.get('notice') ?? {};
    const hasHitLastStep = moments.some(({ isLate }) => isLate) && endsWithStep(course, trace);
    const lastStep = lastStepMs(course);
    // A program that saves only at its start has no late step.
    const missesStep =
      !hasHitLastStep && lastStep > (moments.find(({ isEarly }) => !isEarly)?.share ?? 0) * course.endMs;
    const lateMs = missesStep ? lastStep : finalPhaseMs(course);
    return { course, watch, lateMs: () => lateMs };
  }

  async #repeatIfNeeded(): Promise<void> {
    const differs = (['undisturbed', 'notice', 'crash'] as const)
      .flatMap((kind) => this.#compare(kind))
      .some((one) => one.different.length > 0);
    const facts = { runs: [...this.#played.values()], results: this.#results };
    if (differs || this.#options.settings.sameResult?.command?.isDoubtful(facts)) await this.#play('repeated');
  }

  /** Plays a run, unless that has happened. */
  async #play(kind: RunKind): Promise<void> {
    const { bundles, signal, newScreen, announce } = this.#options;
    if (signal.aborted) this.#failure ??= { type: 'stopped' };
    if (this.#failure !== null || this.#played.has(kind)) return;
    const number = this.#planned.indexOf(kind) + 1;
    announce(
      `${number === 0 ? '' : `Run ${number} of ${this.#planned.length}: `}${RUN_TEXT[kind].heading}`,
      number === 1,
    );
    const settings = this.#settingsOf(kind);
    let faults: FaultPlayer | null = null;
    let watch: TraceWatch | null = null;
    const record = (timeline: RehearsalTimeline, figures: RunFigures): void => {
      const { tasks } = timeline;
      const noticeMs = faults?.longestNoticeMs ?? settings.timings.noticeMs;
      const aimedAt = faults?.aimedAt ?? new Set<string>();
      const moments = testedMoments(faults?.moments ?? [], tasks?.own?.tasks[0]);
      const aims = { aimedAt, noticeMs, lateToken: moments.find(({ isLate }) => isLate)?.fencingToken };
      const marked = tasks?.own === undefined ? {} : { tasks: { ...tasks, own: { ...tasks.own, ...aims } } };
      const traced = watch === null ? {} : { moments, trace: watch.trace };
      this.#played.set(kind, {
        kind,
        timeline: { ...timeline, ...marked },
        figures: { ...figures, noticeMs },
        ...traced,
      });
    };
    const observe: RunOptions['observe'] = (session, tasks) => {
      if (this.#isCommand && kind !== 'repeated') watch = new TraceWatch(session.cloud, tasks);
      if (kind === 'notice' || kind === 'crash')
        faults = new FaultPlayer(session, tasks, kind, this.#targets(kind), this.#guideFor(kind, watch));
      const endings = new EndingWatch(session.cloud.runDir, tasks);
      const timer = setInterval(() => {
        watch?.poll();
        (faults ?? endings).poll();
      }, POLL_MS);
      session.atEnd(() => clearInterval(timer));
      return async (timeline) => {
        clearInterval(timer);
        const own = timeline.tasks?.own?.tasks ?? [];
        const wasLate = testedMoments(faults?.moments ?? [], own[0]).some(({ isLate }) => isLate);
        const earlierShapes = printedBefore(wasLate ? (watch?.trace ?? []) : []);
        await tasks.withStore(async (store) => {
          const results = {
            tasks: own,
            early: faults?.early,
            files: await this.#store.fetch(store, own, (task) => endings.bytesBeforeEnd(task), earlierShapes),
          };
          this.#results.set(kind, results);
          const lease = kind === 'plain' || kind === 'undisturbed' ? own[0]?.lease : null;
          if (lease) this.#notes = parseNotes((await store.get(notesKey(lease, lease.fencingToken)))?.body ?? '');
          if (lease)
            this.#outsideFiles = (await readKeptSummary(store, lease, lease.fencingToken))?.outside?.paths ?? [];
          // The folder of a run is new, so no file of an earlier rehearsal can pass for one of this.
          if (settings.keepLogs !== null)
            await this.#store.export(store, results, join(session.cloud.runDir, 'results'));
        });
      };
    };
    const hold: RunOptions['hold'] = async (held, timeline, figures) => {
      record(timeline, figures);
      if (kind === 'undisturbed' ? this.#canDisturb : kind !== 'crash') return;
      await this.#repeatIfNeeded();
      if (this.#failure === null) await this.#options.hold(held, this.#report());
    };
    const end = await run({ settings, bundles, signal, screen: newScreen(), keepsStack: true, observe, hold });
    if (end.type === 'played') record(end.timeline, end.figures);
    else this.#failure = end;
  }

  #settingsOf(kind: RunKind): Settings {
    const { settings } = this.#options;
    const { tasks, keep, keepLogs, endpointPort, timings } = settings;
    const first = (this.#isCommand ? this.#guide : this.#played.get('undisturbed'))?.timeline.tasks;
    const tookMs = first?.allEndedMs == null ? null : first.allEndedMs - first.submittedMs;
    const leastLimitMs = tookMs === null ? FIRST_LIMIT_MS : 3 * tookMs + 4 * timings.noticeMs + 3 * MINUTE_MS;
    const saves = this.#savesOf(kind);
    return {
      ...settings,
      ...(this.#isCommand && kind !== 'notice' && kind !== 'crash' && { nodes: 1 }),
      // A booted node has a file system of its own.
      ...(settings.boot === null && { mountPoints: this.#mountPoints }),
      tasks: tasks && {
        ...tasks,
        leastLimitMs,
        make: (logFolder) => tasks.make(logFolder, saves),
      },
      // The last notice can outlast the tasks.
      timings: { ...timings, healMs: timings.healMs + (kind === 'notice' ? REAL_NOTICE_MS : 0) },
      // The user keeps the last cluster that had a fault, or the first one if no other follows.
      keep: keep && (kind === 'undisturbed' || kind === 'crash'),
      // With `--keep`, the repeated run starts while the cluster of the crash still listens on the user's port.
      endpointPort: kind === 'repeated' ? 0 : endpointPort,
      keepLogs: keepLogs === null ? null : join(keepLogs, kind),
      checksDeletion: settings.checksDeletion && kind === 'crash',
    };
  }

  #savesOf(kind: RunKind): Saves {
    if (kind === 'repeated') return this.#savesOf(this.#referenceKind);
    return kind === 'plain' ? 'none' : kind === 'notice' ? new Map() : this.#intervals;
  }

  #compare(kind: RunKind): TaskComparison[] {
    const [judged, reference] = [this.#results.get(kind), this.#results.get(this.#referenceKind)];
    if (judged === undefined || reference === undefined || judged === reference) return [];
    const isExcluded = this.#options.settings.sameResult?.isExcluded ?? (() => false);
    return compareResults(judged, reference, this.#results.get('repeated') ?? null, {
      isExcluded,
      textOf: this.#store.textOf,
    });
  }

  #report(): SameResultReport {
    const { pathOf } = this.#store;
    const described = (kind: RunKind) =>
      this.#compare(kind).map((comparison) => {
        const inBoth = comparison.different.filter(({ expected, actual }) => expected !== null && actual !== null);
        // A line says more than bytes do. The JSON of `rehearse` keeps naming the first file.
        const changed = inBoth.find(({ expected }) => this.#isCommand && expected?.isText) ?? inBoth[0];
        if (changed?.expected == null || changed.actual === null) return { ...comparison, firstDifference: null };
        const { expected, actual, field } = changed;
        // A field means little if lines have shifted, and the first different line may only have another time.
        const hasShifted = expected.lines !== actual.lines;
        const lineCounts = `the number of lines is ${actual.lines} instead of ${expected.lines}`;
        const text =
          (!isPrinted(changed) && (hasShifted ? changed.hasTimes && lineCounts : field)) ||
          firstDifference(pathOf(expected), pathOf(actual));
        return { ...comparison, firstDifference: { path: changed.path, text } };
      });
    return sameResultReport({
      runs: [...this.#played.values()],
      comparisons: { undisturbed: described('undisturbed'), notice: described('notice'), crash: described('crash') },
      intervals: this.#intervals,
      results: this.#results,
      needingSaves: this.#needingSaves,
    });
  }
}
