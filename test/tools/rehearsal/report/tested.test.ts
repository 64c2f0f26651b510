import { expect, it } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../../../tools/rehearsal/checks/checks.js';
import type { JobFacts } from '../../../../tools/rehearsal/job/job-facts.js';
import type { RunFigures } from '../../../../tools/rehearsal/report/figures.js';
import { reportJson, reportText } from '../../../../tools/rehearsal/report/report.js';
import { NOT_TESTED, untestedText } from '../../../../tools/rehearsal/report/tested.js';
import { tasksText } from '../../../../tools/rehearsal/tasks/report.js';
import { interrupted, undisturbed } from '../same-result/tasks.js';
import { goodEvents, timelineOf } from '../story.js';
import { goodFacts } from '../tasks/facts.js';
import { factsWith } from '../tasks/own-facts.js';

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
