/** Says in `tasks show` where the time before each start of a task's program went. Pure. */
import { type StartTimes, startTimesOf } from '@synkti/core/tasks/queue/reports/start-times';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { showSpan } from '@synkti/core/text/format';
import { SECOND_MS } from '@synkti/core/units';

type Fact = [name: string, text: string, kind: 'literal'];
type Step = readonly [name: string, ms: number | undefined];

/** Besides the first execution, this many of the latest are shown. */
const LATEST = 3;

export function startFacts(attempts: readonly Attempt[], submittedMs: number): Fact[] {
  const texts = attempts.flatMap((attempt, index) => {
    const [{ startedMs, fencingToken }, start] = [attempt, startTimesOf(attempt)];
    if (start === null) return [];
    // A lease drops the middle ones of many executions, so the end of the previous one can be unknown.
    const previous = attempts[index - 1];
    const isNext = previous?.fencingToken === fencingToken - 1;
    const sinceMs = previous === undefined ? submittedMs : ((isNext ? previous.endedMs : null) ?? startedMs);
    const text = startText(start, Math.min(sinceMs, startedMs), startedMs);
    return attempts.length === 1 ? text : `execution ${fencingToken} ${text}`;
  });
  return texts
    .filter((_, index) => index === 0 || index >= texts.length - LATEST)
    .map((text, index): Fact => [index === 0 ? 'Start' : '', text, 'literal']);
}

/** The task has waited from `sinceMs` to `claimedMs`. Only the part of a boot within that time counts. */
function startText(start: StartTimes, sinceMs: number, claimedMs: number): string {
  const { boot, totalMs, dataMs, packagesMs, imageMs, restoreMs } = start;
  const bootMs =
    boot === undefined ? 0 : Math.max(0, Math.min(boot.readyMs, claimedMs) - Math.max(boot.launchedMs, sinceMs));
  const fetched = stepTexts([
    ['data', dataMs],
    ['packages', packagesMs],
    ['image', imageMs],
  ]);
  const otherMs = totalMs - Math.max(dataMs ?? 0, packagesMs ?? 0, imageMs ?? 0) - (restoreMs ?? 0);
  const steps = [
    ...stepTexts([
      ['queue', claimedMs - sinceMs - bootMs],
      ['boot', bootMs === 0 ? undefined : bootMs],
    ]),
    ...(fetched.length > 1 ? [`${fetched.join(' and ')} at the same time`] : fetched),
    ...stepTexts([
      ['restore', restoreMs],
      ['other', otherMs < SECOND_MS ? undefined : otherMs],
    ]),
  ];
  return `after ${showSpan(claimedMs - sinceMs + totalMs)}: ${steps.join(', ')}`;
}

const stepTexts = (steps: readonly Step[]): string[] =>
  steps.flatMap(([name, ms]) => (ms === undefined ? [] : `${name} ${showSpan(ms)}`));
