/** Checks that need a rehearsal of a stack. Pure. */

import {
  type Evidence,
  endOf,
  type Finding,
  firstOf,
  isHealthyAt,
  type Loss,
  NO_ADDRESS_FIX,
  noAddressText,
  type Story,
  seconds,
  slotsAt,
  who,
  withinText,
} from '@synkti/client/checks';
import { slotsOf } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import type { DeployedApp } from '../scenario/plan.ts';
import { type ChangeFact, denialText, type StackFacts } from './facts.ts';
import { reachFinding } from './security-groups.ts';

export const STACK_CHECK_TEXT = {
  'calls-allowed': "The stack's IAM policies allow every call",
  'targets-reachable': 'Security groups let each load balancer reach its targets',
  'aws-reachable': 'Nodes in public subnets get a public address',
  'fallback-acts': 'A node with a failed agent is replaced',
  'update-rolled': 'An update replaces all nodes while N-1 nodes serve',
  'app-upgraded': 'The current app replaces all nodes of the former one while N-1 nodes serve',
  'app-rolled-back': 'The former app replaces all nodes again',
  'size-followed': 'The number of nodes follows the spec',
  'capacity-bridged': 'Without spot capacity, slots use on-demand nodes and later return to spot',
  'stack-deleted': 'Deletion of the stack leaves no resources',
} as const;

type StackCheckId = keyof typeof STACK_CHECK_TEXT;

export function stackFindings(evidence: Evidence, stack: StackFacts): Partial<Record<StackCheckId, Finding>> {
  const deploys = (app: DeployedApp): boolean => stack.changes.some((change) => change.app === app);
  return {
    'calls-allowed': callsAllowed(stack),
    'targets-reachable': reachFinding(stack.reach),
    ...(stack.reach?.stranded && { 'aws-reachable': awsReachable(stack.reach.stranded) }),
    'fallback-acts': fallbackActs(evidence, stack),
    'update-rolled': updateRolled(evidence, stack),
    ...(deploys('current') ? { 'app-upgraded': appDeployed(evidence, stack, 'current') } : {}),
    ...(deploys('former') ? { 'app-rolled-back': appDeployed(evidence, stack, 'former') } : {}),
    'size-followed': sizeFollowed(evidence, stack),
    'capacity-bridged': capacityBridged(evidence, stack),
    'stack-deleted': stackDeleted(stack),
  };
}

const awsReachable = (stranded: readonly string[]): Finding => ({
  figure: countText(stranded.length, 'subnet assigns none', 'subnets assign none'),
  because: stranded.length === 0 ? [] : [`${noAddressText(stranded)} ${NO_ADDRESS_FIX}`],
});

function callsAllowed({ asked, denials, roles }: StackFacts): Finding {
  if (asked === 0) return null;
  const figure = `${countText(asked, 'permission')} used by ${countText(roles.length, 'role')}, ${countText(denials.length, 'call')} denied`;
  // A node of a failed version can still be booting when the rollback takes that version's permissions away.
  const faults = denials.filter((denial) => denial.isRolledBack !== true);
  return { figure, because: faults.map(denialText) };
}

function fallbackActs({ timeline, incidents }: Evidence, { fallbackMs }: StackFacts): Finding {
  const dead = incidents.filter(({ agentDead, slotLaunch }) => agentDead && slotsOf(timeline).has(slotLaunch.slot));
  if (dead.length === 0) return null;
  const because = dead
    .filter((i) => i.replacementRequestedMs === null || i.replacementRequestedMs - i.atMs > fallbackMs)
    .map((i) =>
      i.replacementRequestedMs === null
        ? `no replacement of ${who(i)} was launched`
        : `the replacement of ${who(i)} was launched after ${seconds(i.replacementRequestedMs - i.atMs)}`,
    );
  return { figure: withinText(dead, 'replacementRequestedMs', fallbackMs), because };
}

function updateRolled(evidence: Evidence, { changes }: StackFacts): Finding {
  const updates = changes.filter(({ what, app }) => what === 'update' && app === undefined);
  const [first] = updates;
  const last = updates.at(-1);
  if (first === undefined || last === undefined) return null;
  const { timeline, stories } = evidence;
  const because = updates.flatMap(({ problem }) => (problem === null ? [] : [`the update failed: ${problem}`]));
  const fresh: number[] = [];
  for (const slot of slotsOf(timeline)) {
    const holders = [...stories.values()].filter((story) => story.node.slotLaunch?.slot === slot);
    const served = holders
      .filter(({ node }) => node.templateVersion === last.templateVersion)
      .map((story) => firstOf(story, 'target', (e) => e.state === 'healthy')?.atMs ?? Number.POSITIVE_INFINITY);
    const old = holders.find((story) => endOf(story) === null && story.node.templateVersion !== last.templateVersion);
    if (old !== undefined) because.push(`slot ${slot} still has ${old.node.instanceId} with the old version`);
    fresh.push(Math.min(...served));
  }
  const doneMs = Math.max(first.atMs, ...fresh);
  const toMs = Number.isFinite(doneMs) ? doneMs : timeline.endedMs;
  const { least, problem } = servedDuring(evidence, changes, first.atMs, toMs);
  return {
    figure: `complete after ${seconds(toMs - first.atMs)}, at least ${countText(least, 'node')} serving`,
    because: [...because, ...problem],
  };
}

