import { type CheckResult, checkLines, isCut, type Report, seconds, summaryText } from '@synkti/client/checks';
import { wrap } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import pc from 'picocolors';
import type { RehearsalTimeline } from '../checks/checks.ts';
import { LONG_PAUSE_MS, rulesOutLag } from '../checks/lag.ts';
import { scalingFiguresText } from '../checks/size-watch.ts';
import { uncertainStopTexts } from '../checks/stops.ts';
import type { LagFacts } from '../checks/waits.ts';
import { earlyJobText, type JobFacts } from '../job/job-facts.ts';
import { answersText } from '../llm/facts.ts';
import type { SameResultReport } from '../same-result/report.ts';
import { noteText } from '../stack/facts.ts';
import { briefStackText, permissionsText, stackText } from '../stack/report.ts';
import { tasksJson, tasksText } from '../tasks/report.ts';
import { REAL_NOTICE_MS, REQUEST_TIMEOUT_MS } from '../timings.ts';
import type { Comparison } from './compare.ts';
import type { RunFigures } from './figures.ts';
import { callsText, figuresText, incidentTable, wrapped } from './report-details.ts';
import { NOT_TESTED, untestedText } from './tested.ts';

/** The parts of the timeline that a report shows. */
type ShownTimeline = Pick<
  RehearsalTimeline,
  'startedMs' | 'stack' | 'tasks' | 'jobTasks' | 'answers' | 'job' | 'workloads' | 'hasWorkers' | 'serviceLog'
>;

/** What `--same-result` adds to a report. */
type SameResult = Pick<SameResultReport, 'text' | 'caveat' | 'json'>;

export interface ReportOptions {
  /** Adds every check with its figure, the incidents, AWS calls, permissions, and measurements of the rehearsal. */
  readonly verbose?: boolean;
  /** Text that follows the details, such as the access to a cluster that keeps running. */
  readonly access?: string;
  /** The table of `--compare`. */
  readonly comparison?: string;
  readonly sameResult?: SameResult;
  /** What the user can do next. */
  readonly next?: string;
}

/** A terminal of 24 rows also shows the prompt. */
const LAST_SCREEN_ROWS = 23;

/** Formats the report as text. It ends with what matters most: the failures, the verdict, and the next step. */
export function reportText(
  report: Report,
  figures: RunFigures,
  timeline: ShownTimeline & Partial<Pick<RehearsalTimeline, 'events' | 'lag'>>,
  { verbose = false, access, comparison, sameResult, next }: ReportOptions = {},
): string {
  const { startedMs, events = [], stack, tasks, answers, job, workloads } = timeline;
  const caveat = sameResult === undefined ? untestedText(report, timeline) : sameResult.caveat;
  const paint = !report.passed ? pc.red : caveat === null ? pc.green : pc.yellow;
  const verdict = linesOf([
    ...wrap(verdictText(report, caveat), WIDTH).map((line) => paint(pc.bold(line))),
    pc.dim(wrap(circumstancesText(figures), WIDTH).join('\n')),
    next,
  ]);
  const failed = report.checks.filter(({ state }) => state === 'fail');
  const failures = failed.flatMap((check) => checkLines(check, pc));
  const room = LAST_SCREEN_ROWS - verdict.length - 1;
  const fits = failures.length <= room;
  const details = linesOf([
    ...otherCheckLines(report.checks, verbose),
    ...(verbose ? ['', ...verboseTexts(report, figures, timeline)] : []),
    ...(stack?.changes.flatMap(({ rollout }) => rollout?.log ?? []) ?? []),
    ...(failed.some(({ id }) => id === 'service-runs') ? (timeline.serviceLog ?? []) : []),
    ...(job === undefined || job.exitCode === 0 ? [] : jobOutput(job)),
    access,
  ]);
  const results = linesOf([
    tasks === undefined || sameResult !== undefined ? null : tasksText(tasks, verbose),
    answers === undefined ? trafficText(report) : answersText(answers),
    lossesText(report),
    figures.scaling ? wrapped(scalingFiguresText(figures.scaling)) : null,
    stack === undefined || verbose ? null : briefStackText(stack),
    ...figures.troubles.slice(0, 5).map((trouble) => wrapped(`Emulator error: ${trouble}`)),
    warning(lateReplacementText(report)),
    rejectedText(report),
    endlessText(report),
    idleText(figures),
    ...(stack?.untested ?? []).map(warning),
    ...(workloads === undefined ? [] : uncertainStopTexts(workloads)).map(warning),
    warning(job === undefined ? null : earlyJobText(job, report.incidents)),
    ...events.map((e) =>
      warning(e.type === 'act' && e.isSkipped ? `At ${seconds(e.atMs - startedMs)}, ${e.text}.` : null),
    ),
    warning(busyText(failed, figures, timeline.lag)),
  ]);
  const blocks = [
    details,
    fits ? [] : failures,
    results,
    linesOf([comparison, sameResult?.text]),
    fits ? failures : recapOf(failed, room),
    verdict,
  ];
  return blocks.flatMap((lines) => (lines.length === 0 ? [] : `\n${lines.join('\n')}\n`)).join('');
}

