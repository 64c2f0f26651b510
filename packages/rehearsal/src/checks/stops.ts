/** Checks how the workloads ended: on request and in time, and not by themselves. Pure. */

import { type Evidence, endOf, exitsOf, type Finding, type Story, seconds } from '@synkti/client/checks';
import type { Spec } from '@synkti/core/spec/spec';
import { ORDERLY_EXIT_CODES } from '@synkti/core/stop/process-tree';
import { countText } from '@synkti/core/text/format';
import { REAL_STOP_MS } from '../tasks/own/real-node.ts';
import { REAL_NOTICE_MS } from '../timings.ts';

/** A stop of a workload, from the log of its agent. */
export interface WorkloadStop {
  readonly instanceId: string;
  readonly workload: string;
  /** The name of a sidecar, or null for the workload's own program. */
  readonly sidecar: string | null;
  /** When the workload exited or was killed. If the log shows neither, when it got its stop signal. */
  readonly atMs: number;
  /** The time between the stop signal and SIGKILL. */
  readonly timeoutMs: number;
  /** Null: the log does not show the end of the stop. */
  readonly tookMs: number | null;
  readonly isKilled: boolean;
  /** False if the program has no handler for its stop signal, so that more time would not help. */
  readonly hasHandler: boolean;
  /** The agent's explanation, or null if the program handled the signal and exited. */
  readonly why: string | null;
  /** True if the agent could not send the signal, because Docker did not respond. */
  readonly isDockerDown?: boolean;
  /** The exit code, or null if it is unknown. If a signal ended the program, it is 128 plus the signal's number. */
  readonly exitCode: number | null;
}

export interface WorkloadFacts {
  readonly stops: readonly WorkloadStop[];
  /** The `stopTimeout` of each service and worker, by name. */
  readonly stopTimeoutsMs: Readonly<Record<string, number>>;
  /** The names of the workloads in target groups. Their requests end before their stop signal. */
  readonly services: readonly string[];
  /** The names of the workers that get their stop signal only after the requests of a service have ended. */
  readonly waiting?: readonly string[];
  /** True if notices or drains are shorter than on AWS. */
  readonly isShortened: boolean;
}

export const workloadFacts = (
  stops: readonly WorkloadStop[],
  { workloads }: Pick<Spec, 'workloads'>,
  isShortened: boolean,
): WorkloadFacts => ({
  stops,
  stopTimeoutsMs: Object.fromEntries(
    workloads.flatMap(({ kind, name, stopTimeoutMs }) => (kind === 'tasks' ? [] : [[name, stopTimeoutMs]])),
  ),
  services: workloads.flatMap(({ name, targetGroupArns }) => (targetGroupArns.length > 0 ? [name] : [])),
  waiting: workloads.some(({ port }) => port !== null)
    ? workloads.flatMap((one) => (one.kind !== 'tasks' && one.port === null && !one.stopWhen ? [one.name] : []))
    : [],
  isShortened,
});

export const WORKLOAD_CHECK_TEXT = {
  'workers-run': 'The workloads run without errors of their own',
  'stops-in-time': 'A workload exits after its stop signal, and is not killed',
} as const;

export const workloadFindings = (
  evidence: Evidence,
  facts: WorkloadFacts,
): Partial<Record<keyof typeof WORKLOAD_CHECK_TEXT, Finding>> => ({
  // With requests, the check of the service covers the exits.
  ...(evidence.timeline.traffic === null ? { 'workers-run': workersRun(evidence, facts) } : {}),
  'stops-in-time': stopsInTime(evidence, facts),
});

function workersRun({ timeline, stories }: Evidence, { stopTimeoutsMs }: WorkloadFacts): Finding {
  if (Object.keys(stopTimeoutsMs).length === 0) return null;
  const exits = exitsOf(timeline, stories);
  const last = exits.at(-1);
  const figure = countText(exits.length, 'exit');
  if (last === undefined) return { figure, because: [] };
  const times = exits.length === 1 ? 'once' : `${exits.length} times`;
  const output = last.logLine === '' ? '' : `, from its log: ${last.logLine}`;
  return { figure, because: [`a workload exited ${times} by itself (${last.why})${output}`] };
}

function stopsInTime({ timeline, stories, incidents }: Evidence, facts: WorkloadFacts): Finding {
  const stops = facts.stops.flatMap((stop) => judged(stop, stories.get(stop.instanceId), timeline.endedMs) ?? []);
  if (stops.length === 0) return null;
  // Like a process, the container of a drained service may end without a handler.
  const killed = stops.filter((one) => one.isKilled && (one.hasHandler || !facts.services.includes(one.workload)));
  const because = [...new Set(killed.map(nameOf))].map((name) =>
    killText(
      killed.filter((one) => nameOf(one) === name),
      facts,
    ),
  );
  const abrupt = stops.flatMap((stop) => abruptEnd(stop, facts) ?? []);
  because.push(...new Set(abrupt));
  const longest = seconds(Math.max(...stops.map(({ tookMs }) => tookMs ?? 0)));
  const lost = incidents.filter(({ kind, agentDead }) => kind === 'silent' || agentDead).length;
  const unsignaled = lost === 0 ? '' : `; no signal on ${countText(lost, 'node')} that failed or whose agent hung`;
  const failed = `${killed.length + abrupt.length} of ${stops.length} ${abrupt.length === 0 ? 'killed' : 'did not finish'}`;
  const result = because.length === 0 ? `${countText(stops.length, 'stop')} within ${longest}` : failed;
  return { figure: `${result}${unsignaled}`, because };
}

