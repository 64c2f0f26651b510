/**
 * Decides whether a busy machine explains a failed check. It removes the measured lag from the facts, and evaluates the
 * check again. A check that passes then blames nobody, but it still counts as failed: the run has proved nothing. Pure.
 */
import {
  type Check,
  type CheckResult,
  type Evidence,
  type FailedRequest,
  firstOf,
  type Loss,
  seconds,
} from '@synkti/client/checks';
import type { RehearsalEvidence } from '../report/timeline.ts';
import { executionsOf, MIN_WORK_MS, type OwnExecution, wasCutShort } from '../tasks/own/executions.ts';
import type { JobTaskFacts, OwnTask, OwnTaskFacts } from '../tasks/own/facts.ts';
import { timingOf } from '../tasks/own/real-node.ts';
import type { WorkloadStop } from './stops.ts';
import { agentOf, type LagFacts, REHEARSAL, taskOf, type Wait, waitedMs, workloadsOf } from './waits.ts';

/** Returns the longest total wait between two times that one of these had. */
type Measure = (fromMs: number, toMs: number, ...waiters: readonly string[]) => number;

/** Returns the facts as an idle machine might have had them. */
type Correction = (evidence: RehearsalEvidence, lagMs: Measure) => RehearsalEvidence;

/** Health checks time out in a pause of this length. */
export const LONG_PAUSE_MS = 500;
/** Nobody knows how much more time a killed program would have needed, so its lag counts from this share of its time. */
const STARVED_SHARE = 0.2;
/** The share of a notice that a drain keeps free at its end. Earlier lag does not delay it, because it follows a plan. */
const DRAIN_RESERVE = 0.15;

export const isStarved = (lagMs: number, hadMs: number): boolean =>
  lagMs >= Math.max(LONG_PAUSE_MS, STARVED_SHARE * hadMs);

/**
 * Returns the time that a program has lost. A slow emulator does not slow it down, so the lag of the rehearsal counts
 * only if the program's own is unknown, or if one pause is so long that the whole machine may have stood still.
 */
function programLagMs(who: string, fromMs: number, toMs: number, lag: LagFacts | undefined, lagMs: Measure): number {
  const stoodStill = (wait: Wait): boolean => isStarved(waitedMs([wait], REHEARSAL, fromMs, toMs), toMs - fromMs);
  return lag?.seesPrograms === true && !lag.waits.some(stoodStill)
    ? lagMs(fromMs, toMs, who)
    : lagMs(fromMs, toMs, who, REHEARSAL);
}

/** Moves one step of each incident back by the lag before it. */
const earlier =
  (
    step: 'firstActMs' | 'outOfServiceMs' | 'replacementRequestedMs' | 'drainedMs',
    actors: (incident: Loss, evidence: Evidence) => readonly string[],
    sinceMs: (incident: Loss) => number = ({ atMs }) => atMs,
  ): Correction =>
  (evidence, lagMs) => ({
    ...evidence,
    incidents: evidence.incidents.map((incident) => {
      const atMs = incident[step];
      if (atMs === null) return incident;
      return { ...incident, [step]: atMs - lagMs(sinceMs(incident), atMs, REHEARSAL, ...actors(incident, evidence)) };
    }),
  });

const nobody = (): string[] => [];
const ownAgent = ({ instanceId }: Loss): string[] => [agentOf(instanceId)];
const anyAgent = (_: Loss, { stories }: Evidence): string[] => [...stories.keys()].map(agentOf);
const reserveBeginsMs = ({ atMs, deadlineMs }: Loss): number =>
  atMs + (1 - DRAIN_RESERVE) * ((deadlineMs ?? atMs) - atMs);

/** A notice states its deadline in whole seconds, so the reserve of an agent can begin this much earlier. */
const DEADLINE_PRECISION_MS = 1_000;

/**
 * If the workloads take all of their time to stop, the agent has only the reserve to write its report. In a short notice,
 * that is less than a second.
 */