/** Counts the slots in which the node from before a deployment stayed, as after the addition of an instance type. */
function keptNodes({ stories }: Evidence, fromMs: number, toMs: number): number {
  const all = [...stories.values()];
  const slotOf = ({ node }: Story): number | undefined => node.slotLaunch?.slot;
  const renewed = new Set(all.filter(({ launchedMs }) => launchedMs >= fromMs && launchedMs <= toMs).map(slotOf));
  const stayed = all.filter((story) => story.launchedMs < fromMs && (endOf(story) ?? Infinity) > toMs);
  return new Set(stayed.map(slotOf).filter((slot) => !renewed.has(slot))).size;
}

function appDeployed(evidence: Evidence, { changes }: StackFacts, app: DeployedApp): Finding {
  const change = changes.find((one) => one.app === app);
  if (change === undefined) return null;
  const { atMs, problem, rollout } = change;
  if (rollout === undefined) return { figure: '-', because: [`the deployment failed: ${problem ?? 'it did not end'}`] };
  const toMs = rollout.doneMs ?? evidence.timeline.endedMs;
  const served = servedDuring(evidence, changes, atMs, toMs);
  const { restored, doneMs, left } = rollout;
  const { desired } = evidence.timeline;
  const unfinished =
    restored === undefined
      ? 'not complete'
      : `rolled back, ${restored} of ${countText(desired, 'slot')} on the former version`;
  const done = doneMs === null ? unfinished : `complete after ${seconds(toMs - atMs)}`;
  const isLate = doneMs === null && left.length === 0 && restored !== desired;
  const late = isLate ? ['not every slot had one healthy node in time'] : [];
  const kept = doneMs === null ? 0 : keptNodes(evidence, atMs, doneMs);
  return {
    ...(kept > 0 && {
      text: `The ${app} app is deployed, and keeps ${countText(kept, 'node')} that it does not outdate`,
    }),
    figure: `${done}, at least ${countText(served.least, 'node')} serving`,
    because: [...rollout.because, ...late, ...served.problem, ...rollout.left],
  };
}

function servedDuring(
  { timeline, stories, incidents }: Evidence,
  changes: readonly ChangeFact[],
  fromMs: number,
  toMs: number,
) {
  // Other nodes may be lost at the same time.
  const lost = incidents.filter(({ atMs }) => atMs >= fromMs - LOSS_MS && atMs <= toMs).length;
  const least = leastServing([...stories.values()], fromMs, toMs);
  const wanted = Math.min(...desiredWithin(timeline.desired, changes, fromMs)) - 1 - lost;
  return { least, problem: least < wanted ? [`at one time, only ${countText(least, 'node')} served`] : [] };
}

/** A loss affects the number of serving nodes for this time. */
const LOSS_MS = 30_000;

function desiredWithin(desired: number, changes: readonly ChangeFact[], fromMs: number): number[] {
  return [desired, ...changes.filter(({ what, atMs }) => what !== 'delete' && atMs >= fromMs).map((c) => c.desired)];
}

/** Lowest number of healthy targets between two times. */
export function leastServing(stories: readonly Story[], fromMs: number, toMs: number): number {
  const steps = stories.flatMap((story) => {
    let healthy = false;
    return story.events.flatMap((event): { readonly atMs: number; readonly step: number }[] => {
      const ends = event.type === 'died' || event.type === 'ending' || event.type === 'ended';
      const now = event.type === 'target' ? event.state === 'healthy' : healthy && !ends;
      if (now === healthy) return [];
      healthy = now;
      return [{ atMs: event.atMs, step: now ? 1 : -1 }];
    });
  });
  let serving = 0;
  let least = Number.POSITIVE_INFINITY;
  let begun = false;
  for (const { atMs, step } of steps.sort((a, b) => a.atMs - b.atMs || b.step - a.step)) {
    if (atMs > toMs) break;
    if (atMs > fromMs && !begun) {
      begun = true;
      least = serving;
    }
    serving += step;
    if (atMs > fromMs) least = Math.min(least, serving);
  }
  return begun ? least : serving;
}

