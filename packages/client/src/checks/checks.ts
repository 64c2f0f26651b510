import { slotLabel } from '@synkti/core/cloud/slot-generation';
import { slotsOf } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { isReplacement } from '../view/view.ts';
import {
  type Blackouts,
  blackoutsOf,
  exitsOf,
  type FailuresByCause,
  failuresByCause,
  isCut,
  isOwnAnswer,
  type TimedFailure,
} from './failures.ts';
import {
  couldAct,
  type Evidence,
  endOf,
  firstOf,
  isCause,
  isSick,
  type Loss,
  lastTargetState,
  type Story,
  wasRemoved,
  wasRequested,
} from './incidents.ts';
import { type Check, checksOf, type Finding } from './results.ts';
import type { Timeline, Traffic } from './timeline.ts';

const CHECK_TEXT = {
  'no-failed-request': 'No request fails when EC2 interrupts a node',
  'no-other-failure': 'No request fails without an incident',
  'service-runs': 'The service runs without errors of its own',
  'outage-bounded': 'After a node failure, errors stop when the load balancer removes the node',
  'slots-refilled': 'Every lost node is replaced',
  'one-replacement': 'Each lost node gets exactly one replacement',
  'no-other-loss': 'No other slot loses its node',
  'acts-at-once': 'A node acts immediately after an interruption notice',
  'deregister-first': 'A workload stops only after the node is deregistered',
  'drained-in-time': 'A drain completes and is reported before the deadline',
  'no-self-termination': 'No node terminates itself after an interruption notice',
  'failure-detected': 'A node failure is detected and a replacement is requested',
  'nothing-left': 'No surplus node, process, or file is left at the end',
} as const;

type CheckId = keyof typeof CHECK_TEXT;

/** Runs the checks that apply to every cluster. */
export function clusterChecks(evidence: Evidence): Check[] {
  const { traffic, fromReads, hasTargets } = evidence.timeline;
  const blackouts = blackoutsOf(evidence);
  const failures = failuresByCause(evidence, blackouts);
  return checksOf<CheckId>(CHECK_TEXT, {
    'no-failed-request': traffic && noFailedRequest(evidence, traffic, failures),
    'no-other-failure': traffic && noOtherFailure(traffic, failures),
    'service-runs': traffic && serviceRuns(evidence, traffic, failures),
    'outage-bounded': traffic && outageBounded(evidence, failures, blackouts),
    'slots-refilled': slotsRefilled(evidence),
    'one-replacement': oneReplacement(evidence),
    'no-other-loss': noOtherLoss(evidence),
    'acts-at-once': fromReads ? null : actsInTime(evidence),
    'deregister-first': traffic !== null || hasTargets ? deregisterFirst(evidence) : null,
    'drained-in-time': drainedInTime(evidence),
    'no-self-termination': fromReads ? null : noSelfTermination(evidence),
    'failure-detected': silenceNoticed(evidence),
    'nothing-left': nothingLeft(evidence),
  });
}

function noFailedRequest({ incidents }: Evidence, traffic: Traffic, failures: FailuresByCause): Finding {
  if (!incidents.some(({ kind }) => kind === 'announced')) return null;
  return failedRequests(traffic, failures.interruption, failures.interruption.length);
}

function noOtherFailure(traffic: Traffic, failures: FailuresByCause): Finding {
  if (traffic.sent === 0) return { figure: 'no request was sent', because: ['no request was sent'] };
  // The timeline contains only the first failures. The others have no known cause.
  const recorded = Object.values(failures).reduce((sum, { length }) => sum + length, 0);
  return failedRequests(traffic, failures.other, failures.other.length + Math.max(0, traffic.failed - recorded));
}

function failedRequests({ sent, failed }: Traffic, failures: readonly TimedFailure[], count: number): Finding {
  const because = failures.map((f) => `at ${seconds(f.afterMs)}: ${f.reason} after ${f.endedMs - f.startedMs} ms`);
  if (because.length === 0 && count > 0) because.push(`${countText(count, 'request')} failed`);
  const figure = `${count} of ${countText(sent, 'request')}`;
  return {
    figure: failed > count ? `${figure}, ${failed - count} failed for other reasons` : `${figure} failed`,
    because,
  };
}

