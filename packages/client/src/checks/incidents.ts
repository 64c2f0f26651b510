import { type SlotLaunch, slotLabel } from '@synkti/core/cloud/slot-generation';
import type { DrainSteps } from '@synkti/core/drain/steps';
import { hasPool } from '@synkti/core/spec/revision';
import { slotsOf } from '@synkti/core/spec/spec';
import { spotNodesPerZone } from '@synkti/core/spec/zone-share';
import { isReplacement } from '../view/view.ts';
import type { NodeInfo, TargetState, Timeline, TimelineEvent } from './timeline.ts';

/** The loss of one node. Times are wall-clock ms. Null: the event did not happen. */
export interface Loss {
  readonly instanceId: string;
  readonly slotLaunch: SlotLaunch;
  readonly zone: string;
  /** `silent`: a node failure without a notice, or before the deadline of the notice. */
  readonly kind: 'announced' | 'silent';
  /** Time of the notice or of the node failure. */
  readonly atMs: number;
  readonly deadlineMs: number | null;
  /** The node served before. The checks of its drain apply only then. */
  readonly served: boolean;
  readonly detectedMs: number | null;
  /** The first visible reaction: a call to AWS or the first step in the report. */
  readonly firstActMs: number | null;
  readonly deregisteredMs: number | null;
  readonly stopBeganMs: number | null;
  readonly drainedMs: number | null;
  readonly replacement: string | null;
  readonly replacementRequestedMs: number | null;
  readonly replacementServingMs: number | null;
  /** When the load balancer stopped sending requests to the node. */
  readonly outOfServiceMs: number | null;
  readonly drainSteps: DrainSteps | null;
  /** The agent had stopped before. */
  readonly agentDead: boolean;
}

/** All events of one instance. */
export interface Story {
  readonly node: NodeInfo;
  readonly launchedMs: number;
  readonly events: readonly TimelineEvent[];
}

/** The timeline with the events of each instance and the incidents. */
export interface Evidence {
  readonly timeline: Timeline;
  readonly stories: ReadonlyMap<string, Story>;
  readonly incidents: readonly Loss[];
}

/** Returns the instances in launch order. */
export function stories(timeline: Pick<Timeline, 'events'>): Map<string, Story> {
  const found = new Map<string, { node: NodeInfo; launchedMs: number; events: TimelineEvent[] }>();
  for (const event of timeline.events) {
    if (event.type === 'launched') {
      found.set(event.node.instanceId, { node: event.node, launchedMs: event.atMs, events: [event] });
      continue;
    }
    const id = subjectOf(event);
    if (id !== null) found.get(id)?.events.push(event);
  }
  return found;
}

/** The instance that the event is about, or null. */
export function subjectOf(event: TimelineEvent): string | null {
  switch (event.type) {
    case 'launched':
      return event.node.instanceId;
    case 'call':
      return event.caller;
    case 'drain-report':
      return event.drainSteps.instanceId;
    case 'act':
    case 'denied':
    case 'change':
    case 'shortage':
      return null;
    default:
      return event.instanceId;
  }
}

export const firstOf = <T extends TimelineEvent['type']>(
  story: Story,
  type: T,
  test: (event: Extract<TimelineEvent, { type: T }>) => boolean = () => true,
): Extract<TimelineEvent, { type: T }> | undefined =>
  story.events.find(
    (event): event is Extract<TimelineEvent, { type: T }> =>
      event.type === type && test(event as Extract<TimelineEvent, { type: T }>),
  );

/** When the instance stopped running. Null: it still runs. */
export const endOf = (story: Story): number | null =>
  leastOf((['ending', 'ended', 'died'] as const).map((type) => firstOf(story, type)?.atMs));

/** True if the load balancer sends requests to the node at this time. */
export function isHealthyAt(story: Story, atMs: number): boolean {
  const event = story.events.findLast((one) => one.type === 'target' && one.atMs <= atMs);
  return event?.type === 'target' && event.state === 'healthy' && (endOf(story) ?? Number.POSITIVE_INFINITY) > atMs;
}

/** Events after which a node is replaced. */
const CAUSES: ReadonlySet<TimelineEvent['type']> = new Set(['notice', 'agent-dead', 'died', 'rebalance']);