/** Returns the stop, as a kill if its node was terminated before it ended. Null: it shows nothing about the workload. */
function judged(stop: WorkloadStop, story: Story | undefined, endedMs: number): WorkloadStop | null {
  if (story === undefined) return null;
  const { atMs, tookMs, isKilled } = stop;
  const signaledMs = atMs - (tookMs ?? 0);
  const nodeEndMs = endOf(story);
  if (nodeEndMs === null) return tookMs !== null && atMs < endedMs ? stop : null;
  if (signaledMs >= nodeEndMs) return null;
  if (tookMs !== null && (atMs < nodeEndMs || !isKilled)) return stop;
  if (story.events.some(({ type }) => type === 'died' || type === 'agent-dead')) return null;
  const ranMs = nodeEndMs - signaledMs;
  return { ...stop, timeoutMs: ranMs, tookMs: ranMs, isKilled: true, why: 'its node was terminated' };
}

const nameOf = ({ workload, sidecar }: WorkloadStop): string =>
  sidecar === null ? `the workload ${workload}` : `the sidecar ${sidecar} of ${workload}`;

const ADD_HANDLER = 'Let it handle the signal: finish its work, and then exit.';

/** Explains how a worker lost its work without being killed: the signal ended it at once, or it crashed while it finished. */
function abruptEnd(stop: WorkloadStop, { services }: WorkloadFacts): string | null {
  const { workload, sidecar, isKilled, hasHandler, why, exitCode } = stop;
  if (isKilled || sidecar !== null || services.includes(workload)) return null;
  if (!hasHandler)
    return `the stop signal ended ${nameOf(stop)} at once (${why}), so any work in progress was lost. ${ADD_HANDLER}`;
  if (ORDERLY_EXIT_CODES.includes(exitCode ?? 0)) return null;
  return `after its stop signal, ${nameOf(stop)} exited with code ${exitCode}, so its work in progress may be lost. Let it exit with 0 when it has finished. To read its log, add --keep-logs FOLDER.`;
}

/**
 * Returns a warning for each worker whose end proves neither that it finished nor that it lost work. The JVM, for
 * example, exits with 143 whether or not a shutdown hook has waited for the work.
 */
export function uncertainStopTexts(facts: WorkloadFacts): string[] {
  const uncertain = facts.stops
    .filter(({ workload, sidecar }) => sidecar === null && !facts.services.includes(workload))
    .filter((stop) => stop.tookMs !== null && !stop.isKilled && stop.exitCode !== 0 && abruptEnd(stop, facts) === null)
    .sort((a, b) => (a.tookMs ?? 0) - (b.tookMs ?? 0));
  const fastest = uncertain.filter((stop) => stop === uncertain.find(({ workload }) => workload === stop.workload));
  return fastest.map(({ workload, tookMs, exitCode }) => {
    const status =
      exitCode === null
        ? 'and its exit code is unknown'
        : `with code ${exitCode}, which can also mean that it has no handler`;
    return `The workload ${workload} ended within ${tookMs} ms of its stop signal, ${status}. The rehearsal cannot tell whether work was lost. To verify that, add a job with --run.`;
  });
}

/** Timers and signals are late by up to this time. */
const TOLERANCE_MS = 500;

/** Explains the kills of one workload, and whether a node on AWS would have waited longer. */
function killText(kills: readonly WorkloadStop[], { stopTimeoutsMs, isShortened, waiting }: WorkloadFacts): string {
  const longest = kills.reduce((a, b) => (b.timeoutMs > a.timeoutMs ? b : a));
  const { workload, timeoutMs, hasHandler, why } = longest;
  if (longest.isDockerDown) return `${nameOf(longest)} got no stop signal (${why}). Your program is not the cause.`;
  const times = kills.length === 1 ? '' : ` ${kills.length} times`;
  const when = hasHandler ? ` ${seconds(timeoutMs)} after its stop signal` : '';
  const what = `${nameOf(longest)} was killed${times}${times && when ? ',' : ''}${when}${why === null ? '' : ` (${why})`}, so any work in progress was lost.`;
  if (!hasHandler) return `${what} ${ADD_HANDLER}`;
  const stopTimeoutMs = stopTimeoutsMs[workload] ?? Number.POSITIVE_INFINITY;
  if (timeoutMs >= stopTimeoutMs - TOLERANCE_MS)
    return `${what} That is its stopTimeout, also on AWS. Let it exit sooner after the signal, or raise stopTimeout.`;
  const earlier = waiting?.includes(workload)
    ? ' It gets its signal only after the requests of the service. To give it the whole notice, set stopWhen: StopWhen.DRAIN_STARTS.'
    : '';
  if (isShortened) {
    const realMs = Math.min(stopTimeoutMs, REAL_STOP_MS);
    return `${what} This rehearsal shortens the times: on AWS, it has up to ${seconds(realMs)}. To test whether that is enough, add --notice 120s.${earlier}`;
  }
  return `${what} The notice of ${seconds(REAL_NOTICE_MS)} leaves no more time, also on AWS.${earlier || ' Let it exit sooner after the signal.'}`;
}