function serviceRuns({ timeline, stories }: Evidence, { sent }: Traffic, { service }: FailuresByCause): Finding {
  const exits = exitsOf(timeline, stories);
  const last = exits.at(-1);
  const times = exits.length === 1 ? 'once' : `${exits.length} times`;
  const output = last === undefined || last.logLine === '' ? '' : `, from its log: ${last.logLine}`;
  const answers = service.filter(isOwnAnswer);
  const codes = [...new Set(answers.map(({ reason }) => reason))].join(', ');
  // An exit explains the responses that it has cut.
  const cuts = last === undefined ? service.filter(isCut).length : 0;
  const closed = countText(cuts, 'response before its end', 'responses before their end');
  const sick = [...stories.values()].filter(isSick);
  return {
    figure: `${countText(exits.length, 'exit')}, ${service.length} of ${countText(sent, 'request')} failed because of it`,
    because: [
      ...(last === undefined ? [] : [`the workload exited ${times} by itself (${last.why})${output}`]),
      ...(answers.length === 0 ? [] : [`the service returned status ${codes}`]),
      ...(cuts === 0 ? [] : [`the service closed ${closed}`]),
      ...sick.map(({ node }) => `the service on ${node.instanceId} failed its health checks until the end`),
    ],
  };
}

function outageBounded({ timeline, incidents }: Evidence, { outage }: FailuresByCause, blackouts: Blackouts): Finding {
  const silent = incidents.filter(({ kind, served }) => kind === 'silent' && served);
  if (silent.length === 0) return null;
  const { outageMs } = timeline.limits;
  const lengths = silent.map((i) => (i.outOfServiceMs ?? timeline.endedMs) - i.atMs);
  const because = silent
    .filter((_, n) => (lengths[n] ?? 0) > outageMs)
    .map((i) => `${who(i)} still received requests ${seconds(outageMs)} after its failure`);
  const removed = `after at most ${seconds(Math.max(...lengths))} (limit ${seconds(outageMs)})`;
  if (blackouts.length === 0) return { figure: `${removed}, ${countText(outage.length, 'request')} failed`, because };
  const longest = Math.max(...blackouts.map(({ fromMs, toMs }) => (toMs ?? timeline.endedMs) - fromMs));
  return {
    text: 'After the failure of all nodes, errors stop when another node serves',
    figure: `${countText(outage.length, 'request')} failed, no node served for ${seconds(longest)}`,
    because: [...because, ...(blackouts.some(({ toMs }) => toMs === null) ? ['no node served again'] : [])],
  };
}

function slotsRefilled({ timeline, stories, incidents }: Evidence): Finding {
  if (timeline.cutShort === true) return null;
  const because = incidents
    .filter((i) => slotsOf(timeline).has(i.slotLaunch.slot) && i.replacementServingMs === null)
    .map((i) => `no replacement of ${who(i)} served`);
  let serving = 0;
  for (const slot of slotsOf(timeline)) {
    if ([...stories.values()].some((story) => story.node.slotLaunch?.slot === slot && servesAtEnd(story))) serving++;
    else because.push(emptyText(slot, stories));
  }
  const figure = `${serving} of ${timeline.desired}`;
  if (incidents.length === 0) return { text: 'Every slot serves at the end', figure, because };
  return { figure: `${serving} of ${countText(timeline.desired, 'slot serves', 'slots serve')} at the end`, because };
}

function emptyText(slot: number, stories: Evidence['stories']): string {
  const running = [...stories.values()].findLast(
    (story) => story.node.slotLaunch?.slot === slot && endOf(story) === null && firstOf(story, 'notice') === undefined,
  );
  return running === undefined
    ? `slot ${slot} is empty at the end`
    : `slot ${slot} (${running.node.instanceId}) runs, but is not healthy at the end`;
}

function servesAtEnd(story: Story): boolean {
  if (endOf(story) !== null || firstOf(story, 'notice') !== undefined) return false;
  return lastTargetState(story) === 'healthy';
}