/** True if the event is a reason for the node to leave. What an operator does is no fault of the cluster. */
export const isCause = (event: TimelineEvent): boolean =>
  CAUSES.has(event.type) || (event.type === 'operator' && event.did !== 'launch');

/** The slots of a cluster of this size at some time. A cluster that scales with its load can have gaps between them. */
export function slotsAt({ sizes, removedSlots = [] }: Timeline, desired: number, atMs: number): ReadonlySet<number> {
  const record = sizes?.findLast(({ change }) => change.atMs <= atMs);
  return slotsOf({ desired, removedSlots: sizes === undefined ? removedSlots : (record?.removedSlots ?? []) });
}

/** True if the cluster lacked the slot at some time between these two. */
export function wasRemoved(timeline: Timeline, slot: number, fromMs: number, toMs: number): boolean {
  const sizes = [
    ...timeline.events.flatMap((event) => (event.type === 'change' ? [event] : [])),
    ...(timeline.sizes ?? []).map(({ desired, change }) => ({ desired, atMs: change.atMs })),
  ].sort((a, b) => a.atMs - b.atMs);
  const first = sizes.findLastIndex(({ atMs }) => atMs <= fromMs);
  return sizes
    .slice(Math.max(0, first))
    .some(({ desired, atMs }) => atMs <= toMs && !slotsAt(timeline, desired, atMs).has(slot));
}

export const lastTargetState = (story: Story): TargetState | undefined =>
  story.events.findLast((event) => event.type === 'target')?.state;

/** The load balancer stopped using the node until the end, although nothing had happened to the node. */
export const isSick = (story: Story): boolean =>
  endOf(story) === null &&
  lastTargetState(story) === 'unhealthy' &&
  firstOf(story, 'target', ({ state }) => state === 'healthy') !== undefined &&
  !story.events.some(isCause);

/** The node got a notice, had served before, and its agent was able to act. */
export const couldAct = ({ kind, served, agentDead }: Loss): boolean => kind === 'announced' && served && !agentDead;

export function incidentsOf(timeline: Pick<Timeline, 'events'>): Loss[] {
  const all = [...stories(timeline).values()];
  const incidents = all.flatMap((story) => incidentOf(story, all) ?? []);
  return incidents.sort((a, b) => a.atMs - b.atMs || (slotLabel(a.slotLaunch) < slotLabel(b.slotLaunch) ? -1 : 1));
}

function incidentOf(story: Story, all: readonly Story[]): Loss | null {
  const { slotLaunch } = story.node;
  if (slotLaunch === null) return null;
  const notice = firstOf(story, 'notice');
  const crash = firstOf(story, 'died');
  const silent = crash !== undefined && (notice === undefined || crash.atMs < notice.deadlineMs);
  const atMs = silent ? crash.atMs : notice?.atMs;
  if (atMs === undefined) return null;

  const isAfter = (event: { readonly atMs: number }): boolean => event.atMs >= atMs;
  const leave = firstOf(story, 'target', (e) => isAfter(e) && (e.state === 'draining' || e.state === 'absent'));
  const out = firstOf(story, 'target', (e) => isAfter(e) && e.state !== 'healthy' && e.state !== 'initial');
  const act = firstOf(story, 'call', (e) => isAfter(e) && e.ok && ACTIONS.has(e.action));
  const drainSteps = lastDrainReport(story, atMs);
  const replacements = all.filter(({ node }) => isReplacement(node.slotLaunch, slotLaunch));
  const [replacement] = replacements.toSorted((a, b) => a.launchedMs - b.launchedMs);
  const served = replacements.map((one) => firstOf(one, 'target', (e) => e.state === 'healthy')?.atMs);
  const reported = drainSteps === null ? null : leastOf(Object.values(drainSteps.steps).map((step) => step.endedMs));
  return {
    instanceId: story.node.instanceId,
    slotLaunch,
    zone: story.node.zone,
    kind: silent ? 'silent' : 'announced',
    atMs,
    deadlineMs: silent ? null : (notice?.deadlineMs ?? null),
    served: firstOf(story, 'target', (e) => e.atMs < atMs && e.state === 'healthy') !== undefined,
    detectedMs: drainSteps?.detectedMs ?? null,
    firstActMs: leastOf([act?.atMs, reported]),
    deregisteredMs: silent ? null : (leave?.atMs ?? null),
    stopBeganMs: drainSteps?.steps.stop.startedMs ?? null,
    drainedMs: drainSteps?.steps.stop.endedMs ?? null,
    replacement: replacement?.node.instanceId ?? null,
    replacementRequestedMs: replacement?.launchedMs ?? null,
    replacementServingMs: leastOf(served),
    outOfServiceMs: out?.atMs ?? null,
    drainSteps,
    agentDead: firstOf(story, 'agent-dead', (e) => e.atMs <= (notice?.deadlineMs ?? atMs)) !== undefined,
  };
}

