import { wrap } from '../layout.ts';
import { clusterChecks, orphansOf } from './checks.ts';
import { blackoutsOf, failuresByCause } from './failures.ts';
import { type Evidence, incidentsOf, type Loss, stories } from './incidents.ts';
import { type Check, type CheckResult, resultOf } from './results.ts';
import type { Timeline, Traffic } from './timeline.ts';

/** Result of a rehearsal or drill. It depends only on the timeline. */
export interface Report {
  readonly passed: boolean;
  readonly checks: readonly CheckResult[];
  readonly incidents: readonly Loss[];
  /** Null: no requests were sent. */
  readonly traffic: (Traffic & { readonly failedInOutages: number }) | null;
  /** Number of surplus instances for the same slot generation. */
  readonly duplicates: number;
  readonly orphans: readonly string[];
}

/** Excludes incidents that were still in progress when the timeline was cut short. */
const isOver =
  ({ cutShort, endedMs }: Timeline) =>
  ({ deadlineMs, replacementServingMs }: Loss): boolean =>
    cutShort !== true || (replacementServingMs !== null && (deadlineMs ?? 0) <= endedMs);

export const evidenceOf = (timeline: Timeline): Evidence => ({
  timeline,
  stories: stories(timeline),
  incidents: incidentsOf(timeline).filter(isOver(timeline)),
});

/** @param listChecks the checks of every cluster by default. A rehearsal adds its own. */
export function evaluate(
  timeline: Timeline,
  listChecks: (evidence: Evidence) => readonly Check[] = clusterChecks,
): Report {
  const evidence = evidenceOf(timeline);
  const checks = listChecks(evidence).map(resultOf);
  const slots = new Set<string>();
  let inSlots = 0;
  for (const { node } of evidence.stories.values()) {
    if (node.slotLaunch === null) continue;
    inSlots++;
    slots.add(`${node.slotLaunch.slot}.${node.slotLaunch.generation}`);
  }
  return {
    passed: checks.every((check) => check.state !== 'fail'),
    checks,
    incidents: evidence.incidents,
    traffic:
      timeline.traffic === null
        ? null
        : { ...timeline.traffic, failedInOutages: failuresByCause(evidence, blackoutsOf(evidence)).outage.length },
    duplicates: inSlots - slots.size,
    orphans: orphansOf(timeline, evidence.stories),
  };
}

const WIDTH = 80;

type Paint = Readonly<Record<'green' | 'red' | 'dim', (text: string) => string>>;

/** `PASS  No request fails: 0 of 873`, with the reasons of a failure below it. */
export function checkLines({ state, text, figure, because, tooBusy }: CheckResult, paint: Paint): string[] {
  const label = tooBusy ? 'BUSY' : state.toUpperCase();
  const color = { pass: paint.green, fail: paint.red, skip: paint.dim }[state];
  const line = `${label}  ${text}${figure === '-' ? '' : `: ${figure}`}`;
  // A long figure gets its own line.
  const [first = '', ...more] =
    line.length <= WIDTH ? [line] : [...wrap(text, WIDTH, `${label}  `), ...wrap(figure, WIDTH, '      ')];
  return [
    color(label) + first.slice(label.length),
    ...more,
    ...because.flatMap((reason) => wrap(reason, WIDTH, '      - ')),
  ];
}

/** The result of all checks in one sentence. It separates errors of the service from those of the cluster. */
export function summaryText(checks: readonly CheckResult[]): string {
  const tested = checks.filter(({ state }) => state !== 'skip');
  const failed = tested.filter(({ state }) => state === 'fail');
  const skipped = checks.length - tested.length;
  const rest = skipped === 0 ? '' : ` (${skipped} skipped)`;
  if (failed.length === 0) return `All ${tested.length} checks passed${rest}.`;
  const busy = failed.filter(({ tooBusy }) => tooBusy).length;
  if (busy === failed.length) return `This machine was too busy to judge ${busy} of ${tested.length} checks${rest}.`;
  if (busy > 0)
    return `${failed.length - busy} of ${tested.length} checks failed, and ${busy} could not be judged${rest}.`;
  if (failed.length === 1 && failed[0]?.id === 'service-runs') {
    return `The service failed by itself. All ${tested.length - 1} other checks passed${rest}.`;
  }
  return `${failed.length} of ${tested.length} checks failed${rest}.`;
}