const withoutLaggedDrains: Correction = (evidence, lagMs) => {
  const lostReportToLag = (incident: Loss): boolean => {
    const { drainSteps, deadlineMs } = incident;
    if (drainSteps !== null || deadlineMs === null) return false;
    const fromMs = reserveBeginsMs(incident) - DEADLINE_PRECISION_MS;
    return isStarved(lagMs(fromMs, deadlineMs, REHEARSAL, ...ownAgent(incident)), deadlineMs - fromMs);
  };
  const incidents = evidence.incidents.filter((incident) => !lostReportToLag(incident));
  return earlier('drainedMs', ownAgent, reserveBeginsMs)({ ...evidence, incidents }, lagMs);
};

/** A node keeps serving for longer than the load balancer sends requests to it: by this share of that time. */
const SERVING_MARGIN = 2 / 3;

/** True if the lag has the size and the time to cause this kind of failure. */
function failedByLag(failure: FailedRequest, { timeline, stories }: RehearsalEvidence, lagMs: Measure): boolean {
  const { startedMs, endedMs, reason } = failure;
  if (reason === 'timeout' || reason === '504')
    return lagMs(startedMs, endedMs, REHEARSAL) >= (endedMs - startedMs) / 2;
  if (reason === '503') {
    // The load balancer had no target, but a node that was booting would have served by then.
    return [...stories.values()].some((story) => {
      const { instanceId } = story.node;
      const servedMs = firstOf(story, 'target', ({ state }) => state === 'healthy')?.atMs ?? 0;
      if (story.launchedMs > startedMs || servedMs <= startedMs) return false;
      const waiters = [REHEARSAL, agentOf(instanceId), workloadsOf(instanceId)];
      return servedMs - lagMs(story.launchedMs, servedMs, ...waiters) <= startedMs;
    });
  }
  // In a long pause, a workload can stop while the load balancer still holds requests for it.
  const leastMs = Math.max(LONG_PAUSE_MS, SERVING_MARGIN * (timeline.limits.lagMs ?? 0));
  return (timeline.lag?.waits ?? []).some(
    ({ who, fromMs, toMs }) =>
      who === REHEARSAL &&
      fromMs <= endedMs &&
      startedMs <= toMs + LONG_PAUSE_MS &&
      lagMs(fromMs, toMs, who) >= leastMs,
  );
}

const withoutLaggedRequests: Correction = (evidence, lagMs) => {
  const { timeline } = evidence;
  const { traffic } = timeline;
  if (traffic === null) return evidence;
  const failures = traffic.failures.filter((failure) => !failedByLag(failure, evidence, lagMs));
  const failed = traffic.failed - (traffic.failures.length - failures.length);
  return { ...evidence, timeline: { ...timeline, traffic: { ...traffic, failed, failures } } };
};

const withShorterSilences: Correction = (evidence, lagMs) => {
  const { timeline } = evidence;
  if (timeline.answers === undefined) return evidence;
  const answers = timeline.answers.answers.map((answer) => ({
    ...answer,
    silenceMs: answer.silenceMs - lagMs(answer.startedMs, answer.endedMs, REHEARSAL),
  }));
  return { ...evidence, timeline: { ...timeline, answers: { ...timeline.answers, answers } } };
};

const withoutStarvedStops: Correction = (evidence, lagMs) => {
  const { timeline } = evidence;
  if (timeline.workloads === undefined) return evidence;
  const wasStarved = ({ instanceId, atMs, tookMs, timeoutMs, isKilled, hasHandler }: WorkloadStop): boolean => {
    if (!hasHandler || (!isKilled && tookMs !== null)) return false;
    const [signaledMs, hadMs] = [atMs - (tookMs ?? 0), tookMs ?? timeoutMs];
    return isStarved(programLagMs(workloadsOf(instanceId), signaledMs, signaledMs + hadMs, timeline.lag, lagMs), hadMs);
  };
  const stops = timeline.workloads.stops.filter((stop) => !wasStarved(stop));
  return { ...evidence, timeline: { ...timeline, workloads: { ...timeline.workloads, stops } } };
};