function sizeFollowed(evidence: Evidence, { changes }: StackFacts): Finding {
  const { timeline } = evidence;
  const scales = changes.filter(({ what }) => what === 'scale');
  if (scales.length === 0) return null;
  const because: string[] = [];
  const parts: string[] = [];
  for (const [n, { desired, atMs, problem }] of scales.entries()) {
    if (problem !== null) {
      because.push(`the change to ${countText(desired, 'node')} failed: ${problem}`);
      continue;
    }
    const untilMs = scales[n + 1]?.atMs ?? timeline.endedMs;
    const reachedMs = sizeReached(evidence, desired, atMs, untilMs);
    if (reachedMs !== null) parts.push(`${countText(desired, 'node')} after ${seconds(reachedMs - atMs)}`);
    else if (n === scales.length - 1 && timeline.cutShort !== true)
      because.push(`the cluster never had ${countText(desired, 'node')}`);
    else parts.push(`${countText(desired, 'node')} not reached before the next change`);
  }
  return { figure: parts.length === 0 ? '-' : parts.join(', '), because };
}

/** Finds the time at which every slot had one healthy node and no other node ran. */
function sizeReached(evidence: Evidence, desired: number, fromMs: number, untilMs: number): number | null {
  const stories = [...evidence.stories.values()];
  const moments = stories.flatMap(({ events }) => events.map(({ atMs }) => atMs));
  for (const atMs of [fromMs, ...moments].filter((one) => one >= fromMs && one <= untilMs).sort((a, b) => a - b)) {
    const live = stories.filter((story) => story.launchedMs <= atMs && (endOf(story) ?? Infinity) > atMs);
    const slots = slotsAt(evidence.timeline, desired, atMs);
    const surplus = live.some(({ node: { slotLaunch } }) => slotLaunch === null || !slots.has(slotLaunch.slot));
    if (surplus) continue;
    const served = new Set(
      live.filter((story) => isHealthyAt(story, atMs)).map(({ node: { slotLaunch } }) => slotLaunch?.slot),
    );
    if (served.size >= desired) return atMs;
  }
  return null;
}

function capacityBridged({ timeline, stories, incidents }: Evidence, { spotPlaces }: StackFacts): Finding {
  const begins = timeline.events.filter((e) => e.type === 'shortage' && !e.over && e.capacityType !== 'on-demand');
  if (begins.length === 0) return null;
  const because: string[] = [];
  const waits: number[] = [];
  let back = 0;
  const onSpot = [...stories.values()].filter(
    (story) => story.node.capacityType === 'spot' && isHealthyAt(story, timeline.endedMs),
  );
  const areZonesFull = spotPlaces !== undefined && spotPlaces < timeline.desired && onSpot.length >= spotPlaces;
  for (const { atMs: fromMs } of begins) {
    const over = timeline.events.find((e) => e.type === 'shortage' && e.over && e.atMs > fromMs)?.atMs;
    const toMs = over ?? timeline.endedMs;
    const lost = incidents.filter(
      ({ atMs, slotLaunch }) => atMs >= fromMs && atMs < toMs && slotsOf(timeline).has(slotLaunch.slot),
    );
    for (const incident of lost) {
      if (isKeptByOlderNode(stories, incident, toMs)) continue;
      const replacement = incident.replacement === null ? undefined : stories.get(incident.replacement);
      if (replacement === undefined) {
        because.push(`${who(incident)} had no replacement during the capacity shortage`);
        continue;
      }
      if (replacement.launchedMs > toMs) because.push(`${who(incident)} was replaced only after the capacity shortage`);
      waits.push(replacement.launchedMs - incident.atMs);
      if (over === undefined || replacement.node.capacityType !== 'on-demand') continue;
      if (hasReturned(stories, incident, replacement)) back++;
      else if (!areZonesFull) because.push(`${replacement.node.instanceId} is still on-demand at the end`);
    }
  }
  if (waits.length === 0) return because.length === 0 ? null : { figure: '-', because };
  return { figure: `launched within ${seconds(Math.max(...waits))}, ${back} returned to spot`, because };
}

/** True if the lost node was on probation, and the On-Demand node before it still served at this time. */
const isKeptByOlderNode = (stories: Evidence['stories'], { slotLaunch: lost }: Loss, atMs: number): boolean =>
  [...stories.values()].some((story) => {
    const { capacityType, slotLaunch } = story.node;
    const isOlder = slotLaunch?.slot === lost.slot && slotLaunch.generation < lost.generation;
    return isOlder && capacityType === 'on-demand' && isHealthyAt(story, atMs);
  });

/** True if a spot node replaced an on-demand node later. */
const hasReturned = (stories: Evidence['stories'], { slotLaunch }: Loss, replacement: Story): boolean =>
  [...stories.values()].some(
    ({ node, launchedMs }) =>
      node.capacityType === 'spot' && node.slotLaunch?.slot === slotLaunch.slot && launchedMs > replacement.launchedMs,
  );

function stackDeleted({ left, kept, resources, deletedMs }: StackFacts): Finding {
  if (left === null) return null;
  const retained = kept.length === 0 ? '' : `; retained by the template: ${kept.join(', ')}`;
  return {
    ...(kept.length === 0 ? {} : { text: 'Deletion of the stack leaves only what the app retains' }),
    figure: `${countText(resources - kept.length, 'resource')} deleted in ${seconds(deletedMs ?? 0)}${retained}`,
    because: left.map((one) => `not deleted: ${one}`),
  };
}
