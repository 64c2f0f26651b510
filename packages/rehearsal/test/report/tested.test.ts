import { expect, it } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../src/checks/checks.ts';
import type { JobFacts } from '../../src/job/job-facts.ts';
import type { RunFigures } from '../../src/report/figures.ts';
import { reportJson, reportText } from '../../src/report/report.ts';
import { NOT_TESTED, untestedText } from '../../src/report/tested.ts';
import { tasksText } from '../../src/tasks/report.ts';
import { interrupted, undisturbed } from '../same-result/tasks.ts';
import { goodEvents, timelineOf } from '../story.ts';
import { goodFacts } from '../tasks/facts.ts';
import { factsWith } from '../tasks/own-facts.ts';

const lostNode = evaluateRehearsal(timelineOf(goodEvents()));
const own = (task = undisturbed(1_000)) => ({ ...goodFacts(), own: { ...factsWith(), tasks: [task] } });
const duringSetup = interrupted({ task: { events: interrupted().events.filter((one) => one.fencingToken === 2) } });
const jobUntil = (endedMs: number) => ({ job: { endedMs } as JobFacts });

it.each<[string, Partial<RehearsalTimeline>, string | null]>([
  ['an interrupted task', { hasWorkers: false, tasks: own(interrupted()) }, null],
  ['an idle node', { hasWorkers: false, tasks: own() }, NOT_TESTED],
  ['a task in its setup', { hasWorkers: false, tasks: own(duringSetup) }, NOT_TESTED],
  ['a job without tasks', { hasWorkers: false, ...jobUntil(Number.MAX_VALUE) }, NOT_TESTED],
  ['a worker', {}, null],
  ['a worker beside tasks', { tasks: own() }, 'no interruption of a task was tested'],
  ['a worker during its job', jobUntil(Number.MAX_VALUE), null],
  ['a worker after its job', jobUntil(0), NOT_TESTED],
])('knows what the loss of a node has tested for %s', (_, work, expected) => {
  expect(untestedText({ ...lostNode, traffic: null }, work)).toBe(expected);
});

it('says in the verdict that no node was lost, and still passes', () => {
  const report = { ...lostNode, incidents: [] };
  const figures = { wallMs: 1, troubles: [] } as unknown as RunFigures;
  expect(reportText(report, figures, { startedMs: 0 })).toMatch(
    /All \d+ checks passed.*, but no interruption was tested\./,
  );
  expect(reportJson(report, figures, { startedMs: 0 })).toMatchObject({ passed: true, interruptionTested: false });
});

it('says that its prices are emulated', () =>
  expect(tasksText(goodFacts())).toContain('cost at emulated prices: $0.0010'));