function oneReplacement({ timeline, stories, incidents }: Evidence): Finding {
  const lost = incidents.filter(({ slotLaunch }) => slotsOf(timeline).has(slotLaunch.slot));
  const because = lost.filter((i) => i.replacement === null).map((i) => `${who(i)} has no replacement`);
  const inSlots = [...stories.values()].filter((story) => story.node.slotLaunch !== null);
  const overlaps: number[] = [0];
  let replacements = 0;
  for (const [n, story] of inSlots.entries()) {
    const { slotLaunch } = story.node;
    if (slotLaunch === null) continue;
    const earlier = inSlots.slice(0, n).filter((other) => other.node.slotLaunch?.slot === slotLaunch.slot);
    for (const duplicate of earlier.filter((other) => other.node.slotLaunch?.generation === slotLaunch.generation)) {
      const end = Math.min(endOf(duplicate) ?? timeline.endedMs, endOf(story) ?? timeline.endedMs);
      const overlap = end - story.launchedMs;
      overlaps.push(overlap);
      if (overlap > timeline.limits.surplusMs) {
        because.push(
          `${duplicate.node.instanceId} and ${story.node.instanceId} both ran in slot ${slotLabel(slotLaunch)} for ${seconds(overlap)}`,
        );
      }
    }
    const last = earlier
      .filter((other) => isReplacement(slotLaunch, other.node.slotLaunch))
      .sort((a, b) => (b.node.slotLaunch?.generation ?? 0) - (a.node.slotLaunch?.generation ?? 0))[0];
    if (last === undefined) continue;
    replacements++;
    const hadReason = timeline.fromReads ? hasLeft(last) : hadCause(last, story.launchedMs);
    if (!hadReason && !wasRequested(timeline, last, story)) {
      const cause = firstOf(last, 'drain-report')?.drainSteps.cause;
      const drained = cause === undefined ? '' : `; it then drained with the cause "${cause}"`;
      because.push(
        `${story.node.instanceId} was launched for slot ${slotLabel(slotLaunch)} while ${last.node.instanceId} was healthy${drained}`,
      );
    }
  }
  const longest = Math.max(...overlaps);
  if (lost.length + replacements === 0 && longest === 0) return null;
  const limit = seconds(timeline.limits.surplusMs);
  if (longest === 0) return { figure: `${replacements} launched, no duplicate nodes`, because };
  return {
    text: `Each lost node gets one replacement, and duplicate nodes stop within ${limit}`,
    figure: `${replacements} launched, duplicate nodes for ${seconds(longest)}`,
    because,
  };
}

/** Nodes that served and terminated, although nothing had happened to them and no other node was in their slots. */
function noOtherLoss({ timeline, stories }: Evidence): Finding {
  const all = [...stories.values()];
  const served = all.filter((story) => firstOf(story, 'target', (e) => e.state === 'healthy') !== undefined);
  const because = served.flatMap((story) => {
    const { slotLaunch, instanceId } = story.node;
    const endMs = endOf(story);
    if (endMs === null || slotLaunch === null || !slotsOf(timeline).has(slotLaunch.slot)) return [];
    const { slot } = slotLaunch;
    const isReplaced = all.some(
      (other) =>
        other !== story &&
        other.node.slotLaunch?.slot === slot &&
        other.launchedMs <= endMs &&
        (endOf(other) ?? Number.POSITIVE_INFINITY) > endMs,
    );
    if (isReplaced || wasRemoved(timeline, slot, story.launchedMs, endMs) || story.events.some(isCause)) return [];
    return [`slot ${slot} (${instanceId}) terminated at ${seconds(endMs - timeline.startedMs)}`];
  });
  return served.length === 0 ? null : { figure: `${because.length} of ${countText(served.length, 'node')}`, because };
}

/** Something had happened to the node before its replacement was launched. */
function hadCause(story: Story, beforeMs: number): boolean {
  return story.events.some(
    (event) => event.atMs <= beforeMs && (isCause(event) || event.type === 'ending' || event.type === 'ended'),
  );
}

/** Reads show that EC2 interrupted another node, too, only by its drain or its end. */
const hasLeft = (story: Story): boolean => endOf(story) !== null || lastTargetState(story) !== 'healthy';

function actsInTime({ timeline, incidents }: Evidence): Finding {
  const noticed = incidents.filter(couldAct);
  if (noticed.length === 0) return null;
  const { firstActMs } = timeline.limits;
  const because = noticed
    .filter((i) => i.firstActMs === null || i.firstActMs - i.atMs > firstActMs)
    .map((i) => `${who(i)} ${i.firstActMs === null ? 'never acted' : `acted after ${seconds(i.firstActMs - i.atMs)}`}`);
  return { figure: withinText(noticed, 'firstActMs', firstActMs), because };
}

function deregisterFirst({ incidents }: Evidence): Finding {
  const stopped = incidents.filter((incident) => couldAct(incident) && incident.stopBeganMs !== null);
  if (stopped.length === 0) return null;
  const margins: number[] = [];
  const because: string[] = [];
  for (const i of stopped) {
    if (i.deregisteredMs === null) because.push(`${who(i)} stopped and was never deregistered`);
    else if ((i.stopBeganMs ?? 0) < i.deregisteredMs)
      because.push(`${who(i)} stopped before the node was deregistered`);
    else margins.push((i.stopBeganMs ?? 0) - i.deregisteredMs);
  }
  const least = margins.length === 0 ? '-' : seconds(Math.min(...margins));
  return { figure: `served for at least ${least} after deregistration`, because };
}

