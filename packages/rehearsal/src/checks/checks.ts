/** Evaluates all checks of a rehearsal. Pure. */
import { type Check, checksOf, clusterChecks, evaluate, evidenceOf, type Report } from '@synkti/client/checks';
import { JOB_CHECK_TEXT, jobFinding } from '../job/job-facts.ts';
import { ANSWER_CHECK_TEXT, answerFindings } from '../llm/facts.ts';
import type { RehearsalEvidence, RehearsalTimeline } from '../report/timeline.ts';
import { STACK_CHECK_TEXT, stackFindings } from '../stack/checks.ts';
import { TASK_CHECK_TEXT, taskFindings } from '../tasks/checks.ts';
import { userTaskChecks } from '../tasks/own/lost-work.ts';
import { invariantChecks } from './invariants.ts';
import { explainByLag } from './lag.ts';
import { SPREAD_CHECK_TEXT, spreadFinding } from './spread.ts';
import { WORKLOAD_CHECK_TEXT, workloadFindings } from './stops.ts';

export type { RehearsalTimeline };

function rehearsalChecks(evidence: RehearsalEvidence): Check[] {
  const { stack, tasks, answers, workloads, spread, job, brokenInvariants = [], startedMs } = evidence.timeline;
  return [
    ...invariantChecks(brokenInvariants),
    ...(job === undefined ? [] : checksOf(JOB_CHECK_TEXT, { 'job-succeeds': jobFinding(evidence, job) })),
    ...userTaskChecks(evidence),
    ...(tasks === undefined ? [] : checksOf(TASK_CHECK_TEXT, taskFindings(tasks))),
    ...(answers === undefined ? [] : checksOf(ANSWER_CHECK_TEXT, answerFindings(answers, startedMs))),
    ...clusterChecks(evidence),
    ...(spread === undefined ? [] : checksOf(SPREAD_CHECK_TEXT, { 'zones-balanced': spreadFinding(evidence, spread) })),
    ...(workloads === undefined ? [] : checksOf(WORKLOAD_CHECK_TEXT, workloadFindings(evidence, workloads))),
    ...(stack === undefined ? [] : checksOf(STACK_CHECK_TEXT, stackFindings(evidence, stack))),
  ];
}

export function evaluateRehearsal(given: RehearsalTimeline): Report {
  const timeline = { ...given, eventsLost: given.stack?.eventsLost === true };
  const evidence = { ...evidenceOf(timeline), timeline };
  const report = evaluate(timeline, () => rehearsalChecks(evidence));
  return { ...report, checks: report.checks.map((result) => explainByLag(result, evidence, rehearsalChecks)) };
}