/** Calls with an effect that others can see. */
const ACTIONS: ReadonlySet<string> = new Set(['CreateFleet', 'DeregisterTargets', 'PutObject', 'CreateTags']);

/** Returns the newest report, which is the most complete one. */
function lastDrainReport(story: Story, atMs: number): DrainSteps | null {
  const reports = story.events.flatMap((event) => (event.type === 'drain-report' && event.atMs >= atMs ? [event] : []));
  // Skip reports about an earlier event, for example a rebalance recommendation without an interruption.
  return reports.findLast(({ drainSteps }) => drainSteps.deadlineMs !== null)?.drainSteps ?? null;
}

function leastOf(values: readonly (number | null | undefined)[]): number | null {
  const known = values.flatMap((value) => value ?? []);
  return known.length === 0 ? null : Math.min(...known);
}

/** Operators, rolling updates, the maximum age, the return to spot capacity, and moves to another zone replace healthy nodes. */
export const wasRequested = (
  { events, avoidedZones = [], launches = [] }: Timeline,
  last: Story,
  next: Story,
): boolean =>
  firstOf(next, 'operator', ({ did }) => did === 'launch') !== undefined ||
  avoidedZones.includes(last.node.zone) ||
  improvesBalance(events, last, next) ||
  launches.some((launch) => correctsShare(launch.maxZoneSpotPercent, events, last, next)) ||
  // EC2 reports the time of a launch in whole seconds.
  launches.some(({ maxNodeAgeMs = Infinity }) => next.launchedMs - last.launchedMs > maxNodeAgeMs - 1_000) ||
  launches.some((launch) => hasPool(launch, last.node) !== hasPool(launch, next.node)) ||
  // A node that does not become healthy is followed by one in another zone.
  (last.node.zone !== next.node.zone && firstOf(last, 'target', ({ state }) => state === 'healthy') === undefined) ||
  (last.node.capacityType === 'on-demand' && next.node.capacityType === 'spot') ||
  events.some(
    (event) =>
      event.type === 'change' &&
      event.what === 'update' &&
      event.atMs <= next.launchedMs &&
      (last.launchedMs <= event.atMs || runDifferentVersions(last.node, next.node)),
  );

const liveBefore = (events: Timeline['events'], next: Story): Story[] =>
  [...stories({ events }).values()].filter(
    (story) => story.launchedMs < next.launchedMs && (endOf(story) ?? Number.POSITIVE_INFINITY) > next.launchedMs,
  );

/** True if the zone of `last` had more than its share of Spot nodes. */
function correctsShare(percent: number | undefined, events: Timeline['events'], last: Story, next: Story): boolean {
  if (percent === undefined || last.node.capacityType !== 'spot') return false;
  const live = liveBefore(events, next);
  const inZone = live.filter(({ node }) => node.zone === last.node.zone && node.capacityType === 'spot');
  return inZone.length > spotNodesPerZone(live.length, percent);
}

/** True if the zone of `last` had at least two more nodes than that of `next`. */
function improvesBalance(events: Timeline['events'], last: Story, next: Story): boolean {
  const live = liveBefore(events, next);
  const countBeside = ({ node }: Story): number => live.filter((story) => story.node.zone === node.zone).length;
  return countBeside(last) - countBeside(next) > 1;
}

/**
 * The launch time does not show a node's version. Until an update has proved itself, only one node tries the new version,
 * and lost nodes are replaced with the former one. An update of the workloads keeps the launch template's version.
 */
function runDifferentVersions(a: NodeInfo, b: NodeInfo): boolean {
  if (a.templateVersion !== b.templateVersion) return true;
  return a.workloadsDigest !== undefined && b.workloadsDigest !== undefined && a.workloadsDigest !== b.workloadsDigest;
}