function drainedInTime({ incidents }: Evidence): Finding {
  const noticed = incidents.filter(couldAct);
  if (noticed.length === 0) return null;
  const because: string[] = [];
  const left: number[] = [];
  for (const i of noticed) {
    const deadlineMs = i.deadlineMs ?? i.atMs;
    if (i.drainSteps === null) because.push(`${who(i)} wrote no report`);
    else if (i.drainedMs === null) because.push(`${who(i)} did not report that its workload stopped`);
    else if (i.drainedMs > deadlineMs)
      because.push(`${who(i)} completed ${seconds(i.drainedMs - deadlineMs)} after the deadline`);
    else left.push(deadlineMs - i.drainedMs);
  }
  return { figure: left.length === 0 ? '-' : `at least ${seconds(Math.min(...left))} before the deadline`, because };
}

function noSelfTermination({ incidents, stories }: Evidence): Finding {
  const noticed = incidents.filter(({ kind }) => kind === 'announced');
  if (noticed.length === 0) return null;
  const because: string[] = [];
  for (const i of noticed) {
    const story = stories.get(i.instanceId);
    const ended = story && firstOf(story, 'call', (e) => e.action === 'TerminateInstances' && e.ok && e.atMs >= i.atMs);
    if (ended !== undefined)
      because.push(`${who(i)} terminated itself ${seconds(ended.atMs - i.atMs)} after its notice`);
  }
  return { figure: `${because.length} of ${noticed.length}`, because };
}

function silenceNoticed({ timeline, incidents }: Evidence): Finding {
  const silent = incidents.filter(
    ({ kind, slotLaunch }) => kind === 'silent' && slotsOf(timeline).has(slotLaunch.slot),
  );
  if (silent.length === 0) return null;
  const { failureMs } = timeline.limits;
  const because = silent
    .filter((i) => i.replacementRequestedMs === null || i.replacementRequestedMs - i.atMs > failureMs)
    .map((i) =>
      i.replacementRequestedMs === null
        ? `no replacement of ${who(i)} was requested`
        : `the replacement of ${who(i)} was requested after ${seconds(i.replacementRequestedMs - i.atMs)}`,
    );
  return { figure: withinText(silent, 'replacementRequestedMs', failureMs), because };
}

function nothingLeft({ timeline, stories }: Evidence): Finding {
  const orphans = orphansOf(timeline, stories);
  const { leftovers } = timeline;
  const counts = Object.entries(leftovers ?? {});
  const because = [
    ...orphans.map((id) => `${id} still runs, but no slot needs it`),
    ...counts.flatMap(([what, count]) => (count > 0 ? [`${count} ${what} were left after the run`] : [])),
  ];
  const figure = [countText(orphans.length, 'surplus node'), ...counts.map((one) => one.toReversed().join(' '))];
  const text = leftovers === null ? { text: 'No surplus node runs at the end' } : {};
  return { ...text, figure: figure.join(', '), because };
}

/** Instances that run at the end and are not the newest node of a slot. */
export function orphansOf(timeline: Timeline, stories: ReadonlyMap<string, Story>): string[] {
  if (timeline.cutShort === true) return [];
  const live = [...stories.values()].filter((story) => endOf(story) === null);
  return live
    .filter((story) => {
      const { events, node } = story;
      const { slotLaunch } = node;
      // The reconciler terminates it, but only after a timeout that exceeds any rehearsal.
      if (slotLaunch !== null && events.some(({ type }) => type === 'agent-dead')) return false;
      // EC2 interrupted another node during a drill. It still drains.
      if (timeline.fromReads && lastTargetState(story) === 'draining') return false;
      if (slotLaunch === null || !slotsOf(timeline).has(slotLaunch.slot)) return true;
      return live.some((other) => isReplacement(other.node.slotLaunch, slotLaunch));
    })
    .map((story) => story.node.instanceId);
}

/** The longest time from an incident to one of its steps. Steps that did not happen do not count. */
export function withinText(
  incidents: readonly Loss[],
  step: 'firstActMs' | 'replacementRequestedMs',
  limitMs: number,
): string {
  const times = incidents.flatMap((i) => (i[step] === null ? [] : [i[step] - i.atMs]));
  return `${times.length === 0 ? 'never' : `after at most ${seconds(Math.max(...times))}`} (limit ${seconds(limitMs)})`;
}

export const who = (i: Loss): string => `slot ${i.slotLaunch.slot} (${i.instanceId})`;

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