const WIDTH = 80;

function verdictText({ passed, checks }: Report, caveat: string | null): string {
  const summary = summaryText(checks);
  // After a failure, the limits of a pass would only distract.
  return caveat === null || (!passed && caveat !== NOT_TESTED)
    ? summary
    : `${summary.slice(0, -1)}, ${passed ? 'but' : 'and'} ${caveat}.`;
}

const linesOf = (texts: readonly (string | null | undefined)[]): string[] =>
  texts.flatMap((text) => text?.split('\n') ?? []);

/** The checks that did not fail. Without `verbose`, each passed check has one line, and all skipped ones share one. */
function otherCheckLines(checks: readonly CheckResult[], verbose: boolean): string[] {
  if (verbose) return checks.flatMap((check) => (check.state === 'fail' ? [] : checkLines(check, pc)));
  const skipped = checks.filter(({ state }) => state === 'skip').length;
  const passed = checks
    .filter(({ state }) => state === 'pass')
    .flatMap((check) => checkLines(checkLines(check, pc).length === 1 ? check : { ...check, figure: '-' }, pc));
  const skip = `SKIP  ${countText(skipped, 'check')} that this scenario does not test; --verbose shows all details`;
  return skipped === 0 ? passed : [...passed, pc.dim(skip)];
}

/** Repeats failures that do not fit on the last screen, each with as much of its reasons as fits into these rows. */
function recapOf(failed: readonly CheckResult[], rows: number): string[] {
  const rowsEach = Math.max(1, Math.floor((rows - 1) / failed.length));
  const lines = failed.flatMap(({ text, because }) => {
    const all = [...wrap(text, WIDTH - 4, '- '), ...because.flatMap((reason) => wrap(reason, WIDTH - 4, '    '))];
    return all
      .slice(0, rowsEach)
      .map((line, n) => (n === rowsEach - 1 && all.length > rowsEach ? `${line} ...` : line));
  });
  return [pc.red('These checks failed. Their complete reasons are above.'), ...lines];
}

function verboseTexts(report: Report, figures: RunFigures, { startedMs, stack }: ShownTimeline): (string | null)[] {
  return [
    incidentTable(report.incidents, startedMs),
    callsText(figures.calls, 'node'),
    ...(stack === undefined ? [] : [callsText(figures.calls, 'function'), permissionsText(stack), stackText(stack)]),
    figuresText(report, figures),
  ];
}

const jobOutput = ({ lastLines }: JobFacts): string[] =>
  lastLines.length === 0 ? [] : ['', 'Last lines of your job:', ...lastLines.map((line) => `  ${line}`)];

function circumstancesText({ seed, wallMs, noticeMs, isShortened }: RunFigures): string {
  const isHurried = noticeMs === undefined || noticeMs < REAL_NOTICE_MS;
  const times = !isShortened ? 'the times of AWS' : isHurried ? 'shortened times' : 'the drain times of AWS';
  const notice = noticeMs === undefined ? '' : ` with ${times} (notice: ${noticeMs / 1_000} s)`;
  return `Emulated AWS${notice}; seed ${seed}; took ${Math.round(wallMs / 1_000)} s.`;
}

function lossesText({ incidents }: Report): string | null {
  if (incidents.length === 0) return null;
  const waits = incidents.flatMap(({ atMs, replacementServingMs: ms }) => (ms === null ? [] : [ms - atMs]));
  const longestMs = Math.max(...waits);
  // A standby node serves before the notice.
  const when = longestMs < 0 ? 'before' : `at most ${seconds(longestMs)} after`;
  const ready = waits.length === 0 ? '' : `, ${when} the notice or the failure`;
  return wrapped(`Nodes: ${incidents.length} lost, ${waits.length} replaced${ready}`);
}

/** The checks that fail only since an earlier report, for example after the deletion of the stack. '' if there are none. */
export function laterFailures(before: Report, after: Report): string {
  const failed = after.checks.filter(
    ({ id, state }) => state === 'fail' && before.checks.find((check) => check.id === id)?.state !== 'fail',
  );
  return failed.flatMap((check) => checkLines(check, pc).map((line) => `${line}\n`)).join('');
}

const warning = (text: string | null): string | null => (text === null ? null : pc.yellow(wrapped(text)));

const HIGH_LOAD_PER_CORE = 3;
const RERUN = 'Close other programs, or use fewer --nodes, and run it again.';

/** Says whether the machine has caused failed checks, or may have. Null: it has not. */
function busyText(failed: readonly CheckResult[], figures: RunFigures, lag: LagFacts | undefined): string | null {
  const { pauseMaxMs, loadPerCore = 0, noticeMs = REAL_NOTICE_MS } = figures;
  if (failed.some(({ tooBusy }) => tooBusy)) {
    const slower = noticeMs < REAL_NOTICE_MS ? ' A longer --notice also leaves more time for each step.' : '';
    return `A check with BUSY says nothing about your program, because this machine was too busy. ${RERUN}${slower}`;
  }
  if (failed.every(({ id }) => rulesOutLag(id, lag))) return null;
  if (pauseMaxMs < LONG_PAUSE_MS && loadPerCore < HIGH_LOAD_PER_CORE) return null;
  const sign =
    pauseMaxMs >= LONG_PAUSE_MS
      ? `the rehearsal paused for up to ${seconds(pauseMaxMs)}`
      : `its load was ${loadPerCore} per core`;
  return `This machine was busy: ${sign}, which can fail checks. ${RERUN}`;
}