const withoutStarvedTasks: Correction = (evidence, lagMs) => {
  const { timeline } = evidence;
  const { tasks, jobTasks, lag } = timeline;
  const without = <Facts extends OwnTaskFacts>(facts: Facts, leaseMs: number): Facts => {
    const { notices } = facts;
    const wasStarvedTask = (task: OwnTask): boolean =>
      executionsOf(task, notices).some((one) => lostTimeToLag(task, one, { notices, leaseMs, lag }, lagMs));
    return { ...facts, tasks: facts.tasks.filter((task) => !wasStarvedTask(task)) };
  };
  const corrected = {
    ...(tasks?.own === undefined ? {} : { tasks: { ...tasks, own: without(tasks.own, tasks.leaseMs) } }),
    ...(jobTasks === undefined ? {} : { jobTasks: without(jobTasks, jobTasks.leaseMs) }),
  };
  return { ...evidence, timeline: { ...timeline, ...corrected } };
};

/** True if an execution ran out of time for its start, its lease, its save, or its upload, and lag took much of that time. */
function lostTimeToLag(
  task: OwnTask,
  execution: OwnExecution,
  { notices, leaseMs, lag }: Pick<JobTaskFacts, 'notices' | 'leaseMs'> & { readonly lag: LagFacts | undefined },
  lagMs: Measure,
): boolean {
  const { stop, upload, number, workedMs } = execution;
  const { id = '', attempts = [] } = task.lease ?? {};
  const instanceId = attempts[number - 1]?.instanceId ?? '';
  const nodeLagMs = (fromMs: number, toMs: number): number => lagMs(fromMs, toMs, REHEARSAL, agentOf(instanceId));
  const takenMs = execution.lostLease ? (attempts[number]?.startedMs ?? 0) : execution.leaseExpiredMs;
  if (takenMs !== null) {
    // A holder renews its lease after a third of it, so it must be late by more than half of it.
    return nodeLagMs(takenMs - 2 * leaseMs, takenMs) >= leaseMs / 2;
  }
  const program = taskOf(id, instanceId);
  const notice = notices.find((one) => one.instanceId === instanceId);
  if (stop === null) {
    if (execution.end !== 'lost' || notice === undefined) return false;
    // A node kills a program that it has begun to stop, so only a slow node can miss its end. Others were left to finish.
    const { atMs, deadlineMs } = notice;
    const lostMs =
      execution.plan === null ? programLagMs(program, atMs, deadlineMs, lag, lagMs) : nodeLagMs(atMs, deadlineMs);
    return isStarved(lostMs, deadlineMs - atMs);
  }
  const { signaledMs, endedAfterMs } = stop;
  const endedMs = signaledMs + endedAfterMs;
  if (!stop.notified && !stop.marked && workedMs >= MIN_WORK_MS) {
    // The program may still have been starting, and had no handler for that reason.
    if (workedMs - lagMs(signaledMs - workedMs, signaledMs, program, agentOf(instanceId)) < MIN_WORK_MS) return true;
  }
  const wasTooSlow = wasCutShort(execution)
    ? stop.endedBy !== 'exit'
    : timingOf(task, execution)?.fitsRealNotice === false;
  if (wasTooSlow) {
    const lateMs = nodeLagMs(notice?.atMs ?? signaledMs, signaledMs);
    return isStarved(lateMs + programLagMs(program, signaledMs, endedMs, lag, lagMs), endedAfterMs);
  }
  const hadState = stop.marked || execution.uploadProblem !== null;
  if (!hadState || upload !== null || notice === undefined) return false;
  return isStarved(nodeLagMs(endedMs, notice.deadlineMs), notice.deadlineMs - endedMs);
}