/** Explains why the load balancer had no target after an interruption. Null: it always had one. */
function lateReplacementText({ incidents, traffic }: Report): string | null {
  const refusedMs = traffic?.failures.filter(({ reason }) => reason === '503').map(({ startedMs }) => startedMs) ?? [];
  for (const { atMs, deadlineMs, deregisteredMs, replacementServingMs: servedMs } of incidents) {
    if (deadlineMs === null || deregisteredMs === null || servedMs === null) continue;
    if (!refusedMs.some((ms) => ms >= deregisteredMs && ms <= servedMs)) continue;
    const fix =
      deadlineMs - atMs < REAL_NOTICE_MS - 1_000
        ? 'To test whether it is in time on AWS, add --notice 120s.'
        : 'Let your service start faster, or run more nodes.';
    return `Requests got 503 because no node served: a replacement served ${seconds(servedMs - atMs)} after the notice, but the interrupted node had to leave after ${seconds(deregisteredMs - atMs)}. ${fix}`;
  }
  return null;
}

function rejectedText({ traffic }: Report): string | null {
  if (traffic?.rejected === undefined) return null;
  const { status, count } = traffic.rejected;
  const text = `Your service returned status ${status} for ${count} of ${countText(traffic.sent, 'request')}, which do not count as failed. To use a path that it serves, add --path.`;
  return pc.yellow(wrapped(text));
}

/** Responses without an end, for example streams of events, look like a slow service. */
function endlessText({ traffic }: Report): string | null {
  if (traffic === null || traffic.interrupted <= traffic.sent / 4) return null;
  // Another path would only hide that the service breaks off its responses.
  const { failures } = traffic;
  if (failures.filter(isCut).length > failures.filter(({ reason }) => reason === 'timeout').length) return null;
  const text = `Many responses of your service started, but did not end within ${seconds(REQUEST_TIMEOUT_MS)}. To send the requests to a path whose responses end, add --path.`;
  return pc.yellow(wrapped(text));
}

function idleText({ idleTimeoutMs = null }: RunFigures): string | null {
  if (idleTimeoutMs === null) return null;
  const text = `Your service closes idle connections after ${seconds(idleTimeoutMs)}, but a load balancer of AWS reuses them for 60 s. A request that arrives at that moment gets 502. Let your service keep idle connections for 75 s, for example with server.keepAliveTimeout = 75_000 (Node.js), --timeout-keep-alive 75 (uvicorn), or --keep-alive 75 (gunicorn).`;
  return pc.yellow(wrapped(text));
}

function trafficText({ traffic }: Report): string | null {
  if (traffic === null) return null;
  const inOutages = traffic.failedInOutages > 0 ? ` (${traffic.failedInOutages} during outages)` : '';
  const interrupted = traffic.interrupted > 0 ? `, ${traffic.interrupted} of them interrupted in the response` : '';
  const slowly = traffic.perSecond === undefined ? '' : ` (only ${traffic.perSecond}/s, because responses were slow)`;
  return wrapped(
    `Requests: ${traffic.sent} sent${slowly}, ${traffic.failed} failed${inOutages}${interrupted}, ${traffic.slow} slower than ${seconds(traffic.slowMs)}; ` +
      `p50 ${traffic.p50Ms} ms, p99 ${traffic.p99Ms} ms, longest ${traffic.maxMs} ms`,
  );
}

/** Formats the report for `--json`. A change of the fields changes `format`. */
export function reportJson(
  report: Report,
  figures: RunFigures,
  timeline: ShownTimeline,
  comparison?: Comparison,
  sameResult?: SameResult,
): object {
  const { startedMs, stack, tasks, answers, job, workloads } = timeline;
  const caveat = sameResult === undefined ? untestedText(report, timeline) : sameResult.caveat;
  return {
    format: 1,
    passed: report.passed,
    interruptionTested: caveat !== NOT_TESTED,
    startedAt: new Date(startedMs).toISOString(),
    run: figures,
    checks: report.checks,
    ...(report.traffic === null
      ? {}
      : { traffic: { ...report.traffic, failures: report.traffic.failures.slice(0, 100) } }),
    incidents: report.incidents,
    duplicates: report.duplicates,
    orphans: report.orphans,
    ...(stack === undefined ? {} : { stack: { ...stack, notes: stack.notes.map(noteText) } }),
    ...(tasks === undefined ? {} : { tasks: tasksJson(tasks) }),
    ...(answers === undefined ? {} : { answers }),
    ...(workloads === undefined ? {} : { stops: workloads.stops }),
    ...(job === undefined ? {} : { job }),
    ...(comparison === undefined ? {} : { comparison }),
    ...(sameResult === undefined ? {} : { sameResult: sameResult.json }),
  };
}