/**
 * An example task works by the clock, but its checkpoints wait for the agent and the emulator. So on a busy machine, an
 * execution that is cut short loses as much more work as its node has waited.
 */
const withoutLaggedSaves: Correction = (evidence, lagMs) => {
  const { timeline } = evidence;
  const { tasks: facts } = timeline;
  if (facts === undefined) return evidence;
  const executions = facts.executions.map((execution) => {
    const { task, startedMs, endedMs, from, to, state } = execution;
    const { steps, lengthMs } = facts.tasks.find(({ key }) => key === task) ?? {};
    const attempts = facts.records.find((record) => record.task === task)?.lease.attempts ?? [];
    const instanceId = attempts.findLast((attempt) => attempt.startedMs <= startedMs)?.instanceId ?? '';
    const lostMs = lagMs(startedMs, endedMs, REHEARSAL, agentOf(instanceId));
    if (state === 'done' || !steps || !lengthMs || !isStarved(lostMs, endedMs - startedMs)) return execution;
    return { ...execution, to: Math.max(from, to - Math.round((steps * lostMs) / lengthMs)) };
  });
  return { ...evidence, timeline: { ...timeline, tasks: { ...facts, executions } } };
};

/** The checks whose results depend on the speed of the machine. No lag explains a failure of any other. */
const CORRECTIONS: Readonly<Record<string, Correction>> = {
  'no-failed-request': withoutLaggedRequests,
  'no-other-failure': withoutLaggedRequests,
  'outage-bounded': earlier('outOfServiceMs', nobody),
  'acts-at-once': earlier('firstActMs', ownAgent),
  'drained-in-time': withoutLaggedDrains,
  'failure-detected': earlier('replacementRequestedMs', anyAgent),
  'fallback-acts': earlier('replacementRequestedMs', nobody),
  'answers-flow': withShorterSilences,
  'stops-in-time': withoutStarvedStops,
  'redone-bounded': withoutLaggedSaves,
  'saves-complete': withoutStarvedTasks,
  'tasks-resume': withoutStarvedTasks,
  'leases-kept': withoutStarvedTasks,
  'fits-real-notice': withoutStarvedTasks,
};

/** True if a check judges only the speed of the user's programs, and their waits were measured. */
export const rulesOutLag = (id: string, lag: LagFacts | undefined): boolean =>
  lag?.seesPrograms === true && [withoutStarvedStops, withoutStarvedTasks].some((one) => one === CORRECTIONS[id]);

/** Returns the result as it is, or with the lag in place of the advice if the lag explains all of its reasons. */
export function explainByLag(
  result: CheckResult,
  evidence: RehearsalEvidence,
  listChecks: (evidence: RehearsalEvidence) => readonly Check[],
): CheckResult {
  const correct = CORRECTIONS[result.id];
  const waits = evidence.timeline.lag?.waits ?? [];
  if (result.state !== 'fail' || correct === undefined) return result;
  let longest = { who: REHEARSAL, ms: 0 };
  const corrected = correct(evidence, (fromMs, toMs, ...waiters) => {
    const lags = waiters.map((who) => ({ who, ms: waitedMs(waits, who, fromMs, toMs) }));
    for (const lag of lags) if (lag.ms > longest.ms) longest = lag;
    return Math.max(...lags.map(({ ms }) => ms));
  });
  const remaining = listChecks(corrected).find(({ id }) => id === result.id)?.finding?.because ?? [];
  if (remaining.length > 0) return result;
  const cause = `this machine was too busy: ${longest.who} waited ${seconds(longest.ms)} for a processor`;
  // The first sentence of a reason says what happened, and the others say what the user should change.
  const facts = result.because.map((reason) => reason.replace(/\. [A-Z].*/s, ''));
  return { ...result, because: [cause, ...facts], tooBusy: true };
}
